/**
 * The rules that prevent endless elections (dissertation sections 4.2.3 and 9.6). No node disrupts a working leader, a node that
 * cannot win does not raise the term, and a node with a stale term learns the current one.
 */
import { describe, expect, test } from "vitest";
import type { Message, Output, Raft } from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import { becomeLeader, command, hears, noop, settle, snapshotAt, startCore } from "./one-core.js";

const TIMEOUT = 1_000_000;

const heartbeat = (term: number): Message => ({ type: "Heartbeat", term, leaderCommit: 0, readRound: 0, leases: false });

function requestVote(term: number): Message {
  return { type: "RequestVote", term, lastLogIndex: 9, lastLogTerm: term - 1, leadershipTransfer: false };
}

function requestPreVote(term: number, last: readonly [number, number] = [9, term]): Message {
  const [lastLogIndex, lastLogTerm] = last;
  return { type: "RequestPreVote", term, proposedTerm: term + 1, lastLogIndex, lastLogTerm };
}

const messagesOf = (outputs: readonly Output[]): readonly Message[] =>
  outputs.flatMap(({ messages }) => messages.map(({ message }) => message));

function at(raft: Raft, now: number, from: string, message: Message): readonly Message[] {
  raft.receive(now, from, message);
  return messagesOf(settle(raft));
}

/** A follower that has just heard from `b`, the leader of term 1. */
function follower(): Raft {
  const raft = startCore();
  hears(raft, "b", heartbeat(1));
  return raft;
}

describe("while a leader is active", () => {
  test("a follower ignores vote requests, and rejects pre-votes", () => {
    const raft = follower();
    expect(at(raft, TIMEOUT - 1, "c", requestVote(2))).toEqual([]);
    expect(at(raft, TIMEOUT - 1, "c", requestPreVote(1))).toMatchObject([{ voteGranted: false }]);
    expect([raft.currentTerm, raft.leaderId]).toEqual([1, "b"]);
    expect(at(raft, TIMEOUT, "c", requestPreVote(1))).toMatchObject([{ voteGranted: true }]);
  });

  test("the leader also ignores vote requests", () => {
    const raft = startCore();
    becomeLeader(raft);
    expect(at(raft, TIMEOUT, "c", requestVote(2))).toEqual([]);
    expect([raft.role, raft.currentTerm]).toEqual(["leader", 1]);
  });

  test("no follower campaigns, even on request", () => {
    const raft = follower();
    raft.campaign(1);
    expect([raft.role, messagesOf(settle(raft))]).toEqual(["follower", []]);
  });

  test("its messages reset the election timer, but those of an earlier leader do not", () => {
    const raft = follower();
    at(raft, 500_000, "b", heartbeat(1));
    expect(raft.take().deadline).toBe(500_000 + TIMEOUT);
    at(raft, 600_000, "c", heartbeat(2));
    expect(at(raft, 900_000, "b", heartbeat(1))).toMatchObject([{ type: "HeartbeatResponse", term: 2 }]);
    expect(raft.take().deadline).toBe(600_000 + TIMEOUT);
  });
});

test("a leader that has stepped down can get its followers' pre-votes at once", () => {
  expect(at(follower(), 1, "b", requestPreVote(1))).toMatchObject([{ voteGranted: true }]);
});

describe("a pre-vote", () => {
  test("is denied to a candidate whose log is behind, because it could not win", () => {
    const hardState = { currentTerm: 1, votedFor: null, commitIndex: 0 };
    const start = (): Raft => startCore({ hardState, entries: [noop(1, 1), command(2, 1)] });
    expect(at(start(), 0, "c", requestPreVote(1, [1, 1]))).toMatchObject([{ voteGranted: false }]);
    expect(at(start(), 0, "c", requestPreVote(1, [2, 1]))).toMatchObject([{ voteGranted: true }]);
  });

  test("does not change the term, vote or timer of the node that grants it", () => {
    const raft = startCore();
    const { deadline } = raft.take();
    expect(at(raft, 10, "b", requestPreVote(0))).toMatchObject([{ voteGranted: true }]);
    expect([raft.currentTerm, raft.votedFor, raft.take().deadline]).toEqual([0, null, deadline]);
  });

  test("for an earlier term is rejected with the current term, which the candidate adopts", () => {
    const raft = startCore({ hardState: { currentTerm: 5, votedFor: null, commitIndex: 0 } });
    const [refusal] = at(raft, 0, "b", requestPreVote(1));
    expect(refusal).toMatchObject({ type: "RequestPreVoteResponse", term: 5, voteGranted: false });
    const asker = startCore({ id: "b", hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 } });
    asker.advance(TIMEOUT);
    expect(asker.role).toBe("preCandidate");
    if (refusal !== undefined) hears(asker, "a", refusal);
    expect([asker.role, asker.currentTerm]).toEqual(["follower", 5]);
  });

  test("counts only for the term that it was requested for", () => {
    const raft = startCore({ hardState: { currentTerm: 3, votedFor: null, commitIndex: 0 } });
    raft.advance(TIMEOUT);
    settle(raft);
    const answer = { type: "RequestPreVoteResponse", term: 3, voteGranted: true } as const;
    hears(raft, "b", { ...answer, proposedTerm: 3 });
    expect(raft.role).toBe("preCandidate");
    hears(raft, "b", { ...answer, proposedTerm: 4 });
    expect(raft.role).toBe("candidate");
  });
});

