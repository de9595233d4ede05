/**
 * Voting (Raft Figure 2, sections 5.2 and 5.4.1). A node votes once per term, only for an up-to-date log, and persists its vote
 * before it responds.
 */
import { describe, expect, test } from "vitest";
import type { Entry, Message, Output, Raft } from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import { becomeLeader, command, hears, noop, settle, snapshotAt, startCore } from "./one-core.js";

const TIMEOUT = 1_000_000;

function requestVote(term: number, [lastLogIndex, lastLogTerm]: readonly [number, number] = [0, 0]): Message {
  return { type: "RequestVote", term, lastLogIndex, lastLogTerm, leadershipTransfer: false };
}

const granted = (term: number): Message => ({ type: "RequestVoteResponse", term, voteGranted: true });

/** Whether each vote response in these outputs grants the vote. */
function votesIn(outputs: readonly Output[]): readonly boolean[] {
  return outputs.flatMap(({ messages }) =>
    messages.flatMap(({ message }) => (message.type === "RequestVoteResponse" ? [message.voteGranted] : [])),
  );
}

/** A candidate in term 1 whose own vote already counts. */
function candidate(voters: readonly string[], start: { readonly learners?: string[]; readonly outgoing?: string[] } = {}): Raft {
  const { learners = [], outgoing = [] } = start;
  const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(voters, learners, outgoing)) });
  raft.advance(TIMEOUT);
  settle(raft);
  for (const from of [...voters, ...outgoing])
    if (raft.role === "preCandidate")
      hears(raft, from, { type: "RequestPreVoteResponse", term: 0, proposedTerm: 1, voteGranted: true });
  expect([raft.role, raft.currentTerm]).toEqual(["candidate", 1]);
  return raft;
}

describe("a node votes once per term", () => {
  test("a second candidate is rejected, and the first may ask again", () => {
    const raft = startCore();
    expect(votesIn(hears(raft, "b", requestVote(1)))).toEqual([true]);
    expect(votesIn(hears(raft, "c", requestVote(1)))).toEqual([false]);
    expect(votesIn(hears(raft, "b", requestVote(1)))).toEqual([true]);
    expect(votesIn(hears(raft, "c", requestVote(2)))).toEqual([true]);
  });

  test("even after a restart", () => {
    const raft = startCore({ hardState: { currentTerm: 1, votedFor: "b", commitIndex: 0 } });
    expect(votesIn(hears(raft, "c", requestVote(1)))).toEqual([false]);
    expect(votesIn(hears(raft, "b", requestVote(1)))).toEqual([true]);
  });

  test("even after it has stepped down as a candidate or leader", () => {
    const raft = candidate(["a", "b", "c"]);
    hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
    expect([raft.role, raft.votedFor]).toEqual(["follower", "a"]);
    expect(votesIn(hears(raft, "c", requestVote(1)))).toEqual([false]);
    const leader = startCore();
    becomeLeader(leader);
    leader.stepDown(TIMEOUT, "told to");
    expect([leader.role, leader.votedFor]).toEqual(["follower", "a"]);
    expect(votesIn(hears(leader, "c", requestVote(1, [9, 1])))).toEqual([false]);
  });

  test("a heartbeat is not recorded as a vote for the leader", () => {
    const raft = startCore();
    hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
    expect(raft.votedFor).toBeNull();
  });
});

describe("a vote takes effect only when it is durable", () => {
  test("the vote and its term are persisted in one batch", () => {
    const raft = startCore();
    raft.receive(0, "b", requestVote(1));
    const { persist, messages } = raft.take();
    expect(persist?.hardState).toMatchObject({ currentTerm: 1, votedFor: "b" });
    expect(messages).toEqual([]);
    raft.persisted(0, persist?.ticket ?? 0);
    expect(votesIn([raft.take()])).toEqual([true]);
  });

  test("the response waits even if the term is already durable", () => {
    const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 } });
    raft.receive(0, "b", requestVote(1));
    const { persist, messages } = raft.take();
    expect(persist?.hardState).toMatchObject({ currentTerm: 1, votedFor: "b" });
    expect(messages).toEqual([]);
  });

  test("an earlier batch does not release the response", () => {
    const raft = startCore();
    hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
    raft.receive(0, "b", {
      type: "AppendEntries",
      term: 1,
      prevLogIndex: 0,
      prevLogTerm: 0,
      entries: [noop(1, 1)],
      leaderCommit: 0,
      leases: false,
    });
    const before = raft.take().persist?.ticket ?? 0;
    raft.receive(2 * TIMEOUT, "c", requestVote(2, [1, 1]));
    const own = raft.take().persist;
    expect(own?.hardState).toMatchObject({ currentTerm: 2, votedFor: "c" });
    raft.persisted(2 * TIMEOUT, before);
    expect(votesIn([raft.take()])).toEqual([]);
    raft.persisted(2 * TIMEOUT, own?.ticket ?? 0);
    expect(votesIn([raft.take()])).toEqual([true]);
  });

  test("a candidate's own vote counts only when it is durable", () => {
    const raft = startCore();
    raft.advance(TIMEOUT);
    settle(raft);
    raft.receive(TIMEOUT, "b", { type: "RequestPreVoteResponse", term: 0, proposedTerm: 1, voteGranted: true });
    const { persist, messages } = raft.take();
    expect([persist?.hardState.currentTerm, persist?.hardState.votedFor]).toEqual([1, "a"]);
    expect(messages).toEqual([]);
    raft.receive(TIMEOUT, "b", granted(1));
    expect(raft.role).toBe("candidate");
    raft.persisted(TIMEOUT, persist?.ticket ?? 0);
    expect(raft.role).toBe("leader");
  });

  test("a response that is waiting for the disk is dropped when its term ends", () => {
    const raft = startCore();
    raft.receive(0, "b", requestVote(1));
    const first = raft.take().persist?.ticket ?? 0;
    raft.receive(0, "c", requestVote(2));
    const second = raft.take().persist?.ticket ?? 0;
    raft.persisted(0, first);
    expect(raft.take().messages).toEqual([]);
    raft.persisted(0, second);
    expect(raft.take().messages).toMatchObject([{ to: "c", message: granted(2) }]);
  });
});

