/** A member whose host is up is late rather than dead. The rule numbers are those of replication/live-hosts.ts. */
import { describe, expect, test } from "vitest";
import type { Message, Raft, RaftStart } from "../../src/core/index.js";
import type { HostMonitor } from "../../src/core/replication/live-hosts.js";
import { acknowledged, append, command, heartbeat, settle, startFollower, startLeader } from "./one-core.js";

const INTERVAL = 100_000;
const TIMEOUT = 1_000_000;
const IDLE = 60_000_000;
/** How long a host can stand in for its replica. */
const EXCUSED = 10 * TIMEOUT;
const OPTIONS = { heartbeatIntervalMicros: INTERVAL, electionTimeoutMicros: TIMEOUT, idleHeartbeatMicros: IDLE };

const RESPONSE: Message = { type: "HeartbeatResponse", term: 1, readRound: 0, grantsLease: false };
const QUIESCE: Message = { type: "Quiesce", term: 1, lastLogIndex: 0, lastLogTerm: 0 };
const STEP_DOWN: Message = { type: "ReadIndexResponse", term: 1, requestId: 0, readIndex: null };

/** A core on a host, which gets a turn at each of its deadlines. By default, the other hosts are up but handle nothing. */
class Hosted {
  readonly raft: Raft;
  readonly hosts: HostMonitor = {
    isDown: () => false,
    heardAt: () => this.now,
    handledThrough: () => 0,
    hasBacklog: (id, sentAt) => sentAt >= this.hosts.handledThrough(id),
  };
  now = 0;
  turns = 0;
  /** The members that respond to each heartbeat at once. */
  responsive: readonly string[] = [];
  sent: { readonly at: number; readonly to: string; readonly message: Message }[] = [];

  constructor(create: (start: Partial<RaftStart>) => Raft, start: Partial<RaftStart> = {}) {
    this.raft = create({ options: OPTIONS, hosts: this.hosts, ...start });
    this.now = this.raft.leaderHeardAt ?? 0;
  }

  /** Ends the turn, and returns the next deadline. */
  flush(): number {
    const messages = settle(this.raft).flatMap((output) => output.messages);
    for (const { to, message } of messages) this.sent.push({ at: this.now, to, message });
    for (const { to, message } of messages)
      if (message.type === "Heartbeat" && this.responsive.includes(to)) this.hears(to, RESPONSE);
    return this.raft.take().deadline ?? Number.POSITIVE_INFINITY;
  }

  hears(from: string, message: Message): void {
    this.raft.receive(this.now, from, message);
    this.flush();
  }

  /** Lets this much time pass, or less if the role changes. Returns how much has passed. */
  run(micros: number): number {
    const [from, role] = [this.now, this.raft.role];
    for (let due = this.flush(); this.now < from + micros && this.raft.role === role; due = this.flush()) {
      if (++this.turns > 1000) throw new Error("the deadlines do not advance");
      this.now = Math.max(this.now, Math.min(due, from + micros));
      this.raft.advance(this.now);
    }
    return this.now - from;
  }

  write(): void {
    this.raft.propose(this.now, [Uint8Array.of(1)]);
    this.flush();
  }

  /** The types of the messages that `action` causes to be sent to this member. */
  sendsTo(member: string, action: () => void): readonly string[] {
    this.flush();
    this.sent = [];
    action();
    this.flush();
    return this.sent.filter(({ to }) => to === member).map(({ message }) => message.type);
  }

  /** When this member is sent a heartbeat during the next `micros`, counted from now. */
  heartbeatsTo(member: string, micros: number): readonly number[] {
    const from = this.now;
    this.sent = [];
    this.run(micros);
    return this.sent.filter(({ to, message }) => to === member && message.type === "Heartbeat").map(({ at }) => at - from);
  }
}

/** A new leader. Nobody acknowledges its first entry, so it never quiesces. */
function awakeLeader(responsive: readonly string[] = [], start: Partial<RaftStart> = {}): Hosted {
  const leader = new Hosted((given) => startLeader(given, []), start);
  leader.responsive = responsive;
  return leader;
}

