/** When a server campaigns, and which votes it counts. */
import { describe, expect, test } from "vitest";
import type { Message, Raft } from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import { hears, messagesOf, noop, settle, snapshotAt, startCore, startFollower, startLeader } from "./one-core.js";

const TIMEOUT = 1_000_000;
const vote = (term: number, voteGranted = true): Message => ({ type: "RequestVoteResponse", term, voteGranted });
const PRE_VOTE = { type: "RequestPreVoteResponse", term: 0, proposedTerm: 1, voteGranted: true } as const;

function timesOut(raft: Raft): void {
  raft.advance(raft.electionDeadline ?? 0);
  settle(raft);
}

test("a candidate counts its own vote only when the batch with that vote is durable, not an earlier one", () => {
  const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["a"])) });
  const tickets = [1, 2].map((round) => {
    raft.advance(round * TIMEOUT);
    return raft.take().persist?.ticket ?? 0;
  });
  const roles = tickets.map((ticket) => {
    raft.persisted(0, ticket);
    return raft.role;
  });
  expect(roles).toEqual(["candidate", "leader"]);
});

test("a later refusal does not revoke a granted vote", () => {
  const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["a", "b", "c", "d", "e"])) });
  timesOut(raft);
  for (const from of ["b", "c"]) hears(raft, from, PRE_VOTE);
  hears(raft, "b", vote(1));
  hears(raft, "b", vote(1, false));
  hears(raft, "c", vote(1));
  expect(raft.role).toBe("leader");
});

test("a request to campaign repeats a pre-vote, but does not interrupt an election", () => {
  const raft = startCore();
  timesOut(raft);
  raft.campaign(TIMEOUT);
  expect(messagesOf(settle(raft))).toMatchObject([{ type: "RequestPreVote" }, { type: "RequestPreVote" }]);
  hears(raft, "b", PRE_VOTE);
  raft.campaign(TIMEOUT);
  expect(raft.role).toBe("candidate");
});

test("a candidate that cannot win does not postpone a follower's own campaign", () => {
  const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries: [noop(1, 1)] });
  raft.receive(TIMEOUT / 2, "b", { type: "RequestVote", term: 2, lastLogIndex: 0, lastLogTerm: 0, leadershipTransfer: false });
  expect([raft.currentTerm, raft.electionDeadline]).toEqual([2, TIMEOUT]);
});

test.each<Message>([
  { type: "ReadIndexRequest", term: 5, requestId: 1 },
  { type: "ReadIndexResponse", term: 5, requestId: 1, readIndex: null },
  { ...PRE_VOTE, term: 5 },
])("a higher term in a $type does not depose the leader", (message) => {
  const raft = startLeader();
  hears(raft, "b", message);
  expect([raft.role, raft.currentTerm]).toEqual(["leader", 1]);
});

test("repeated elections wait longer only while data is moving, which may be delaying the votes", () => {
  const waitAfterThreeTerms = (signOfLifeAt: number): number => {
    const raft = startCore();
    raft.signOfLife(signOfLifeAt, "b", "inbound");
    for (const term of [1, 2, 3])
      raft.receive(100 * TIMEOUT, "b", { type: "RequestVote", term, lastLogIndex: 0, lastLogTerm: 0, leadershipTransfer: false });
    return (raft.electionDeadline ?? 0) - 100 * TIMEOUT;
  };
  expect(waitAfterThreeTerms(0)).toBe(TIMEOUT);
  expect(waitAfterThreeTerms(99.5 * TIMEOUT)).toBeGreaterThan(TIMEOUT);
});

test("a dismissed leader steps down", () => {
  const raft = startLeader();
  raft.dismiss(0);
  expect([raft.role, raft.isDismissed]).toEqual(["follower", true]);
});

describe("suspending campaigns", () => {
  test("deposes a leader, but resuming them does not", () => {
    const raft = startLeader();
    raft.suspendCampaigns(0, false);
    expect(raft.role).toBe("leader");
    raft.suspendCampaigns(0, true);
    expect(raft.role).toBe("follower");
  });

  test("leaves a follower its leader, whose transfer it ignores", () => {
    const raft = startFollower();
    raft.suspendCampaigns(0, true);
    hears(raft, "b", { type: "TimeoutNow", term: 1 });
    expect([raft.role, raft.leaderId]).toEqual(["follower", "b"]);
  });

  test("ends with a campaign within an election timeout, even in a group that may quiesce", () => {
    const raft = startCore({ options: { idleHeartbeatMicros: 60 * TIMEOUT } });
    raft.suspendCampaigns(0, true);
    timesOut(raft);
    expect(raft.role).toBe("follower");
    expect(raft.electionDeadline).toBeGreaterThan(60 * TIMEOUT);
    raft.suspendCampaigns(TIMEOUT, false);
    raft.advance(2 * TIMEOUT);
    expect(raft.role).toBe("preCandidate");
  });
});
