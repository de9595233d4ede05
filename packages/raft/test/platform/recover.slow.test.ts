/**
 * Recovery from permanent quorum loss, on real disks and sockets. One member continues, new members join it, and the old members
 * are rejected.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts, until } from "@quorate/test-support";
import { afterEach, beforeEach, expect, test } from "vitest";
import {
  checkBackup,
  inspectDirectory,
  type NodeEvent,
  openRaftNode,
  type RaftNode,
  recoverDirectory,
  restoreDirectory,
  type StateMachine,
  writeBackupFile,
} from "../../src/index.js";

/** Stores every command, in order. */
class Lines implements StateMachine {
  all: string[] = [];
  apply(entries: Parameters<StateMachine["apply"]>[0]): Uint8Array[] {
    for (const { data } of entries) this.all.push(Buffer.from(data).toString());
    return entries.map(() => new Uint8Array(0));
  }
  snapshot(): Uint8Array[] {
    return [Buffer.from(JSON.stringify(this.all))];
  }
  restore(chunk: Uint8Array, last: boolean): void {
    if (last) this.all = JSON.parse(Buffer.from(chunk).toString()) as string[];
  }
}

let folder: string;
let ports: readonly number[];
const open = new Map<string, RaftNode<Lines>>();
const NAMES = ["a", "b", "c", "d", "e"];
const addressOf = (name: string): string => `127.0.0.1:${ports[NAMES.indexOf(name)]}`;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "quorate-recover-"));
  ports = await freePorts(NAMES.length);
});

afterEach(async () => {
  await Promise.all([...open.values()].map((node) => node.close()));
  open.clear();
  await rm(folder, { recursive: true, force: true });
});

async function start(
  name: string,
  initialMembers: readonly string[],
  directory: string,
  clusterToken = "",
): Promise<RaftNode<Lines>> {
  const node = await openRaftNode<Lines>({
    id: name,
    cluster: initialMembers.map((member) => ({ name: member, address: addressOf(member) })),
    clusterToken,
    address: addressOf(name),
    directory: join(folder, directory),
    stateMachine: () => new Lines(),
    snapshotLogEntries: 20,
    trailingEntries: 5,
  });
  open.set(directory, node);
  return node;
}

test("the last survivor of three is recovered, two nodes join it, and a returning old member is rejected", async () => {
  const initialMembers = ["a", "b", "c"];
  for (const name of initialMembers) await start(name, initialMembers, name);
  const lines = Array.from({ length: 50 }, (_, index) => `line ${index}`);
  for (const line of lines) await open.get("a")?.propose(Buffer.from(line));
  for (const node of open.values()) await node.close();
  open.clear();
  await rm(join(folder, "b"), { recursive: true });

  const request = { name: "c", address: addressOf("c"), token: "new", dropAfter: null };
  const { plan, unmarked } = await recoverDirectory(join(folder, "c"), join(folder, "c-new"), request);
  expect([plan.leftBehind, plan.dropped, unmarked]).toEqual([["a", "b"], null, null]);
  expect((await inspectDirectory(join(folder, "c-new"))).findings).toEqual([]);
  await expect(start("c", initialMembers, "c")).rejects.toMatchObject({ code: "dataDirectory", outcome: "not-executed" });

  const alone = await start("c", ["c"], "c-new", "new");
  expect(await alone.read(({ all }) => [...all])).toEqual(lines);
  await alone.propose(Buffer.from("alone"));
  const joined = [await start("d", ["c"], "d", "new"), await start("e", ["c"], "e", "new")];
  await alone.membership.add(
    ["d", "e"].map((name) => ({ name, address: addressOf(name) })),
    { force: true },
  );
  expect(alone.status().voters).toEqual(["c", "d", "e"]);
  const refusals: string[] = [];
  const listen = async (events: AsyncIterable<NodeEvent>): Promise<void> => {
    for await (const event of events) if (event.type === "warning") refusals.push(event.message);
  };
  void listen(alone.events());
  // The disk of a destroyed member was found again. It knows c's address and dials it.
  const term = alone.status().currentTerm;
  const old = await start("a", initialMembers, "a");
  void listen(old.events());
  await until(
    () => refusals.some((message) => /another cluster/.test(message)),
    () => `it to be refused: ${refusals.join("; ")}`,
  );
  for (const node of joined) {
    await node.propose(Buffer.from(`through ${node.status().id}`));
    expect(await node.read(({ all }) => [...all].slice(0, 51))).toEqual([...lines, "alone"]);
  }
  expect(alone.status()).toMatchObject({ currentTerm: term, voters: ["c", "d", "e"], state: "running" });
  await expect(old.propose(Buffer.from("x"), { timeoutMs: 300 })).rejects.toMatchObject({
    code: expect.stringMatching(/notLeader|timeout/),
  });
}, 60_000);

