/** What a node does when its heap is nearly full. The readings are scripted; `npm run suite -- heap` uses real ones. */
import { expect, test, vi } from "vitest";
import { defineMachine } from "../../src/index.js";
import { watch } from "../../src/machine/api/watch.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { openBackup } from "../../src/runtime/group/online-backup.js";
import { readTimedOut } from "../../src/runtime/group/outcomes.js";
import { submitProposal, submitRead, submitTransfer } from "../../src/runtime/group/requests.js";
import { BodyWriter } from "../../src/runtime/group/snapshots/snapshot-body.js";
import type { HeapReading, ReadOptions } from "../../src/runtime/index.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { entry } from "./log/log-harness.js";
import { NodeHarness } from "./node-harness.js";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

const MIB = 2 ** 20;
const heapOf = (used: number, live: number, collections = 1, limit = 100): HeapReading => ({
  limit: limit * MIB,
  used: used * MIB,
  live: live * MIB,
  collections,
});
const FULL = heapOf(95, 90);

/** Leaves the follower c so far behind that it needs a snapshot of `chunks` times 64 KiB. */
function behind(reading: HeapReading | null, chunks = 12, keepDuringRestore = false) {
  const restores: { readonly isDropped: boolean; readonly isTentative: boolean }[] = [];
  const faults = { failsLast: false, isEndless: false };
  class Padded extends Tally {
    readonly keepDuringRestore = keepDuringRestore;
    override snapshot(): Iterable<Uint8Array> {
      const chunk = new Uint8Array(faults.isEndless ? 1 : 65_536).fill(this.count);
      return Array.from({ length: faults.isEndless ? 1_000_000 : chunks }, () => chunk);
    }
    override restore(chunk: Uint8Array, last = false): void {
      const runner = c.host.running?.runner;
      if (runner !== undefined) restores.push({ isDropped: runner.isDropped, isTentative: !runner.isRestoring });
      if (last && faults.failsLast) throw new Error("a bug");
      if (last) super.restore(chunk);
    }
  }
  const cluster = new VirtualNodes(["a", "b", "c"], { trailingEntries: 0, stateMachine: () => new Padded() }, (name) => ({
    priority: name === "c" ? 2 : 1,
  }));
  const c = cluster.node("c");
  const running = (name = "c") => cluster.node(name).host.running ?? expect.unreachable();
  const write = (): void => {
    const call = cluster.propose("a");
    cluster.until("the write is acknowledged", () => call.settled?.result != null);
  };
  const read = (): { count?: number | undefined; error?: string | undefined } => {
    const outcome = {};
    submitRead(c.host, "stale", 20_000, (error, machine) =>
      Object.assign(outcome, { count: machine?.count, error: error?.message }),
    );
    return outcome;
  };
  /** Runs until c has dropped its state, and stalls the restore until the returned function is called. */
  const stall = (): (() => void) => {
    const { snapshots, runner } = running();
    const { inTurn } = snapshots;
    const held: (() => void)[] = [];
    let isStalled = true;
    Object.assign(snapshots, { inTurn: (body: () => void) => (isStalled && runner.isDropped ? held.push(body) : inTurn(body)) });
    cluster.until("the state is dropped", () => runner.isDropped);
    return () => {
      isStalled = false;
      for (const body of held) inTurn(body);
      cluster.run(500);
    };
  };
  expect(cluster.lead()).toBe("a");
  write();
  write();
  cluster.run(500);
  cluster.kill("c");
  cluster.run(11_000);
  write();
  running("a").snapshots.takeNow(() => undefined);
  cluster.run(500);
  c.heap = { read: () => reading, close: () => undefined };
  cluster.start("c");
  cluster.until("c has replayed its log", () => c.host.status().lastApplied > 0);
  return { cluster, c, running, write, read, stall, restores, faults };
}

