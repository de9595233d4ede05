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
function trickle(raft: Raft, from: number, peer: string, direction: "inbound" | "outbound") {
  const { role } = raft;
  const outputs: Output[] = [];
  let now = from;
  while (raft.role === role && now < 60 * SECOND) {
    now += SECOND / 10;
    raft.signOfLife(now, peer, direction);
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
