/** A node's resource use stays within its limits (docs/reference/limits.md), whatever its peers, callers and state machine do. */
import { expect, test } from "vitest";
import type { AppendEntries, Entry } from "../../src/core/index.js";
import type { Raft } from "../../src/core/raft.js";
import type { StateMachine } from "../../src/runtime/api/state-machine.js";
import { MachineRunner } from "../../src/runtime/group/machine/machine-runner.js";
import { submitProposal, submitRead } from "../../src/runtime/group/requests.js";
import { compactionPoint, compactionPointForFollowers } from "../../src/runtime/group/snapshots/follower-retention.js";
import type { NodeHost, RaftError } from "../../src/runtime/index.js";
import { Scheduler, SeededRandom, VirtualDisk } from "../../src/sim/index.js";
import { VirtualNetwork } from "../../src/sim/ports/virtual-network.js";
import { Registers } from "../../src/sim/workloads/registers.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { NodeHarness } from "./node-harness.js";
import { type StartedHost, startHost } from "./start-host.js";
import { VirtualNodes } from "./virtual-nodes.js";

const counted = (raft: Raft) => ({
  raft,
  runner: new MachineRunner<StateMachine>({ apply: () => [], snapshot: () => [], restore() {} }),
});

test("the log that is retained after a snapshot is limited in entries and in bytes", () => {
  const raftWith = (start: number, snapshot: number, bytes: number): Raft => {
    const raft = {
      snapshot: { lastIncludedIndex: snapshot },
      logStart: { index: start, term: 1 },
      bytesAt: () => bytes,
    };
    return raft as unknown as Raft;
  };
  const at = (raft: Raft, trailingEntries: number, maxTrailingBytes: number): number =>
    compactionPoint(counted(raft), raft.snapshot.lastIncludedIndex, { trailingEntries, maxTrailingBytes });
  expect(at(raftWith(0, 100, 10), 20, 1000)).toBe(80);
  expect(at(raftWith(0, 100, 10), 20, 100)).toBe(90);
  expect(at(raftWith(0, 100, 10), 20, 99)).toBe(91);
  expect(at(raftWith(0, 100, 10), 20, 0)).toBe(100);
  expect(at(raftWith(0, 100, 10), 0, 1000)).toBe(100);
  expect(at(raftWith(95, 100, 10), 20, 1000)).toBe(95);
  expect(at(raftWith(0, 100, 0), 1000, 0)).toBe(0);
});

test("the log is retained longer for a connected follower that needs it, but not indefinitely", () => {
  const limits = {
    trailingEntries: 10,
    maxTrailingBytes: 1000,
    snapshotLogBytes: 2000,
    maxSnapshotLogBytes: 20_000,
    electionTimeoutMs: 1,
  };
  const at = (progress: object, start = 1, bytes = 8, stateBytes = 0): number => {
    const follower = { matchIndex: 0, snapshot: null, lastContact: 90_000, unreachable: false, ...progress };
    const raft = {
      logStart: { index: start, term: 1 },
      bytesAt: () => bytes,
      progress: new Map([["b", follower]]),
    };
    return compactionPointForFollowers(counted(raft as unknown as Raft), 1000, limits, 100_000, stateBytes);
  };
  expect(at({ matchIndex: 1000 })).toBe(990);
  expect(at({ matchIndex: 900 })).toBe(900);
  expect(at({ matchIndex: 5, snapshot: { lastIncludedIndex: 880 } })).toBe(880);
  expect(at({ matchIndex: 5, snapshot: { lastIncludedIndex: 880 }, unreachable: true })).toBe(880);
  // Four times snapshotLogBytes, at 32 extra bytes per entry, or twice the state up to maxSnapshotLogBytes.
  expect(at({ matchIndex: 300 })).toBe(800);
  expect(at({ matchIndex: 300 }, 1, 48)).toBe(900);
  expect(at({ matchIndex: 300 }, 1, 8, 8000)).toBe(600);
  expect(at({ matchIndex: 300 }, 1, 8, 80_000)).toBe(500);
  // A follower that is restoring a snapshot may be silent for longer.
  expect(at({ snapshot: { lastIncludedIndex: 880 }, lastContact: 40_000 })).toBe(880);
  expect(at({ snapshot: { lastIncludedIndex: 880 }, lastContact: 39_999 })).toBe(990);
  // No entries are retained for a follower that is down, needs compacted entries, or has not responded yet.
  expect(at({ matchIndex: 900, lastContact: 89_999 })).toBe(990);
  expect(at({ matchIndex: 900, unreachable: true })).toBe(990);
  expect(at({ matchIndex: 900 }, 901)).toBe(990);
  expect(at({ matchIndex: 0 })).toBe(990);
});

