/** Hosts with a CPU limit. The promise is that the cluster is calm again within seconds after a disturbance. */
import { sampled } from "@quorate/test-support";
import { describe, expect, test, vi } from "vitest";
import { submitProposal, submitQuery } from "../../../src/runtime/group/requests.js";
import { encodeNote } from "../../../src/runtime/wire/payload.js";
import { Fleet } from "./fleet.js";
import { COST, type LimitedClock } from "./limited-clock.js";
import { commandOf } from "./virtual-hosts.js";

/** The same ratio as 3,000 groups with a tenth of a core. */
const GROUPS = 300;
const SLOW = 10;
const FAST = 125;
const NAMES = ["a", "b", "c"];

class LimitedFleet extends Fleet {
  /** The events and, as `message`, the Raft messages of all groups since the limits were set, by type. */
  readonly counts: Map<string, number>;
  readonly errors: string[] = [];

  constructor(millicores: readonly number[], groups = GROUPS) {
    const counts = new Map<string, number>();
    const count = (type: string) => counts.set(type, (counts.get(type) ?? 0) + 1);
    super("abc", groups, {
      hasCpuLimits: true,
      happened: (_host, _group, { type }) => count(type),
      sent: (_from, payload) => payload.ok && payload.kind === "message" && count("message"),
    });
    this.counts = counts;
    this.run(3000);
    counts.clear();
    for (const [index, host] of this.hosts.entries()) host.millicores = millicores[index] ?? null;
  }

  /** One write to every group. */
  burst(): void {
    for (const [index, { name, clock }] of this.hosts.entries())
      clock.asNode(() => {
        for (let group = index; group < GROUPS; group += NAMES.length)
          submitProposal(
            this.node(name, `g${group}`),
            commandOf(group),
            5000,
            (error) => error && this.errors.push(error.message),
          );
      });
  }

  /** The real transport replaces a connection whose data is not acknowledged for about two seconds. */
  pause(name: string, ms: number): void {
    const { clock, address } = this.at(name);
    clock.pause();
    this.run(Math.min(ms, 2200));
    if (ms > 2200) for (const other of this.hosts) this.network.refuse(other.address, address)();
    this.run(Math.max(0, ms - 2200));
    clock.resume();
  }

  restart(names: readonly string[]): void {
    for (const name of names) this.kill(name);
    this.run(2000);
    for (const name of names) this.start(name);
    this.until("the hosts are open", () => this.hosts.every(({ opened }) => opened));
  }

  /** The seconds until every replica has a leader and is quiescent, and stays so. */
  secondsUntilCalm(): number {
    const start = this.now;
    const isCalm = (name: string): boolean =>
      this.cores(name).filter(({ quiescent, leaderId }) => quiescent && leaderId !== null).length === GROUPS;
    let disturbedAt = start;
    while (this.now < disturbedAt + 3 && this.now < start + 60) {
      this.run(250);
      if (!NAMES.every(isCalm)) disturbedAt = this.now;
    }
    return disturbedAt - start;
  }
}

/** A cold start needs an election in every group, which takes most of its time even if none is repeated. */
const DISTURBANCES: [title: string, disturb: (fleet: LimitedFleet) => unknown, limitSeconds: number][] = [
  ["a restart", (fleet) => fleet.restart(["b"]), 20],
  ["pauses in turn", (fleet) => NAMES.map((name) => fleet.pause(name, 3000)), 20],
  ["a cold start", (fleet) => fleet.restart(NAMES), 45],
];

describe.each([
  ["every host is slow", [SLOW, SLOW, SLOW]],
  ["one host is slow", [FAST, FAST, SLOW]],
])("if %s", (_title, millicores) => {
  test("a burst of writes deposes no leader", () => {
    const fleet = new LimitedFleet(millicores);
    fleet.burst();
    // The calls last for up to five seconds.
    fleet.run(5000);
    expect(fleet.secondsUntilCalm()).toBeLessThan(10);
    expect(fleet.counts.get("roleChanged")).toBeUndefined();
  });

  test.each(sampled(DISTURBANCES))("the cluster becomes calm after %s", (_what, disturb, limitSeconds) => {
    const fleet = new LimitedFleet(millicores);
    disturb(fleet);
    expect(fleet.secondsUntilCalm()).toBeLessThan(limitSeconds);
  });
});