/** A leader that quiesced long ago, and whose followers are late from now on. */
function quiescentLeader(start: Partial<RaftStart> = {}): Hosted {
  const leader = new Hosted(startLeader, start);
  leader.responsive = ["b", "c"];
  leader.run(2 * EXCUSED);
  leader.responsive = [];
  expect(leader.raft.quiescent).toBe(true);
  return leader;
}

describe("rule 1: a leader", () => {
  test("repeats an unanswered heartbeat after an election timeout, and then with exponential backoff", () => {
    const times = awakeLeader(["b"]).heartbeatsTo("c", EXCUSED - INTERVAL);
    const gaps = times.slice(1).map((time, index) => time - (times[index] ?? 0));
    expect([times[0], gaps[0]]).toEqual([INTERVAL, TIMEOUT]);
    expect(gaps.slice(2).map((gap, index) => gap / (gaps[index + 1] ?? 0))).toEqual([2, 2]);
  });

  test.each<[string, (leader: Hosted) => void]>([
    ["has responded", (leader) => (leader.responsive = ["b", "c"])],
    ["runs on a host that is down", ({ hosts }) => (hosts.heardAt = () => null)],
    ["is unreachable", ({ raft, now }) => raft.peerUnreachable(now, "c")],
    ["has been silent for ten election timeouts", (leader) => leader.run(EXCUSED - INTERVAL)],
  ])("sends every round to a member that %s", (_what, prepare) => {
    const leader = awakeLeader(["b"]);
    prepare(leader);
    expect(leader.heartbeatsTo("c", 3 * INTERVAL)).toEqual([INTERVAL, 2 * INTERVAL, 3 * INTERVAL]);
  });

  test("never withholds a round for reads", () => {
    const leader = awakeLeader();
    leader.hears("b", acknowledged(1, 1));
    leader.run(3 * INTERVAL);
    expect(leader.sendsTo("c", () => leader.raft.read(leader.now, 1))).toEqual(["Heartbeat"]);
  });

  test("repeats a heartbeat in the next round for a replica that has just opened", () => {
    const leader = awakeLeader(["b"]);
    leader.run(3 * INTERVAL);
    leader.raft.peerConnected(leader.now, "c");
    expect(leader.heartbeatsTo("c", 3 * INTERVAL)).toEqual([INTERVAL]);
  });

  test.each([[[]], [["b"]]])("takes no turns for rounds while it waits for all members but the unreachable %j", (lost) => {
    const leader = awakeLeader();
    for (const id of lost) leader.raft.peerUnreachable(leader.now, id);
    leader.run(INTERVAL);
    leader.turns = 0;
    leader.run(TIMEOUT / 2);
    // The only turn is the one that ends the run.
    expect(leader.turns).toBe(1);
  });

  test("keeps sending rounds if no member is reachable", () => {
    const leader = awakeLeader();
    for (const id of ["b", "c"]) leader.raft.peerUnreachable(leader.now, id);
    expect(leader.heartbeatsTo("c", 2 * INTERVAL)).toEqual([INTERVAL, 2 * INTERVAL]);
  });

  test("aligns its rounds with those of the other groups on its host", () => {
    const leader = awakeLeader(["b", "c"]);
    leader.now += 1.5 * INTERVAL;
    expect(leader.heartbeatsTo("c", INTERVAL)).toEqual([0, INTERVAL / 2]);
  });
});

describe("rule 2: a leader whose followers are silent", () => {
  test("steps down after an election timeout if their hosts are silent too", () => {
    const leader = awakeLeader();
    leader.hosts.heardAt = () => null;
    expect(leader.run(IDLE)).toBe(TIMEOUT);
  });

  test.each([
    ["its election", awakeLeader],
    ["it woke", quiescentLeader],
  ])("steps down ten election timeouts after %s if their hosts are up", (_when, create) => {
    const leader = create();
    leader.write();
    expect(leader.run(IDLE)).toBe(EXCUSED);
  });

  test("confirms no read on the word of their hosts", () => {
    const { raft, now } = quiescentLeader();
    raft.read(now, 1);
    raft.advance(now + 2 * TIMEOUT);
    expect([raft.role, settle(raft).flatMap(({ readsReady }) => readsReady)]).toEqual(["leader", []]);
  });
});

