/** A single complete node: snapshots, restarts, slow disks, pauses and invalid commands. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { AppendEntries, Entry, SnapshotMetadata } from "../../src/core/index.js";
import { openSnapshots } from "../../src/runtime/group/snapshots/snapshot-store.js";
import { createNodeApi, type RaftError } from "../../src/runtime/index.js";
import { readIdentity } from "../../src/runtime/process/identity.js";
import { runTask, type Task } from "../../src/runtime/task.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { ListMachine, NodeBench, POISON } from "./node-bench.js";

const sequence = (count: number): readonly number[] => Array.from({ length: count }, (_, index) => index + 1);

const entry = (index: number, value: number): Entry => ({ index, term: 1, type: "command", data: Uint8Array.of(value) });

function append(prevLogIndex: number, entries: readonly Entry[], leaderCommit: number): AppendEntries {
  return {
    type: "AppendEntries",
    term: 1,
    prevLogIndex,
    prevLogTerm: prevLogIndex === 0 ? 0 : 1,
    entries,
    leaderCommit,
    leases: false,
  };
}

/** A single-member node that has applied the commands 1 to `count` in order, and was then closed. */
function written(count: number, given: ConstructorParameters<typeof NodeBench>[2] = {}, bytes = 1): BytesDisk {
  const disk = new BytesDisk();
  const bench = new NodeBench(disk, ["a"], given);
  bench.lead();
  for (const value of sequence(count)) {
    bench.propose(value, [], undefined, bytes);
    bench.clock.run();
  }
  expect(bench.values).toEqual(sequence(count));
  bench.close();
  return disk;
}

/** The result of a task on a synchronous disk. */
function now<T>(task: () => Task<T>): T {
  const got: { result?: T } = {};
  runTask(task, (error, result) => {
    if (error !== null) throw error;
    if (result !== null) got.result = result;
  });
  if (got.result === undefined) throw new Error("it did not end at once");
  return got.result;
}

/** Puts a snapshot into a closed directory, as if it had come from a leader. */
function putSnapshot(disk: BytesDisk, lastIncludedIndex: number, lastIncludedTerm: number, values: readonly number[]): void {
  const owner = now(() => readIdentity(disk));
  if (owner === null) throw new Error("the directory has no identity");
  const { store, newest } = now(() => openSnapshots(disk, owner));
  const configuration = newest?.configuration ?? new NodeBench(disk.copy()).host.running?.raft.configuration;
  if (configuration === undefined) throw new Error("there is no configuration");
  const metadata: SnapshotMetadata = { lastIncludedIndex, lastIncludedTerm, configuration, configurationIndex: 0 };
  const writing = store.begin(metadata);
  writing.add(Uint8Array.from(values), (error) => expect(error).toBeNull());
  writing.finish((error) => expect(error).toBeNull());
}

const snapshotsOf = (disk: BytesDisk): readonly string[] =>
  [...disk.files.keys()].filter((path) => path.endsWith(".snapshot")).sort();