test.each([FAST, 2 * SLOW, SLOW])("a write costs at most 12 messages on hosts with %i millicores", (millicores) => {
  const fleet = new LimitedFleet([millicores, millicores, millicores]);
  fleet.burst();
  fleet.run(5000);
  fleet.secondsUntilCalm();
  const written = fleet.cores("a").filter((_core, group) => fleet.read("a", `g${group}`).length === 1).length;
  expect(written).toBeGreaterThan(0.9 * GROUPS);
  expect((fleet.counts.get("message") ?? Number.NaN) / written).toBeLessThanOrEqual(12);
});

test("a host that is short of CPU time says so, until the shortage has ended", () => {
  const fleet = new LimitedFleet([SLOW / 2, SLOW / 2, SLOW / 2]);
  const warnings = (): string => fleet.api("a").status().host.warnings.join();
  fleet.burst();
  fleet.run(3000);
  expect(warnings()).toContain("short of CPU time");
  const read = (done: (error: Error | null, result: null) => void) =>
    submitQuery(
      fleet.node("a", "g1"),
      { atLeast: 1000 },
      10,
      () => null,
      (error) => done(error, null),
    );
  expect(() => fleet.result(read)).toThrow("short of CPU time");
  fleet.run(25_000);
  expect(fleet.errors).not.toEqual([]);
  expect(fleet.errors.filter((message) => !message.includes("short of CPU time"))).toEqual([]);
  expect(warnings()).toBe("");
  expect(fleet.at("a").events.filter((event) => event.type === "warning")).toHaveLength(1);
});

test("one pause is not a shortage of CPU time", () => {
  const fleet = new LimitedFleet([FAST, FAST, FAST], 3);
  fleet.pause("a", 30_000);
  fleet.run(3000);
  expect(JSON.stringify(fleet.at("a").events)).not.toContain("short of CPU time");
});

test("news of a peer is delivered in slices, but before a group's next payload or turn", () => {
  const fleet = new LimitedFleet([SLOW, SLOW, SLOW]);
  const { host, clock } = fleet.at("a");
  const [receiving, proposing] = [fleet.node("a", `g${GROUPS - 1}`), fleet.node("a", `g${GROUPS - 2}`)];
  const seen: string[] = [];
  for (const node of [receiving, proposing])
    fleet.listen(node, ({ type }) => {
      if (type === "peerDisconnected") seen.push(`${node.name}: news`);
    });
  vi.spyOn(receiving, "received").mockImplementation(() => void seen.push(`${receiving.name}: payload`));
  Object.assign(proposing.running?.driver ?? {}, { afterTurn: () => seen.push(`${proposing.name}: turn`) });
  fleet.listen(host.root, ({ type }) => {
    if (type !== "peerDisconnected") return;
    seen.length = 0;
    // In the clock's queue, the payload could wait until the last slice has run.
    vi.spyOn(clock, "asNode").mockImplementationOnce((deliver) => deliver());
    fleet.deliver("c", "a", encodeNote(receiving.number, { kind: "noSuchGroup" }));
    submitProposal(proposing, commandOf(1), 5000, () => undefined);
  });
  fleet.kill("b");
  fleet.until("all groups have the news", () => fleet.counts.get("peerDisconnected") === 2 * GROUPS);
  const of = ({ name }: typeof receiving) => seen.filter((each) => each.startsWith(`${name}: `)).slice(0, 2);
  expect(of(receiving)).toEqual([`${receiving.name}: news`, `${receiving.name}: payload`]);
  expect(of(proposing)).toEqual([`${proposing.name}: news`, `${proposing.name}: turn`]);
  expect((clock as LimitedClock).longestStep).toBeLessThan((GROUPS * COST.event) / 2);
});