describe("rule 2: a follower whose leader is silent", () => {
  /** The time at which the leader's next heartbeat is overdue. */
  const OVERDUE = 2 * INTERVAL;

  test.each<[string, number, Partial<HostMonitor>]>([
    ["is up and has a backlog", EXCUSED, {}],
    ["has handled its response, but not all that followed", EXCUSED, { handledThrough: () => OVERDUE - 1 }],
    ["has caught up", TIMEOUT, { handledThrough: () => OVERDUE }],
    ["is down", TIMEOUT, { heardAt: () => null }],
    ["went silent with the leader", TIMEOUT, { heardAt: () => OVERDUE - 1 }],
    ["went silent after the leader", OVERDUE + TIMEOUT, { heardAt: () => OVERDUE }],
  ])("and whose leader's host %s campaigns after %i µs", (_what, micros, monitor) => {
    const follower = new Hosted(startFollower);
    Object.assign(follower.hosts, monitor);
    expect([follower.run(IDLE), follower.raft.role]).toEqual([micros, "preCandidate"]);
  });

  test("counts the ten election timeouts from the leader's last message", () => {
    const follower = new Hosted(startFollower);
    follower.run(EXCUSED / 2);
    follower.hears("b", heartbeat(1));
    expect(follower.run(IDLE)).toBe(EXCUSED);
  });

  test("does not excuse a leader whose data arrives too slowly", () => {
    const follower = new Hosted(startFollower);
    while (follower.raft.role === "follower" && follower.now < EXCUSED) {
      follower.raft.signOfLife(follower.now, "b", "inbound", 1);
      follower.run(INTERVAL);
    }
    expect(follower.now).toBeLessThan(2 * TIMEOUT);
  });
});

describe("rule 3: a quiescent leader", () => {
  const returns = (leader: Hosted, report: (raft: Raft, now: number) => void): readonly string[] => {
    leader.raft.peerUnreachable(leader.now, "c");
    return leader.sendsTo("c", () => report(leader.raft, leader.now));
  };
  const connects = (raft: Raft, now: number): void => raft.peerConnected(now, "c");

  test.each<[string, (raft: Raft, now: number) => void]>([
    ["connects", connects],
    ["reports the whole log", (raft, now) => raft.peerLog(now, "c", 1, false, 1, 1)],
  ])("only repeats Quiesce to a member that %s, and counts on it again", (_what, report) => {
    const leader = quiescentLeader();
    expect(returns(leader, report)).toEqual(["Quiesce"]);
    expect(leader.sendsTo("c", () => leader.raft.peerUnreachable(leader.now, "b"))).toEqual([]);
  });

  test.each([
    ["is recovering", 1, true, 1],
    ["has a shorter log", 0, false, 0],
    ["has a longer log", 2, false, 1],
    ["does not know its last term", 1, false, null],
  ])("wakes for a member that %s", (_what, durableIndex, recovering, lastTerm) => {
    const sent = returns(quiescentLeader(), (raft, now) => raft.peerLog(now, "c", durableIndex, recovering, 1, lastTerm));
    expect(sent).toContain("Heartbeat");
  });

  test("wakes for a member that has missed an entry", () => {
    const leader = quiescentLeader();
    leader.raft.peerUnreachable(leader.now, "c");
    leader.write();
    leader.hears("b", acknowledged(1, 2));
    expect(leader.raft.quiescent).toBe(true);
    expect(returns(leader, connects)).toEqual(["Heartbeat", "AppendEntries"]);
  });

  test("waits for the replica of a host that has connected but does not run the group yet", () => {
    const leader = quiescentLeader();
    Object.assign(leader.hosts, { isDown: () => true, heardAt: () => null });
    expect(returns(leader, connects)).toEqual([]);
  });

  test("wakes for a member whose host does not stand in for it, or if it has no host itself", () => {
    const leader = quiescentLeader();
    leader.hosts.heardAt = () => null;
    expect([returns(leader, connects), returns(quiescentLeader({ hosts: null }), connects)]).toEqual([
      ["Heartbeat"],
      ["Heartbeat"],
    ]);
  });

  test("does not wake for a late response from a host that is up", () => {
    const leader = quiescentLeader();
    expect(returns(leader, (raft, now) => raft.receive(now, "c", RESPONSE))).toEqual([]);
  });
});

