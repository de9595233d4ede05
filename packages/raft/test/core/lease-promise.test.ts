/** A follower's lease promise (dissertation section 6.4.1): for an election timeout, it votes for no other candidate. */
import { expect, test } from "vitest";
import { DEFAULT_OPTIONS, type Entry, type Raft } from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import { configurationEntry, hears, settle, snapshotAt, startCore } from "./one-core.js";

const { electionTimeoutMicros: TIMEOUT } = DEFAULT_OPTIONS;
const snapshot = snapshotAt(0, 0, configurationOf(["a", "b", "c"], [], [], true));

/** Has just acknowledged a heartbeat of `b`, which leads term 1 and uses leases. */
function promised(): Raft {
  const raft = startCore({ snapshot });
  const [answer] = hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 1, leases: true }).flatMap(
    ({ messages }) => messages,
  );
  expect(answer?.message).toMatchObject({ type: "HeartbeatResponse", grantsLease: true });
  return raft;
}

/** Whether the node grants `c` a vote at that time. */
function votes(raft: Raft, now: number, term: number): boolean {
  raft.receive(now, "c", { type: "RequestVote", term, lastLogIndex: 9, lastLogTerm: 1, leadershipTransfer: false });
  return settle(raft).some(({ messages }) =>
    messages.some(({ message }) => message.type === "RequestVoteResponse" && message.voteGranted),
  );
}

test("a lease promise is kept in a later term, until an election timeout has passed", () => {
  const raft = promised();
  hears(raft, "c", { type: "HeartbeatResponse", term: 2, readRound: 0, grantsLease: false });
  expect([raft.currentTerm, raft.leaderId]).toEqual([2, null]);
  expect([votes(raft, 0, 2), votes(raft, TIMEOUT - 1, 2), votes(raft, TIMEOUT - 1, 3)]).toEqual([false, false, false]);
  expect(votes(raft, TIMEOUT, 3)).toBe(true);
});

test("a lease promise is kept when the leader refuses connections, which a firewall could also cause", () => {
  const raft = promised();
  raft.peerRefused(0, "b");
  expect(raft.take().deadline).toBeGreaterThanOrEqual(TIMEOUT);
  expect(votes(raft, TIMEOUT - 1, 2)).toBe(false);
  expect(votes(raft, TIMEOUT, 2)).toBe(true);
});

test("a lease promise ends when the leader's process is known to have exited, but not another member's", () => {
  const raft = promised();
  raft.peerRefused(0, "b");
  raft.peerRestarted(0, "c");
  expect(votes(raft, 1, 2)).toBe(false);
  raft.peerRestarted(1, "b");
  expect(votes(raft, 1, 2)).toBe(true);
});

test("a restarted node grants no vote for an election timeout, because it may have promised a lease", () => {
  const start = (commitIndex: number, entries: readonly Entry[] = []): Raft =>
    startCore({ snapshot, hardState: { currentTerm: 1, votedFor: null, commitIndex }, entries });
  const raft = start(0);
  expect(votes(raft, TIMEOUT - 1, 1)).toBe(false);
  expect(votes(raft, TIMEOUT, 1)).toBe(true);
  // Leases were switched off by an entry that another leader may not have.
  const off = [configurationEntry(1, 1, ["a", "b", "c"])];
  expect(votes(start(0, off), 0, 1)).toBe(false);
  expect(votes(start(1, off), 0, 1)).toBe(true);
});

test("a promise to the previous leader is kept when the current leader exits", () => {
  const raft = promised();
  raft.receive(0, "c", { type: "Heartbeat", term: 2, leaderCommit: 0, readRound: 0, leases: false });
  settle(raft);
  raft.peerRestarted(1, "c");
  expect(raft.take().deadline).toBeGreaterThanOrEqual(TIMEOUT);
});

test("a follower campaigns early only if its own leader exits, and followers stagger their campaigns", () => {
  const deadlineAfter = (refusedBy: string, chance: number): number => {
    const raft = startCore({ random: () => chance * 2 ** 32 });
    hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
    raft.peerRefused(0, refusedBy);
    return raft.take().deadline ?? 0;
  };
  expect(deadlineAfter("c", 0)).toBe(TIMEOUT);
  const [first, second] = [deadlineAfter("b", 0.25), deadlineAfter("b", 0.75)];
  expect(first).toBeLessThan(second);
  expect(second).toBeLessThan(TIMEOUT);
});

test("a node does not campaign during a lease that it has promised, even on request", () => {
  const raft = promised();
  hears(raft, "c", { type: "HeartbeatResponse", term: 2, readRound: 0, grantsLease: false });
  raft.campaign(10);
  expect([raft.role, raft.failed]).toEqual(["follower", false]);
  expect(raft.take().deadline).toBe(TIMEOUT);
});

test("a node reports whom it has promised a lease, for as long as the promise binds it", () => {
  const promises = (raft: Raft) => [TIMEOUT - 1, TIMEOUT].map((now) => raft.leasePromisedTo(now));
  expect(promises(promised())).toEqual(["b", null]);
  expect(promises(startCore({ snapshot }))).toEqual([null, null]);
  // After a restart, any member may hold one.
  expect(promises(startCore({ snapshot, hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 } }))).toEqual(["", null]);
});
