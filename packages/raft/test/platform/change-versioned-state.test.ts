/** The `change` function of a restore or a recovery, on a versioned machine. */
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { expect, onTestFinished, test, vi } from "vitest";
import { type DefinedMachine, defineMachine, openRaftNode, restoreDirectory, writeBackupFile } from "../../src/index.js";
import type { VersionedMachine } from "../../src/machine/versioned/machine.js";
import { LocalLeader, restored } from "../machine/local.js";

type State = { balances: Map<string, unknown>; note: string };

const wallet = (size: number, more: object = {}) =>
  defineMachine({
    version: 1,
    initial: { balances: new Map<string, unknown>(Array.from({ length: size }, (_, id) => [`u${id}`, -5])), note: "" },
    events: {} as { opened: string },
    commands: {
      open(state, name: string) {
        state.balances.set(name, 1);
        this.after(3_600_000, "open", name);
        this.emit("opened", name);
      },
    },
    ...more,
  });

async function backedUp(size: number) {
  const folder = mkdtempSync(join(tmpdir(), "quorate-change-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const member = { name: "a", address: `127.0.0.1:${(await freePorts(1))[0]}` };
  const [backup, target] = [join(folder, "backup"), join(folder, "restored")];
  const stateMachine = wallet(size);
  const node = await openRaftNode({ id: "a", cluster: [member], directory: join(folder, "a"), stateMachine });
  await stateMachine.client(node).open("ada");
  await writeBackupFile(backup, node.backup());
  await node.close();
  const restore = (change: (machine: DefinedMachine<State>) => unknown, definition = stateMachine) =>
    restoreDirectory(backup, target, { ...member, token: "new" }, { stateMachine: definition, change });
  return { stateMachine, member, target, restore };
}

test.each([3, 20_000])(
  "a restored cluster starts from the changed state of %i entries, with its timers and events",
  async (size) => {
    const { stateMachine, member, target, restore } = await backedUp(size);
    await restore(({ state }) => {
      state.balances.set("u1", 0).delete("u2");
      state.note = "repaired";
    });
    const node = await openRaftNode({ id: "a", cluster: [member], directory: target, clusterToken: "new", stateMachine });
    onTestFinished(() => node.close());
    const client = stateMachine.client(node);
    await client.open("bob");
    const found = await client.read(({ balances, note }) => [balances.size, balances.get("u1"), balances.get("ada"), note]);
    expect(found).toEqual([size + 1, 0, 1, "repaired"]);
    expect(node.status().machine).toMatchObject({ stateVersion: 1, timers: 2, events: 2 });
  },
);

test("a definition with a pending migration finds the state at its stored version", async () => {
  const { restore } = await backedUp(3);
  const sizes: number[] = [];
  const next = wallet(0, { version: 2, migrations: { 2: (state: State) => state.balances.clear() } });
  await restore(({ state }) => sizes.push(state.balances.size), next);
  expect(sizes).toEqual([4]);
});

test("a definition that lacks a step is refused before the change, and writes nothing", async () => {
  const { target, restore } = await backedUp(3);
  const change = vi.fn<() => void>();
  await expect(restore(change, wallet(0, { version: 3, migrations: { 3: null } }))).rejects.toMatchObject({
    name: "Refusal",
    message: expect.stringContaining("migrations lacks step 2: add or restore that migration, or declare `2: null`"),
  });
  expect([change.mock.calls.length, existsSync(target)]).toEqual([0, false]);
  await restore(change, wallet(0, { version: 3, migrations: { 2: null, 3: null } }));
  expect(change).toHaveBeenCalledOnce();
});

test("a change that cannot be stored, or is asynchronous, is refused and writes nothing", async () => {
  const { target, restore } = await backedUp(20_000);
  await expect(restore(({ state }) => Object.assign(state.balances, { ada: 0 }))).rejects.toThrow("has the property ada");
  await expect(restore(({ state }) => state.balances.set("ada", /x/))).rejects.toMatchObject({
    name: "Refusal",
    message: expect.stringContaining('the changed state cannot be stored: state.balances.get("ada")'),
  });
  await expect(restore(async () => undefined)).rejects.toThrow("change returned a promise");
  expect(existsSync(target)).toBe(false);
});

test("a change is kept if the initial state was never logged", async () => {
  const machine = wallet(3)() as VersionedMachine<State>;
  machine.rewrite(() => (machine.state.note = "repaired"));
  const definition = wallet(3);
  const { client } = new LocalLeader(definition, restored(definition, machine));
  await client.open("ada");
  expect(await client.read(({ balances, note }) => [balances.size, note])).toEqual([4, "repaired"]);
});
