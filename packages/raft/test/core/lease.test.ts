/**
 * When a leader may serve lease reads (dissertation section 6.4.1). A majority must have promised not to vote for another
 * candidate, and each promise counts from when its heartbeat was sent. lease-promise.test.ts covers the follower's side.
 */
import { describe, expect, it } from "vitest";
import { type Configuration, DEFAULT_OPTIONS, encodeConfiguration, type Message, type Raft } from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import { becomeLeader, settle, snapshotAt, startCore } from "./one-core.js";

const { electionTimeoutMicros: TIMEOUT, heartbeatIntervalMicros, clockDriftPerMille: DRIFT } = DEFAULT_OPTIONS;
const LEASE = Math.floor((TIMEOUT * (1000 - DRIFT)) / (1000 + DRIFT));
/** Without randomness, a server campaigns after exactly the minimum election timeout. */
const ELECTED_AT = TIMEOUT;
const SENT_AT = ELECTED_AT + heartbeatIntervalMicros;

const withLeases = (...voters: readonly string[]): Configuration => configurationOf(voters, [], [], true);

/** `a` leads, and has committed an entry of its term unless `acknowledging` is empty. */
function leader(configuration = withLeases("a", "b", "c"), acknowledging: readonly string[] = ["b", "c"]): Raft {
  const raft = startCore({ snapshot: snapshotAt(0, 0, configuration) });
  becomeLeader(raft, configuration.voters);
  acknowledge(raft, ...acknowledging);
  return raft;
}

