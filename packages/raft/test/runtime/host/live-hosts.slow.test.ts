/** A live host excuses the silence of its replicas (src/core/replication/live-hosts.ts), but must not hide a real failure. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { Message } from "../../../src/core/index.js";
import { Group } from "../../../src/runtime/group/group.js";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { counter, define, Fleet } from "./fleet.js";
import { commandOf, type VirtualHostsOptions } from "./virtual-hosts.js";

/** One group, which the host a leads. */
class Trio extends Fleet {
  readonly sent: { readonly from: string; readonly to: string; readonly type: Message["type"] }[];

  constructor(given: VirtualHostsOptions = {}) {
    const sent: Trio["sent"] = [];
    super("abc", 1, {
      ...given,
      sent(from, payload, to) {
        if (payload.ok && payload.kind === "message" && payload.group > 0)
          sent.push({ from: from.charAt(0), to, type: payload.message.type });
      },
    });
    this.sent = sent;
    this.transfer("a", "g0", "a");
    this.run(1000);
    sent.length = 0;
  }

  /** Each letter is a host. */
  links(from: string, to: string): [string, string][] {
    return from
      .split("")
      .flatMap((one) => to.split("").map((other): [string, string] => [this.at(one).address, this.at(other).address]));
  }

  /** Sends the leader a command every 50 ms from now on, which keeps the group awake. */
  keepBusy(): void {
    const { clock } = this.at("a");
    const node = this.node("a", "g0");
    const write = (): void => {
      submitProposal(node, commandOf(1), 5000, () => undefined);
      clock.setTimer(clock.now() + 50_000, write);
    };
    write();
    this.run(500);
  }

  heartbeatsTo(name: string): number {
    return this.sent.filter(({ to, type }) => to === name && type === "Heartbeat").length;
  }

  secondsUntil(condition: () => boolean): number {
    const start = this.now;
    this.until("the condition holds", condition);
    return this.now - start;
  }

  /** These hosts seem to have a backlog that never ends. */
  lag(names: string): void {
    for (const name of names)
      Object.defineProperty(this.node(name, "g0").hostProcess.passes, "isBehind", { get: () => true, set: vi.fn<() => void>() });
  }

  /** Loses everything that the group's replicas on these hosts receive, although their hosts stay up. */
  deafen(names: string): void {
    for (const name of names) this.node(name, "g0").received = () => undefined;
  }
}

/** The limits below allow for one election, so these seeds have no split vote. */
const SEEDS = [1, 2, 4, 5, 6, 7];

function hangDisk(trio: Trio): void {
  trio.at("a").virtualDisk.faults.extraSyncMicros = 60_000_000;
  submitProposal(trio.node("a", "g0"), commandOf(1), 5000, () => undefined);
}

/** A follower waits for up to two election timeouts. Before that, a leader may need one to notice a fault, and one more if it is idle. */
const FAILURES: [title: string, inject: (trio: Trio) => unknown, limitSeconds: number][] = [
  ["is killed", (trio) => trio.kill("a"), 0.5],
  ["freezes", (trio) => trio.at("a").clock.pause(), 2.2],
  ["cannot send", (trio) => trio.links("a", "bc").map((link) => trio.network.cut(...link)), 2.2],
  ["cannot receive", (trio) => trio.links("bc", "a").map((link) => trio.network.cut(...link)), 4.3],
  ["has a disk that hangs", hangDisk, 3.1],
  ["loses its replica", (trio) => trio.node("a", "g0").fail("its machine threw"), 2.1],
  ["steps down, and does not campaign", (trio) => trio.node("a", "g0").running?.greetings.suspendCampaigns(true), 2.1],
];

describe.each(["busy", "idle"])("a group that is %s has a new leader in time if its leader", (load) => {
  test.each(FAILURES)("%s", (_title, inject, limitSeconds) => {
    const seconds = SEEDS.map((seed) => {
      const trio = new Trio({ seed });
      if (load === "busy") trio.keepBusy();
      inject(trio);
      return trio.secondsUntil(() => trio.leads("b") + trio.leads("c") === 1);
    });
    expect(Math.max(...seconds)).toBeLessThan(limitSeconds);
  });
});

test("a leader that hangs is not excused by a host that keeps up", () => {
  const trio = new Trio();
  trio.keepBusy();
  trio.node("a", "g0").running?.driver.stop();
  expect(trio.secondsUntil(() => trio.leads("b") + trio.leads("c") === 1)).toBeLessThan(2.1);
});