test("an online backup has every acknowledged write, several can run at once, and closing the node aborts them", async () => {
  const node = await start("a", ["a"], "a");
  for (let line = 0; line < 30; line += 1) await node.propose(Buffer.from(`line ${line}`));
  const take = async (): Promise<Uint8Array> => {
    const parts: Uint8Array[] = [];
    for await (const part of node.backup("now")) parts.push(part);
    return Buffer.concat(parts);
  };
  const [one, other] = await Promise.all([take(), take()]);
  expect(one).toEqual(other);
  await node.propose(Buffer.from("later"));
  const file = join(folder, "file.backup");
  await writeBackupFile(file, node.backup("later"));
  const summary = await checkBackup(file);
  expect(summary).toMatchObject({ entries: 0, head: { name: "a", takenAt: "later" } });
  expect(summary.last.index).toBe(node.status().lastApplied);
  await restoreDirectory(file, join(folder, "b"), { name: "b", address: addressOf("b"), token: "" });
  const restored = await start("b", ["b"], "b");
  expect(await restored.read(({ all }) => all.length)).toBe(31);

  // While others keep writing.
  let writes = true;
  const load = (async (): Promise<void> => {
    while (writes) await node.propose(Buffer.from("load"));
  })();
  const before = node.status().commitIndex;
  await writeBackupFile(join(folder, "loaded.backup"), node.backup());
  writes = false;
  await load;
  expect((await checkBackup(join(folder, "loaded.backup"))).last.index).toBeGreaterThanOrEqual(before);

  // An abandoned backup keeps neither its file nor the node for ever.
  for await (const part of node.backup()) {
    expect(part.length).toBeGreaterThan(0);
    break;
  }
  await node.propose(Buffer.from("not yet in a snapshot"));
  const pending = take();
  const closed = node.close();
  await Promise.allSettled([pending, closed]);
  await expect(take()).rejects.toMatchObject({ code: "closed" });
}, 60_000);

test.each([
  ["a log only", 3],
  ["a snapshot and a log", 50],
])("a rewrite of %s sees every command once, and the new cluster starts from its result", async (_, count) => {
  const old = await start("a", ["a"], "old");
  const session = await old.openSession({ keepAlive: false });
  const lines = Array.from({ length: count }, (_, index) => `line ${index}`);
  for (const line of lines) await session.propose(Buffer.from(line));
  await old.close();
  const request = { name: "b", address: addressOf("b"), token: "new", dropAfter: null };
  const recover = (change: (machine: Lines) => void): Promise<unknown> =>
    recoverDirectory(join(folder, "old"), join(folder, "new"), request, { stateMachine: () => new Lines(), change });
  await expect(
    recover(() => {
      throw new Error("refused");
    }),
  ).rejects.toThrow("refused");
  expect((await inspectDirectory(join(folder, "old"))).blocked).toBeNull();
  await recover((machine) => void machine.all.push("changed"));
  const node = await start("b", ["b"], "new", "new");
  await node.propose(Buffer.from("after"));
  expect(await node.read(({ all }) => all)).toEqual([...lines, "changed", "after"]);
  expect(node.status().sessions.open).toBe(1);
});
