/** When a member proposes lease expiries. */
import type { NodeStatus } from "@quorate/raft";
import { expect, it } from "vitest";
import { CommandKind, LEASE_POLL_MS, type LeaseMember, LeaseTimer } from "../../src/store/index.js";
import { TestStore } from "./harness.js";

type State = ReturnType<LeaseMember["status"]>;
const SOMEBODY: NodeStatus["leader"] = { name: "a", address: "a:1" };
const LEADS: State = { role: "leader", leader: SOMEBODY, transferring: false, currentTerm: 1, leaderHeardMs: 0, clusterId: "c1" };

/** A member whose node applies each proposal immediately. */
class Member {
  store = new TestStore();
  nowMs = 1000;
  state = LEADS;
  readonly checkpoints: Uint8Array[] = [];
  /** If set, expiries are not applied, and their callbacks wait here. */
  held: (() => void)[] | null = null;
  timer = this.newTimer();

  private newTimer(): LeaseTimer {
    return new LeaseTimer({
      nowMs: () => this.nowMs,
      status: () => this.state,
      read: (select, done) => done(select(this.store.machine.leases)),
      propose: (command, _term, settled) => {
        if (command[0] === CommandKind.attributes) this.checkpoints.push(command);
        else if (this.held !== null) return void this.held.push(settled);
        this.store.command(command);
        settled();
      },
    });
  }

  /** Becomes another process, which has only a snapshot of the state, and leads the next term. */
  restart(): void {
    this.store = this.store.restored();
    this.timer = this.newTimer();
    this.state = { ...this.state, currentTerm: this.state.currentTerm + 1 };
  }

  /** After how many milliseconds no lease is left. */
  run(ms: number): number | null {
    for (let passed = 0; passed <= ms; passed += LEASE_POLL_MS) {
      if (this.store.machine.leases.size === 0) return passed;
      this.nowMs += LEASE_POLL_MS;
      this.timer.poll();
    }
    return null;
  }
}

it("expires a lease after its TTL, if it is the leader", () => {
  const member = new Member();
  member.timer.poll();
  member.store.grant(1n, 2);
  member.state = { ...LEADS, role: "follower" };
  expect(member.run(5000)).toBeNull();
  member.state = { ...LEADS, currentTerm: 2 };
  expect(member.run(5000)).toBeGreaterThanOrEqual(2000);
});

it("proposes an expiry again only after the first proposal has failed", () => {
  const member = new Member();
  member.held = [];
  member.store.grant(1n, 2);
  member.run(10_000);
  expect(member.held).toHaveLength(1);
  member.held[0]?.();
  member.held = null;
  expect(member.run(3000)).not.toBeNull();
});

it("retries a refused expiry within two checks, however often it is refused", () => {
  const member = new Member();
  member.held = [];
  member.store.grant(1n, 2);
  member.run(2500);
  for (let refusals = 0; refusals < 50; refusals += 1) {
    expect(member.held).toHaveLength(1);
    member.held.pop()?.();
    member.run(LEASE_POLL_MS);
  }
  expect(member.timer.keeper.expected).toBe(1);
});

it("counts from the election, however long the term had no leader", () => {
  const member = new Member();
  member.timer.poll();
  member.store.grant(1n, 2);
  member.state = { ...LEADS, role: "candidate", leader: null, currentTerm: 2 };
  expect(member.run(1500)).toBeNull();
  member.state = { ...LEADS, currentTerm: 2 };
  expect(member.run(5000)).toBeGreaterThanOrEqual(2000);
});

it("expires no lease during a leadership transfer, which delays renewals, and gives a grace period afterwards", () => {
  const member = new Member();
  member.timer.poll();
  member.store.grant(1n, 2);
  expect(member.run(1500)).toBeNull();
  member.state = { ...LEADS, transferring: true };
  expect(member.run(5000)).toBeNull();
  member.state = LEADS;
  expect(member.run(5000)).toBeGreaterThanOrEqual(2000);
});

it("expires a lease only in the term in which its time was counted, because the next leader must give a grace period", () => {
  const store = new TestStore();
  const terms: number[] = [];
  let nowMs = 0;
  let currentTerm = 1;
  const timer = new LeaseTimer({
    nowMs: () => nowMs,
    status: () => ({ ...LEADS, currentTerm }),
    read: (select, done) => {
      currentTerm = 1;
      const seen = select(store.machine.leases);
      // Leadership was lost and won again before it is told what the look has found.
      currentTerm = 3;
      done(seen);
    },
    propose: (command, term) => command[0] === CommandKind.leaseExpire && terms.push(term),
  });
  store.grant(1n, 2);
  for (; nowMs < 3000; nowMs += LEASE_POLL_MS) timer.poll();
  expect(terms).toEqual([1]);
});

/** A leader with one lease of 60 seconds that is 40 seconds old. */
function withOldLease(): Member {
  const member = new Member();
  member.store.grant(1n, 60);
  expect(member.run(40_000)).toBeNull();
  return member;
}

/** The time since the last checkpoint, at most a tenth of the TTL, is lost. */
function expectTwentySecondsLeft(member: Member): void {
  const leftMs = member.run(60_000);
  expect(leftMs).toBeGreaterThanOrEqual(20_000);
  expect(leftMs).toBeLessThanOrEqual(26_500);
}

