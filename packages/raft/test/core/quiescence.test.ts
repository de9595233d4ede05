/** Quiescence: when a leader may quiesce its group, and how a quiescent follower behaves. */
import { describe, expect, it } from "vitest";
import { PROBE_ID } from "../../src/core/election/step-down-notice.js";
import type { Heartbeat, Message, Output, Raft } from "../../src/core/index.js";
import {
  ABC,
  acknowledged,
  append,
  becomeLeader,
  command,
  hears,
  messagesOf,
  settle,
  snapshotAt,
  startCore,
  startFollower,
  startLeader,
} from "./one-core.js";

const OPTIONS = { idleHeartbeatMicros: 10_000_000 };

let clock = 0;

/** `a` leads, and both followers are caught up. */
function leading(): Raft {
  const raft = startCore({ options: OPTIONS });
  becomeLeader(raft);
  clock = 1_000_000;
  for (const from of ["b", "c"]) acknowledges(raft, from);
  return raft;
}

function acknowledges(raft: Raft, from: string, matchIndex = raft.lastLogIndex): void {
  const { currentTerm: term } = raft;
  hears(raft, from, {
    type: "AppendEntriesResponse",
    term,
    success: true,
    prevLogIndex: 0,
    matchIndex,
    hintIndex: 0,
    hintTerm: 0,
  });
}

/** Runs `count` heartbeat rounds, to which the members in `answered` respond. */
function rounds(raft: Raft, count: number, answered: readonly string[]): void {
  for (let round = 0; round < count; round += 1) {
    clock += 100_000;
    raft.advance(clock);
    settle(raft);
    for (const from of answered)
      hears(raft, from, { type: "HeartbeatResponse", term: raft.currentTerm, readRound: 0, grantsLease: false });
  }
}

function wakeUpsIn(outputs: readonly Output[]) {
  return outputs.flatMap(({ events }) => events).filter(({ type }) => type === "awake" || type === "quiescent");
}

describe("a leader quiesces its group", () => {
  it("after two idle heartbeat rounds", () => {
    const raft = leading();
    // The first round finds that the log has grown.
    rounds(raft, 2, ["b", "c"]);
    expect(raft.quiescent).toBe(false);
    rounds(raft, 1, ["b", "c"]);
    expect(raft.quiescent).toBe(true);
  });

  it("however long its rounds take", () => {
    const raft = leading();
    for (let round = 0; round < 3; round += 1) {
      clock += 700_000;
      rounds(raft, 1, ["b", "c"]);
    }
    expect(raft.quiescent).toBe(true);
  });

  it("after ten idle rounds if it serves lease reads", () => {
    const raft = startLeader({ options: OPTIONS, snapshot: snapshotAt(0, 0, { ...ABC, leases: true }) });
    clock = 1_000_000;
    raft.readByLease(clock, 1);
    rounds(raft, 10, ["b", "c"]);
    expect(raft.quiescent).toBe(false);
    rounds(raft, 1, ["b", "c"]);
    expect(raft.quiescent).toBe(true);
  });

  it("only when every reachable member has every entry", () => {
    const raft = leading();
    raft.propose(clock, [Uint8Array.of(1)]);
    settle(raft);
    acknowledges(raft, "b");
    rounds(raft, 30, ["b", "c"]);
    expect([raft.commitIndex, raft.quiescent]).toEqual([2, false]);
    acknowledges(raft, "c");
    rounds(raft, 15, ["b", "c"]);
    expect(raft.quiescent).toBe(true);
  });

  it("despite an unreachable member, but not without a quorum", () => {
    const raft = leading();
    raft.peerUnreachable(clock, "c");
    rounds(raft, 15, ["b"]);
    expect(raft.quiescent).toBe(true);
    const alone = leading();
    for (const id of ["b", "c"]) alone.peerUnreachable(clock, id);
    rounds(alone, 30, []);
    expect(alone.role).not.toBe("leader");
  });

  it("only when no membership change is pending", () => {
    const raft = leading();
    const change = { kind: "members", add: [{ id: "d", name: "d", address: "d:1" }] } as const;
    expect(raft.changeMembership(clock, { addLearners: [], promote: [], demote: [], remove: [], ...change })).toHaveProperty(
      "index",
    );
    settle(raft);
    for (const from of ["b", "c"]) acknowledges(raft, from);
    raft.peerUnreachable(clock, "d");
    rounds(raft, 30, ["b", "c"]);
    expect(raft.quiescent).toBe(false);
  });

  it("and does not step down when it wakes, although it has had no responses for a long time", () => {
    const raft = leading();
    rounds(raft, 20, ["b", "c"]);
    clock += 5_000_000;
    raft.propose(clock, [Uint8Array.of(1)]);
    settle(raft);
    raft.advance(clock + 1);
    settle(raft);
    expect([raft.role, raft.quiescent]).toEqual(["leader", false]);
    // Nor are the others taken for dead, whom it hands over to or needs for a change of the members.
    expect(raft.transferLeadership(clock + 1, null)).toEqual({ target: "b" });
    // But from now on a quorum must answer.
    raft.advance(clock + 2_000_000);
    settle(raft);
    expect(raft.role).toBe("follower");
  });
});