test("without a state, a follower replicates, but does not apply, read or take a snapshot", () => {
  const { cluster, c, running, write, read, stall } = behind(FULL);
  const { lastApplied } = c.host.status();
  const resume = stall();
  cluster.kill("b");
  write();
  const expiring = read();
  cluster.run(21_000);
  const waiting = read();
  const taken: unknown[] = [];
  running().snapshots.takeNow((error, position) => taken.push(error ?? position?.index));
  expect([waiting, taken, c.host.status().lastApplied]).toEqual([{}, [], lastApplied]);
  expect(expiring.error).toContain("is restoring a snapshot");
  resume();
  expect(waiting.count).toBeGreaterThanOrEqual(3);
  expect([read().count, taken]).toEqual([4, [running().raft.snapshot.lastIncludedIndex]]);
});

test("without a state, a follower votes, but campaigns neither on a timeout nor on request", () => {
  const { cluster, c, running, stall } = behind(FULL);
  const resume = stall();
  submitTransfer(cluster.node("a").host, "c", 5000, () => undefined);
  cluster.run(5000);
  cluster.kill("a");
  cluster.until("b leads", () => cluster.leader === "b");
  cluster.kill("b");
  cluster.run(5000);
  expect(c.events.filter(({ type }) => type === "roleChanged")).toEqual([]);
  resume();
  cluster.until("c campaigns", () => running().raft.role === "preCandidate");
});

test("a leader chooses a successor that has a state, and the preferred one again once it is restored", () => {
  const { cluster, running, write, stall } = behind(FULL);
  const resume = stall();
  write();
  cluster.run(200);
  const successor = () => cluster.result<string>((done) => submitTransfer(cluster.node(cluster.lead()).host, null, 5000, done));
  expect(running("a").raft.progress.get(running().raft.id)?.matchIndex).toBe(running("a").raft.lastLogIndex);
  expect(successor()).toBe("b");
  resume();
  expect(successor()).toBe("c");
});

test("a changed priority is announced only on the connection that carries the acknowledgements", () => {
  const { cluster, running } = behind(null);
  cluster.run(2000);
  const { peers } = cluster.node("c").host.hostProcess;
  const { connected } = peers;
  vi.spyOn(peers, "connected", "get").mockReturnValue([...connected.map((each) => ({ ...each, name: "spare" })), ...connected]);
  const send = vi.spyOn(peers, "send");
  running().snapshots.parts.suspendCampaigns(true);
  expect(send.mock.calls.map(([name]) => name).sort()).toEqual(["a", "b"]);
});

test("a snapshot in progress releases the old state, and its caller gets the new one", () => {
  const { running, stall, faults } = behind(FULL);
  const taken: unknown[] = [];
  faults.isEndless = true;
  running().snapshots.takeNow((error, position) => taken.push(error ?? position?.index));
  const resume = stall();
  expect([running().snapshots.isWriting(), taken]).toEqual([false, []]);
  resume();
  expect(taken).toEqual([running("a").raft.lastApplied]);
});

test("a local backup waits for the restore", () => {
  const { cluster, c, stall } = behind(FULL);
  const resume = stall();
  const errors: unknown[] = [];
  openBackup(c.host, "", (error) => errors.push(error), true);
  cluster.run(1000);
  expect(errors).toEqual([]);
  resume();
  expect(errors).toEqual([null]);
});

test("a watch outlasts a restore during which its reads time out", async () => {
  const machine = { read: (query: () => unknown) => query() };
  let [timeouts, runs] = [0, 0];
  const read = async (query: (machine: unknown) => unknown, { consistency }: ReadOptions): Promise<unknown> => {
    if (consistency === "stale" && ++timeouts <= 3) throw readTimedOut(null);
    return query(machine);
  };
  const results = watch({ read, status: () => ({ lastApplied: 1 }) } as never, defaultCodec, () => ++runs);
  expect([(await results.next()).value, (await results.next()).value]).toEqual([1, 2]);
});

