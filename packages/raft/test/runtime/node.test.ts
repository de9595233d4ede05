/** A single complete node: snapshots, restarts, slow disks, pauses and invalid commands. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { AppendEntries, Entry, SnapshotMetadata } from "../../src/core/index.js";
import { openSnapshots } from "../../src/runtime/group/snapshots/snapshot-store.js";
import { createNodeApi, type RaftError } from "../../src/runtime/index.js";
import { readIdentity } from "../../src/runtime/process/identity.js";
import { runTask, type Task } from "../../src/runtime/task.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { ListMachine, NodeHarness, POISON } from "./node-harness.js";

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
function written(count: number, given: ConstructorParameters<typeof NodeHarness>[2] = {}, bytes = 1): BytesDisk {
  const disk = new BytesDisk();
  const harness = new NodeHarness(disk, ["a"], given);
  harness.lead();
  for (const value of sequence(count)) {
    harness.propose(value, [], undefined, bytes);
    harness.clock.run();
  }
  expect(harness.values).toEqual(sequence(count));
  harness.close();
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
  const configuration = newest?.configuration ?? new NodeHarness(disk.copy()).host.running?.raft.configuration;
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
    const harness = new NodeHarness(disk, ["a"], { snapshotLogEntries: 5, trailingEntries: 0 });
    harness.lead();
    // Each response triggers the next command, so a turn is scheduled while a snapshot starts.
    const follow = (value: number): void => {
      if (value <= 60) harness.propose(value, [], () => follow(value + 1));
    };
    follow(1);
    harness.clock.run();
    expect(harness.values).toEqual(sequence(60));
    expect(snapshotsOf(disk).length).toBe(2);
    harness.close();
    const again = new NodeHarness(disk);
    again.lead();
    expect(again.values).toEqual(sequence(60));
  });

  test("are taken less often if the state is large and the commands are small", () => {
    class LargeMachine extends ListMachine {
      override snapshot(): Iterable<Uint8Array> {
        return [Uint8Array.from(this.values), ...Array.from({ length: 20 }, () => new Uint8Array(1024 * 1024))];
      }
    }
    const harness = new NodeHarness(new BytesDisk(), ["a"], { snapshotLogEntries: 10, stateMachine: () => new LargeMachine() });
    harness.lead();
    const taken = (): number => harness.events.filter(({ type }) => type === "snapshotTaken").length;
    const commit = (count: number): void => {
      for (const value of sequence(count)) {
        harness.propose(value);
        harness.clock.run();
      }
    };
    commit(10);
    expect(taken()).toBe(1);
    commit(98);
    expect(taken()).toBe(1);
    commit(3);
    expect(taken()).toBe(2);
    harness.close();
  });

  test("wait for more entries if the state is large, even after the log has passed snapshotLogBytes", () => {
    class LargeMachine extends ListMachine {
      override snapshot(): Iterable<Uint8Array> {
        return [Uint8Array.from(this.values), new Uint8Array(16 * 1024 * 1024)];
      }
    }
    const options = { snapshotLogEntries: 1100, snapshotLogBytes: 1024, stateMachine: () => new LargeMachine() };
    const harness = new NodeHarness(new BytesDisk(), ["a"], options);
    harness.lead();
    for (let value = 1; value <= 13_000; value += 1) {
      harness.propose(value % 200);
      if (value % 100 === 0) harness.clock.run();
    }
    const [first = 0, ...later] = harness.events.flatMap((event) =>
      event.type === "snapshotTaken" ? event.lastIncludedIndex : [],
    );
    expect(later).toEqual([first + 10 * 1100]);
    harness.close();
  });

  test("are taken in time if the state is larger than the log's limit", () => {
    class LargeMachine extends ListMachine {
      override snapshot(): Iterable<Uint8Array> {
        return [Uint8Array.from(this.values), new Uint8Array(1024 * 1024)];
      }
    }
    const given = { snapshotLogBytes: 10_000, maxSnapshotLogBytes: 50_000, stateMachine: () => new LargeMachine() };
    const harness = new NodeHarness(new BytesDisk(), ["a"], given);
    harness.lead();
    const taken = (): number => harness.events.filter(({ type }) => type === "snapshotTaken").length;
    const counts = [12, 30, 30].map((count) => {
      for (const value of sequence(count)) {
        harness.propose(value, [], undefined, 1000);
        harness.clock.run();
      }
      return taken();
    });
    expect(counts).toEqual([1, 1, 2]);
    harness.close();
  });

  test("fall back to the previous snapshot and the log if the newest is corrupt", () => {
    // Start several segments after the last snapshot, so that the obsolete ones are removed.
    const given = { snapshotLogEntries: 50, trailingEntries: 0 };
    const disk = written(190, given, 3000);
    const newest = snapshotsOf(disk).at(-1) ?? "";
    disk.bytesOf(newest)[5000] = 1;
    disk.bytesOf(newest)[4100] = 77;
    const harness = new NodeHarness(disk, ["a"], given);
    expect(harness.host.status().warnings).toEqual([expect.stringContaining(newest)]);
    harness.lead();
    expect(harness.values).toEqual(sequence(190));
  });

  test("are retried if they cannot be written, and the log is kept meanwhile", () => {
    const disk = new BytesDisk();
    const harness = new NodeHarness(disk, ["a"], { snapshotLogEntries: 5, trailingEntries: 0 });
    harness.lead();
    const propose = (values: readonly number[]): void => {
      for (const value of values) {
        harness.propose(value);
        harness.clock.run();
      }
    };
    disk.before = ({ kind, path }) => (kind === "write" && path.startsWith("snapshots/") ? "ENOSPC" : null);
    propose([1, 2, 3, 4, 5, 6]);
    expect(harness.events).toContainEqual({ type: "warning", message: expect.stringContaining("could not be written") });
    expect(harness.host.status()).toMatchObject({ snapshotIndex: 0, firstLogIndex: 1, state: "running" });
    disk.before = () => null;
    propose([7, 8, 9, 10, 11, 12]);
    expect(harness.host.status().snapshotIndex).toBeGreaterThan(0);
    harness.close();
    const again = new NodeHarness(disk);
    again.lead();
    expect(again.values).toEqual(sequence(12));
  });

  test("reset the log, on disk too, if they are newer than it", () => {
    const disk = written(5);
    putSnapshot(disk, 50, 1, sequence(40));
    const harness = new NodeHarness(disk);
    expect(harness.values).toEqual(sequence(40));
    harness.lead();
    harness.propose(41);
    harness.clock.run();
    harness.close();
    const again = new NodeHarness(disk);
    again.lead();
    expect(again.values).toEqual(sequence(41));
  });

  test("discard a conflicting log, whose entries were never committed (rule: a snapshot may be newer than the log)", () => {
    const disk = written(5);
    const harness = new NodeHarness(disk);
    harness.lead();
    const { lastLogIndex, currentTerm } = harness.host.status();
    harness.close();
    expect([lastLogIndex, currentTerm]).toEqual([7, 2]);
    putSnapshot(disk, 4, 2, [9, 9, 9]);
    const again = new NodeHarness(disk);
    // Entry 5 is the no-op of the new term.
    expect(again.host.status()).toMatchObject({ lastLogIndex: 5, firstLogIndex: 5, lastApplied: 5 });
    expect(again.host.running?.raft.entryAt(5)).toMatchObject({ type: "noop", term: 3 });
    expect(again.values).toEqual([9, 9, 9]);
  });

  test("prevent a start if there is a gap between the newest one and the log", () => {
    const disk = written(60, { snapshotLogEntries: 10, trailingEntries: 0 }, 3000);
    // Startup records the log's new start position.
    new NodeHarness(disk).close();
    const kept = disk.copy();
    for (const path of snapshotsOf(disk)) disk.files.delete(path);
    expect(() => new NodeHarness(disk)).toThrow();
    putSnapshot(kept, 1, 1, []);
    for (const path of snapshotsOf(kept).slice(1)) kept.files.delete(path);
    expect(() => new NodeHarness(kept)).toThrow(/the log starts after index .*there is no other member/);
  });

  test("are taken at the entry that makes them due, even if large entries are applied in several batches", () => {
    const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"], { snapshotLogEntries: 4 });
    harness.found();
    for (let index = 1; index <= 5; index += 1) {
      const large = { ...entry(index, index), data: new Uint8Array(2 ** 20).fill(index) };
      harness.hears("b", append(index - 1, [large], 0));
    }
    harness.hears("b", append(5, [], 5));
    expect(harness.host.status()).toMatchObject({ lastApplied: 5, snapshotIndex: 4 });
  });
});

test("a node whose log is missing does not start, because its votes are lost too", () => {
  const disk = written(3);
  for (const path of [...disk.files.keys()]) if (path.endsWith(".segment")) disk.files.delete(path);
  expect(() => new NodeHarness(disk)).toThrow(/its log is missing/);
});

describe("a snapshot from the leader", () => {
  /** The bytes of a snapshot, as the leader sends them. */
  function body(harness: NodeHarness, values: readonly number[], lastIncludedIndex = 5): Uint8Array {
    const { raft } = harness.host.running ?? {};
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
  function follower(): NodeHarness {
    const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
    harness.found();
    harness.hears("b", append(0, [entry(1, 1)], 1));
    expect(harness.values).toEqual([1]);
    return harness;
  }

  function install(harness: NodeHarness, values: readonly number[]): void {
    harness.tell("b", {
      type: "InstallSnapshot",
      term: 1,
      lastIncludedIndex: 5,
      lastIncludedTerm: 1,
      content: null,
      offset: 0,
      data: body(harness, values),
      done: true,
    });
  }

  test("replaces the state, and at once settles the proposals that it covers", () => {
    const harness = follower();
    const reported: string[] = [];
    harness.propose(3, reported);
    harness.clock.run();
    const [request] = harness.said("ProposeRequest");
    if (request?.type !== "ProposeRequest") throw new Error("nothing was handed on");
    harness.hears("b", {
      type: "ProposeResponse",
      term: 1,
      requestId: request.requestId,
      firstIndex: 3,
      entryTerm: 1,
      refusal: null,
    });
    expect(reported).toEqual([]);
    install(harness, [1, 2, 3, 4, 5]);
    harness.clock.run();
    expect(harness.values).toEqual([1, 2, 3, 4, 5]);
    expect(reported).toEqual(["resultUnavailable, unknown"]);
    expect(harness.said("InstallSnapshotResponse")).toMatchObject([{ status: "installed", lastIncludedIndex: 5 }]);
  });

  test("with an empty state supersedes entries that are committed in the same turn", () => {
    const harness = follower();
    harness.hears("b", append(1, [entry(2, 2), entry(3, 3)], 1));
    harness.tell("b", append(3, [], 3));
    install(harness, []);
    harness.clock.run();
    expect(harness.host.status()).toMatchObject({ lastApplied: 5, failure: null });
    expect(harness.values).toEqual([]);
  });

  test("that is rejected does not abort a transfer that the next leader has started", () => {
    const harness = follower();
    const data = body(harness, [1, 2, 3, 4, 5]);
    const chunk = { type: "InstallSnapshot", lastIncludedIndex: 5, lastIncludedTerm: 1, offset: 0 } as const;
    harness.syncs.holds = true;
    harness.hears("b", { ...chunk, term: 1, content: null, data: data.subarray(1), done: true });
    const half = Math.floor(data.length / 2);
    harness.hears("c", { ...chunk, term: 2, content: null, data: data.subarray(0, half), done: false });
    harness.syncs.release();
    harness.clock.run();
    expect(harness.events).toContainEqual({ type: "warning", message: expect.stringContaining("was rejected") });
    harness.hears("c", { ...chunk, term: 2, content: null, offset: half, data: data.subarray(half), done: true });
    expect(harness.values).toEqual([1, 2, 3, 4, 5]);
  });

  test("is kept while it is current, even after two newer snapshots were overtaken by the log", () => {
    const harness = follower();
    const send = (from: string, term: number, lastIncludedIndex: number): void => {
      const data = body(harness, sequence(lastIncludedIndex), lastIncludedIndex);
      const chunk = { type: "InstallSnapshot", lastIncludedIndex, lastIncludedTerm: 1, content: null, offset: 0 } as const;
      harness.tell(from, { ...chunk, term, data, done: true });
    };
    // Each leader sends a newer snapshot while the first is still being restored.
    send("b", 1, 5);
    harness.clock.run(3);
    send("c", 2, 6);
    harness.clock.run(1);
    send("b", 3, 7);
    for (let turns = 0; turns < 100 && harness.host.status().commitIndex < 5; turns += 1) harness.clock.run(1);
    expect(harness.host.status().snapshotIndex).toBe(5);
    const entries = [6, 7, 8].map((index) => entry(index, index));
    harness.hears("c", { ...append(5, entries, 8), term: 4 });
    expect(harness.values).toEqual(sequence(8));
    expect(harness.host.status().snapshotIndex).toBe(5);
    harness.lead();
    harness.said("InstallSnapshot");
    const { currentTerm: term } = harness.host.status();
    const refusal = { type: "AppendEntriesResponse", term, success: false, matchIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
    harness.hears("c", { ...refusal, prevLogIndex: 8 });
    expect(harness.said("InstallSnapshot")).toMatchObject([{ lastIncludedIndex: 5 }]);
  });

  test("is discarded if the log overtakes it while it is restored", () => {
    const harness = follower();
    install(harness, [1, 2, 3, 4, 5]);
    harness.clock.run(4);
    expect(harness.values).toEqual([1]);
    const restore = vi.spyOn(ListMachine.prototype, "restore");
    onTestFinished(() => restore.mockRestore());
    harness.tell(
      "b",
      append(
        1,
        [2, 3, 4, 5, 6, 7].map((index) => entry(index, index)),
        7,
      ),
    );
    harness.clock.run();
    expect(harness.host.state).toBe("running");
    expect(harness.host.status()).toMatchObject({ commitIndex: 7, lastApplied: 7 });
    expect(harness.values).toEqual([1, 2, 3, 4, 5, 6, 7]);
    // A state machine may tell its observers about the restored state, so one that is discarded must not get its last chunk.
    expect(restore).not.toHaveBeenCalledWith(expect.anything(), true);
  });
});

