/** Hints that the leader is gone: how long they stay valid, and which timeouts they shorten. */
import { expect, test } from "vitest";
import { hears, settle, startCore } from "./one-core.js";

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