test("a failure without a state stops the node, whose next start loads the snapshot", () => {
  const { cluster, c, read, stall, faults } = behind(FULL);
  faults.failsLast = true;
  stall()();
  expect(read().error).toMatch(/could not be restored.+a bug/);
  faults.failsLast = false;
  for (const name of ["a", "b", "c"]) cluster.kill(name);
  cluster.start("c");
  cluster.until("c runs", () => c.host.isUp);
  expect(read().count).toBe(3);
});

test.each([
  ["both states fit", heapOf(70, 60), 12],
  ["the heap is full of garbage", heapOf(99, 20), 12],
  ["the application has filled the heap, and the state is small", FULL, 3],
  ["the runtime gives no reading", null, 12],
])("the old state stays until the last chunk if %s", (_case, reading, chunks) => {
  const { cluster, read, restores } = behind(reading, chunks);
  cluster.run(2000);
  expect([read().count, restores.findIndex(({ isDropped }) => isDropped)]).toEqual([3, chunks - 1]);
});

test("the old state goes early if the snapshot cannot fit, although the heap does not grow yet", () => {
  const { cluster, read, restores } = behind(heapOf(7.5, 7.5, 1, 10));
  cluster.run(2000);
  expect([read().count, restores.findIndex(({ isDropped }) => isDropped)]).toEqual([3, 7]);
});

test("a machine with keepDuringRestore is never dropped", () => {
  const { cluster, read, restores } = behind(FULL, 12, true);
  cluster.run(2000);
  expect([read().count, restores.map(({ isDropped }) => isDropped)]).toEqual([3, Array(12).fill(false)]);
});

test.each([
  [heapOf(20, 10), true],
  [heapOf(50, 10), false],
  [null, false],
])("a large snapshot is restored before it is durable only in an ample heap (%#)", (reading, isTentative) => {
  const { cluster, read, restores } = behind(reading, 70);
  cluster.run(2000);
  expect([read().count, restores[0]?.isTentative]).toEqual([3, isTentative]);
});

test("an early restore starts over if the heap stops being ample", () => {
  const reading = heapOf(20, 10);
  const { cluster, read, restores } = behind(reading, 70);
  cluster.until("the early restore has begun", () => restores.length > 0);
  Object.assign(reading, heapOf(50, 10));
  cluster.run(2000);
  expect([read().count, restores.filter(({ isTentative }) => !isTentative).length]).toEqual([3, 70]);
});

test("a follower keeps its state if the heap fills up after the log has overtaken its restore", () => {
  for (let turns = 0; turns < 8; turns += 1) {
    const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
    harness.found();
    Object.assign(harness.host.hostProcess.heap, { followRestore: () => () => harness.host.status().commitIndex > 0 });
    const { configuration } = harness.host.running?.raft ?? expect.unreachable();
    const position = { lastIncludedIndex: 2, lastIncludedTerm: 1 };
    const writer = new BodyWriter();
    const head = writer.metadata({ ...position, configuration, configurationIndex: 0 });
    const data = Buffer.concat([head, writer.chunk(Uint8Array.of(1)), writer.chunk(Uint8Array.of(2)), writer.end()]);
    const append = { type: "AppendEntries", term: 1, prevLogIndex: 0, prevLogTerm: 0, leases: false } as const;
    harness.tell("b", { type: "InstallSnapshot", term: 1, ...position, content: null, offset: 0, data, done: true });
    harness.clock.run(turns);
    const entries = [1, 2, 3].map((index) => entry(index, 1, Uint8Array.of(index)));
    harness.hears("b", { ...append, entries, leaderCommit: 3 });
    harness.hears("b", { ...append, prevLogIndex: 2, prevLogTerm: 1, entries: entries.slice(2), leaderCommit: 3 });
    expect([turns, harness.host.failure, harness.values]).toEqual([turns, null, [1, 2, 3]]);
  }
});

