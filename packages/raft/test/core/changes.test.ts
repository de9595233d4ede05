/** When a membership change may start, and which quorums apply during it (Raft section 6, dissertation chapter 4). */
import { describe, expect, test } from "vitest";
import {
  type Configuration,
  type Entry,
  encodeConfiguration,
  type MembershipChange,
  type Message,
  type Output,
  type Raft,
  type RaftOptions,
} from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import {
  ABC,
  acknowledged,
  append,
  becomeLeader,
  command,
  configurationEntry,
  hears,
  heartbeat,
  messagesOf,
  noop,
  settle,
  snapshotAt,
  startCore,
  startFollower,
  startLeader,
} from "./one-core.js";

const MEMBERS = { kind: "members", add: [], addLearners: [], promote: [], demote: [], remove: [] } as const;
const learner = (id: string): MembershipChange => ({ ...MEMBERS, addLearners: [{ id, name: id, address: `${id}:1` }] });

function acknowledge(raft: Raft, ...members: readonly string[]): void {
  const { currentTerm: term, lastLogIndex: matchIndex } = raft;
  const answer = { type: "AppendEntriesResponse", term, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  for (const from of members) hears(raft, from, { ...answer, matchIndex });
}

/** The recipient, type and commit index of each message. */
const messagesIn = (outputs: readonly Output[]): readonly (readonly [string, Message["type"], number?])[] =>
  outputs.flatMap(({ messages }) =>
    messages.map(({ to, message }) =>
      message.type === "AppendEntries" ? ([to, message.type, message.leaderCommit] as const) : ([to, message.type] as const),
    ),
  );

function leader(): Raft {
  const raft = startCore();
  becomeLeader(raft);
  return raft;
}

describe("a membership change is rejected", () => {
  test("until the leader has committed an entry of its term, because an earlier leader may have started a change", () => {
    const raft = leader();
    expect(raft.changeMembership(0, learner("d"))).toEqual({ refusal: "termNotCommitted" });
    acknowledge(raft, "b");
    expect(raft.changeMembership(0, learner("d"))).toHaveProperty("index");
  });

  test("while the previous change is uncommitted", () => {
    const raft = leader();
    acknowledge(raft, "b");
    raft.changeMembership(0, learner("d"));
    settle(raft);
    expect(raft.changeMembership(0, learner("e"))).toEqual({ refusal: "changePending" });
    acknowledge(raft, "b");
    expect(raft.changeMembership(0, learner("e"))).toHaveProperty("index");
  });

  test("if the configuration differs from the one that the caller saw", () => {
    const raft = leader();
    acknowledge(raft, "b");
    raft.changeMembership(0, learner("d"));
    settle(raft);
    acknowledge(raft, "b");
    const { configurationIndex } = raft;
    expect(raft.changeMembership(0, learner("e"), 0)).toEqual({ refusal: "configurationMoved" });
    expect(raft.changeMembership(0, learner("e"), configurationIndex + 1)).toEqual({ refusal: "configurationMoved" });
    expect(raft.changeMembership(0, learner("e"), configurationIndex)).toHaveProperty("index");
  });

  test("when it would leave no voter", () => {
    const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["a"])) });
    raft.advance(1_000_000);
    settle(raft);
    expect(raft.changeMembership(0, { ...MEMBERS, remove: ["a"] })).toEqual({ refusal: "noVoterLeft" });
  });

  test("if it adds a removed member again, whose directory may hold old votes and entries", () => {
    const raft = leader();
    acknowledge(raft, "b");
    for (const change of [learner("d"), { ...MEMBERS, remove: ["d"] }]) {
      expect(raft.changeMembership(0, change)).toHaveProperty("index");
      settle(raft);
      acknowledge(raft, "b");
    }
    expect(raft.changeMembership(0, learner("d"))).toEqual({ refusal: "formerMember" });
  });
});