test("both a follower and the leader reject commands while their state machine lags too far", () => {
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"], { maxApplyLag: 3 });
  harness.found();
  const append = (from: number, to: number, commit: number): AppendEntries => ({
    type: "AppendEntries",
    term: 1,
    prevLogIndex: from - 1,
    prevLogTerm: from === 1 ? 0 : 1,
    entries: Array.from(
      { length: to - from + 1 },
      (_, position): Entry => ({ index: from + position, term: 1, type: "command", data: Uint8Array.of(1) }),
    ),
    leaderCommit: commit,
    leases: false,
  });
  const reported: string[] = [];
  const submit = (): unknown =>
    submitProposal(harness.host, Uint8Array.of(1), undefined, (error: RaftError | null) =>
      reported.push(`${error?.code}, ${error?.outcome}`),
    );
  // Committed by the others; this node's own disk is slow, and nothing is applied before it is durable here.
  harness.syncs.holds = true;
  harness.hears("b", append(1, 4, 3));
  submit();
  expect(reported).toEqual([]);
  harness.hears("b", append(5, 6, 6));
  expect(harness.host.status()).toMatchObject({ commitIndex: 6, lastApplied: 0 });
  submit();
  expect(reported).toEqual(["overloaded, not-executed"]);
  harness.syncs.release();
  harness.clock.run();
  expect(harness.host.status()).toMatchObject({ commitIndex: 6, lastApplied: 6 });
  submit();
  expect(reported.length).toBe(1);
});

/** The total size of the commands that a core holds in memory. */
function bytesInMemory(raft: Raft): number {
  let sum = 0;
  for (let index = raft.logStart.index + 1; index <= raft.lastLogIndex; index += 1) sum += raft.entryAt(index)?.data.length ?? 0;
  return sum;
}

test("entries that were applied while a snapshot was written are compacted too, even without further writes", () => {
  const world = new VirtualNodes(["a"], { snapshotLogEntries: 10, trailingEntries: 0 });
  world.lead();
  const burst = Array.from({ length: 200 }, () => world.propose("a"));
  world.until("all are settled", () => burst.every(({ settled }) => settled !== null));
  const { host } = world.node("a");
  world.until("the log is short", () => host.status().lastLogIndex - host.status().snapshotIndex < 10);
});