test("a campaign that is in progress ends when campaigns are suspended", () => {
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  harness.found();
  harness.until(
    () => harness.role === "preCandidate",
    () => harness.clock.advance(100),
  );
  harness.hears("b", { type: "RequestPreVoteResponse", term: 0, proposedTerm: 1, voteGranted: true });
  expect(harness.role).toBe("candidate");
  harness.host.running?.driver.feed((core, now) => core.suspendCampaigns(now, true));
  harness.hears("b", { type: "RequestVoteResponse", term: 1, voteGranted: true });
  expect(harness.role).toBe("follower");
});

/** Restarts a single node, whose state takes 2 MiB, with a gauge and with the given version of its code. */
function restarted(version: number, read: () => HeapReading) {
  const options = {
    initial: Array.from({ length: 512 }, () => ({ text: "x".repeat(4096) })),
    commands: { noop() {} },
  };
  let definition = defineMachine({ version: 1, ...options });
  const cluster = new VirtualNodes(["a"], { segmentBytes: 2 ** 23 }, () => ({ stateMachine: definition as never }));
  const node = cluster.node("a");
  cluster.run(1000);
  cluster.kill("a");
  if (version === 2) definition = defineMachine({ version, ...options, migrations: { 2: (state) => [...state] } });
  node.heap = { read, close: () => undefined };
  cluster.start("a");
  const errors: unknown[] = [];
  submitProposal(node.host, definition.prepare("noop").command, 5000, (error) => errors.push(error));
  cluster.run(3000);
  expect(errors).toEqual([null]);
  return { cluster, node };
}

test("a nearly full heap causes one warning with the figures, and garbage causes none", () => {
  let reading = heapOf(99, 74);
  const { cluster, node } = restarted(1, () => reading);
  const warnings = [74, 76, 71, 69, 76].map((live) => {
    reading = heapOf(99, live);
    cluster.run(3000);
    return node.host.status().warnings.map((text) => /\d+ MiB of 100 MiB/.exec(text)?.[0]);
  });
  expect(warnings).toEqual([[], ["76 MiB of 100 MiB"], ["71 MiB of 100 MiB"], [], ["76 MiB of 100 MiB"]]);
  expect(node.events.filter(({ type }) => type === "warning")).toHaveLength(1);
});

test.each<[string, (count: number) => HeapReading, number]>([
  ["fails if its copies alone do not fit", () => heapOf(2.5, 0, 0, 4), 1],
  ["fails if the decoded copy does not fit beside the application", (count) => heapOf(9, 8, count, 10), 1],
  ["ignores garbage", (count) => heapOf(10, 5, count, 10), 2],
  ["ignores a collection from before it began", () => heapOf(10, 9.9, 1, 10), 2],
  ["runs in a full heap if its state is negligible", (count) => heapOf(950, 950, count, 1000), 2],
])("a migration %s, and commands resume", (_case, read, stateVersion) => {
  let count = 0;
  const { machine, warnings } = restarted(2, () => read(++count)).node.host.status();
  expect([machine?.stateVersion, machine?.migratingTo]).toEqual([stateVersion, undefined]);
  expect(warnings.some((text) => /migration to version 2 failed.+--max-old-space-size/.test(text))).toBe(stateVersion === 1);
});

test("a new cluster stores its initial state however full the heap is", () => {
  const initial = Array.from({ length: 512 }, () => ({ text: "x".repeat(4096) }));
  const definition = defineMachine({ version: 1, initial, commands: { noop() {} } });
  const cluster = new VirtualNodes(["a"], { segmentBytes: 2 ** 23 }, () => ({ stateMachine: definition as never }));
  const node = cluster.node("a");
  cluster.kill("a");
  node.heap = { read: () => heapOf(1.5, 0, 0, 2), close: () => undefined };
  cluster.start("a");
  cluster.run(3000);
  expect(node.host.status()).toMatchObject({ machine: { stateVersion: 1 }, warnings: [] });
});
