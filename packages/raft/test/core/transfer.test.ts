/** Leadership transfer: the choice of the target, and who may send TimeoutNow (dissertation section 3.10). */
import { describe, expect, test } from "vitest";
import type { Message, Output, Raft } from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import { becomeLeader, hears, heartbeat, messagesOf, settle, snapshotAt, startCore, startLeader } from "./one-core.js";

function acknowledges(raft: Raft, from: string): void {
  const { currentTerm: term, lastLogIndex: matchIndex } = raft;
  const answer = { type: "AppendEntriesResponse", term, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  hears(raft, from, { ...answer, matchIndex });
}

test("leadership is not transferred to a member that has lost entries and cannot campaign", () => {
  const raft = startCore();
  becomeLeader(raft);
  for (const from of ["b", "c"]) acknowledges(raft, from);
  const { currentTerm: term, lastLogIndex: durableIndex } = raft;
  hears(raft, "b", { type: "EntryStatusRequest", term, requestId: 1, durableIndex, index: 0, entryTerm: 0 });
  expect(raft.transferLeadership(0, null)).toEqual({ target: "c" });
  raft.peerUnreachable(0, "c");
  expect(raft.transferLeadership(0, null)).toEqual({ refusal: "noTarget" });
  // It asks with every heartbeat. Since it asks no more, it is whole.
  for (const now of [1_500_000, 2_000_000]) {
    raft.advance(now);
    settle(raft);
    acknowledges(raft, "b");
  }
  expect(raft.transferLeadership(2_000_000, null)).toEqual({ target: "b" });
});

test("a voter campaigns at once on TimeoutNow, but only from its leader, and a learner never does", () => {
  const reported = (from: string, voters: readonly string[], learners: readonly string[] = []): string => {
    const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(voters, learners)) });
    hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
    hears(raft, from, { type: "TimeoutNow", term: 1 });
    return raft.role;
  };
  expect(reported("b", ["a", "b", "c"])).toBe("candidate");
  expect(reported("c", ["a", "b", "c"])).toBe("follower");
  expect(reported("b", ["b", "c"], ["a"])).toBe("follower");
});

const TIMEOUT = 1_000_000;

const messagesTo = (to: string, outputs: readonly Output[]): readonly Message[] =>
  outputs.flatMap(({ messages }) => messages.flatMap((each) => (each.to === to ? [each.message] : [])));

const proposes = (raft: Raft, now: number): string => {
  const outcome = raft.propose(now, [Uint8Array.of(1)]);
  return "refusal" in outcome ? outcome.refusal : "appended";
};

describe("during a leadership transfer", () => {
  /** Leads `a`, `b` and `c`; `l` learns. All have its log but `b`, to which it hands over. */
  const handingOver = (): Raft => {
    const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["a", "b", "c"], ["l"])) });
    becomeLeader(raft);
    for (const from of ["c", "l"]) acknowledges(raft, from);
    expect(raft.transferLeadership(TIMEOUT, "b")).toEqual({ target: "b" });
    return raft;
  };

  test("the target is told to campaign once, when it has the whole log", () => {
    const raft = handingOver();
    expect(messagesTo("b", settle(raft)).map(({ type }) => type)).not.toContain("TimeoutNow");
    const { currentTerm: term, lastLogIndex: matchIndex } = raft;
    const all = {
      type: "AppendEntriesResponse",
      term,
      success: true,
      prevLogIndex: 0,
      hintIndex: 0,
      hintTerm: 0,
      matchIndex,
    } as const;
    expect(messagesTo("b", hears(raft, "b", all))).toContainEqual({ type: "TimeoutNow", term });
    expect(messagesTo("b", hears(raft, "b", all))).not.toContainEqual({ type: "TimeoutNow", term });
  });

  test("nothing is appended, and no other target is accepted, until the transfer is aborted", () => {
    const raft = handingOver();
    expect(proposes(raft, TIMEOUT)).toBe("transferring");
    expect(raft.transferLeadership(TIMEOUT, "c")).toEqual({ refusal: "transferInProgress" });
    hears(raft, "c", { type: "HeartbeatResponse", term: 1, readRound: 0, grantsLease: false });
    raft.advance(2 * TIMEOUT - 1);
    expect(proposes(raft, 2 * TIMEOUT - 1)).toBe("transferring");
    raft.receive(2 * TIMEOUT - 1, "c", { type: "HeartbeatResponse", term: 1, readRound: 0, grantsLease: false });
    raft.advance(2 * TIMEOUT);
    expect(proposes(raft, 2 * TIMEOUT)).toBe("appended");
  });

  test("followers vote for the target, although they hear from the leader and have promised it a lease", () => {
    const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["a", "b", "c"], [], [], true)) });
    hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: true });
    const question = { type: "RequestVote", term: 2, lastLogIndex: 0, lastLogTerm: 0 } as const;
    expect(messagesTo("c", hears(raft, "c", { ...question, leadershipTransfer: false }))).toEqual([]);
    const [vote] = messagesTo("c", hears(raft, "c", { ...question, leadershipTransfer: true }));
    expect(vote).toMatchObject({ type: "RequestVoteResponse", voteGranted: true });
  });

  test("the target marks its vote requests as a transfer", () => {
    const raft = startCore();
    hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
    const asked = messagesTo("c", hears(raft, "b", { type: "TimeoutNow", term: 1 }));
    expect(asked).toMatchObject([{ type: "RequestVote", term: 2, leadershipTransfer: true }]);
  });
});