describe("rule 3: a follower that was woken by the loss of its leader's host", () => {
  const woken = (start: Partial<RaftStart> = {}): Hosted => {
    const follower = new Hosted(startFollower, start);
    follower.hears("b", QUIESCE);
    follower.raft.peerUnreachable(0, "b");
    return follower;
  };

  test("quiesces again when that host returns, with its original deadline", () => {
    const original = new Hosted(startFollower);
    original.hears("b", QUIESCE);
    const { raft } = woken();
    raft.peerConnected(INTERVAL, "b");
    expect([raft.quiescent, raft.electionDeadline]).toEqual([true, original.raft.electionDeadline]);
  });

  test.each<[string, string, (follower: Hosted) => void]>([
    ["another host returns", "c", () => {}],
    ["the host no longer stands in for the leader", "b", ({ hosts }) => (hosts.heardAt = () => null)],
    ["the leader has resumed its heartbeats", "b", (follower) => follower.hears("b", heartbeat(1))],
    ["the leader has stepped down", "b", (follower) => follower.hears("b", STEP_DOWN)],
  ])("stays awake if %s", (_why, id, prepare) => {
    const follower = woken();
    prepare(follower);
    follower.raft.peerConnected(0, id);
    expect(follower.raft.quiescent).toBe(false);
  });

  test("stays awake if it has no host itself", () => {
    const { raft } = woken({ hosts: null });
    raft.peerConnected(0, "b");
    expect(raft.quiescent).toBe(false);
  });
});

describe("rule 4: during work, a leader", () => {
  const working = (): Hosted => {
    const leader = quiescentLeader();
    leader.write();
    return leader;
  };

  test("sends no heartbeat behind entries that the host has yet to handle, until half of the excuse is over", () => {
    expect(working().heartbeatsTo("c", EXCUSED)[0]).toBe(EXCUSED / 2);
  });

  test("sends a heartbeat after one interval if the host has handled the entries", () => {
    const leader = working();
    const handled = leader.now + 1;
    leader.hosts.handledThrough = () => handled;
    // That heartbeat is then a request that the host has yet to handle.
    expect(leader.heartbeatsTo("c", EXCUSED).slice(0, 2)).toEqual([INTERVAL, EXCUSED / 2]);
  });

  test("sends a heartbeat before the follower would campaign, once the host has caught up without a response", () => {
    const leader = working();
    const caughtUpAt = leader.now + 2 * INTERVAL;
    leader.hosts.handledThrough = () => (leader.now < caughtUpAt ? 0 : leader.now);
    expect(leader.heartbeatsTo("c", TIMEOUT)[0]).toBeLessThan(TIMEOUT);
  });

  test("keeps sending heartbeats to a member that has acknowledged the entries", () => {
    const leader = working();
    leader.hears("b", acknowledged(1, 2));
    leader.responsive = ["b"];
    expect(leader.heartbeatsTo("b", 2 * INTERVAL)).toEqual([INTERVAL, 2 * INTERVAL]);
  });

  test("does not withhold the idle round, even if it has sent rounds to other members", () => {
    const leader = quiescentLeader();
    leader.run(leader.flush() - leader.now - TIMEOUT);
    leader.write();
    leader.hears("b", acknowledged(1, 2));
    leader.responsive = ["b"];
    expect(leader.heartbeatsTo("c", TIMEOUT)).toEqual([TIMEOUT]);
  });
});