describe("a learner that refuses a pre-vote because of its log", () => {
  /** It knows that entry 3/2 is committed. */
  const start = (learners = ["a"]) =>
    startCore({
      snapshot: snapshotAt(0, 0, configurationOf(["b", "c", "d"], learners)),
      hardState: { currentTerm: 3, votedFor: null, commitIndex: 3 },
      entries: [noop(1, 1), command(2, 1), noop(3, 2), noop(4, 3)],
    });

  test("campaigns once, without counting its own vote, and then waits to be asked again", () => {
    const raft = start();
    at(raft, 0, "b", requestPreVote(3, [4, 2]));
    at(raft, 0, "c", { type: "RequestPreVoteResponse", term: 3, proposedTerm: 4, voteGranted: true });
    expect(raft.role).toBe("preCandidate");
    raft.advance(2 * TIMEOUT);
    expect([messagesOf(settle(raft)), raft.role]).toEqual([[], "follower"]);
  });

  test.each<[string, readonly [number, number], () => Raft]>([
    ["the candidate's log is too short for a new configuration", [3, 2], start],
    ["the candidate lacks a committed entry", [9, 1], start],
    ["it has been removed", [4, 2], () => start([])],
  ])("does not campaign if %s", (_, last, create) => {
    const raft = create();
    expect([at(raft, 0, "b", requestPreVote(3, last)), raft.role]).toMatchObject([[{ voteGranted: false }], "follower"]);
  });

  test("asks for no lease if it wins, because a sole voter would forget its promise in a restart", () => {
    const raft = startCore({
      snapshot: snapshotAt(0, 0, configurationOf(["b"], ["a", "c"], [], true)),
      hardState: { currentTerm: 2, votedFor: null, commitIndex: 0 },
      entries: [noop(1, 1), noop(2, 2)],
    });
    at(raft, 5 * TIMEOUT, "c", requestPreVote(2, [2, 1]));
    at(raft, 5 * TIMEOUT, "b", { type: "RequestPreVoteResponse", term: 2, proposedTerm: 3, voteGranted: true });
    const sent = at(raft, 5 * TIMEOUT, "b", { type: "RequestVoteResponse", term: 3, voteGranted: true });
    const append = { type: "AppendEntries", leases: false };
    expect(sent).toMatchObject([append, append]);
  });

  test("does not campaign while campaigns are suspended", () => {
    const raft = start();
    raft.suspendCampaigns(0, true);
    at(raft, 0, "b", requestPreVote(3, [4, 2]));
    expect(raft.role).toBe("follower");
  });

  test("does not campaign during a lease that it has promised to the candidate", () => {
    const raft = startCore({
      snapshot: snapshotAt(0, 0, configurationOf(["b", "c", "d"], ["a"], [], true)),
      hardState: { currentTerm: 3, votedFor: null, commitIndex: 0 },
      entries: [noop(1, 1), noop(2, 3)],
    });
    at(raft, 5 * TIMEOUT, "b", { type: "Heartbeat", term: 3, leaderCommit: 0, readRound: 0, leases: true });
    at(raft, 5 * TIMEOUT, "b", requestPreVote(3, [2, 2]));
    expect(raft.role).toBe("follower");
    at(raft, 7 * TIMEOUT, "b", requestPreVote(3, [2, 2]));
    expect(raft.role).toBe("preCandidate");
  });
});

describe("a node with an outdated configuration", () => {
  test("votes for a candidate that it does not list, even as a learner", () => {
    expect(at(startCore(), 0, "d", requestVote(1))).toMatchObject([{ voteGranted: true }]);
    const learner = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["b", "c"], ["a"])) });
    expect(at(learner, 0, "b", requestVote(1))).toMatchObject([{ voteGranted: true }]);
  });

  test("follows a leader that it does not list, and accepts its entries", () => {
    const raft = startCore();
    const append = { type: "AppendEntries", term: 1, prevLogIndex: 0, prevLogTerm: 0, leaderCommit: 0, leases: false } as const;
    expect(at(raft, 0, "d", { ...append, entries: [noop(1, 1)] })).toMatchObject([{ success: true, matchIndex: 1 }]);
    expect(raft.leaderId).toBe("d");
  });
});
