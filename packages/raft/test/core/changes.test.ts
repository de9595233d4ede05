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
} from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import { becomeLeader, command, configurationEntry, hears, noop, settle, snapshotAt, startCore } from "./one-core.js";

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