describe("stalls and pauses", () => {
  test("a leader steps down if a disk write stalls for an election timeout (etcd #15247)", () => {
    const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
    harness.found();
    harness.lead();
    const { currentTerm: term } = harness.host.status();
    harness.syncs.holds = true;
    harness.propose(1);
    harness.clock.run();
    for (let waited = 0; waited < 900; waited += 100) {
      harness.clock.advance(100);
      harness.hears("b", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: false });
      expect(harness.role, `after ${waited} ms`).toBe("leader");
    }
    harness.clock.advance(100);
    harness.hears("b", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: false });
    harness.clock.advance(100);
    expect(harness.role).not.toBe("leader");
    expect(harness.events).toContainEqual(
      expect.objectContaining({ type: "roleChanged", role: "follower", reason: expect.stringContaining("disk") }),
    );
    harness.syncs.release();
    harness.clock.run();
    harness.lead();
  });

  test("a sole voter keeps leading after a pause or with a stalled disk", () => {
    const harness = new NodeHarness(new BytesDisk(), ["a"]);
    harness.clock.advance(3000);
    expect(harness.role).toBe("leader");
    harness.clock.pause(5000);
    harness.clock.run();
    expect(harness.role).toBe("leader");
    harness.syncs.holds = true;
    harness.propose(1);
    harness.clock.run();
    harness.clock.advance(3000);
    expect(harness.role).toBe("leader");
    harness.syncs.release();
    harness.clock.run();
    expect(harness.values).toEqual([1]);
  });

  test("a leader that was paused for longer than an election timeout keeps leading, unless it has been replaced", () => {
    const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
    harness.found();
    harness.lead();
    const { currentTerm: term } = harness.host.status();
    harness.clock.pause(5000);
    harness.clock.run();
    expect(harness.role).toBe("leader");
    harness.hears("b", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: false });
    harness.clock.advance(900);
    expect(harness.role).toBe("leader");
    // This time there is a new leader, whose message arrives before the paused leader sends its heartbeats.
    harness.said("Heartbeat");
    harness.clock.pause(5000);
    harness.tell("b", { type: "Heartbeat", term: term + 1, leaderCommit: 0, readRound: 0, leases: false });
    harness.clock.run();
    expect(harness.role).toBe("follower");
    expect(harness.said("Heartbeat")).toEqual([]);
    harness.close();
  });

  test("a leader that gets no responses steps down, even if its event loop is repeatedly late", () => {
    const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
    harness.found();
    harness.lead();
    const begun = harness.clock.now();
    // The program's timers are also late, and fire first. Their proposals cause a turn before the core's time advances.
    for (let cycle = 0; cycle < 50; cycle += 1)
      harness.clock.setTimer(begun + cycle * 600_000 + 300_000, () => harness.propose(1));
    harness.clock.advance(99);
    for (let cycle = 0; cycle < 50 && harness.role === "leader"; cycle += 1) {
      harness.clock.pause(500);
      harness.clock.run();
      for (let millis = 0; millis < 100; millis += 1) harness.clock.advance(1);
    }
    expect(harness.role).not.toBe("leader");
    harness.close();
  });

  test("after a pause, a follower reads pending messages before it presumes its leader dead (rule: late is not dead)", () => {
    const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
    harness.found();
    const heartbeat = { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false } as const;
    harness.hears("b", heartbeat);
    expect(harness.role).toBe("follower");
    harness.said("RequestPreVote");
    harness.clock.pause(5000);
    harness.tell("b", heartbeat);
    harness.clock.run();
    expect(harness.role).toBe("follower");
    expect(harness.said("RequestPreVote")).toEqual([]);
    // With no pending input, the election timeout expires.
    harness.clock.pause(5000);
    harness.clock.run();
    expect(harness.role).toBe("preCandidate");
  });
});

