/** The assertions around the core. No input can trigger them, so these tests play the part of a bug in the runtime. */
import { describe, expect, test } from "vitest";
import type { Entry, PersistBatch } from "../../src/core/index.js";
import { SessionTable } from "../../src/runtime/group/session-table/table.js";
import { BatchInvariants } from "../../src/runtime/log/batch-invariants.js";
import { sessionEntry } from "./group/sessions/table-script.js";
import { VirtualNodes } from "./virtual-nodes.js";

describe("a batch for a log with entries 1 to 3 of term 2, of which 2 are committed", () => {
  const entry = (index: number, term = 2): Entry => ({ index, term, type: "noop", data: new Uint8Array(0), checksum: undefined });
  const hardState = { currentTerm: 2, votedFor: "a", commitIndex: 2 };
  const empty: PersistBatch = { ticket: 1, hardState, hardStateChanged: false, logStart: null, entries: [] };
  const startAfter = (index: number, keepSuffix: boolean) => ({ position: { index, term: 2 }, keepSuffix });
  const check = (batch: Partial<PersistBatch>): void => {
    const batches = new BatchInvariants({ hardState, start: { index: 0, term: 0 }, entries: [entry(1), entry(2)] });
    batches.check({ ...empty, entries: [entry(3)] });
    batches.check({ ...empty, ...batch });
  };

  test.each<[string, Partial<PersistBatch>]>([
    ["append", { entries: [entry(4), entry(5)] }],
    ["replace an uncommitted entry", { entries: [entry(3, 1)] }],
    ["clear the vote in a new term", { hardState: { ...hardState, currentTerm: 3, votedFor: null } }],
    ["rewrite the log", { logStart: startAfter(1, false), entries: [entry(2), entry(3)] }],
    ["follow a snapshot", { logStart: startAfter(9, false), entries: [entry(10)] }],
    ["keep the entries after a snapshot", { logStart: startAfter(2, true), entries: [entry(4)] }],
  ])("may %s", (_what, batch) => {
    expect(() => check(batch)).not.toThrow();
  });

  test.each<[string, Partial<PersistBatch>, string]>([
    ["skip an entry", { entries: [entry(5)] }, "the stored log is contiguous"],
    ["have a gap", { entries: [entry(4), entry(6)] }, "the stored log is contiguous"],
    ["follow entries that it drops", { logStart: startAfter(2, false), entries: [entry(4)] }, "the stored log is contiguous"],
    ["append an older term", { entries: [entry(4, 1)] }, "stored terms never decrease"],
    ["lower the term", { hardState: { ...hardState, currentTerm: 1 } }, "stored terms never decrease"],
    ["change the vote", { hardState: { ...hardState, votedFor: "b" } }, "a stored vote never changes"],
    ["erase the vote", { hardState: { ...hardState, votedFor: null } }, "a stored vote never changes"],
    ["replace a committed entry", { entries: [entry(2)] }, "committed entries are never overwritten"],
    ["commit a missing entry", { hardState: { ...hardState, commitIndex: 4 } }, "stored commit <= stored last"],
  ])("must not %s", (_what, batch, name) => {
    expect(() => check(batch)).toThrow(name);
  });
});

describe("the session table refuses", () => {
  function open() {
    const table = new SessionTable();
    table.begin(sessionEntry(1, 1, 0, { kind: "open", expireAfter: 1000, maxSessions: 1, maxRequests: 2, maxResultBytes: 100 }));
    const begin = (sequence: number, lowestWaiting = 1) =>
      table.begin(
        sessionEntry(1 + sequence, 1, 0, { kind: "command", session: 1, sequence, lowestWaiting, command: Uint8Array.of(1) }),
      );
    return { session: table.sessions.get(1) ?? expect.unreachable(), begin };
  }

  test("to store results out of order", () => {
    const { begin } = open();
    const first = begin(1);
    begin(2).finish(undefined);
    expect(() => first.finish(undefined)).toThrow("results are stored in log order");
  });

  test("to use a session whose expiry it has missed", () => {
    const { session, begin } = open();
    session.lastUsed = -2000;
    expect(() => begin(1)).toThrow("an expired session is never used");
  });

  test("to free a result that it has not counted", () => {
    const { session, begin } = open();
    begin(1).finish(Uint8Array.of(1));
    session.keptBytes = 0;
    expect(() => begin(2, 2).finish(undefined)).toThrow("a result is freed once");
  });
});

describe("a violation stops the node, and is reported as an event", () => {
  function start() {
    const nodes = new VirtualNodes(["a"]);
    nodes.lead();
    nodes.run(100);
    const { host, events } = nodes.node("a");
    const expectStopped = (invariant: string): void => {
      nodes.run(100);
      expect(host.state).toBe("failed");
      expect(events.filter(({ type }) => type === "invariantViolated")).toMatchObject([{ invariant }]);
      expect(events.map(({ type }) => type)).not.toContain("snapshotTaken");
    };
    return { nodes, running: host.running ?? expect.unreachable(), expectStopped };
  }

  test("before an entry is applied out of order", () => {
    const { nodes, running, expectStopped } = start();
    running.runner.skipTo(running.raft.lastApplied + 1);
    nodes.propose("a");
    expectStopped("entries are applied once, in order");
    expect(running.runner.machine.count).toBe(0);
  });

  test("before a snapshot is written with the wrong index", () => {
    const { running, expectStopped } = start();
    running.runner.skipTo(running.raft.lastApplied + 1);
    running.snapshots.take();
    expectStopped("a snapshot holds the state at its index");
  });

  test("before a second snapshot starts", () => {
    const { running, expectStopped } = start();
    running.snapshots.take();
    running.snapshots.take();
    expectStopped("one snapshot is written at a time");
  });

  test("before entries that no snapshot covers are released", () => {
    const { running, expectStopped } = start();
    running.snapshots.compaction.release({ index: running.raft.lastApplied, term: running.raft.currentTerm });
    expectStopped("released <= snapshot");
  });
});
