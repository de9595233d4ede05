/** Data that is still moving postpones elections and step-downs for a limited time, and does nothing else. */
import { expect, test } from "vitest";
import type { Output, Raft } from "../../src/core/index.js";
import { ABC, becomeLeader, hears, settle, snapshotAt, startCore } from "./one-core.js";

const SECOND = 1_000_000;

function follower(): Raft {
  const raft = startCore();
  hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
  return raft;
}

/** Reports a sign of life every 100 ms until the role changes. */
function trickle(raft: Raft, from: number, peer: string, direction: "inbound" | "outbound", bytes?: number) {
  const { role } = raft;
  const outputs: Output[] = [];
  let now = from;
  while (raft.role === role && now < from + 60 * SECOND) {
    now += SECOND / 10;
    raft.signOfLife(now, peer, direction, bytes);
    raft.advance(now);
    outputs.push(...settle(raft));
  }
  return { seconds: Math.round((now - from) / SECOND), outputs };
}

test.each([
  ["b", "inbound", 11],
  ["b", "outbound", 1],
  ["c", "inbound", 1],
] as const)("with data of %s that is %s, a follower of b campaigns after %i s", (peer, direction, seconds) => {
  expect(trickle(follower(), 0, peer, direction).seconds).toBe(seconds);
});

test("a follower that is receiving a long message refuses pre-votes, until the data stops", () => {
  const raft = follower();
  raft.signOfLife(0.9 * SECOND, "b", "inbound");
  const responseAt = (now: number) => {
    raft.receive(now, "c", { type: "RequestPreVote", term: 1, proposedTerm: 2, lastLogIndex: 0, lastLogTerm: 0 });
    return raft.take().messages[0]?.message;
  };
  expect([responseAt(1.8 * SECOND), responseAt(1.9 * SECOND)]).toMatchObject([{ voteGranted: false }, { voteGranted: true }]);
});

test("the last data of a leader that has exited does not delay the election", () => {
  const raft = follower();
  raft.peerRefused(0, "b");
  expect(trickle(raft, 0, "b", "inbound").seconds).toBe(0);
});

test.each(["inbound", "outbound"] as const)("%s data keeps a leader, but gives it no read, lease or quiescence", (direction) => {
  const raft = startCore({ snapshot: snapshotAt(0, 0, { ...ABC, leases: true }), options: { idleHeartbeatMicros: 60 * SECOND } });
  becomeLeader(raft);
  const ack = { type: "AppendEntriesResponse", term: 1, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  for (const peer of ["b", "c"]) hears(raft, peer, { ...ack, matchIndex: 1 });
  const heardAt = raft.leaderHeardAt ?? 0;
  expect([raft.commitIndex, raft.read(heardAt, 1)]).toEqual([1, "accepted"]);
  settle(raft);
  raft.signOfLife(heardAt + 1, "b", direction);
  expect([raft.leaseUntil, raft.leaderHeardAt]).toEqual([null, heardAt]);
  const { seconds, outputs } = trickle(raft, heardAt, "b", direction);
  expect(seconds).toBe(11);
  expect(outputs.flatMap(({ readsReady }) => readsReady)).toEqual([]);
  expect(outputs.flatMap(({ events }) => events.map(({ type }) => type))).not.toContain("quiescent");
});

function heartbeat(raft: Raft, second: number, leader: string, term: number): void {
  raft.receive(second * SECOND, leader, { type: "Heartbeat", term, leaderCommit: 0, readRound: 0, leases: false });
  settle(raft);
}

/** How many seconds the follower waits for a message that begins to arrive at `second`. */
function patience(raft: Raft, second: number, leader: string, term: number, bytesPerSecond = 60_000): number {
  heartbeat(raft, second, leader, term);
  return trickle(raft, second * SECOND, leader, "inbound", bytesPerSecond / 10).seconds;
}

test.each([
  [1, 90_000, 1],
  [1, 100_000, 11],
  [5, 18_000, 5],
  [5, 20_000, 55],
])("with an election timeout of %i s, %i bytes per second postpone a campaign for %i s", (timeout, rate, seconds) => {
  expect(patience(startCore({ options: { electionTimeoutMicros: timeout * SECOND } }), 0, "b", 1, rate)).toBe(seconds);
});

test("a fast start does not excuse a trickle, which the campaign gives as its reason", () => {
  const raft = follower();
  for (const now of [1, 2]) raft.signOfLife(now, "b", "inbound", 1_000_000);
  const { seconds, outputs } = trickle(raft, 2, "b", "inbound", 100);
  expect(seconds).toBe(1);
  expect(JSON.stringify(outputs)).toContain("the leader's data arrives too slowly");
});

test("a follower tolerates a second slow leader for five minutes", () => {
  const raft = startCore();
  expect(patience(raft, 0, "b", 1)).toBe(1);
  expect([20, 280, 310].map((second) => patience(raft, second, "c", 2))).toEqual([11, 11, 1]);
});

test("a leader that stops in the middle of a message does not count as the first slow one", () => {
  const raft = follower();
  for (const now of [0.1, 0.2]) raft.signOfLife(now * SECOND, "b", "inbound", 100);
  expect(patience(raft, 2, "c", 2)).toBe(1);
});

test("a follower that cannot replace a slow leader stops campaigning, but still votes", () => {
  const raft = startCore();
  expect([0, 2, 4, 6, 8, 10].map((second) => patience(raft, second, "b", 1))).toEqual([1, 1, 1, 1, 1, 11]);
  heartbeat(raft, 30, "b", 1);
  for (const second of [30, 30.5, 31]) raft.signOfLife(second * SECOND, "b", "inbound", 100);
  raft.receive(31.1 * SECOND, "c", { type: "RequestPreVote", term: 1, proposedTerm: 2, lastLogIndex: 0, lastLogTerm: 0 });
  expect([raft.role, raft.take().messages[0]?.message]).toMatchObject(["follower", { voteGranted: true }]);
});