function acknowledge(raft: Raft, ...members: readonly string[]): void {
  const answer = { term: raft.currentTerm, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  for (const from of members)
    raft.receive(ELECTED_AT, from, { type: "AppendEntriesResponse", ...answer, matchIndex: raft.lastLogIndex });
  settle(raft);
}

/** Sends a heartbeat at that time: the number of its round. */
function heartbeatAt(raft: Raft, now: number): number {
  raft.advance(now);
  const messages = settle(raft).flatMap((output) => output.messages.map(({ message }) => message));
  const heartbeat = messages.find((message) => message.type === "Heartbeat");
  if (heartbeat?.type !== "Heartbeat") throw new Error("no heartbeat was sent");
  return heartbeat.readRound;
}

const answerTo = (raft: Raft, readRound: number, grantsLease = true): Message => ({
  type: "HeartbeatResponse",
  term: raft.currentTerm,
  readRound,
  grantsLease,
});

/** `a` leads with leases on, its followers hold its log, and it has just sent a heartbeat: the number of that round. */
function heartbeatSent(): { readonly raft: Raft; readonly readRound: number } {
  const raft = leader();
  return { raft, readRound: heartbeatAt(raft, SENT_AT) };
}

it.each([0, TIMEOUT / 10, TIMEOUT / 2, LEASE - 1])("a response that arrives %i µs late does not extend the lease", (late) => {
  const { raft, readRound } = heartbeatSent();
  const answeredAt = SENT_AT + late;
  raft.receive(answeredAt, "b", answerTo(raft, readRound));
  settle(raft);
  expect(raft.leaseUntil).toBe(SENT_AT + LEASE);
  expect(raft.readByLease(answeredAt, 1)).toBe(raft.commitIndex);
  // The follower may have heard the heartbeat at once: from then on it may elect somebody else.
  expect(raft.readByLease(SENT_AT + LEASE, 2)).toBeNull();
});

it("heartbeats and appends request a lease promise only while leases are enabled", () => {
  for (const on of [true, false]) {
    const raft = leader(configurationOf(["a", "b", "c"], [], [], on));
    raft.propose(ELECTED_AT, [Uint8Array.of(1)]);
    raft.advance(SENT_AT);
    const asked = settle(raft).flatMap(({ messages }) =>
      messages.flatMap(({ message }) => ("leases" in message ? [[message.type, message.leases]] : [])),
    );
    expect(asked).toContainEqual(["Heartbeat", on]);
    expect(asked).toContainEqual(["AppendEntries", on]);
    expect(asked).not.toContainEqual(["Heartbeat", !on]);
  }
});

describe("a leader gets no lease from", () => {
  it("responses without a promise, sent by a follower that does not support leases", () => {
    const { raft, readRound } = heartbeatSent();
    raft.receive(SENT_AT, "b", answerTo(raft, readRound, false));
    expect(raft.leaseUntil).toBeNull();
    expect(raft.readByLease(SENT_AT, 1)).toBeNull();
  });

  it("the promises of a minority", () => {
    const raft = leader(withLeases("a", "b", "c", "d", "e"), ["b", "c", "d", "e"]);
    const readRound = heartbeatAt(raft, SENT_AT);
    raft.receive(SENT_AT, "b", answerTo(raft, readRound));
    expect(raft.readByLease(SENT_AT, 1)).toBeNull();
    raft.receive(SENT_AT, "c", answerTo(raft, readRound));
    expect(raft.readByLease(SENT_AT, 2)).toBe(1);
  });

  it("a response to an older heartbeat round, beyond what that round promised", () => {
    const { raft, readRound } = heartbeatSent();
    expect(heartbeatAt(raft, SENT_AT + heartbeatIntervalMicros)).toBeGreaterThan(readRound);
    raft.receive(SENT_AT + heartbeatIntervalMicros, "b", answerTo(raft, readRound));
    expect(raft.leaseUntil).toBe(SENT_AT + LEASE);
  });

  it("promises made before it has committed an entry in its term", () => {
    const raft = leader(withLeases("a", "b", "c"), []);
    const readRound = heartbeatAt(raft, SENT_AT);
    raft.receive(SENT_AT, "b", answerTo(raft, readRound));
    expect(raft.readByLease(SENT_AT, 1)).toBeNull();
    acknowledge(raft, "b");
    expect(raft.readByLease(SENT_AT, 2)).toBe(1);
  });

  it("a follower whose log does not enable leases, which would forget its promise in a restart", () => {
    const raft = leader(configurationOf(["a", "b", "c"]));
    expect(raft.changeMembership(ELECTED_AT, { kind: "leases", on: true })).toHaveProperty("index");
    settle(raft);
    acknowledge(raft, "b");
    expect(raft.configuration.leases).toBe(true);
    raft.receive(SENT_AT, "c", answerTo(raft, heartbeatAt(raft, SENT_AT)));
    expect(raft.readByLease(SENT_AT, 1)).toBeNull();
    acknowledge(raft, "c");
    const later = SENT_AT + heartbeatIntervalMicros;
    raft.receive(later, "c", answerTo(raft, heartbeatAt(raft, later)));
    expect(raft.readByLease(later, 2)).toBe(2);
  });
});

describe("a lease ends", () => {
  const holding = (): Raft => {
    const { raft, readRound } = heartbeatSent();
    raft.receive(SENT_AT, "b", answerTo(raft, readRound));
    expect(raft.readByLease(SENT_AT, 1)).toBe(1);
    return raft;
  };

  it("for the rest of the term when the leader tells a member to campaign", () => {
    const raft = holding();
    expect(raft.transferLeadership(SENT_AT, "c")).toEqual({ target: "c" });
    settle(raft);
    expect(raft.readByLease(SENT_AT, 2)).toBeNull();
    const later = SENT_AT + heartbeatIntervalMicros;
    raft.receive(later, "b", answerTo(raft, heartbeatAt(raft, later)));
    expect(raft.readByLease(later, 3)).toBeNull();
  });

  it("when leases are disabled, and earlier promises do not count when they are enabled again", () => {
    const raft = holding();
    for (const on of [false, true]) {
      expect(raft.changeMembership(SENT_AT, { kind: "leases", on })).toHaveProperty("index");
      settle(raft);
      acknowledge(raft, "b", "c");
      expect(raft.readByLease(SENT_AT, 2)).toBeNull();
    }
  });
});

it("a lease holds until its end, which a response to an earlier round does not move back", () => {
  const { raft, readRound } = heartbeatSent();
  const later = SENT_AT + heartbeatIntervalMicros;
  for (const round of [heartbeatAt(raft, later), readRound, 0]) raft.receive(later, "b", answerTo(raft, round));
  expect([raft.leaseHolds(later + LEASE - 1), raft.leaseHolds(later + LEASE), raft.leaseUntil]).toEqual([true, false, null]);
});

it("a lease outlasts a change of configuration that keeps leases enabled", () => {
  const { raft, readRound } = heartbeatSent();
  raft.receive(SENT_AT, "b", answerTo(raft, readRound));
  expect(raft.changeMembership(SENT_AT, { kind: "readdress", id: "c", address: "c:2" })).toHaveProperty("index");
  expect(raft.leaseUntil).toBe(SENT_AT + LEASE);
});

it("a sole voter serves no lease reads while leases are disabled", () => {
  const raft = leader(configurationOf(["a"]), []);
  expect([raft.readByLease(ELECTED_AT, 1), raft.take().events]).toEqual([null, []]);
});

it("a restarted sole voter campaigns at once only if it can never have promised a lease", () => {
  const alone = snapshotAt(0, 0, withLeases("a"));
  const shrunk = { index: 1, term: 1, type: "configuration", data: encodeConfiguration(withLeases("a")) } as const;
  const roles = [
    { snapshot: alone },
    { snapshot: snapshotAt(0, 0, withLeases("a", "b")), entries: [shrunk] },
    { snapshot: { ...snapshotAt(1, 1, withLeases("a")), configurationIndex: 1 }, entries: [shrunk] },
  ].map((start) => {
    const raft = startCore({ ...start, hardState: { currentTerm: 1, votedFor: null, commitIndex: 1 } });
    raft.campaign(0);
    return raft.role;
  });
  expect(roles).toEqual(["candidate", "follower", "follower"]);
});