it("carries the remaining time over an outage, which does not count", () => {
  const member = withOldLease();
  member.state = { ...LEADS, role: "candidate", leader: null, currentTerm: 2 };
  expect(member.run(100_000)).toBeNull();
  member.state = { ...LEADS, currentTerm: 2 };
  expectTwentySecondsLeft(member);
});

it("does not count the time in which it followed a leader that may have been dead", () => {
  const member = withOldLease();
  member.state = { ...LEADS, role: "follower" };
  expect(member.run(100_000)).toBeNull();
  member.state = { ...LEADS, currentTerm: 2 };
  expectTwentySecondsLeft(member);
});

it("does not count the time in which it led without hearing from a quorum", () => {
  const member = withOldLease();
  for (let silentMs = 0; silentMs < 100_000; silentMs += LEASE_POLL_MS) {
    member.state = { ...LEADS, leaderHeardMs: silentMs + LEASE_POLL_MS };
    expect(member.run(0)).toBeNull();
  }
  member.restart();
  member.state = { ...member.state, leaderHeardMs: 0 };
  expect(member.run(19_500)).toBeNull();
});

it("carries the remaining time over a restart", () => {
  const member = withOldLease();
  member.restart();
  expectTwentySecondsLeft(member);
});

it("expires on time when the checkpoint is replayed after the lease was scheduled", () => {
  const { checkpoints } = withOldLease();
  const member = new Member();
  member.store.grant(1n, 60);
  member.run(0);
  for (const checkpoint of checkpoints) member.store.command(checkpoint);
  expectTwentySecondsLeft(member);
});

it("gives the full TTL after a restore, which may have lost renewals that the holder relies on", () => {
  const member = withOldLease();
  member.restart();
  member.state = { ...member.state, clusterId: "c2" };
  expect(member.run(70_000)).toBeGreaterThanOrEqual(60_000);
});

it("does not apply a checkpoint to a later renewal", () => {
  const member = withOldLease();
  member.store.renew(1n);
  member.restart();
  expect(member.run(70_000)).toBeGreaterThanOrEqual(60_000);
});

it("gives a grace period after a leader change to a lease that was about to expire", () => {
  const member = new Member();
  member.store.grant(1n, 10);
  expect(member.run(9900)).toBeNull();
  member.restart();
  expect(member.run(2500)).toBeGreaterThanOrEqual(2000);
});

it("expires a lease although no leader lasts for the grace period, and others are granted all the time", () => {
  const member = new Member();
  const TTL = 100;
  member.store.grant(1n, 1000);
  member.run(100);
  member.store.grant(2n, TTL);
  let seconds = 0;
  for (; seconds < 2 * TTL && member.store.machine.leases.get(2n) !== undefined; seconds += 1) {
    member.restart();
    member.store.grant(BigInt(100 + seconds), 1000);
    member.run(900);
  }
  expect(seconds).toBeGreaterThan(TTL);
  expect(seconds).toBeLessThan(1.5 * TTL);
});

it("writes few and small checkpoints under a stable leader, and none without leases", () => {
  const member = new Member();
  for (let count = 0; count < 100; count += 1) {
    member.nowMs += LEASE_POLL_MS;
    member.timer.poll();
  }
  expect(member.checkpoints).toEqual([]);
  for (let second = 1; second <= 3000; second += 1) {
    member.store.grant(BigInt(second), 3600);
    member.run(900);
  }
  expect(member.checkpoints.length).toBeLessThan(50);
  expect(Math.max(...member.checkpoints.map(({ length }) => length))).toBeLessThan(2500);
});

it("expires a backlog as fast as the log commits, with a bounded number of proposals in flight", () => {
  const store = new TestStore();
  const inFlight: (() => void)[] = [];
  let nowMs = 0;
  const timer = new LeaseTimer({
    nowMs: () => nowMs,
    status: () => LEADS,
    read: (select, done) => done(select(store.machine.leases)),
    propose: (command, _term, settled) => {
      if (command[0] !== CommandKind.leaseExpire) return settled();
      inFlight.push(() => {
        store.command(command);
        settled();
      });
    },
  });
  for (let id = 1n; id <= 10_000n; id += 1n) store.grant(id, 2);
  for (; nowMs <= 2300; nowMs += LEASE_POLL_MS) timer.poll();
  // No time passes and no regular check runs from here on.
  let maxInFlight = 0;
  while (inFlight.length > 0) {
    maxInFlight = Math.max(maxInFlight, inFlight.length);
    inFlight.shift()?.();
  }
  expect([store.machine.leases.size, maxInFlight]).toEqual([0, 4000]);
});

it("waits for the next regular check when an overloaded node refuses a backlog at once", async () => {
  const store = new TestStore();
  let nowMs = 0;
  let refusals = 0;
  const timer = new LeaseTimer({
    nowMs: () => nowMs,
    status: () => LEADS,
    read: (select, done) => done(select(store.machine.leases)),
    propose: (command, _term, settled) => {
      if (command[0] !== CommandKind.leaseExpire) return settled();
      // Refusals take time, in which the earlier ones become due again.
      nowMs += 0.05;
      refusals += 1;
      if (refusals < 100_000) queueMicrotask(settled);
    },
  });
  for (let id = 1n; id <= 20_000n; id += 1n) store.grant(id, 2);
  for (; refusals === 0; nowMs += LEASE_POLL_MS) timer.poll();
  await new Promise(setImmediate);
  expect(refusals).toBe(4000);
});