describe("work in a quiescent group", () => {
  const INTERVAL = 100_000;
  const resting = (): Raft => {
    const raft = leading();
    rounds(raft, 3, ["b", "c"]);
    clock += 10 * INTERVAL;
    return raft;
  };
  const sentTo = (to: string, outputs: readonly Output[]): readonly string[] =>
    outputs.flatMap(({ messages }) => messages.filter((each) => each.to === to).map(({ message }) => message.type));
  const wait = (raft: Raft, micros: number): readonly Output[] => {
    clock += micros;
    raft.advance(clock);
    return settle(raft);
  };
  const write = (raft: Raft, followers = ["b", "c"]): readonly Output[] => {
    raft.propose(clock, [Uint8Array.of(1)]);
    return [
      ...settle(raft),
      ...followers.flatMap((from) => hears(raft, from, acknowledged(raft.currentTerm, raft.lastLogIndex))),
    ];
  };

  it("needs no heartbeat, and causes no event", () => {
    const raft = resting();
    const outputs = write(raft);
    expect(sentTo("b", outputs)).toEqual(["AppendEntries", "AppendEntries", "Quiesce"]);
    expect(wakeUpsIn(outputs)).toEqual([]);
  });

  it("ends only when the slower follower has acknowledged it too", () => {
    const raft = resting();
    expect(sentTo("c", write(raft, ["b"]))).not.toContain("Quiesce");
    expect(sentTo("c", hears(raft, "c", acknowledged(raft.currentTerm, raft.lastLogIndex)))).toContain("Quiesce");
  });

  it("wakes the followers first if it is large, so that they can judge how fast it arrives", () => {
    const raft = resting();
    raft.propose(clock, [new Uint8Array(5000), new Uint8Array(5000)]);
    expect(sentTo("b", settle(raft))).toEqual(["Heartbeat", "AppendEntries"]);
  });

  it("needs one round for a read", () => {
    const raft = resting();
    raft.read(clock, 1);
    const outputs = [...settle(raft)];
    const { readRound } = messagesOf(outputs)[0] as Heartbeat;
    for (const from of ["b", "c"])
      outputs.push(...hears(raft, from, { type: "HeartbeatResponse", term: raft.currentTerm, readRound, grantsLease: false }));
    expect(sentTo("b", outputs)).toEqual(["Heartbeat", "Quiesce"]);
    expect(wakeUpsIn(outputs)).toEqual([]);
  });

  it("ends only when every follower has responded to the round of a read", () => {
    const raft = resting();
    raft.read(clock, 1);
    const { readRound } = messagesOf(settle(raft))[0] as Heartbeat;
    const response = { type: "HeartbeatResponse", term: raft.currentTerm, readRound, grantsLease: false } as const;
    expect(["b", "c"].map((from) => sentTo("c", hears(raft, from, response)))).toEqual([[], ["Quiesce"]]);
  });

  it.each<[string, boolean, Message]>([
    ["a forwarded read", true, { type: "ReadIndexRequest", term: 1, requestId: 1 }],
    [
      "a forwarded command",
      true,
      { type: "ProposeRequest", term: 1, requestId: 1, entryType: "command", commands: [Uint8Array.of(1)] },
    ],
    ["a probe from a follower that suspects the leader", false, { type: "ReadIndexRequest", term: 1, requestId: PROBE_ID }],
  ])("includes %s: %s", (_what, isWork, request) => {
    const raft = resting();
    raft.receive(clock, "b", request);
    const readRound = messagesOf(settle(raft)).find((message) => message.type === "Heartbeat")?.readRound ?? 0;
    for (const from of ["b", "c"]) {
      hears(raft, from, { type: "HeartbeatResponse", term: 1, readRound, grantsLease: false });
      acknowledges(raft, from);
    }
    expect(raft.quiescent).toBe(isWork);
  });

  it("is followed by heartbeats if the transport has lost an append", () => {
    const raft = resting();
    write(raft, []);
    raft.peerUnreachable(clock, "c");
    hears(raft, "b", acknowledged(raft.currentTerm, raft.lastLogIndex));
    expect(sentTo("c", wait(raft, INTERVAL))).toContain("Heartbeat");
  });

  it("does not hide from followers that missed it that the leader has resigned", () => {
    const raft = resting();
    write(raft, []);
    raft.suspendCampaigns(clock, true);
    expect(sentTo("b", settle(raft))).toContain("Heartbeat");
  });

  it("keeps the group awake while it is steady, without heartbeats, and for one interval more", () => {
    const raft = resting();
    write(raft);
    const outputs = Array.from({ length: 20 }, () => [...wait(raft, INTERVAL / 2), ...write(raft)]).flat();
    expect(new Set(sentTo("b", outputs))).toEqual(new Set(["AppendEntries"]));
    expect(sentTo("b", wait(raft, INTERVAL))).toEqual(["Quiesce"]);
  });

  it("is followed by heartbeats after one interval if an append is lost, and the append is repeated", () => {
    const raft = resting();
    write(raft, ["b"]);
    expect(sentTo("c", wait(raft, INTERVAL))).toEqual(["Heartbeat"]);
    const response = { type: "HeartbeatResponse", term: raft.currentTerm, readRound: 0, grantsLease: false } as const;
    expect(sentTo("c", hears(raft, "c", response))).toEqual(["AppendEntries"]);
  });

  it.each([INTERVAL / 2, 3 * INTERVAL])("every %i µs does not postpone the idle round", (gap) => {
    const raft = resting();
    const outputs: Output[] = [];
    for (let passed = 0; passed < OPTIONS.idleHeartbeatMicros; passed += gap) outputs.push(...wait(raft, gap), ...write(raft));
    expect(sentTo("b", outputs)).toContain("Heartbeat");
  });

  it("resumes the heartbeats of a leader that serves lease reads", () => {
    const raft = startLeader({ options: OPTIONS, snapshot: snapshotAt(0, 0, { ...ABC, leases: true }) });
    clock = 1_000_000;
    raft.readByLease(clock, 1);
    rounds(raft, 11, ["b", "c"]);
    expect(raft.quiescent).toBe(true);
    expect(sentTo("b", write(raft))).toContain("Heartbeat");
    expect(raft.quiescent).toBe(false);
  });
});

