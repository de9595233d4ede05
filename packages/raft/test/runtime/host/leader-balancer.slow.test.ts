/** How leaders are spread over the hosts, by hand-overs and by `balanceLeaders`. */
import { expect, test, vi } from "vitest";
import { defineMachine } from "../../../src/index.js";
import { Execution } from "../../../src/runtime/group/machine/execution.js";
import { Fleet } from "./fleet.js";
import type { VirtualHostsOptions } from "./virtual-hosts.js";

function balanced(names: string, groups: number, given: VirtualHostsOptions = {}) {
  const seen = { transfers: 0 };
  const happened: VirtualHostsOptions["happened"] = (_host, _group, { type }) => {
    if (type === "transferStarted") seen.transfers += 1;
  };
  return { fleet: new Fleet(names, groups, { options: { balanceLeaders: true }, happened, ...given }), seen };
}

function restart(fleet: Fleet, name: string, thenMs: number): void {
  fleet.close(name);
  fleet.start(name);
  fleet.run(thenMs);
}

const machine = (version: number) =>
  defineMachine({ version, migrations: version === 1 ? {} : { 2: null }, initial: {}, commands: { none() {} } }) as never;

test("a closing host spreads its groups over the other voters, and by default they stay there", () => {
  const fleet = new Fleet("abc", 90);
  restart(fleet, "c", 60_000);
  expect(Math.min(fleet.leads("a"), fleet.leads("b"))).toBeGreaterThan(37);
  expect(fleet.leads("c")).toBe(0);
});

test("a host that is added to a group later keeps its priority, and knows those of the others", () => {
  const priorities: Record<string, number> = { a: 1, b: 5, c: 1, d: 0 };
  const fleet = new Fleet("abcd", 1, { each: (name) => ({ priority: priorities[name] as number }) });
  fleet.move("a", "g0", { add: "d" });
  fleet.transfer("a", "g0", "b");
  expect(
    fleet
      .cores("b")[0]
      ?.successors(0)
      .map(({ id }) => id[0]),
  ).not.toContain("d");
  fleet.transfer("a", "g0", "d");
  expect(fleet.transfer("a", "g0", null)).toBe("b");
});

test("a minute after a rolling restart, no host leads more than 1.5 times its share, and transfers have stopped", () => {
  const { fleet, seen } = balanced("abcde", 300);
  for (const name of "abcde") restart(fleet, name, 2000);
  fleet.run(58_000);
  for (const name of "abcde") expect(Math.abs(fleet.leads(name) - 60), name).toBeLessThanOrEqual(30);
  seen.transfers = 0;
  fleet.run(60_000);
  expect(seen.transfers).toBe(0);
});

test("priority counts before rank", () => {
  const { fleet } = balanced("abc", 9, { each: (name) => ({ priority: name === "b" ? 2 : 1 }) });
  fleet.run(30_000);
  expect(fleet.leads("b")).toBe(9);
});

test("a host attracts no leaders until it stops flapping", () => {
  const { fleet } = balanced("abc", 12);
  for (let round = 0; round < 3; round += 1) {
    restart(fleet, "c", 15_000);
    fleet.at("c").clock.pause();
    fleet.run(1500);
    fleet.at("c").clock.resume();
    fleet.run(15_000);
    expect(fleet.leads("c")).toBe(0);
  }
  fleet.run(10_000);
  expect(fleet.leads("c")).toBeGreaterThan(0);
});

test("a host with older code attracts no leaders, and a migration is not interrupted", () => {
  let version = 2;
  const { fleet, seen } = balanced("abc", 12, { each: () => ({ stateMachine: machine(version) }) });
  fleet.run(30_000);
  version = 1;
  restart(fleet, "c", 5000);
  seen.transfers = 0;
  fleet.run(40_000);
  expect(seen.transfers).toBe(0);
  version = 2;
  const migrating = vi.spyOn(Execution.prototype, "migratingTo", "get").mockReturnValue(3);
  restart(fleet, "c", 40_000);
  migrating.mockRestore();
  expect(fleet.leads("c")).toBe(0);
  fleet.run(2000);
  expect(fleet.leads("c")).toBeGreaterThan(0);
});

test("a group that its preferred leader keeps giving away is returned ever more rarely", () => {
  const { fleet } = balanced("abc", 1, { each: (name) => ({ priority: name === "c" ? 2 : 1 }) });
  let returns = 0;
  for (; fleet.now < 330; fleet.run(1000))
    if (fleet.leads("c") === 1) {
      returns += 1;
      fleet.transfer("c", "g0", "a");
    }
  expect(returns).toBeGreaterThan(2);
  expect(returns).toBeLessThan(7);
});