test("a leader that removes itself keeps leading until the others have committed the removal, and notifies them", () => {
  const raft = leader();
  acknowledge(raft, "b", "c");
  expect(raft.changeMembership(0, { ...MEMBERS, remove: ["a"] })).toHaveProperty("index");
  settle(raft);
  const { commitIndex } = raft;
  expect(raft.configuration).toMatchObject({ voters: ["b", "c"], votersOutgoing: ["a", "b", "c"] });
  acknowledge(raft, "b");
  expect([raft.role, raft.commitIndex]).toEqual(["leader", commitIndex]);
  acknowledge(raft, "c");
  expect(raft.configuration).toMatchObject({ voters: ["b", "c"], votersOutgoing: [] });
  acknowledge(raft, "b");
  expect(raft.role).toBe("leader");
  const { lastLogIndex: matchIndex } = raft;
  const answer = { type: "AppendEntriesResponse", term: 1, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  const reported = messagesIn(hears(raft, "c", { ...answer, matchIndex }));
  expect([raft.role, raft.commitIndex]).toEqual(["follower", matchIndex]);
  for (const to of ["b", "c"]) expect(reported).toContainEqual([to, "AppendEntries", matchIndex]);
  expect(reported.filter(([, type]) => type === "TimeoutNow")).toHaveLength(1);
});

test("a leader that removes itself waits until another member has its whole log", () => {
  const raft = leader();
  acknowledge(raft, "b", "c");
  raft.changeMembership(0, { ...MEMBERS, remove: ["a"] });
  settle(raft);
  acknowledge(raft, "b", "c");
  const { lastLogIndex } = raft;
  expect(raft.propose(0, [Uint8Array.of(1)])).toHaveProperty("firstIndex");
  settle(raft);
  const answer = { type: "AppendEntriesResponse", term: 1, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  for (const from of ["b", "c"]) hears(raft, from, { ...answer, matchIndex: lastLogIndex });
  expect([raft.commitIndex, raft.role]).toEqual([lastLogIndex, "leader"]);
  acknowledge(raft, "b", "c");
  expect(raft.role).toBe("follower");
});

test("a removed member is sent the entry that removes it", () => {
  const raft = leader();
  acknowledge(raft, "b", "c");
  raft.changeMembership(0, { ...MEMBERS, remove: ["c"] });
  const outputs = [...settle(raft)];
  const answer = { type: "AppendEntriesResponse", term: 1, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  for (let round = 0; round < 3; round += 1) outputs.push(...hears(raft, "b", { ...answer, matchIndex: raft.lastLogIndex }));
  expect(raft.configuration.members.map(({ id }) => id)).toEqual(["a", "b"]);
  expect(messagesIn(outputs)).toContainEqual(["c", "AppendEntries", raft.configurationIndex]);
});

test("entries that the remaining voters have are committed as soon as the others are removed, without further messages", () => {
  const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["a", "b", "c", "d"])) });
  becomeLeader(raft, ["b", "c"]);
  acknowledge(raft, "b", "c", "d");
  raft.changeMembership(0, { ...MEMBERS, remove: ["c", "d"] });
  settle(raft);
  const joint = raft.lastLogIndex;
  raft.propose(0, [Uint8Array.of(1)]);
  settle(raft);
  acknowledge(raft, "b");
  expect(raft.commitIndex).toBe(joint - 1);
  const answer = { type: "AppendEntriesResponse", term: 1, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  raft.receive(0, "c", { ...answer, matchIndex: joint });
  // Its disk is busy: no news come from there.
  for (let turn = 0; turn < 3; turn += 1) raft.take();
  expect([raft.configuration.votersOutgoing, raft.commitIndex]).toEqual([[], joint + 1]);
});