describe("a vote is granted only to a candidate whose log is at least as up-to-date", () => {
  // Terms 1, 1, 2: its last entry is 3/2.
  const entries: readonly Entry[] = [noop(1, 1), command(2, 1), noop(3, 2)];
  const start = (): Raft => startCore({ hardState: { currentTerm: 2, votedFor: null, commitIndex: 0 }, entries });

  test.each([
    { last: [3, 2], vote: true, because: "it is as long" },
    { last: [4, 2], vote: true, because: "it is longer" },
    { last: [1, 3], vote: true, because: "its last term is higher, although it is shorter" },
    { last: [2, 2], vote: false, because: "it is shorter" },
    { last: [9, 1], vote: false, because: "its last term is lower, although it is longer" },
    { last: [0, 0], vote: false, because: "it is empty" },
  ] as const)("$last: $vote, $because", ({ last, vote }) => {
    expect(votesIn(hears(start(), "b", requestVote(4, last)))).toEqual([vote]);
  });

  test("even if the voter's whole log is compacted", () => {
    const raft = startCore({
      hardState: { currentTerm: 2, votedFor: null, commitIndex: 3 },
      snapshot: snapshotAt(3, 2),
      logStart: { index: 3, term: 2 },
    });
    expect(votesIn(hears(raft, "b", requestVote(3, [3, 1])))).toEqual([false]);
    expect(votesIn(hears(raft, "b", requestVote(3, [3, 2])))).toEqual([true]);
  });
});

describe("an election is won by a majority of the voters in its term", () => {
  test("a response from an earlier term does not count", () => {
    const raft = candidate(["a", "b", "c"]);
    raft.advance(3 * TIMEOUT);
    settle(raft);
    hears(raft, "c", { type: "RequestPreVoteResponse", term: 1, proposedTerm: 2, voteGranted: true });
    expect([raft.role, raft.currentTerm]).toEqual(["candidate", 2]);
    hears(raft, "b", granted(1));
    expect(raft.role).toBe("candidate");
    hears(raft, "b", granted(2));
    expect(raft.role).toBe("leader");
  });

  test("pre-votes and rejections do not count as votes", () => {
    const raft = candidate(["a", "b", "c", "d", "e"]);
    hears(raft, "b", granted(1));
    hears(raft, "c", { type: "RequestVoteResponse", term: 1, voteGranted: false });
    expect(raft.role).toBe("candidate");
    hears(raft, "d", granted(1));
    expect(raft.role).toBe("leader");
  });

  test("half of the voters are not a majority", () => {
    const raft = candidate(["a", "b", "c", "d"]);
    hears(raft, "b", granted(1));
    expect(raft.role).toBe("candidate");
    hears(raft, "c", granted(1));
    expect(raft.role).toBe("leader");
  });

  test("learners have no vote, and do not campaign", () => {
    const raft = candidate(["a", "b", "c"], { learners: ["l", "m"] });
    for (const from of ["l", "m"]) hears(raft, from, granted(1));
    expect(raft.role).toBe("candidate");
    const learner = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["b", "c"], ["a"])) });
    learner.advance(100 * TIMEOUT);
    expect([learner.role, learner.currentTerm]).toEqual(["follower", 0]);
  });

  test("in a joint configuration, the candidate needs both majorities", () => {
    const joint = (): Raft => candidate(["a", "d", "e"], { outgoing: ["a", "b", "c"] });
    const onlyNew = joint();
    for (const from of ["d", "e"]) hears(onlyNew, from, granted(1));
    expect(onlyNew.role).toBe("candidate");
    hears(onlyNew, "b", granted(1));
    expect(onlyNew.role).toBe("leader");
    const onlyOld = joint();
    for (const from of ["b", "c"]) hears(onlyOld, from, granted(1));
    expect(onlyOld.role).toBe("candidate");
  });
});

test("a node stops if it sees two leaders in one term", () => {
  const raft = startCore();
  const heartbeat = { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false } as const;
  hears(raft, "b", heartbeat);
  expect(raft.failed).toBe(false);
  hears(raft, "c", heartbeat);
  expect(raft.failed).toBe(true);
});
