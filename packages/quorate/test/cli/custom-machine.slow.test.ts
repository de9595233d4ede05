/** The offline commands on the backups and directories of programs that have their own state machines. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, inspectDirectory, openRaftNode, type StateMachine, writeBackupFile } from "@quorate/raft";
import { CLI, freePorts, Processes, until } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { inspectJson } from "../../src/cli/offline/log-view.js";

const BUMP = ["--bump-revision", "1000", "--mark-compacted"];
const ODD_NAME = "réserver\u001b[2J";

const commands = { [ODD_NAME]: (state: { booked: number }) => (state.booked += 1) };
const seats = defineMachine({ version: 1, initial: { booked: 0 }, commands });
const byteLevel = (): StateMachine => ({ apply: (entries) => entries.map(() => undefined), snapshot: () => [], restore() {} });

const processes = new Processes();
afterAll(() => processes.endAll());

async function quorate(...words: readonly string[]): Promise<{ code: number | null; out: string; errors: string }> {
  const child = processes.node(`quorate ${words[0]}`, CLI, words);
  const { code } = await child.ended;
  return { code, out: child.lines.join("\n"), errors: child.errors };
}

describe.each([
  { kind: "a defined machine", stateMachine: seats, snapshotLogEntries: 1000, says: "réserver\\u001b[2J" },
  { kind: "a defined machine with a snapshot", stateMachine: seats, snapshotLogEntries: 3, says: "réserver\\u001b[2J" },
  { kind: "a byte-level machine", stateMachine: byteLevel, snapshotLogEntries: 1000, says: '"\\x11take"' },
])("$kind", ({ stateMachine, snapshotLogEntries, says }) => {
  const folder = processes.folder();
  const [directory, backup] = [join(folder, "a"), join(folder, "backup")];
  let address: string;

  beforeAll(async () => {
    address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const cluster = [{ name: "a", address }];
    const node = await openRaftNode<StateMachine>({ id: "a", cluster, directory, stateMachine, snapshotLogEntries });
    // The byte-level command begins like the store's put.
    const command = stateMachine === seats ? seats.prepare(ODD_NAME).command : Buffer.from("\x11take");
    for (let count = 0; count < 5; count += 1) await node.propose(command);
    await until(
      () => snapshotLogEntries > 5 || node.status().snapshotIndex > 0,
      () => "a snapshot",
    );
    await writeBackupFile(backup, node.backup());
    await node.close();
  });

  it("log inspect shows its commands as plain text", async () => {
    const { code, out } = await quorate("log", "inspect", directory);
    expect(code).toBe(0);
    expect(out).toContain(`command       ${says}`);
  });

  it("log inspect recognizes a backup, and says what to do with it", async () => {
    const { code, errors } = await quorate("log", "inspect", backup);
    expect([code, errors]).toEqual([2, expect.stringMatching(/is a backup, .*backup --check.*quorate restore/)]);
  });

  it("store commands fail, and write nothing", async () => {
    const target = join(folder, "refused");
    for (const words of [
      ["restore", backup, "--name", "a", "--cluster", `a=${address}`, "--data", target, ...BUMP],
      ["recover", directory, "--name", "a", "--peer-address", address, "--to", target, "--yes", ...BUMP],
      ["export", backup, target],
      ["export", directory, target],
      ["reset-password", directory],
    ]) {
      const { code, out, errors } = await quorate(...words);
      expect(errors).toContain("holds the data of a custom state machine, not of the key-value store");
      expect([code, out, existsSync(target)]).toEqual([1, "", false]);
    }
  });

  it("restore and recover print options with which the program opens its data", async () => {
    for (const words of [
      ["restore", backup, "--cluster", `a=${address}`, "--data"],
      ["recover", directory, "--peer-address", address, "--yes", "--to"],
    ]) {
      const target = join(folder, words[0] ?? "");
      const { code, out, errors } = await quorate(...words, target, "--name", "a", "--cluster-token", "new");
      expect({ code, errors }).toEqual({ code: 0, errors: "" });
      expect(out).not.toContain("quorate serve");
      expect(out).toContain(
        `openRaftNode({ id: "a", directory: ${JSON.stringify(target)}, cluster: [{ name: "a", address: "${address}" }], join: true, clusterToken: "new", stateMachine })`,
      );
      const cluster = [{ name: "a", address }];
      const printed = { id: "a", directory: target, cluster, join: true, clusterToken: "new", stateMachine };
      const node = await openRaftNode<StateMachine>(printed);
      const state = await node.read((machine) => ("state" in machine ? machine.state : null));
      await node.close();
      expect(state).toEqual(stateMachine === seats ? { booked: 5 } : null);
    }
  });
});

it("log inspect shows what a versioned machine's command changed", async () => {
  const directory = processes.folder();
  const notes = defineMachine({
    version: 1,
    initial: { notes: new Map<string, string>() },
    commands: { write: (state, id: string, text: string) => void state.notes.set(id, text) },
  });
  const cluster = [{ name: "a", address: `127.0.0.1:${(await freePorts(1))[0]}` }];
  const node = await openRaftNode({ id: "a", cluster, directory, stateMachine: notes });
  await notes.client(node).write("first", ODD_NAME);
  await node.close();
  const { code, out } = await quorate("log", "inspect", directory);
  expect(code).toBe(0);
  expect(out).toContain("command       write (state.notes.first = 'réserver\\x1B[2J')");
});

it("log inspect lists every change in full, or warns that the JSON is too large", async () => {
  const directory = processes.folder();
  const keys = Array.from({ length: 8 }, (_, index) => `${"k".repeat(100)}${index}`);
  const stock = defineMachine({
    version: 1,
    initial: new Map<string, object>(),
    commands: {
      fill(state) {
        for (const key of keys) state.set(key, [[[[key]]]]);
      },
    },
  });
  const cluster = [{ name: "a", address: `127.0.0.1:${(await freePorts(1))[0]}` }];
  const node = await openRaftNode({ id: "a", cluster, directory, stateMachine: stock });
  await (await node.openSession()).propose(stock.prepare("fill").command);
  await node.close();
  const changes = keys.map((key) => `state.${key} = [ [ [ [ '${key}' ] ] ] ]`);
  const entryIn = (json: string) =>
    (JSON.parse(json) as { entries: { index: number; says: string }[] }).entries.find(({ says }) => says.includes("and 3 more"));
  const entry = entryIn((await quorate("log", "inspect", directory, "--json")).out);
  expect(entry).toMatchObject({ type: "command", says: expect.stringContaining("session"), changes });
  const { out } = await quorate("log", "inspect", directory, "--changes");
  expect(out.replaceAll(/ +/g, " ")).toContain(changes.map((change) => ` ${entry?.index} change ${change}`).join("\n"));

  const [range, warnings] = [{ from: 1, to: 100 }, [] as string[]];
  const limited = inspectJson(await inspectDirectory(directory, range), range, true, (text) => warnings.push(text), 1000);
  expect(entryIn(limited)).toMatchObject({ changes: null });
  expect(warnings).toEqual([expect.stringContaining(`omits the changes from entry ${entry?.index} on`)]);
});