describe("a new leader completes its predecessor's change", () => {
  const leads = (configuration: Configuration): Raft => {
    const entries: readonly Entry[] = [
      noop(1, 1),
      { index: 2, term: 1, type: "configuration", data: encodeConfiguration(configuration) },
    ];
    const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 1 }, entries });
    settle(raft);
    becomeLeader(raft, ["b", "c", "d", "e"]);
    return raft;
  };

  test("by leaving the joint configuration, and dropping the outgoing voters and their records", () => {
    const raft = leads(configurationOf(["a", "d", "e"], [], ["a", "b", "c"]));
    acknowledge(raft, "b", "d");
    expect(raft.configuration).toMatchObject({ voters: ["a", "d", "e"], votersOutgoing: [] });
    expect(raft.configuration.members.map(({ id }) => id)).toEqual(["a", "d", "e"]);
  });

  test("that was waiting for a learner", () => {
    const staged = { promote: ["d"], remove: [], demote: [] };
    const raft = leads({ ...configurationOf(["a", "b", "c"], ["d"]), staged });
    for (const from of ["b", "d", "d", "b", "d"]) acknowledge(raft, from);
    expect(raft.configuration.voters).toEqual(["a", "b", "c", "d"]);
  });

  test("that was waiting for a learner, even if the learner's ID has changed", () => {
    const unheard = "d:1#0000000000000000";
    const staged = { promote: [unheard], remove: [], demote: [] };
    const raft = leads({ ...configurationOf(["a", "b", "c"], [unheard]), staged });
    acknowledge(raft, "b");
    expect(raft.changeMembership(0, { kind: "identify", from: unheard, to: "d", name: "d" })).toHaveProperty("index");
    settle(raft);
    for (const from of ["b", "d", "d", "b", "d"]) acknowledge(raft, from);
    expect(raft.configuration.voters).toEqual(["a", "b", "c", "d"]);
  });
});

test("a member can campaign until its removal is committed, because it may have entries that the others need", () => {
  const rolesAfterTimeout = [1, 2].map((commitIndex) => {
    const raft = startCore({
      hardState: { currentTerm: 1, votedFor: null, commitIndex },
      entries: [noop(1, 1), configurationEntry(2, 1, ["b", "c"])],
    });
    settle(raft);
    raft.advance(1_000_000);
    return raft.role;
  });
  expect(rolesAfterTimeout).toEqual(["preCandidate", "follower"]);
});

test("a member's progress is reset when it is removed and added again", () => {
  const raft = leader();
  const placeholder = "d:1#0000000000000000";
  acknowledge(raft, "b");
  raft.changeMembership(0, learner(placeholder));
  settle(raft);
  acknowledge(raft, "b", placeholder);
  expect(raft.progress.get(placeholder)?.matchIndex).toBe(raft.lastLogIndex);
  raft.changeMembership(0, { ...MEMBERS, remove: [placeholder] });
  settle(raft);
  acknowledge(raft, "b");
  expect(raft.changeMembership(0, learner(placeholder))).toHaveProperty("index");
  expect(raft.progress.get(placeholder)?.matchIndex).toBe(0);
});

test("truncating several configuration entries restores the configuration before them", () => {
  const raft = startCore({
    hardState: { currentTerm: 1, votedFor: null, commitIndex: 1 },
    entries: [noop(1, 1), configurationEntry(2, 1, ["a", "b"]), configurationEntry(3, 1, ["a", "b", "c", "d"])],
  });
  const conflict = { type: "AppendEntries", term: 2, prevLogIndex: 1, prevLogTerm: 1, leaderCommit: 1, leases: false } as const;
  hears(raft, "b", { ...conflict, entries: [command(2, 2)] });
  expect(raft.configuration.voters).toEqual(["a", "b", "c"]);
});