test("a request that is forwarded after a restart has a fresh ID, so it is not mistaken for a duplicate", () => {
  const disk = new BytesDisk();
  const numbers = [0, 1, 2].map((life) => {
    const harness = new NodeHarness(disk, ["a", "b", "c"]);
    if (life === 0) harness.found();
    else for (const name of ["b", "c"]) harness.connect(name);
    harness.hears("b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
    harness.propose(1);
    harness.clock.run();
    const [request] = harness.said("ProposeRequest");
    harness.close();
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
    const harness = new NodeHarness(new BytesDisk());
    harness.lead();
    const face = createNodeApi(harness.host);
    const atLeast = harness.host.status().lastApplied + 2;
    const seen: number[][] = [];
    const reading = face.read(({ values }) => seen.push([...values]), { consistency: { atLeast } });
    for (const value of [1, 2]) {
      await settled();
      expect(seen).toEqual([]);
      harness.propose(value);
      harness.clock.run();
    }
    await reading;
    expect(seen).toEqual([[1, 2]]);
    expect(await face.read(({ values }) => values.length, { consistency: { atLeast } })).toBe(2);
  });

  test("a command beyond the pending limit is rejected, and not executed", async () => {
    const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"], { maxPendingProposals: 2 });
    const face = createNodeApi(harness.host);
    const reported: string[][] = [1, 2, 3].map((value) => {
      const codes: string[] = [];
      face.propose(Uint8Array.of(value)).catch((error: RaftError) => codes.push(`${error.code}, ${error.outcome}`));
      return codes;
    });
    await settled();
    expect(reported).toEqual([[], [], ["overloaded, not-executed"]]);
    harness.close();
    await settled();
    expect(reported).toEqual([["closed, not-executed"], ["closed, not-executed"], ["overloaded, not-executed"]]);
  });

  test("a string as a command, and a read without a function, are rejected with a remedy", async () => {
    const harness = new NodeHarness(new BytesDisk());
    harness.lead();
    const face = createNodeApi(harness.host);
    await expect(face.propose("x" as never)).rejects.toThrow(
      'the command is "x": it must be a Uint8Array, like new TextEncoder()',
    );
    await expect(face.read(undefined as never)).rejects.toThrow("the query is undefined: pass a function, such as (machine) =>");
  });

  test("an error in the state machine stops the node, and fails every pending request", () => {
    const harness = new NodeHarness(new BytesDisk());
    harness.lead();
    const reported: string[] = [];
    harness.propose(1, reported);
    harness.propose(POISON, reported);
    harness.clock.run();
    harness.propose(2, reported);
    expect(harness.host.state).toBe("failed");
    expect(harness.host.failure).toContain("poison");
    expect(reported).toEqual(["failed, unknown", "failed, unknown", "failed, not-executed"]);
  });
});
