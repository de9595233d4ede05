/** Check-quorum (dissertation section 6.2): a leader steps down unless a majority of the voters responds. */
import { expect, it } from "vitest";
import { type Configuration, DEFAULT_OPTIONS, type Raft } from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import { acknowledged, becomeLeader, settle, snapshotAt, startCore, startLeader } from "./one-core.js";

const { electionTimeoutMicros: TIMEOUT, heartbeatIntervalMicros: INTERVAL } = DEFAULT_OPTIONS;
const ELECTED_AT = TIMEOUT;

/** `a` leads, and `answering` respond to its heartbeats for ten election timeouts, or until it steps down. Returns that time. */
function leadsUntil(configuration: Configuration, answering: readonly string[]): number | null {
  const raft: Raft = startCore({ snapshot: snapshotAt(0, 0, configuration) });
  becomeLeader(
    raft,
    configuration.members.map(({ id }) => id),
  );
  for (let now = ELECTED_AT; now <= ELECTED_AT + 10 * TIMEOUT; now += INTERVAL) {
    raft.advance(now);
    settle(raft);
    if (raft.role !== "leader") return now;
    for (const from of answering)
      raft.receive(now, from, { type: "HeartbeatResponse", term: raft.currentTerm, readRound: 0, grantsLease: false });
    settle(raft);
  }
  return null;
}

it("a leader that hears only from learners steps down after an election timeout", () => {
  const configuration = configurationOf(["a", "b", "c"], ["l", "m", "n"]);
  expect(leadsUntil(configuration, ["l", "m", "n"])).toBe(ELECTED_AT + TIMEOUT);
  expect(leadsUntil(configuration, ["b", "l"])).toBeNull();
});

it("responses from a minority of the voters are not enough, with or without learners", () => {
  expect(leadsUntil(configurationOf(["a", "b", "c", "d", "e"], ["l"]), ["b", "l"])).toBe(ELECTED_AT + TIMEOUT);
  expect(leadsUntil(configurationOf(["a", "b", "c", "d", "e"]), ["b", "c"])).toBeNull();
});

it("in a joint configuration, both majorities must respond", () => {
  const joint = configurationOf(["a", "d", "e"], [], ["a", "b", "c"]);
  expect(leadsUntil(joint, ["b", "c"])).toBe(ELECTED_AT + TIMEOUT);
  expect(leadsUntil(joint, ["d", "e"])).toBe(ELECTED_AT + TIMEOUT);
  expect(leadsUntil(joint, ["b", "d"])).toBeNull();
});

it("a pause of the leader's process does not count toward the quorum check, but the time after it does", () => {
  const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["a", "b", "c"])) });
  becomeLeader(raft, ["a", "b", "c"]);
  const pause = 3 * TIMEOUT;
  let now = ELECTED_AT + INTERVAL + pause;
  raft.reportPause(now, pause);
  let end: number | null = null;
  for (; end === null && now < 20 * TIMEOUT; now += INTERVAL) {
    raft.advance(now);
    settle(raft);
    if (raft.role !== "leader") end = now;
  }
  expect(end).toBe(ELECTED_AT + TIMEOUT + pause);
});

it("a pause of the leader does not make a long-silent follower eligible for a leadership transfer", () => {
  const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["a", "b", "c"])) });
  becomeLeader(raft, ["a", "b", "c"]);
  const { currentTerm: term } = raft;
  let now = ELECTED_AT;
  for (const from of ["b", "c"])
    raft.receive(now, from, {
      type: "AppendEntriesResponse",
      term,
      success: true,
      prevLogIndex: 0,
      matchIndex: 1,
      hintIndex: 0,
      hintTerm: 0,
    });
  raft.peerLog(now, "c", 1, false, 5);
  for (; now < ELECTED_AT + 3 * TIMEOUT; now += INTERVAL) {
    raft.advance(now);
    raft.receive(now, "b", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: false });
    settle(raft);
  }
  raft.reportPause(now, INTERVAL);
  expect(raft.transferLeadership(now, null)).toEqual({ target: "b" });
});

it("a healthy leader's deadline is in the future after a quorum check, and after a pause", () => {
  const raft = startLeader();
  raft.receive(1_900_000, "b", acknowledged(1, 1));
  raft.advance(2_000_000);
  expect(raft.take().deadline).toBeGreaterThan(2_000_000);
  raft.reportPause(2_000_010, 10);
  expect(raft.take().deadline).toBeGreaterThan(2_000_010);
  expect([raft.leaderHeardAt, raft.electionDeadline]).toEqual([1_900_000, null]);
});

it("data for an unreachable follower does not keep a leader in office", () => {
  const raft = startLeader();
  raft.peerUnreachable(0, "b");
  raft.signOfLife(1_900_000, "b", "outbound");
  raft.advance(2_000_000);
  expect(raft.role).toBe("follower");
});

it("moving data excuses a follower's silence, however long the leader has led", () => {
  const raft = startLeader();
  raft.receive(100_000_000, "b", acknowledged(1, 1));
  raft.signOfLife(100_900_000, "b", "outbound");
  raft.advance(101_000_000);
  expect(raft.role).toBe("leader");
});