test.each([1, 2, 3])("votes are counted in the latest configuration, although the commit index is %i", (commitIndex) => {
  const raft = startCore({
    hardState: { currentTerm: 1, votedFor: null, commitIndex },
    entries: [noop(1, 1), configurationEntry(2, 1, ["a", "b", "c", "d"]), configurationEntry(3, 1, ["a", "b", "c", "d", "e"])],
  });
  const rolesAfter = (response: Message): readonly string[] =>
    ["b", "e"].map((voter) => {
      hears(raft, voter, response);
      return raft.role;
    });
  raft.advance(raft.take().deadline ?? 0);
  settle(raft);
  const preVote = { type: "RequestPreVoteResponse", term: 1, proposedTerm: 2, voteGranted: true } as const;
  expect(rolesAfter(preVote)).toEqual(["preCandidate", "candidate"]);
  expect(rolesAfter({ type: "RequestVoteResponse", term: 2, voteGranted: true })).toEqual(["candidate", "leader"]);
});

test("a node without a configuration grants no votes", () => {
  const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf([])) });
  const question = { term: 1, lastLogIndex: 9, lastLogTerm: 1, leadershipTransfer: false } as const;
  const [output] = hears(raft, "b", { type: "RequestVote", ...question });
  expect([output?.persist?.hardState.votedFor, raft.votedFor]).toEqual([null, null]);
});

describe("in a cluster with the learners d and e", () => {
  const start = (options: Partial<RaftOptions> = {}): Raft =>
    startLeader({ options, snapshot: snapshotAt(0, 0, configurationOf(["a", "b", "c"], ["d", "e"])) });
  const learners = (count: number): MembershipChange => ({
    ...MEMBERS,
    addLearners: Array.from({ length: count }, (_, index) => ({ id: `m${index}`, name: `m${index}`, address: `m:${index}` })),
  });

  test.each<[string, string, MembershipChange]>([
    ["moving a stranger", "unknownMember", { kind: "readdress", id: "x", address: "x:1" }],
    ["disabling leases again", "nothingToDo", { kind: "leases", on: false }],
    ["adding an ID under a second name", "alreadyMember", { ...MEMBERS, add: [{ id: "b", name: "x", address: "x:1" }] }],
    ["demoting a learner", "nothingToDo", { ...MEMBERS, demote: ["d"] }],
    ["demoting every voter", "noVoterLeft", { ...MEMBERS, demote: ["a", "b", "c"] }],
    ["a 65th member", "tooManyMembers", learners(60)],
    ["changing a voter's ID", "unknownMember", { kind: "identify", from: "b", to: "x", name: "x" }],
    ["giving a learner another member's ID", "alreadyMember", { kind: "identify", from: "d", to: "b", name: "x" }],
    ["giving a learner another member's name", "alreadyMember", { kind: "identify", from: "d", to: "x", name: "b" }],
  ])("%s is refused as %s", (_what, refusal, change) => {
    expect(start().changeMembership(0, change)).toEqual({ refusal });
  });

  test.each<[string, MembershipChange]>([
    ["a 64th member", learners(59)],
    ["a name of 64 bytes", learner("n".repeat(64))],
  ])("%s is accepted", (_what, change) => {
    expect(start().changeMembership(0, change)).toEqual({ index: 2, term: 1 });
  });

  test("one learner can get a new ID and keep its name", () => {
    const raft = start();
    raft.changeMembership(0, { kind: "identify", from: "d", to: "x", name: "d" });
    expect(raft.configuration.learners).toEqual(["e", "x"]);
  });

  test("options can allow a shared address, and the return of a removed member", () => {
    const raft = start({ addressesMayRepeat: 1, formerMembersReturn: 1 });
    raft.changeMembership(0, { ...MEMBERS, remove: ["d"] });
    acknowledge(raft, "b");
    const change = { ...MEMBERS, addLearners: [{ id: "d", name: "d", address: "e:1" }] };
    expect(raft.changeMembership(0, change)).toEqual({ index: 3, term: 1 });
  });

  test("the leader stays connected to a removed member until that member knows of its removal", () => {
    const raft = start();
    const connectedAfter = (now: number, from: string, matchIndex: number): string => {
      raft.receive(now, from, acknowledged(1, matchIndex));
      settle(raft);
      settle(raft);
      return raft.reachable.map(({ id }) => id).join("");
    };
    raft.changeMembership(0, { ...MEMBERS, remove: ["d"] });
    settle(raft);
    expect(connectedAfter(1_000_001, "b", 2)).toBe("abcde");
    for (const now of [1_000_002, 1_000_003]) expect(connectedAfter(now, "d", 1)).toBe("abcde");
    expect(connectedAfter(1_000_004, "d", 2)).toBe("abcde");
    expect(connectedAfter(1_000_005, "d", 2)).toBe("abce");
  });

  test("a member that has the entry of its removal is still replicated to until that entry is committed", () => {
    const raft = start();
    raft.changeMembership(0, { ...MEMBERS, remove: ["d"] });
    for (const now of [1_000_001, 1_000_002]) {
      raft.receive(now, "d", acknowledged(1, 2));
      settle(raft);
    }
    expect(raft.progress.has("d")).toBe(true);
  });

  test("the address of a removed member does not hide that of its successor with the same name", () => {
    const raft = start();
    raft.changeMembership(0, { kind: "identify", from: "d", to: "x", name: "d" });
    acknowledge(raft, "b");
    expect(raft.reachable.map(({ id }) => id)).toEqual(["a", "b", "c", "e", "x"]);
  });

  test.each([
    ["still counts if it lags for a moment", 1_100_000, true, ["d", "e"]],
    ["no longer counts if it lags for an election timeout", 2_100_000, true, []],
    ["no longer counts if it has gone silent", 2_100_000, false, []],
  ])("a learner that had caught up %s", (_what, until, responds, promoted) => {
    const raft = start();
    raft.changeMembership(0, { ...MEMBERS, promote: ["d", "e"] });
    acknowledge(raft, "b", "c", "d");
    if (responds) raft.propose(0, [Uint8Array.of(1)]);
    for (let now = 1_000_000; now <= until; now += 100_000) {
      if (responds) raft.receive(now, "d", acknowledged(1, 2));
      for (const from of ["b", "c"]) raft.receive(now, from, acknowledged(1, raft.lastLogIndex));
      settle(raft);
    }
    acknowledge(raft, "e", "e");
    expect(raft.configuration.voters).toEqual(["a", "b", "c", ...promoted]);
  });
});