test("a transfer request takes effect once, however often it is delivered", () => {
  const raft = startCore();
  becomeLeader(raft);
  for (const from of ["b", "c"]) acknowledges(raft, from);
  const request = { type: "TransferRequest", term: 1, requestId: 1, target: "b" } as const;
  expect(messagesTo("b", hears(raft, "c", request)).map(({ type }) => type)).toContain("TimeoutNow");
  raft.peerUnreachable(0, "b");
  expect(raft.transferring).toBe(false);
  hears(raft, "c", request);
  expect(raft.transferring).toBe(false);
});

test("a transfer is rejected for a learner, for an unnamed target of priority 0, and in a joint configuration", () => {
  const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["a", "b"], ["l"])) });
  becomeLeader(raft);
  for (const from of ["b", "l"]) acknowledges(raft, from);
  expect(raft.transferLeadership(0, "l")).toEqual({ refusal: "notVoter" });
  raft.peerLog(0, "b", raft.lastLogIndex, false, 0);
  expect(raft.transferLeadership(0, null)).toEqual({ refusal: "noTarget" });
  const joint = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["a", "b", "c"], [], ["a", "b"])) });
  becomeLeader(joint);
  expect(joint.transferLeadership(0, "b")).toEqual({ refusal: "configurationChanging" });
});

test("a voter that has acknowledged nothing in this term is not chosen, because it may be down", () => {
  expect(startLeader({}, []).transferLeadership(0, null)).toEqual({ refusal: "noTarget" });
});

test("a transfer ends when its target becomes unreachable, but not when another member does", () => {
  const raft = startLeader();
  raft.transferLeadership(0, "b");
  raft.peerUnreachable(0, "c");
  expect(raft.transferTarget).toBe("b");
  raft.peerUnreachable(0, "b");
  expect(raft.transferTarget).toBeNull();
});

test("a follower that requested a transfer is not told of a failure when the leader steps down", () => {
  const raft = startLeader();
  hears(raft, "c", { type: "TransferRequest", term: 1, requestId: 1, target: "b" });
  expect(messagesOf(hears(raft, "b", heartbeat(2)))).toMatchObject([{ type: "HeartbeatResponse" }]);
  expect([raft.transferring, raft.transferTarget, raft.progress.size]).toEqual([false, null, 0]);
});

test("by default, a leader steps down without naming a successor", () => {
  const raft = startLeader();
  raft.stepDown(0, "its disk has stalled");
  expect([raft.role, messagesOf(settle(raft))]).toEqual(["follower", []]);
});

test("a transfer that ends before its TimeoutNow has been taken sends none", () => {
  const raft = startLeader();
  expect(raft.transferLeadership(1_000_000, "b")).toEqual({ target: "b" });
  expect(raft.transferring).toBe(true);
  raft.peerUnreachable(1_000_000, "b");
  expect(raft.propose(1_000_000, [Uint8Array.of(1)])).toMatchObject({ firstIndex: 2 });
  expect(messagesOf(settle(raft)).map(({ type }) => type)).not.toContain("TimeoutNow");
});
