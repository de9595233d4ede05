/** The lease keeper's timekeeping. A lease must never expire early, whatever happens to the leader and its clock. */
import { describe, expect, it } from "vitest";
import { LEASE_POLL_MS, LeaseKeeper } from "../../src/store/index.js";
import { TestStore } from "./harness.js";

class Watched {
  readonly keeper = new LeaseKeeper();
  store = new TestStore();
  term = 1;
  quorumContactMs = 0;
  now = 5e9 + 0.25;

  constructor() {
    this.check();
  }

  check(): string[] {
    const leader = { quorumContactMs: this.quorumContactMs, limit: Number.POSITIVE_INFINITY };
    return this.keeper
      .check(this.now, this.store.machine.leases, this.term, { checkpoint: null, leader })
      .map(({ id }) => String(id));
  }

  /** Looks as often as a server does; gives after how many milliseconds each lease was named. */
  run(ms: number): Record<string, number> {
    const named: Record<string, number> = {};
    for (let passed = LEASE_POLL_MS; passed <= ms; passed += LEASE_POLL_MS) {
      this.now += LEASE_POLL_MS;
      for (const id of this.check()) named[id] ??= passed;
    }
    return named;
  }

  left(id: bigint): number {
    const lease = this.store.machine.leases.get(id);
    if (lease === undefined) throw new Error(`lease ${id} is not there`);
    return this.keeper.leftMs(lease);
  }
}

describe("a lease keeper", () => {
  it("reports each lease soon after it expires, and again until it is revoked", () => {
    const watched = new Watched();
    watched.store.grant(1n, 2);
    watched.store.grant(2n, 5);
    const named = watched.run(6000);
    expect(named["1"]).toBeGreaterThanOrEqual(2000);
    expect(named["1"]).toBeLessThanOrEqual(2400);
    expect(named["2"]).toBeGreaterThanOrEqual(5000);
    expect(named["2"]).toBeLessThanOrEqual(5400);
    watched.store.revoke(1n);
    expect(Object.keys(watched.run(10_000))).toEqual(["2"]);
  });

  it("expires a long lease on time while another lease is renewed tens of thousands of times", () => {
    const watched = new Watched();
    watched.store.grant(1n, 10);
    watched.run(1000);
    const renewFor = (ms: number): number | null => {
      for (let passed = LEASE_POLL_MS; passed <= ms; passed += LEASE_POLL_MS) {
        watched.store.renew(1n);
        if ("2" in watched.run(LEASE_POLL_MS)) return passed;
      }
      return null;
    };
    renewFor(50_100);
    watched.store.grant(2n, 3600);
    const expiredAfterMs = renewFor(3_700_000);
    expect(expiredAfterMs).toBeGreaterThanOrEqual(3_600_000);
    expect(expiredAfterMs).toBeLessThanOrEqual(3_636_000);
  });

  it("gives a grace period after a loss of quorum that the leader has survived", () => {
    const watched = new Watched();
    watched.store.grant(1n, 2);
    watched.run(1400);
    for (watched.quorumContactMs = 100; watched.quorumContactMs <= 900; watched.quorumContactMs += 100)
      expect(watched.run(100)).toEqual({});
    watched.quorumContactMs = 0;
    expect(watched.run(1500)).toEqual({});
    expect(watched.run(1000)).toHaveProperty("1");
  });

  it("gives a renewed lease its full TTL from the renewal", () => {
    const watched = new Watched();
    watched.store.grant(1n, 2);
    for (let round = 0; round < 10; round += 1) {
      expect(watched.run(1500)).toEqual({});
      watched.store.renew(1n);
    }
    expect(watched.run(2000)).toEqual({});
    expect(watched.run(500)).toHaveProperty("1");
  });

  it("gives every lease its full TTL under a new leader, unless a checkpoint records its age", () => {
    const watched = new Watched();
    watched.store.grant(1n, 2);
    watched.run(1900);
    watched.term = 2;
    expect(watched.run(2000)).toEqual({});
    expect(watched.run(500)).toHaveProperty("1");
  });

  it("does not count a process pause, and lets pending renewals commit before it expires a lease", () => {
    const watched = new Watched();
    watched.store.grant(1n, 2);
    watched.run(1900);
    const left = watched.left(1n);
    watched.now += 60_000;
    expect([watched.check(), watched.left(1n)]).toEqual([[], left]);
    // Without a pause it would be named now.
    watched.run(300);
    watched.now += 60_000;
    expect(watched.check()).toEqual([]);
    watched.store.renew(1n);
    expect(watched.run(1900)).toEqual({});
  });

  it("continues with the lease table of an installed snapshot", () => {
    const watched = new Watched();
    watched.store.grant(1n, 2);
    watched.run(1000);
    watched.store.grant(2n, 3);
    watched.store = watched.store.restored();
    expect(Object.keys(watched.run(1500))).toEqual(["1"]);
    expect(Object.keys(watched.run(2500)).sort()).toEqual(["1", "2"]);
  });

  it("soon forgets leases that were revoked long before their expiry", () => {
    const watched = new Watched();
    for (let second = 0; second < 200; second += 1) {
      watched.store.grant(BigInt(second + 1), 3600);
      watched.run(1000);
      watched.store.revoke(BigInt(second + 1));
    }
    expect(watched.keeper.expected).toBeLessThan(40);
    watched.store.grant(1n, 100);
    expect(watched.run(100_000)).toEqual({});
    expect(watched.run(500)).toHaveProperty("1");
  });

  it("reports the remaining TTL to within one percent after hours of renewals", () => {
    const watched = new Watched();
    watched.store.grant(1n, 40_000);
    watched.store.grant(2n, 2);
    for (let second = 0; second < 20_000; second += 1) {
      watched.now += 400;
      watched.check();
      watched.store.renew(2n);
    }
    const exact = 40_000_000 - 20_000 * 400;
    expect(watched.left(1n)).toBeGreaterThanOrEqual(exact);
    expect(watched.left(1n)).toBeLessThan(exact + 20_000 * 4);
  });
});

it("gives the full TTL to a lease that was renewed since the last check", () => {
  const watched = new Watched();
  watched.store.grant(1n, 10);
  watched.run(5000);
  watched.store.renew(1n);
  expect(watched.left(1n)).toBe(10_000);
});