describe("a follower", () => {
  it("commits on Quiesce, and is woken only by an append that adds an entry", () => {
    const raft = startCore({ options: OPTIONS, hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 } });
    hears(raft, "b", append(1, [0, 0], [command(1, 1)]));
    hears(raft, "b", { type: "Quiesce", term: 1, lastLogIndex: 1, lastLogTerm: 1 });
    expect([raft.commitIndex, raft.quiescent]).toEqual([1, true]);
    // A late commit notice, and a duplicate.
    hears(raft, "b", append(1, [1, 1], [], 1));
    hears(raft, "b", append(1, [0, 0], [command(1, 1)]));
    expect(raft.quiescent).toBe(true);
    hears(raft, "b", append(1, [1, 1], [command(2, 1)]));
    expect(raft.quiescent).toBe(false);
  });

  it("does not commit on Quiesce if its log differs", () => {
    const hardState = { currentTerm: 2, votedFor: null, commitIndex: 0 };
    const raft = startCore({ options: OPTIONS, hardState, entries: [command(1, 1)] });
    hears(raft, "b", { type: "Quiesce", term: 2, lastLogIndex: 1, lastLogTerm: 2 });
    expect(raft.commitIndex).toBe(0);
  });

  it("quiesces only if its whole log matches the leader's", () => {
    const follower = (): Raft =>
      startCore({
        options: OPTIONS,
        hardState: { currentTerm: 2, votedFor: null, commitIndex: 2 },
        entries: [command(1, 1), command(2, 1)],
      });
    const rests = (lastLogIndex: number, lastLogTerm: number): boolean => {
      const raft = follower();
      hears(raft, "b", { type: "Quiesce", term: 2, lastLogIndex, lastLogTerm });
      return raft.quiescent;
    };
    expect([rests(2, 1), rests(3, 2), rests(2, 2)]).toEqual([true, false, false]);
  });

  it("that was removed from the group does not campaign until a leader contacts it again", () => {
    const raft = startCore({ options: OPTIONS });
    raft.dismiss(0);
    raft.advance(60_000_000);
    settle(raft);
    expect(raft.role).toBe("follower");
    hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
    raft.advance(200_000_000);
    expect(raft.role).toBe("preCandidate");
  });
});