describe("a node's snapshots", () => {
  test("hold exactly the state at their index, so nothing is applied twice after a restart", () => {
    const disk = new BytesDisk();
    const bench = new NodeBench(disk, ["a"], { snapshotLogEntries: 5, trailingEntries: 0 });
    bench.lead();
    // Each command follows from the response to the one before: the next turn is asked for while a snapshot begins.
    const follow = (value: number): void => {
      if (value <= 60) bench.propose(value, [], () => follow(value + 1));
    };
    follow(1);
    bench.clock.run();
    expect(bench.values).toEqual(sequence(60));
    expect(snapshotsOf(disk).length).toBe(2);
    bench.close();
    const again = new NodeBench(disk);
    again.lead();
    expect(again.values).toEqual(sequence(60));
  });

  test("are taken less often if the state is large and the commands are small", () => {
    class LargeMachine extends ListMachine {
      override snapshot(): Iterable<Uint8Array> {
        return [Uint8Array.from(this.values), ...Array.from({ length: 20 }, () => new Uint8Array(1024 * 1024))];
      }
    }
    const bench = new NodeBench(new BytesDisk(), ["a"], { snapshotLogEntries: 10, stateMachine: () => new LargeMachine() });
    bench.lead();
    const taken = (): number => bench.events.filter(({ type }) => type === "snapshotTaken").length;
    const commit = (count: number): void => {
      for (const value of sequence(count)) {
        bench.propose(value);
        bench.clock.run();
      }
    };
    commit(10);
    expect(taken()).toBe(1);
    commit(98);
    expect(taken()).toBe(1);
    commit(3);
    expect(taken()).toBe(2);
    bench.close();
  });

  test("wait for more entries if the state is large, even after the log has passed snapshotLogBytes", () => {
    class LargeMachine extends ListMachine {
      override snapshot(): Iterable<Uint8Array> {
        return [Uint8Array.from(this.values), new Uint8Array(16 * 1024 * 1024)];
      }
    }
    const options = { snapshotLogEntries: 1100, snapshotLogBytes: 1024, stateMachine: () => new LargeMachine() };
    const bench = new NodeBench(new BytesDisk(), ["a"], options);
    bench.lead();
    for (let value = 1; value <= 13_000; value += 1) {
      bench.propose(value % 200);
      if (value % 100 === 0) bench.clock.run();
    }
    const [first = 0, ...later] = bench.events.flatMap((event) =>
      event.type === "snapshotTaken" ? event.lastIncludedIndex : [],
    );
    expect(later).toEqual([first + 10 * 1100]);
    bench.close();
  });

  test("are taken in time if the state is larger than the log's limit", () => {
    class LargeMachine extends ListMachine {
      override snapshot(): Iterable<Uint8Array> {
        return [Uint8Array.from(this.values), new Uint8Array(1024 * 1024)];
      }
    }
    const given = { snapshotLogBytes: 10_000, maxSnapshotLogBytes: 50_000, stateMachine: () => new LargeMachine() };
    const bench = new NodeBench(new BytesDisk(), ["a"], given);
    bench.lead();
    const taken = (): number => bench.events.filter(({ type }) => type === "snapshotTaken").length;
    const counts = [12, 30, 30].map((count) => {
      for (const value of sequence(count)) {
        bench.propose(value, [], undefined, 1000);
        bench.clock.run();
      }
      return taken();
    });
    expect(counts).toEqual([1, 1, 2]);
    bench.close();
  });

  test("fall back to the previous snapshot and the log if the newest is corrupt", () => {
    // Several segments are begun after the last snapshot, so that what it made needless is really gone.
    const given = { snapshotLogEntries: 50, trailingEntries: 0 };
    const disk = written(190, given, 3000);
    const newest = snapshotsOf(disk).at(-1) ?? "";
    disk.bytesOf(newest)[5000] = 1;
    disk.bytesOf(newest)[4100] = 77;
    const bench = new NodeBench(disk, ["a"], given);
    expect(bench.host.status().warnings).toEqual([expect.stringContaining(newest)]);
    bench.lead();
    expect(bench.values).toEqual(sequence(190));
  });

  test("are retried if they cannot be written, and the log is kept meanwhile", () => {
    const disk = new BytesDisk();
    const bench = new NodeBench(disk, ["a"], { snapshotLogEntries: 5, trailingEntries: 0 });
    bench.lead();
    const propose = (values: readonly number[]): void => {
      for (const value of values) {
        bench.propose(value);
        bench.clock.run();
      }
    };
    disk.before = ({ kind, path }) => (kind === "write" && path.startsWith("snapshots/") ? "ENOSPC" : null);
    propose([1, 2, 3, 4, 5, 6]);
    expect(bench.events).toContainEqual({ type: "warning", message: expect.stringContaining("could not be written") });
    expect(bench.host.status()).toMatchObject({ snapshotIndex: 0, firstLogIndex: 1, state: "running" });
    disk.before = () => null;
    propose([7, 8, 9, 10, 11, 12]);
    expect(bench.host.status().snapshotIndex).toBeGreaterThan(0);
    bench.close();
    const again = new NodeBench(disk);
    again.lead();
    expect(again.values).toEqual(sequence(12));
  });

  test("reset the log, on disk too, if they are newer than it", () => {
    const disk = written(5);
    putSnapshot(disk, 50, 1, sequence(40));
    const bench = new NodeBench(disk);
    expect(bench.values).toEqual(sequence(40));
    bench.lead();
    bench.propose(41);
    bench.clock.run();
    bench.close();
    const again = new NodeBench(disk);
    again.lead();
    expect(again.values).toEqual(sequence(41));
  });

  test("discard a conflicting log, whose entries were never committed (rule: a snapshot may be newer than the log)", () => {
    const disk = written(5);
    const bench = new NodeBench(disk);
    bench.lead();
    const { lastLogIndex, currentTerm } = bench.host.status();
    bench.close();
    expect([lastLogIndex, currentTerm]).toEqual([7, 2]);
    putSnapshot(disk, 4, 2, [9, 9, 9]);
    const again = new NodeBench(disk);
    // Entry 5 is the no-op of the new term.
    expect(again.host.status()).toMatchObject({ lastLogIndex: 5, firstLogIndex: 5, lastApplied: 5 });
    expect(again.host.running?.raft.entryAt(5)).toMatchObject({ type: "noop", term: 3 });
    expect(again.values).toEqual([9, 9, 9]);
  });

  test("prevent a start if there is a gap between the newest one and the log", () => {
    const disk = written(60, { snapshotLogEntries: 10, trailingEntries: 0 }, 3000);
    // A start records in the log where it begins now.
    new NodeBench(disk).close();
    const kept = disk.copy();
    for (const path of snapshotsOf(disk)) disk.files.delete(path);
    expect(() => new NodeBench(disk)).toThrow();
    putSnapshot(kept, 1, 1, []);
    for (const path of snapshotsOf(kept).slice(1)) kept.files.delete(path);
    expect(() => new NodeBench(kept)).toThrow(/the log starts after index .*there is no other member/);
  });

  test("are taken at the entry that makes them due, even if large entries are applied in several batches", () => {
    const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"], { snapshotLogEntries: 4 });
    bench.found();
    for (let index = 1; index <= 5; index += 1) {
      const large = { ...entry(index, index), data: new Uint8Array(2 ** 20).fill(index) };
      bench.hears("b", append(index - 1, [large], 0));
    }
    bench.hears("b", append(5, [], 5));
    expect(bench.host.status()).toMatchObject({ lastApplied: 5, snapshotIndex: 4 });
  });
});