test("logs and disks stay bounded while a follower is down for an hour, and the follower then catches up", () => {
  const scheduler = new Scheduler();
  const random = new SeededRandom(11);
  const network = new VirtualNetwork({ scheduler, random });
  const KIB = 1024;
  const names = ["a", "b", "c"];
  const limits = {
    snapshotLogBytes: 256 * KIB,
    snapshotLogEntries: 1000,
    trailingEntries: 100_000,
    maxTrailingBytes: 128 * KIB,
    segmentBytes: 64 * KIB,
  };
  const virtualDisks = new Map(names.map((name) => [name, new VirtualDisk({ scheduler, random, location: `/${name}` })]));
  let lives = 0;
  const start = (name: string): StartedHost<Registers> => {
    const disk = virtualDisks.get(name) ?? expect.fail(name);
    lives += 1;
    const options = {
      id: name,
      cluster: names.map((each) => ({ name: each, address: `${each}:1` })),
      directory: name,
      stateMachine: () => new Registers(),
      heartbeatIntervalMs: 500,
      electionTimeoutMs: 2000,
      ...limits,
    };
    return startHost({ scheduler, network, random: new SeededRandom(5, lives), disk, address: `${name}:1` }, options);
  };
  const nodes = new Map(names.map((name) => [name, start(name)]));
  const leader = (): NodeHost<Registers> | null =>
    [...nodes.values()].map(({ host }) => host).find((host) => host.status().role === "leader") ?? null;
  expect(scheduler.runUntil(() => leader() !== null, 60_000_000)).toBe(true);
  const dead = names.find((name) => nodes.get(name)?.host !== leader()) ?? "";
  nodes.get(dead)?.clock.kill();
  nodes.delete(dead);
  network.crash(`${dead}:1`);

  const command = new Uint8Array(4 * KIB);
  let written = 0;
  let max = 0;
  let maxOnDisk = 0;
  let maxSnapshots = 0;
  const HOUR_SECONDS = 3600;
  for (let second = 0; second < HOUR_SECONDS; second += 1) {
    const host = leader();
    if (host !== null)
      for (let each = 0; each < 2; each += 1)
        submitProposal(host, command, undefined, (error) => {
          if (error === null) written += command.length;
        });
    scheduler.runUntil(() => false, 1_000_000);
    for (const [name, { host: node }] of nodes) {
      if (node.running !== null) {
        const inMemory = bytesInMemory(node.running.raft);
        expect(node.status().logBytesInMemory).toBe(inMemory);
        max = Math.max(max, inMemory);
      }
      const virtualDisk = virtualDisks.get(name);
      const sizes = virtualDisk?.paths.filter((path) => path.endsWith(".segment") || path.endsWith(".tmp")).length ?? 0;
      maxSnapshots = Math.max(maxSnapshots, virtualDisk?.paths.filter((path) => path.endsWith(".snapshot")).length ?? 0);
      maxOnDisk = Math.max(maxOnDisk, sizes * limits.segmentBytes);
    }
  }
  // Far more was written than may be retained.
  expect(written).toBeGreaterThan(25 * 1024 * KIB);
  const bound = limits.maxTrailingBytes + limits.snapshotLogBytes + 64 * KIB;
  expect(max).toBeGreaterThan(limits.maxTrailingBytes);
  expect(max).toBeLessThanOrEqual(bound);
  // On disk the log reaches back to the older of two snapshots, in whole segments that are never quite full.
  expect(maxOnDisk).toBeLessThanOrEqual(2 * (2 * limits.snapshotLogBytes + limits.maxTrailingBytes) + 3 * limits.segmentBytes);
  expect(maxSnapshots).toBeLessThanOrEqual(3);
  nodes.set(dead, start(dead));
  const caughtUp = (): boolean => {
    const [back, ahead] = [nodes.get(dead)?.host.status(), leader()?.status()];
    return back !== undefined && ahead !== undefined && back.lastApplied === ahead.lastApplied;
  };
  expect(scheduler.runUntil(caughtUp, 60_000_000)).toBe(true);
});

test("reads whose request or response was lost free their slots, even without a leader change", () => {
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"], { maxPendingReads: 2 });
  harness.found();
  const reported: string[] = [];
  const readsWithin = (millis: number): void => {
    submitRead(harness.host, "linearizable", millis, (error) => reported.push(error?.code ?? "look"));
    for (let passed = 0; passed < millis; passed += 100) {
      harness.hears("b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
      harness.clock.advance(100);
    }
  };
  for (let count = 0; count < 4; count += 1) readsWithin(700);
  expect(reported).toEqual(["timeout", "timeout", "timeout", "timeout"]);
  harness.said("ReadIndexRequest");
  submitRead(harness.host, "linearizable", 700, (error) => reported.push(error?.code ?? "look"));
  harness.clock.run();
  const [asked] = harness.said("ReadIndexRequest");
  if (asked?.type !== "ReadIndexRequest") throw new Error("the leader is not asked any more");
  harness.hears("b", { type: "ReadIndexResponse", term: 1, requestId: asked.requestId, readIndex: 0 });
  expect(reported.at(-1)).toBe("look");
});
