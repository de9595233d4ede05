/** Turning placement on in a running cluster, and what that rules out. */
import { expect, test } from "vitest";
import { submitChange } from "../../../../src/runtime/group/requests.js";
import { placementOf } from "../../../../src/runtime/host/host-view.js";
import type { Directory } from "../../../../src/runtime/process/data-directory.js";
import { readIdentity } from "../../../../src/runtime/process/identity.js";
import type { ProcessResources } from "../../../../src/runtime/process/process-resources.js";
import { runTask } from "../../../../src/runtime/task.js";
import { CHANGE } from "../recovery-world.js";
import { PlacedHosts } from "./placed-hosts.js";

const placement = { replicas: 3 };

function isMarkedOnDisk(world: PlacedHosts, name: string): boolean {
  world.kill(name);
  const disk = world.at(name).virtualDisk.mount();
  const isMarked = world.result<boolean>((done) =>
    runTask(
      () => readIdentity(disk),
      (error, identity) => done(error, identity?.isMarked === true),
    ),
  );
  world.restart(name);
  return isMarked;
}

test("without the option, hosts send nothing new, and mark nothing", () => {
  const kinds = new Set<string>();
  const options = { placement: undefined };
  const world = new PlacedHosts("abc", "", { options, sent: (_from, payload) => void (payload.ok && kinds.add(payload.kind)) });
  world.populate(1).run(5000);
  expect(kinds).not.toContain("placement");
  expect(world.api("a").status().placement).toBeNull();
  expect(() => world.retire("c")).toThrow("this call requires the placement option on every host");
  expect(isMarkedOnDisk(world, "a")).toBe(false);
});

test("until the last host has the option, nothing moves or is marked, and a warning says why", () => {
  const world = new PlacedHosts("abcd", "", { options: { placement: undefined } }).populate(1);
  for (const name of "abc") world.restart(name, { placement });
  world.populate(1).run(15_000);
  expect(world.groups.map((group) => world.votersOf(group).length)).toEqual([4, 3]);
  const why =
    "placement has not started, so no group moves, because all hosts must be connected and have the same placement.replicas: set placement.replicas to 3 on d";
  expect(world.api("b").status()).toMatchObject({ placement: { replicas: null, settled: false }, host: { warnings: [why] } });
  expect(() => world.retire("d")).toThrow(why);
  expect(["a", "b", "c", "d"].filter((name) => isMarkedOnDisk(world, name))).toEqual([]);

  world.restart("d", { placement });
  world.until("the number is recorded", () => world.hosts.some(({ host }) => placementOf(host.root) !== null));
  expect(["a", "b", "c", "d"].filter((name) => !isMarkedOnDisk(world, name))).toEqual([]);
  world.settle();
  expect(world.groups.map((group) => world.votersOf(group).length)).toEqual([3, 3]);
});

test("a host that cannot mark its directory keeps the number from being recorded", () => {
  const world = new PlacedHosts("abc", "", { options: { placement: undefined } });
  for (const name of "abc") world.restart(name, { placement });
  world.at("c").virtualDisk.faults.full = true;
  world.run(15_000);
  expect(world.api("a").status().host.warnings.join()).toContain("the data directories of c have not been upgraded");
  world.at("c").virtualDisk.faults.full = false;
  world.settle();
});

test("a host that joins without the option marks its directory, and follows the cluster", () => {
  const world = new PlacedHosts("abc", "d", { each: (name) => (name === "d" ? { placement: undefined } : {}) }).populate(4);
  world.changeHosts({ add: "d" });
  world.settle();
  expect(world.groupsOn("d")).not.toEqual([]);
  expect(() => world.create("d", "manual", ["d"])).toThrow("members cannot be set");
  expect(isMarkedOnDisk(world, "d")).toBe(true);
});

test("no directory is marked while the hosts have different numbers", () => {
  const world = new PlacedHosts("abc", "", { each: (name) => ({ placement: { replicas: name === "c" ? 5 : 3 } }) });
  world.run(15_000);
  expect(world.hosts.map(({ host }) => (host.root.hostProcess as ProcessResources).directory?.isMarked)).toEqual([
    false,
    false,
    false,
  ]);
});

test("a joining host stores nothing of the list before it has marked its directory", () => {
  const world = new PlacedHosts("abc", "d").populate(2);
  world.kill("d");
  world.at("d").virtualDisk = world.emptyDisk("d");
  const add = [{ name: "d", address: world.at("d").address }];
  submitChange(world.at("a").host.root, { kind: "members", add }, CHANGE, () => undefined);
  world.restart("d", { join: true });
  const { root } = world.at("d").host;
  world.until("d has an entry", () => (root.running?.raft.lastLogIndex ?? 0) > 0);
  expect((root.hostProcess as ProcessResources).directory?.isMarked).toBe(true);
  world.settle();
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

test("the mark of a removed host does not spread", () => {
  const world = new PlacedHosts("abc", "", { each: (name) => ({ placement: { replicas: name === "c" ? 3 : 2 } }) });
  const directoryOf = (name: string) => (world.at(name).host.root.hostProcess as ProcessResources).directory as Directory;
  const heals = Array.from("ab", (name) => world.network.cut(world.at("c").address, world.at(name).address));
  world.result((done) => runTask(() => directoryOf("c").mark(), done));
  world.kill("c");
  for (const heal of heals) heal();
  for (const name of "ab") world.restart(name, { placement: undefined });
  world.run(5000);
  world.changeHosts({ remove: "c" });
  world.start("c");
  world.run(10_000);
  expect(Array.from("abc", (name) => directoryOf(name).isMarked)).toEqual([false, false, true]);
});