describe("a quiescent follower", () => {
  const TIMEOUT = 1_000_000;
  /** Under `b`, which leads term 1, since 0. */
  const resting = (leases = false): Raft => {
    const raft = startCore({
      options: OPTIONS,
      hardState: { currentTerm: 1, votedFor: null, commitIndex: 1 },
      entries: [command(1, 1)],
    });
    settle(raft);
    hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 1, readRound: 1, leases });
    hears(raft, "b", { type: "Quiesce", term: 1, lastLogIndex: 1, lastLogTerm: 1 });
    expect(raft.quiescent).toBe(true);
    return raft;
  };
  const asksForPreVote = (raft: Raft, now: number, from: string): readonly Message[] => {
    raft.receive(now, from, { type: "RequestPreVote", term: 1, proposedTerm: 2, lastLogIndex: 1, lastLogTerm: 1 });
    return settle(raft).flatMap(({ messages }) => messages.map(({ message }) => message));
  };

  it("assumes that its leader is alive until the leader's process goes silent, and then uses the normal timeout", () => {
    const raft = resting();
    expect(asksForPreVote(raft, 5 * TIMEOUT, "c")).toContainEqual(expect.objectContaining({ voteGranted: false }));
    const silent = resting();
    silent.peerUnreachable(TIMEOUT, "c");
    expect([silent.quiescent, (silent.take().deadline ?? 0) > 20 * TIMEOUT]).toEqual([true, true]);
    silent.peerUnreachable(TIMEOUT, "b");
    expect([silent.quiescent, (silent.take().deadline ?? 0) <= 2 * TIMEOUT]).toEqual([false, true]);
  });

  it("probes its leader when another member campaigns, and waits an election timeout for it", () => {
    const raft = resting();
    expect(asksForPreVote(raft, 5 * TIMEOUT, "c").map(({ type }) => type)).toContain("ReadIndexRequest");
    expect(raft.take().deadline).toBeLessThanOrEqual(7 * TIMEOUT);
  });

  it("wakes when its leader requests votes, or in a new term", () => {
    const asked = resting();
    expect(asksForPreVote(asked, 5 * TIMEOUT, "b")).toMatchObject([{ voteGranted: true }]);
    const moved = resting();
    hears(moved, "c", { type: "HeartbeatResponse", term: 2, readRound: 0, grantsLease: false });
    expect([asked.quiescent, moved.quiescent]).toEqual([false, false]);
  });

  it("reports nothing for the single round of a read", () => {
    const raft = resting();
    const round = hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 1, readRound: 2, leases: false });
    expect(wakeUpsIn([...round, ...hears(raft, "b", { type: "Quiesce", term: 1, lastLogIndex: 1, lastLogTerm: 1 })])).toEqual([]);
  });

  it("promises no lease for a late notice, which does not postpone its campaign", () => {
    const raft = resting(true);
    asksForPreVote(raft, 5 * TIMEOUT, "c");
    const deadline = raft.take().deadline ?? 0;
    raft.receive(deadline - 1, "b", { ...append(1, [1, 1], [], 1), leases: true });
    raft.advance(deadline);
    hears(raft, "c", { type: "RequestPreVoteResponse", term: 1, proposedTerm: 2, voteGranted: true });
    expect([raft.role, raft.failed]).toEqual(["candidate", false]);
  });

  it("keeps its lease promise when it wakes", () => {
    const raft = resting(true);
    raft.peerUnreachable(10, "b");
    expect(raft.take().deadline).toBeGreaterThanOrEqual(TIMEOUT);
  });
});

it("a quiescent leader resumes heartbeats as soon as a member suspects it", () => {
  const raft = leading();
  rounds(raft, 20, ["b", "c"]);
  expect(raft.quiescent).toBe(true);
  const question = { type: "RequestPreVote", term: 1, proposedTerm: 2, lastLogIndex: 1, lastLogTerm: 1 } as const;
  const reported = hears(raft, "b", question).flatMap(({ messages }) => messages);
  expect(reported.filter(({ message }) => message.type === "Heartbeat").map(({ to }) => to)).toEqual(["b", "c"]);
  expect(raft.quiescent).toBe(false);
});

