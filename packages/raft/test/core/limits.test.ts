/** The core's resource limits, and numbers beyond 32 bits. */
import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../src/core/types.js";
import { configurationOf } from "./golden-cluster.js";
import { command, settle, snapshotAt, startCore } from "./one-core.js";

test("the state machine is given a limited number of bytes at a time, and more once it has applied them", () => {
  const raft = startCore({
    options: { maxUnappliedBytes: 10 },
    hardState: { currentTerm: 1, votedFor: null, commitIndex: 4 },
    entries: [1, 2, 3, 4].map((index) => command(index, 1, "12345")),
  });
  expect(raft.take().committed.map(({ index }) => index)).toEqual([1, 2]);
  expect(raft.take().committed).toEqual([]);
  raft.applied(0, 1);
  expect(raft.take().committed.map(({ index }) => index)).toEqual([3, 4]);
  raft.applied(0, 4);
  expect(raft.take().committed).toEqual([]);
});

test("hasOutput is true only if there is output to take, so a driver that applies slowly does not spin", () => {
  const raft = startCore({ options: { maxUnappliedEntries: 2 }, snapshot: snapshotAt(0, 0, configurationOf(["a"])) });
  raft.advance(2_000_000);
  settle(raft);
  raft.propose(
    2_000_000,
    [1, 2, 3].map(() => EMPTY_BYTES),
  );
  raft.persisted(2_000_000, raft.take().persist?.ticket ?? 0);
  expect(raft.take().committed.map(({ index }) => index)).toEqual([2, 3]);
  expect(raft.hasOutput).toBe(false);
  raft.applied(2_000_000, 2);
  expect(raft.hasOutput).toBe(true);
  expect(raft.take().committed.map(({ index }) => index)).toEqual([4]);
});

test("a failed core outputs nothing but the failure, even if a new term was about to be persisted", () => {
  const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 1 }, entries: [command(1, 1)] });
  settle(raft);
  const other = { type: "AppendEntries", term: 2, prevLogIndex: 0, prevLogTerm: 0, leaderCommit: 0, leases: false } as const;
  raft.receive(0, "b", { ...other, entries: [command(1, 2)] });
  expect([raft.failed, raft.hasOutput]).toEqual([true, true]);
  expect(raft.take().events.at(-1)?.type).toBe("invariantViolated");
  expect(raft.hasOutput).toBe(false);
});

test("the clock may exceed 2^31 microseconds", () => {
  for (const now of [2 ** 31 - 1, 2 ** 31, 2 ** 32 + 5, 2 ** 45]) {
    const raft = startCore({ now });
    const { deadline } = raft.take();
    expect(deadline).toBeGreaterThanOrEqual(now + 1_000_000);
    expect(deadline).toBeLessThan(now + 2_000_000);
    raft.advance((deadline ?? 0) - 1);
    expect(raft.role).toBe("follower");
    raft.advance(deadline ?? 0);
    expect(raft.role).toBe("preCandidate");
  }
});

test("a leader rejects commands while its state machine lags too far, and accepts them once it has caught up", () => {
  const raft = startCore({ options: { maxApplyLag: 2 }, snapshot: snapshotAt(0, 0, configurationOf(["a"])) });
  raft.advance(2_000_000);
  settle(raft);
  expect([raft.role, raft.commitIndex, raft.lastApplied]).toEqual(["leader", 1, 1]);
  const propose = (): string => {
    const outcome = raft.propose(2_000_000, [Uint8Array.of(1)]);
    settle(raft, false);
    return "refusal" in outcome ? outcome.refusal : `at ${outcome.firstIndex}`;
  };
  expect([propose(), propose(), propose(), propose()]).toEqual(["at 2", "at 3", "at 4", "overloaded"]);
  expect([raft.commitIndex, raft.lastApplied]).toEqual([4, 1]);
  raft.applied(2_000_000, 2);
  expect(propose()).toBe("at 5");
});