test("a node whose log is missing does not start, because its votes are lost too", () => {
  const disk = written(3);
  for (const path of [...disk.files.keys()]) if (path.endsWith(".segment")) disk.files.delete(path);
  expect(() => new NodeBench(disk)).toThrow(/its log is missing/);
});

describe("a snapshot from the leader", () => {
  /** The bytes of a snapshot, as the leader sends them. */
  function body(bench: NodeBench, values: readonly number[], lastIncludedIndex = 5): Uint8Array {
    const { raft } = bench.host.running ?? {};
    if (raft === undefined) throw new Error("it does not run");
    const disk = new BytesDisk();
    const owner = { clusterId: new Uint8Array(16), name: "b", incarnation: 1n };
    const { store } = now(() => openSnapshots(disk, owner));
    const writing = store.begin({
      lastIncludedIndex,
      lastIncludedTerm: 1,
      configuration: raft.configuration,
      configurationIndex: 0,
    });
    for (const value of values) writing.add(Uint8Array.of(value), () => undefined);
    writing.finish((error) => expect(error).toBeNull());
    let bytes: Uint8Array | null = null;
    store.read({ index: lastIncludedIndex, term: 1 }, 0, 1_000_000, (chunk) => {
      bytes = chunk?.data ?? null;
    });
    if (bytes === null) throw new Error("it cannot be read");
    return bytes;
  }

  /** A follower of b in term 1 that has applied 1/1. */
  function follower(): NodeBench {
    const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"]);
    bench.found();
    bench.hears("b", append(0, [entry(1, 1)], 1));
    expect(bench.values).toEqual([1]);
    return bench;
  }

  function install(bench: NodeBench, values: readonly number[]): void {
    bench.tell("b", {
      type: "InstallSnapshot",
      term: 1,
      lastIncludedIndex: 5,
      lastIncludedTerm: 1,
      content: null,
      offset: 0,
      data: body(bench, values),
      done: true,
    });
  }

  test("replaces the state, and at once settles the proposals that it covers", () => {
    const bench = follower();
    const reported: string[] = [];
    bench.propose(3, reported);
    bench.clock.run();
    const [request] = bench.said("ProposeRequest");
    if (request?.type !== "ProposeRequest") throw new Error("nothing was handed on");
    bench.hears("b", {
      type: "ProposeResponse",
      term: 1,
      requestId: request.requestId,
      firstIndex: 3,
      entryTerm: 1,
      refusal: null,
    });
    expect(reported).toEqual([]);
    install(bench, [1, 2, 3, 4, 5]);
    bench.clock.run();
    expect(bench.values).toEqual([1, 2, 3, 4, 5]);
    expect(reported).toEqual(["resultUnavailable, unknown"]);
    expect(bench.said("InstallSnapshotResponse")).toMatchObject([{ status: "installed", lastIncludedIndex: 5 }]);
  });

  test("with an empty state supersedes entries that are committed in the same turn", () => {
    const bench = follower();
    bench.hears("b", append(1, [entry(2, 2), entry(3, 3)], 1));
    bench.tell("b", append(3, [], 3));
    install(bench, []);
    bench.clock.run();
    expect(bench.host.status()).toMatchObject({ lastApplied: 5, failure: null });
    expect(bench.values).toEqual([]);
  });

  test("that is rejected does not abort a transfer that the next leader has started", () => {
    const bench = follower();
    const data = body(bench, [1, 2, 3, 4, 5]);
    const chunk = { type: "InstallSnapshot", lastIncludedIndex: 5, lastIncludedTerm: 1, offset: 0 } as const;
    bench.syncs.holds = true;
    bench.hears("b", { ...chunk, term: 1, content: null, data: data.subarray(1), done: true });
    const half = Math.floor(data.length / 2);
    bench.hears("c", { ...chunk, term: 2, content: null, data: data.subarray(0, half), done: false });
    bench.syncs.release();
    bench.clock.run();
    expect(bench.events).toContainEqual({ type: "warning", message: expect.stringContaining("was rejected") });
    bench.hears("c", { ...chunk, term: 2, content: null, offset: half, data: data.subarray(half), done: true });
    expect(bench.values).toEqual([1, 2, 3, 4, 5]);
  });

  test("is kept while it is current, even after two newer snapshots were overtaken by the log", () => {
    const bench = follower();
    const send = (from: string, term: number, lastIncludedIndex: number): void => {
      const data = body(bench, sequence(lastIncludedIndex), lastIncludedIndex);
      const chunk = { type: "InstallSnapshot", lastIncludedIndex, lastIncludedTerm: 1, content: null, offset: 0 } as const;
      bench.tell(from, { ...chunk, term, data, done: true });
    };
    // Each leader has a newer one, while the first is still being restored.
    send("b", 1, 5);
    bench.clock.run(3);
    send("c", 2, 6);
    bench.clock.run(1);
    send("b", 3, 7);
    for (let turns = 0; turns < 100 && bench.host.status().commitIndex < 5; turns += 1) bench.clock.run(1);
    expect(bench.host.status().snapshotIndex).toBe(5);
    const entries = [6, 7, 8].map((index) => entry(index, index));
    bench.hears("c", { ...append(5, entries, 8), term: 4 });
    expect(bench.values).toEqual(sequence(8));
    expect(bench.host.status().snapshotIndex).toBe(5);
    bench.lead();
    bench.said("InstallSnapshot");
    const { currentTerm: term } = bench.host.status();
    const refusal = { type: "AppendEntriesResponse", term, success: false, matchIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
    bench.hears("c", { ...refusal, prevLogIndex: 8 });
    expect(bench.said("InstallSnapshot")).toMatchObject([{ lastIncludedIndex: 5 }]);
  });

  test("is discarded if the log overtakes it while it is restored", () => {
    const bench = follower();
    install(bench, [1, 2, 3, 4, 5]);
    bench.clock.run(4);
    expect(bench.values).toEqual([1]);
    const restore = vi.spyOn(ListMachine.prototype, "restore");
    onTestFinished(() => restore.mockRestore());
    bench.tell(
      "b",
      append(
        1,
        [2, 3, 4, 5, 6, 7].map((index) => entry(index, index)),
        7,
      ),
    );
    bench.clock.run();
    expect(bench.host.state).toBe("running");
    expect(bench.host.status()).toMatchObject({ commitIndex: 7, lastApplied: 7 });
    expect(bench.values).toEqual([1, 2, 3, 4, 5, 6, 7]);
    // A state machine may tell its observers about the restored state, so one that is discarded must not get its last chunk.
    expect(restore).not.toHaveBeenCalledWith(expect.anything(), true);
  });
});

describe("stalls and pauses", () => {
  test("a leader steps down if a disk write stalls for an election timeout (etcd #15247)", () => {
    const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"]);
    bench.found();
    bench.lead();
    const { currentTerm: term } = bench.host.status();
    bench.syncs.holds = true;
    bench.propose(1);
    bench.clock.run();
    for (let waited = 0; waited < 900; waited += 100) {
      bench.clock.advance(100);
      bench.hears("b", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: false });
      expect(bench.role, `after ${waited} ms`).toBe("leader");
    }
    bench.clock.advance(100);
    bench.hears("b", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: false });
    bench.clock.advance(100);
    expect(bench.role).not.toBe("leader");
    expect(bench.events).toContainEqual(
      expect.objectContaining({ type: "roleChanged", role: "follower", reason: expect.stringContaining("disk") }),
    );
    bench.syncs.release();
    bench.clock.run();
    bench.lead();
  });

  test("a sole voter keeps leading after a pause or with a stalled disk", () => {
    const bench = new NodeBench(new BytesDisk(), ["a"]);
    bench.clock.advance(3000);
    expect(bench.role).toBe("leader");
    bench.clock.pause(5000);
    bench.clock.run();
    expect(bench.role).toBe("leader");
    bench.syncs.holds = true;
    bench.propose(1);
    bench.clock.run();
    bench.clock.advance(3000);
    expect(bench.role).toBe("leader");
    bench.syncs.release();
    bench.clock.run();
    expect(bench.values).toEqual([1]);
  });

  test("a leader that was paused for longer than an election timeout keeps leading, unless it has been replaced", () => {
    const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"]);
    bench.found();
    bench.lead();
    const { currentTerm: term } = bench.host.status();
    bench.clock.pause(5000);
    bench.clock.run();
    expect(bench.role).toBe("leader");
    bench.hears("b", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: false });
    bench.clock.advance(900);
    expect(bench.role).toBe("leader");
    // This time another one has taken over, and is heard before the heartbeats of the paused leader leave.
    bench.said("Heartbeat");
    bench.clock.pause(5000);
    bench.tell("b", { type: "Heartbeat", term: term + 1, leaderCommit: 0, readRound: 0, leases: false });
    bench.clock.run();
    expect(bench.role).toBe("follower");
    expect(bench.said("Heartbeat")).toEqual([]);
    bench.close();
  });

  test("a leader that gets no responses steps down, even if its event loop is repeatedly late", () => {
    const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"]);
    bench.found();
    bench.lead();
    const begun = bench.clock.now();
    // Timers of the program are late too, and come first: what they propose makes a turn before time is told to the core.
    for (let cycle = 0; cycle < 50; cycle += 1) bench.clock.setTimer(begun + cycle * 600_000 + 300_000, () => bench.propose(1));
    bench.clock.advance(99);
    for (let cycle = 0; cycle < 50 && bench.role === "leader"; cycle += 1) {
      bench.clock.pause(500);
      bench.clock.run();
      for (let millis = 0; millis < 100; millis += 1) bench.clock.advance(1);
    }
    expect(bench.role).not.toBe("leader");
    bench.close();
  });

  test("after a pause, a follower reads pending messages before it presumes its leader dead (rule: late is not dead)", () => {
    const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"]);
    bench.found();
    const heartbeat = { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false } as const;
    bench.hears("b", heartbeat);
    expect(bench.role).toBe("follower");
    bench.said("RequestPreVote");
    bench.clock.pause(5000);
    bench.tell("b", heartbeat);
    bench.clock.run();
    expect(bench.role).toBe("follower");
    expect(bench.said("RequestPreVote")).toEqual([]);
    // With nothing to read the time counts.
    bench.clock.pause(5000);
    bench.clock.run();
    expect(bench.role).toBe("preCandidate");
  });
});