test("a leader keeps its followers while their responses take seconds to reach it", () => {
  const trio = new Trio();
  trio.keepBusy();
  const term = trio.cores("a")[0]?.currentTerm;
  // The delay grows gradually, so that the hosts never seem silent.
  for (let delayMs = 200; delayMs <= 3000; delayMs += 200) {
    for (const link of trio.links("bc", "a")) trio.network.slow(...link, delayMs * 1000);
    trio.run(500);
  }
  trio.run(15_000);
  expect(trio.cores("a")).toMatchObject([{ role: "leader", currentTerm: term }]);
});

test("a replica that hangs is excused for at most ten election timeouts, on either side", () => {
  const trio = new Trio();
  trio.keepBusy();
  for (const name of "bc") trio.node(name, "g0").running?.driver.stop();
  expect(trio.secondsUntil(() => trio.leads("a") === 0)).toBeCloseTo(10.5, 0);
  const other = new Trio();
  other.keepBusy();
  other.lag("a");
  other.node("a", "g0").running?.driver.stop();
  const seconds = other.secondsUntil(() => other.leads("b") + other.leads("c") === 1);
  expect(seconds).toBeGreaterThan(8);
  expect(seconds).toBeLessThan(13);
});

test("a leader does not count a replica that its host has reported as stopped", () => {
  const trio = new Trio();
  trio.keepBusy();
  for (const name of "bc") trio.node(name, "g0").fail("its machine threw");
  expect(trio.secondsUntil(() => trio.leads("a") === 0)).toBeLessThan(1.2);
});

test("an unanswered heartbeat is repeated with backoff, while a follower that responds gets every round", () => {
  const trio = new Trio();
  trio.deafen("c");
  trio.keepBusy();
  trio.run(6000);
  // After about half a second, and then after one, two and four more.
  expect(trio.heartbeatsTo("c")).toBe(4);
  expect(trio.heartbeatsTo("b")).toBeGreaterThan(60);
});

describe("if the followers' hosts are late, and their disks are slow", () => {
  function write(trio: Trio, syncSeconds: number): void {
    trio.lag("bc");
    for (const name of "bc") trio.at(name).virtualDisk.faults.extraSyncMicros = syncSeconds * 1e6;
    trio.write("a", "g0", 7);
    trio.run(3000);
    expect(trio.sent.filter(({ type }) => type === "RequestPreVote")).toEqual([]);
    expect(trio.cores("a")).toMatchObject([{ role: "leader", quiescent: true }]);
  }

  test("no heartbeat queues behind the entries, and nobody campaigns", () => {
    const trio = new Trio();
    write(trio, 4);
    expect(trio.heartbeatsTo("b") + trio.heartbeatsTo("c")).toBeLessThan(3);
  });

  test("heartbeats resume before check-quorum gives up", () => {
    const trio = new Trio();
    write(trio, 14);
    expect(trio.heartbeatsTo("b")).toBeGreaterThan(0);
  });
});

test("a lost heartbeat costs one election timeout, and no election", () => {
  const trio = new Trio();
  const term = trio.cores("a")[0]?.currentTerm;
  trio.network.shouldDrop = () => true;
  submitProposal(trio.node("a", "g0"), commandOf(7), 5000, () => undefined);
  trio.run(200);
  trio.network.shouldDrop = null;
  expect(trio.secondsUntil(() => trio.read("b", "g0").includes(7))).toBeLessThan(1.1);
  expect(trio.cores("b")).toMatchObject([{ currentTerm: term }]);
});

