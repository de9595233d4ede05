/** ReadIndex (dissertation section 6.4): only a heartbeat round that starts after a read arrives can confirm that read. */
import { expect, test } from "vitest";
import type { Message, Output, Raft } from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import { becomeLeader, hears, heartbeat, noop, settle, snapshotAt, startCore, startFollower, startLeader } from "./one-core.js";

/** Leads term 1 of `voters`. Its no-op is on its own disk only. */
function leader(voters: readonly string[] = ["a", "b", "c"], learners: readonly string[] = []): Raft {
  const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(voters, learners)) });
  becomeLeader(raft, voters);
  return raft;
}

const hasAll = (raft: Raft): Message => ({
  type: "AppendEntriesResponse",
  term: raft.currentTerm,
  success: true,
  prevLogIndex: 0,
  matchIndex: raft.lastLogIndex,
  hintIndex: 0,
  hintTerm: 0,
});

const answer = (readRound: number): Message => ({ type: "HeartbeatResponse", term: 1, readRound, grantsLease: false });

const ready = (outputs: readonly Output[]): readonly (readonly [number, number])[] =>
  outputs.flatMap(({ readsReady }) => readsReady.map(({ id, index }) => [id, index] as const));

/** Requests a read, and returns the heartbeat round that is sent for it. */
function ask(raft: Raft, id: number): number {
  expect(raft.read(0, id)).toBe("accepted");
  const outputs = settle(raft);
  expect(ready(outputs)).toEqual([]);
  const rounds = outputs.flatMap(({ messages }) =>
    messages.flatMap(({ message }) => (message.type === "Heartbeat" ? [message.readRound] : [])),
  );
  return rounds.at(-1) ?? 0;
}

test("a read waits until the leader has committed an entry of its term, and so knows the commit index", () => {
  const raft = leader();
  expect(ask(raft, 1)).toBe(0);
  for (const from of ["b", "c"]) expect(ready(hears(raft, from, answer(0)))).toEqual([]);
  hears(raft, "b", hasAll(raft));
  expect(ready(hears(raft, "b", answer(1)))).toEqual([[1, 1]]);
});

test("a read is confirmed by a majority's responses to its own heartbeat round, not to an earlier one", () => {
  const raft = leader(["a", "b", "c", "d", "e"]);
  for (const from of ["b", "c"]) hears(raft, from, hasAll(raft));
  const first = ask(raft, 1);
  const second = ask(raft, 2);
  expect(second).toBeGreaterThan(first);
  expect(ready(hears(raft, "b", answer(second)))).toEqual([]);
  expect(ready(hears(raft, "c", answer(first)))).toEqual([[1, 1]]);
  expect(ready(hears(raft, "c", answer(first)))).toEqual([]);
  expect(ready(hears(raft, "d", answer(second)))).toEqual([[2, 1]]);
});

test("in a joint configuration a read is confirmed by both majorities", () => {
  const raft = leader(["a", "b", "c"], ["d", "e"]);
  for (const from of ["b", "c", "d", "e"]) hears(raft, from, hasAll(raft));
  const none = { add: [], addLearners: [], demote: [] };
  raft.changeMembership(0, { kind: "members", ...none, promote: ["d", "e"], remove: ["b", "c"] });
  settle(raft);
  for (const from of ["b", "d", "e", "d", "e"])
    if (raft.configuration.votersOutgoing.length === 0) hears(raft, from, hasAll(raft));
  expect(raft.configuration).toMatchObject({ voters: ["a", "d", "e"], votersOutgoing: ["a", "b", "c"] });
  const round = ask(raft, 1);
  for (const from of ["d", "e"]) expect(ready(hears(raft, from, answer(round)))).toEqual([]);
  expect(ready(hears(raft, "b", answer(round)))).toEqual([[1, raft.commitIndex]]);
});

test("a follower requests the read index from its leader, and ignores responses from other members", () => {
  const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 1 }, entries: [noop(1, 1)] });
  hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 1, readRound: 0, leases: false });
  expect(raft.read(0, 7)).toBe("accepted");
  const asked = settle(raft);
  expect(ready(asked)).toEqual([]);
  expect(asked.flatMap(({ messages }) => messages)).toMatchObject([
    { to: "b", message: { type: "ReadIndexRequest", requestId: 7 } },
  ]);
  const response = { type: "ReadIndexResponse", term: 1, requestId: 7, readIndex: 1 } as const;
  expect(ready(hears(raft, "c", response))).toEqual([]);
  expect(ready(hears(raft, "b", response))).toEqual([[7, 1]]);
});

test("pending reads fail when the leader is lost or steps down", () => {
  const failed = (outputs: readonly Output[]): readonly number[] => outputs.flatMap(({ readsFailed }) => readsFailed);
  const follower = startCore();
  hears(follower, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
  follower.read(0, 7);
  settle(follower);
  expect(failed(hears(follower, "c", { type: "Heartbeat", term: 2, leaderCommit: 0, readRound: 0, leases: false }))).toEqual([7]);
  const deposed = leader();
  deposed.read(0, 8);
  settle(deposed);
  expect(failed(hears(deposed, "c", { type: "Heartbeat", term: 2, leaderCommit: 0, readRound: 0, leases: false }))).toEqual([8]);
});

test("the number of pending reads is limited, on the leader and on a follower", () => {
  const options = { maxPendingReads: 2 };
  const leads = startCore({ options });
  becomeLeader(leads);
  const follows = startCore({ options });
  hears(follows, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
  for (const raft of [leads, follows])
    expect([1, 2, 3].map((id) => raft.read(0, id))).toEqual(["accepted", "accepted", "overloaded"]);
});

test("a follower refuses a read without a leader, and fails one that the leader refuses", () => {
  expect(startCore().read(0, 1)).toBe("notLeader");
  const raft = startFollower();
  raft.read(0, 1);
  const outputs = hears(raft, "b", { type: "ReadIndexResponse", term: 1, requestId: 1, readIndex: null });
  expect(outputs).toMatchObject([{ readsReady: [], readsFailed: [1] }]);
});

test("an abandoned read frees its slot", () => {
  const raft = startFollower({ options: { maxPendingReads: 1 } });
  expect([raft.read(0, 1), raft.read(0, 2)]).toEqual(["accepted", "overloaded"]);
  raft.forgetRead(0, 1);
  expect(raft.read(0, 3)).toBe("accepted");
});

test("one heartbeat round confirms all reads that arrived together", () => {
  const raft = startLeader();
  raft.read(0, 1);
  expect(ready(hears(raft, "b", answer(ask(raft, 2)))).map(([id]) => id)).toEqual([1, 2]);
});

test("a deposed leader does not mistake a follower's read for its own", () => {
  const raft = startLeader();
  ask(raft, 1);
  hears(raft, "c", { type: "ReadIndexRequest", term: 1, requestId: 2 });
  expect(hears(raft, "b", heartbeat(2)).flatMap(({ readsFailed }) => readsFailed)).toEqual([1]);
});
