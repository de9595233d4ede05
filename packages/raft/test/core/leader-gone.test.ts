/** Hints that the leader is gone: how long they stay valid, and which timeouts they shorten. */
import { expect, test } from "vitest";
import { hears, settle, startCore, startFollower } from "./one-core.js";

test("granting a pre-vote stops resetting the election timer once the hint that the leader is gone is stale", () => {
  const raft = startCore();
  hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
  raft.peerRefused(0, "b");
  const asked = (now: number): boolean => {
    raft.advance(now);
    const before = settle(raft).at(-1)?.deadline;
    const question = { type: "RequestPreVote", term: 1, proposedTerm: 2, lastLogIndex: 0, lastLogTerm: 0 } as const;
    raft.receive(now + 50_000, "c", question);
    const [answer] = settle(raft);
    expect(answer?.messages.at(-1)?.message).toMatchObject({ type: "RequestPreVoteResponse", voteGranted: true });
    return answer?.deadline !== before;
  };
  // Whoever asks first goes first.
  expect(asked(100_000)).toBe(true);
  expect(asked(1_200_000)).toBe(false);
});

test("a candidate retries soon when a voter becomes reachable, but a follower keeps waiting for its leader", () => {
  const raft = startCore({ random: () => 2 ** 32 - 1 });
  const asksBy = (now: number): boolean => {
    raft.advance(now);
    return settle(raft).some(({ messages }) => messages.some(({ message }) => message.type === "RequestPreVote"));
  };
  hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
  raft.peerConnected(0, "c");
  expect(asksBy(1_900_000)).toBe(false);
  expect(asksBy(2_000_000)).toBe(true);
  expect(asksBy(2_200_000)).toBe(false);
  raft.peerConnected(2_200_000, "c");
  expect(asksBy(2_300_000)).toBe(true);
});

test("a voter with priority 0 does not campaign early", () => {
  const raft = startFollower({ options: { priority: 0 } });
  const before = raft.electionDeadline;
  raft.peerRefused(0, "b");
  expect(raft.electionDeadline).toBe(before);
});

test("campaigns are retried quickly only while the hint is fresh", () => {
  const raft = startFollower();
  raft.peerRefused(0, "b");
  raft.advance(0);
  expect(raft.electionDeadline).toBeGreaterThan(0);
  expect(raft.electionDeadline).toBeLessThan(1_000_000);
  raft.advance(5_000_000);
  expect(raft.electionDeadline).toBe(6_000_000);
});

test("connections that open together cause one early campaign, and a later connection another", () => {
  const raft = startCore();
  const campaignsAtOnce = (now: number): boolean => {
    raft.advance(now);
    raft.peerConnected(now, "b");
    return raft.electionDeadline === now;
  };
  expect([1_000_000, 1_000_001, 5_000_000].map(campaignsAtOnce)).toEqual([true, false, true]);
});

test("quick retries are randomized, so that a split vote does not repeat", () => {
  const [early = 0, late] = [0, 0.9].map((fraction) => {
    const raft = startFollower({ random: () => fraction });
    raft.peerRefused(0, "b");
    raft.advance(500_000);
    return raft.electionDeadline ?? 0;
  });
  expect(late).toBeGreaterThan(early);
});