test("a voter whose log has not been matched does not count as ready for the new quorum", () => {
  const raft = startLeader({}, ["b"]);
  expect(raft.changeMembership(0, { ...MEMBERS, remove: ["b"] })).toEqual({ refusal: "votersNotReady" });
});

test("a leader that has removed itself steps down even if it has no successor to name", () => {
  const raft = startLeader();
  for (const id of ["b", "c"]) raft.peerLog(0, id, 1, false, 0);
  raft.changeMembership(0, { ...MEMBERS, remove: ["a"] });
  acknowledge(raft, "b", "c");
  acknowledge(raft, "b", "c");
  expect([raft.role, raft.configuration.voters]).toEqual(["follower", ["b", "c"]]);
});

test("a follower forwards a change, and the leader responds with its position", () => {
  const follower = startFollower({ id: "c" });
  const raft = startLeader({ id: "b" }, ["c"]);
  expect([follower, raft].map((each) => each.forwardChange(0, 7, learner("d"), null))).toEqual([true, false]);
  const responses = messagesOf(settle(follower)).flatMap((request) => messagesOf(hears(raft, "c", request)));
  expect(responses).toContainEqual({ type: "ChangeResponse", term: 1, requestId: 7, index: 2, entryTerm: 1, refusal: null });
});

test("a follower stays connected to a member until its removal is committed", () => {
  const raft = startFollower();
  hears(raft, "b", append(1, [0, 0], [configurationEntry(1, 1, ["a", "b"])]));
  expect(raft.reachable).toEqual(ABC.members);
  hears(raft, "b", heartbeat(1, 1));
  expect(raft.reachable).toEqual(ABC.members.slice(0, 2));
});

