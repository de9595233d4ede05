/**
 * A cluster of two voters in which one loses log entries. No leader can be elected without the damaged voter, which does not vote
 * until it is repaired. The other voter supplies the entry or confirms that it was never committed. Otherwise an operator must
 * intervene (docs/internals/disk-faults.md).
 */
import { expect, test } from "vitest";
import { recoverDirectory } from "../../../src/runtime/offline/recover.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { runSync, STOPPED_CLOCK } from "../../sim/crash-points/run-sync.js";
import { BytesDisk, flip, flipEntry } from "./bytes-disk.js";
import { agreed, VirtualCluster } from "./virtual-cluster.js";

const NAMES = ["a", "b"];

/** Two voters that have committed some writes under `leader`. */
function two(writes: number) {
  const { cluster, leader, diskOf } = agreed(NAMES, writes);
  const other = leader === "a" ? "b" : "a";
  const repairs = (): readonly string[] =>
    [...cluster.events.values()].flat().flatMap((event) => (event.type === "recovered" ? [event.how] : []));
  return { cluster, leader, other, diskOf, repairs };
}

test("with two voters, a lost committed entry is copied from the other voter", () => {
  const { cluster, leader, other, diskOf, repairs } = two(5);
  for (const name of NAMES) cluster.kill(name);
  const disk = diskOf(leader);
  flipEntry(disk, -2);
  cluster.start(leader, disk);
  cluster.start(other, diskOf(other));
  cluster.write(cluster.untilLeader(), 3);
  cluster.untilEqual();
  expect(repairs()).toEqual(["copied"]);
  expect(cluster.operationsOf(leader)).toEqual(cluster.acknowledged);
});

test("with two voters, a lost entry that the other never had is discarded as uncommitted, and both continue", () => {
  const { cluster, leader, other, diskOf, repairs } = two(5);
  const acknowledged = [...cluster.acknowledged];
  cluster.kill(other);
  const unheard = cluster.propose(leader);
  cluster.run(20);
  expect(unheard.outcome).toBeNull();
  cluster.kill(leader);
  const disk = diskOf(leader);
  flipEntry(disk, -1);
  cluster.start(leader, disk);
  cluster.start(other, diskOf(other));
  cluster.write(cluster.untilLeader(), 3);
  cluster.untilEqual();
  expect(repairs()).toEqual(["discarded"]);
  expect(cluster.operationsOf(leader)).toEqual([...acknowledged, 7, 8, 9]);
});

test("two voters wait and say so if the extent of the loss is unknown, and the intact directory has all the data", () => {
  const { cluster, leader, other, diskOf } = two(40);
  for (const name of NAMES) cluster.kill(name);
  const disk = diskOf(leader);
  for (const path of [...disk.files.keys()].filter((each) => each.endsWith(".snapshot"))) flip(disk.bytesOf(path), 4096 + 50, 4);
  cluster.start(leader, disk);
  cluster.start(other, diskOf(other));
  cluster.run(20_000);
  expect(cluster.leader()).toBeNull();
  expect(cluster.nodes.get(leader)?.host.status().recovering).toMatch(/waiting for a leader/);
  for (const name of NAMES) cluster.kill(name);

  // Run `quorate recover` on the intact directory.
  const target = new BytesDisk();
  const request = { name: "s", address: "s:7000", token: "", dropAfter: null };
  runSync(() => recoverDirectory(diskOf(other), target, { clock: STOPPED_CLOCK, random: new SeededRandom(1, 1) }, request));
  const alone = new VirtualCluster(["s"]);
  alone.open("s", target);
  alone.untilLeader();
  expect(alone.operationsOf("s")).toEqual(cluster.acknowledged);
});