// With the priority 0, the followers do not campaign before they have heard from the leader.
describe("a host that returns wakes no group whose log it has", () => {
  const pause = (name: string, ms: number) => (trio: Trio) => {
    trio.at(name).clock.pause();
    trio.run(ms);
    trio.at(name).clock.resume();
  };
  const restart = (trio: Trio): void => {
    trio.kill("c");
    trio.run(500);
    trio.start("c");
  };

  test.each([
    ["a follower's pause", pause("c", 3000)],
    ["a leader's pause that ends before the election", pause("a", 1150)],
    ["a follower's reconnect", (trio: Trio) => trio.network.reset(trio.at("a").address, trio.at("c").address)],
    ["a follower's restart", restart],
  ])("after %s", (_title, disturb) => {
    const trio = new Trio({ each: (name) => ({ priority: name === "a" ? 1 : 0 }) });
    disturb(trio);
    trio.run(10_000);
    expect(trio.sent.filter(({ type }) => type !== "Quiesce")).toEqual([]);
    const [{ id: leaderId } = { id: "" }] = trio.cores("a");
    for (const name of "bc") expect(trio.cores(name)).toMatchObject([{ quiescent: true, leaderId }]);
  });

  test("but one whose log it lacks", () => {
    const trio = new Trio();
    const heal = trio.network.refuse(trio.at("a").address, trio.at("c").address);
    trio.write("a", "g0", 7);
    trio.run(700);
    heal();
    trio.run(500);
    expect(trio.read("c", "g0")).toEqual([7]);
  });

  test("but it announces its code version, so that an idle group gets the new version", () => {
    // With a migration, the last host with the old code would lead, and its restart would wake the group.
    const next = define({ version: 2, migrations: { 2: null } });
    let deployed = "";
    const each = (name: string) => ({
      stateMachine: (deployed.includes(name) ? next : counter) as never,
      priority: name === "a" ? 1 : 0,
    });
    const trio = new Trio({ each });
    for (const name of "abc") {
      deployed += name;
      trio.kill(name);
      trio.start(name);
      trio.run(3000);
    }
    expect(trio.node("a", "g0").status().machine?.stateVersion).toBe(2);
  });
});

test("followers do not go back to sleep under a leader that has stepped down in a partition", () => {
  const trio = new Trio({ each: (name) => ({ priority: name === "a" ? 1 : 0 }) });
  const heals = trio.links("a", "bc").map((link) => trio.network.refuse(...link));
  trio.node("a", "g0").running?.greetings.suspendCampaigns(true);
  // The followers notice the silence, but do not campaign yet.
  trio.run(1500);
  for (const heal of heals) heal();
  expect(trio.secondsUntil(() => trio.leads("b") + trio.leads("c") === 1)).toBeLessThan(7);
});

test("a leader that has stepped down does not make a non-member host open the group", () => {
  const fleet = new Fleet("abcde", 1);
  fleet.transfer("a", "g0", "a");
  for (const name of "bc") fleet.kill(name);
  fleet.until("the leader has stepped down", () => fleet.leads("a") === 0);
  fleet.network.reset(fleet.at("a").address, fleet.at("d").address);
  fleet.run(2000);
  expect([...fleet.at("d").host.groups].map(({ record }) => record.name)).toEqual([]);
});

describe("a link that stalls in one direction, and stays connected, is not taken for lateness", () => {
  const STALL_MICROS = 30_000_000;

  test.each(SEEDS)("if the leader hears nobody (seed %i)", (seed) => {
    const trio = new Trio({ seed });
    for (const link of trio.links("bc", "a")) trio.network.slow(...link, STALL_MICROS);
    expect(trio.secondsUntil(() => trio.leads("b") + trio.leads("c") === 1)).toBeLessThan(4.3);
  });

  test.each(SEEDS)("if the leader reaches only a minority, whose votes the others need (seed %i)", (seed) => {
    const fleet = new Fleet("abcde", 0, { seed });
    fleet.create("a", "g0", "abcde".split(""));
    fleet.run(2000);
    fleet.transfer("a", "g0", "a");
    fleet.kill("e");
    for (const name of "cd") fleet.network.slow(fleet.at("a").address, fleet.at(name).address, STALL_MICROS);
    const start = fleet.now;
    fleet.until("another host leads", () => fleet.leads("b") + fleet.leads("c") + fleet.leads("d") === 1);
    expect(fleet.now - start).toBeLessThan(7);
  });
});

test("a leader does not count on the replica of a restarted host before that has opened", () => {
  const trio = new Trio();
  const successors = (): number => trio.cores("a")[0]?.successors(trio.at("a").clock.now()).length ?? 0;
  expect(successors()).toBe(2);
  trio.kill("c");
  trio.run(500);
  const greet = vi.spyOn(Group.prototype, "connected");
  // The replica sends nothing, not even its greeting, like one that is still loading its state.
  greet.mockImplementation(function (this: Group, name, member) {
    if (this.number > 0 && this.options.id === "c") this.running?.driver.stop();
    else this.running?.greetings.connected(name, member);
  });
  onTestFinished(() => greet.mockRestore());
  trio.start("c");
  trio.run(3000);
  expect(successors()).toBe(1);
  trio.kill("b");
  expect(trio.secondsUntil(() => trio.leads("a") === 0)).toBeLessThan(1.5);
});