describe("rule 4: a follower whose response waits for its disk", () => {
  /** When it campaigns, if the write takes this long and the leader's host has no backlog. */
  function campaignsAt(writeMicros: number, monitor: Partial<HostMonitor> = {}): number {
    const follower = new Hosted(startFollower);
    const { raft, hosts } = follower;
    Object.assign(hosts, { handledThrough: () => follower.now }, monitor);
    raft.receive(0, "b", append(1, [0, 0], [command(1, 1)]));
    const ticket = raft.take().persist?.ticket ?? 0;
    follower.run(writeMicros);
    raft.persisted(follower.now, ticket);
    if (raft.role === "follower") follower.run(IDLE);
    return follower.now;
  }

  test.each([
    ["waits no longer after a quick write", INTERVAL, TIMEOUT],
    ["does not campaign during a slow write", 2.5 * TIMEOUT, 3 * TIMEOUT],
    ["gives up on a write after ten election timeouts", IDLE, EXCUSED],
  ])("%s", (_rule, writeMicros, expected) => {
    expect(campaignsAt(writeMicros)).toBe(expected);
  });

  test("expects the leader's host to handle the response only after the write", () => {
    const handledThrough = (): number => 2 * INTERVAL;
    expect([INTERVAL, TIMEOUT / 2].map((micros) => campaignsAt(micros, { handledThrough }))).toEqual([TIMEOUT, EXCUSED]);
  });

  test("campaigns during the write if the leader's host is down", () => {
    expect(campaignsAt(IDLE, { heardAt: () => null })).toBe(TIMEOUT);
  });
});

describe("the notice that a leader has stepped down", () => {
  const noticesAfter = (hosted: Hosted, action: (raft: Raft, now: number) => void): readonly string[] => {
    hosted.sent = [];
    action(hosted.raft, hosted.now);
    hosted.flush();
    const notices = hosted.sent.filter(({ message }) => message.type === "ReadIndexResponse");
    for (const { message } of notices) expect(message).toEqual(STEP_DOWN);
    return notices.map(({ to }) => to);
  };
  const stepsDown = (raft: Raft, now: number): void => raft.stepDown(now, "the disk has stalled");
  const everyoneConnects = (raft: Raft, now: number): void => {
    for (const id of ["c", "stranger"]) raft.peerConnected(now, id);
  };

  test("goes to every member, and again to a member that reconnects", () => {
    const leader = awakeLeader();
    expect([noticesAfter(leader, stepsDown), noticesAfter(leader, everyoneConnects)]).toEqual([["b", "c"], ["c"]]);
  });

  test("is not sent by a leader in office, by a follower that has not led this term, or without a host", () => {
    expect(noticesAfter(awakeLeader(), everyoneConnects)).toEqual([]);
    expect(noticesAfter(new Hosted(startFollower), everyoneConnects)).toEqual([]);
    expect(noticesAfter(awakeLeader([], { hosts: null }), stepsDown)).toEqual([]);
  });

  test.each([
    ["awake", heartbeat(1)],
    ["quiescent", QUIESCE],
  ])("makes a follower that is %s campaign after an election timeout, although the host is up", (_state, last) => {
    const follower = new Hosted(startFollower);
    follower.hears("b", last);
    follower.hears("b", STEP_DOWN);
    expect(follower.run(IDLE)).toBe(TIMEOUT);
  });

  test.each<[string, string, Message]>([
    ["a notice from another member", "c", STEP_DOWN],
    ["a refused read", "b", { ...STEP_DOWN, requestId: 1 }],
    ["a confirmed probe", "b", { ...STEP_DOWN, readIndex: 0 }],
  ])("is not confused with %s", (_what, from, message) => {
    const follower = new Hosted(startFollower);
    follower.hears(from, message);
    expect(follower.run(IDLE)).toBe(EXCUSED);
  });
});