it("a leader does not quiesce before its own log is durable", () => {
  const raft = leading();
  raft.propose(clock, [Uint8Array.of(1)]);
  // This batch is never reported as durable.
  raft.take();
  for (const from of ["b", "c"]) acknowledges(raft, from);
  rounds(raft, 30, ["b", "c"]);
  expect([raft.commitIndex, raft.quiescent]).toEqual([2, false]);
});

it("a leader does not quiesce while a read is unconfirmed", () => {
  const raft = leading();
  raft.read(clock, 1);
  rounds(raft, 30, ["b", "c"]);
  expect(raft.quiescent).toBe(false);
});

it("a leader waits ten rounds for a connected follower that is silent, and then does not choose it as a successor", () => {
  const raft = leading();
  rounds(raft, 10, ["c"]);
  expect(raft.quiescent).toBe(false);
  rounds(raft, 2, ["c"]);
  expect(raft.quiescent).toBe(true);
  expect(raft.transferLeadership(clock, null)).toEqual({ target: "c" });
});

it("responses from before a quiescent period do not keep a leader in office", () => {
  const raft = leading();
  rounds(raft, 3, ["b", "c"]);
  clock += OPTIONS.idleHeartbeatMicros;
  rounds(raft, 12, []);
  expect(raft.role).toBe("follower");
});

it("a quiescent leader wakes only when it loses its quorum", () => {
  const raft = leading();
  rounds(raft, 3, ["b", "c"]);
  raft.peerUnreachable(clock, "c");
  settle(raft);
  expect(raft.quiescent).toBe(true);
  raft.peerUnreachable(clock, "b");
  rounds(raft, 12, []);
  expect(raft.role).toBe("follower");
});

it("a response that arrives after the loss of its sender does not keep a quiescent leader in office", () => {
  const raft = leading();
  rounds(raft, 3, ["b", "c"]);
  raft.peerUnreachable(clock, "c");
  rounds(raft, 1, ["c"]);
  raft.peerUnreachable(clock, "b");
  rounds(raft, 12, []);
  expect(raft.role).toBe("follower");
});

it("a leader that loses its quorum steps down instead of quiescing", () => {
  const raft = startLeader({ options: { ...OPTIONS, electionTimeoutMicros: 5_000_000 } });
  clock = 5_000_000;
  for (const id of ["b", "c"]) raft.peerUnreachable(clock, id);
  rounds(raft, 51, []);
  expect(raft.role).toBe("follower");
});

it("a leader does not quiesce unless quiescence is enabled", () => {
  const raft = startLeader();
  clock = 1_000_000;
  rounds(raft, 30, ["b", "c"]);
  expect(raft.quiescent).toBe(false);
});

it("a leadership transfer wakes the leader, whose next deadline is in the future", () => {
  const raft = leading();
  rounds(raft, 30, ["b", "c"]);
  expect(raft.quiescent).toBe(true);
  raft.transferLeadership(clock, "b");
  expect(raft.take().deadline).toBeGreaterThan(clock);
  expect(raft.quiescent).toBe(false);
});

it.each([
  ["quiescence is disabled", { options: {} }, 1],
  ["it is recovering", { recovering: { remaining: null, firstRequestId: 1 } }, 1],
  ["it lacks an entry", {}, 2],
])("a follower stays awake if %s", (_why, start, lastLogIndex) => {
  const hardState = { currentTerm: 1, votedFor: null, commitIndex: 1 };
  const raft = startCore({ options: OPTIONS, hardState, entries: [command(1, 1)], ...start });
  hears(raft, "b", { type: "Quiesce", term: 1, lastLogIndex, lastLogTerm: 1 });
  expect(raft.quiescent).toBe(false);
});

it("a quiescent follower eventually campaigns if it hears nothing at all", () => {
  const raft = startFollower({ options: OPTIONS, random: () => 0.99 });
  hears(raft, "b", { type: "Quiesce", term: 1, lastLogIndex: 0, lastLogTerm: 0 });
  expect(raft.quiescent).toBe(true);
  raft.advance(100 * OPTIONS.idleHeartbeatMicros);
  expect(raft.role).toBe("preCandidate");
});