test("a request that is forwarded after a restart has a fresh ID, so it is not mistaken for a duplicate", () => {
  const disk = new BytesDisk();
  const numbers = [0, 1, 2].map((life) => {
    const bench = new NodeBench(disk, ["a", "b", "c"]);
    if (life === 0) bench.found();
    else for (const name of ["b", "c"]) bench.connect(name);
    bench.hears("b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
    bench.propose(1);
    bench.clock.run();
    const [request] = bench.said("ProposeRequest");
    bench.close();
    return request?.type === "ProposeRequest" ? request.requestId : 0;
  });
  expect(numbers[0]).toBeGreaterThan(0);
  expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b));
});

describe("requests", () => {
  const settled = async (): Promise<void> => {
    for (let turn = 0; turn < 10; turn += 1) await Promise.resolve();
  };

  test("a read at an index waits until that index is applied locally", async () => {
    const bench = new NodeBench(new BytesDisk());
    bench.lead();
    const face = createNodeApi(bench.host);
    const atLeast = bench.host.status().lastApplied + 2;
    const seen: number[][] = [];
    const reading = face.read(({ values }) => seen.push([...values]), { consistency: { atLeast } });
    for (const value of [1, 2]) {
      await settled();
      expect(seen).toEqual([]);
      bench.propose(value);
      bench.clock.run();
    }
    await reading;
    expect(seen).toEqual([[1, 2]]);
    expect(await face.read(({ values }) => values.length, { consistency: { atLeast } })).toBe(2);
  });

  test("a command beyond the pending limit is rejected, and not executed", async () => {
    const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"], { maxPendingProposals: 2 });
    const face = createNodeApi(bench.host);
    const reported: string[][] = [1, 2, 3].map((value) => {
      const codes: string[] = [];
      face.propose(Uint8Array.of(value)).catch((error: RaftError) => codes.push(`${error.code}, ${error.outcome}`));
      return codes;
    });
    await settled();
    expect(reported).toEqual([[], [], ["overloaded, not-executed"]]);
    bench.close();
    await settled();
    expect(reported).toEqual([["closed, not-executed"], ["closed, not-executed"], ["overloaded, not-executed"]]);
  });

  test("a string as a command, and a read without a function, are rejected with a remedy", async () => {
    const bench = new NodeBench(new BytesDisk());
    bench.lead();
    const face = createNodeApi(bench.host);
    await expect(face.propose("x" as never)).rejects.toThrow(
      'the command is "x": it must be a Uint8Array, like new TextEncoder()',
    );
    await expect(face.read(undefined as never)).rejects.toThrow("the query is undefined: pass a function, such as (machine) =>");
  });

  test("an error in the state machine stops the node, and fails every pending request", () => {
    const bench = new NodeBench(new BytesDisk());
    bench.lead();
    const reported: string[] = [];
    bench.propose(1, reported);
    bench.propose(POISON, reported);
    bench.clock.run();
    bench.propose(2, reported);
    expect(bench.host.state).toBe("failed");
    expect(bench.host.failure).toContain("poison");
    expect(reported).toEqual(["failed, unknown", "failed, unknown", "failed, not-executed"]);
  });
});
