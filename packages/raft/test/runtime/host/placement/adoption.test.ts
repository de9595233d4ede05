/** Turning placement on in a running cluster. */
import { expect, test } from "vitest";
import { placementOf } from "../../../../src/runtime/host/common/host-view.js";
import { PlacedHosts } from "./placed-hosts.js";

const placement = { replicas: 3 };

test("without the option, hosts send nothing new", () => {
  const kinds = new Set<string>();
  const options = { placement: undefined };
  const world = new PlacedHosts("abc", "", {
    options,
    sent: (_from, payload) => {
      if (payload.ok) kinds.add(payload.kind);
    },
  });
  world.populate(1).run(5000);
  expect(kinds).not.toContain("placement");
  expect(world.api("a").status().placement).toBeNull();
  expect(() => world.retire("c")).toThrow("this call requires the placement option on every host");
});

test("until the last host has the option, nothing moves, and a warning says why", () => {
  const world = new PlacedHosts("abcd", "", { options: { placement: undefined } }).populate(1);
  for (const name of "abc") world.restart(name, { placement });
  world.populate(1).run(15_000);
  expect(world.groups.map((group) => world.votersOf(group).length)).toEqual([4, 3]);
  const why =
    "placement has not started, so no group moves, because all hosts must be connected and have the same placement.replicas: set placement.replicas to 3 on d";
  expect(world.api("b").status()).toMatchObject({ placement: { replicas: null, settled: false }, host: { warnings: [why] } });
  expect(() => world.retire("d")).toThrow(why);

  world.restart("d", { placement });
  world.until("the number is recorded", () => world.hosts.some(({ host }) => placementOf(host.root) !== null));
  world.settle();
  expect(world.groups.map((group) => world.votersOf(group).length)).toEqual([3, 3]);
});

test("a host that joins without the option follows the cluster", () => {
  const world = new PlacedHosts("abc", "d", { each: (name) => (name === "d" ? { placement: undefined } : {}) }).populate(4);
  world.changeHosts({ add: "d" });
  world.settle();
  expect(world.groupsOn("d")).not.toEqual([]);
  expect(() => world.create("d", "manual", ["d"])).toThrow("members cannot be set");
});

test("fewer hosts than replicas cause a warning, until a host is added", () => {
  const world = new PlacedHosts("ab", "c");
  const warnings = () => world.at("a").host.root.status().warnings.join();
  world.run(15_000);
  expect(warnings()).toContain("placement has only 2 hosts for 3 replicas");
  world.changeHosts({ add: "c" });
  world.settle();
  expect(warnings()).toBe("");
});

test.each([
  ["xxxyz", 'losing the zone "x" would leave the hosts without a majority, because it has 3 of the 5'],
  ["xxyy", "because it has 2 of the 4"],
  ["xxyyz", null],
  ["xxx", null],
])("with the zones %s, the warning about a zone is %j", (zones, warning) => {
  const names = "abcde".slice(0, zones.length);
  const world = new PlacedHosts(names, "", {
    each: (name) => ({ placement: { replicas: 3, zone: zones.charAt(names.indexOf(name)) } }),
  });
  world.run(15_000);
  expect(world.at("a").host.root.status().warnings).toEqual(warning === null ? [] : [expect.stringContaining(warning)]);
});