test("a configuration that omits a member removes it, unless its own log shows that it was added again", () => {
  const entries = ["ab", "bc", "ab", "bc"].map((voters, position) => configurationEntry(position + 1, 1, voters.split("")));
  const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 1 }, entries });
  expect([1, 2, 3, 4, 5].map((index) => raft.isLeftOutBy(index))).toEqual([false, false, true, true, true]);
});

test("a voter that has reconnected is ready for the new quorum only if its log still matches", () => {
  const outcomes = [2, 1].map((lastTerm) => {
    const raft = startLeader({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries: [noop(1, 1)] });
    raft.peerUnreachable(0, "c");
    raft.peerLog(0, "c", 2, false, 1, lastTerm);
    hears(raft, "c", { type: "HeartbeatResponse", term: 2, readRound: 0, grantsLease: false });
    return raft.changeMembership(0, { ...MEMBERS, remove: ["b"] });
  });
  expect(outcomes).toEqual([{ index: 3, term: 2 }, { refusal: "votersNotReady" }]);
});

test("a learner that finishes its round in time is promoted, although the leader has committed more since", () => {
  const raft = startLeader({ options: { maxInflightMessages: 1 }, snapshot: snapshotAt(0, 0, configurationOf(["a"], ["b"])) }, [
    "b",
  ]);
  raft.changeMembership(0, { ...MEMBERS, promote: ["b"] });
  settle(raft);
  raft.propose(0, [Uint8Array.of(1)]);
  settle(raft);
  hears(raft, "b", acknowledged(1, 2));
  expect(raft.configuration.voters).toEqual(["a", "b"]);
});

describe("abandoning a change", () => {
  test("removes the learners that it would have promoted, and keeps the others", () => {
    const snapshot = snapshotAt(0, 0, configurationOf(["a", "b", "c"], ["e"]));
    const raft = startLeader({ snapshot });
    raft.changeMembership(0, { ...MEMBERS, add: [{ id: "d", name: "d", address: "d:1" }] });
    settle(raft);
    acknowledge(raft, "b");
    expect(raft.abandonChange(0)).toEqual({ index: 3, term: 1 });
    expect(raft.configuration).toEqual(snapshot.configuration);
  });

  test("is refused if none is staged, and by a follower", () => {
    expect(startLeader().abandonChange(0)).toEqual({ refusal: "nothingToDo" });
    expect(startFollower().abandonChange(0)).toEqual({ refusal: "notLeader" });
  });
});

test.each([
  ["allows it", { mayChangeVoters: () => true }, { index: 2, term: 1 }],
  ["has no opinion", {}, { index: 2, term: 1 }],
  [
    "objects to the new voters",
    { mayChangeVoters: (ids: readonly string[]) => ids.includes("c") },
    { refusal: "votersNotReady" },
  ],
])("a leader changes the voters only with its host's consent: the host %s", (_what, opinion, outcome) => {
  const hosts = { isDown: () => false, heardAt: () => null, handledThrough: () => 0, hasBacklog: () => false, ...opinion };
  expect(startLeader({ hosts }).changeMembership(0, { ...MEMBERS, remove: ["c"] })).toEqual(outcome);
});

test.each([
  ["a voter", "b", true, null],
  ["a learner", "d", true, null],
  ["a former member that may return", "x", true, "notLeader"],
  ["a former member that cannot return", "x", false, null],
])(
  "a leader refuses forwarded commands only if their sender would otherwise time out: %s",
  (_who, from, formerMembersReturn, refusal) => {
    const snapshot = snapshotAt(0, 0, configurationOf(["a", "b", "c"], ["d"]));
    const raft = startLeader({ snapshot, options: { formerMembersReturn } });
    const outputs = hears(raft, from, {
      type: "ProposeRequest",
      term: 1,
      requestId: 1,
      entryType: "command",
      commands: [Uint8Array.of(1)],
    });
    expect(messagesOf(outputs)).toContainEqual(expect.objectContaining({ type: "ProposeResponse", refusal }));
    expect(raft.lastLogIndex).toBe(refusal === null ? 2 : 1);
  },
);
