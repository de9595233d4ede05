/** An import, a restore or a recovery that is repeated for one member never brings back that member's identity. */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { present } from "@quorate/test-support";
import { beforeEach, describe, expect, test } from "vitest";
import type { WantedChange } from "../../../src/runtime/group/membership/membership.js";
import { submitChange } from "../../../src/runtime/group/requests.js";
import { backUpDirectory, restoreBackup } from "../../../src/runtime/offline/backup.js";
import { importState } from "../../../src/runtime/offline/migrate.js";
import { recoverDirectory } from "../../../src/runtime/offline/recover.js";
import type { Disk, Ports } from "../../../src/runtime/ports.js";
import { perform, runTask, type Task } from "../../../src/runtime/task.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { VirtualDisk } from "../../../src/sim/ports/virtual-disk.js";
import { RecordMachine } from "../../sim/crash-points/record-machine.js";
import { addressOf } from "../../sim/crash-points/virtual-node.js";
import { BytesDisk } from "../log/bytes-disk.js";
import { agreed, VirtualCluster } from "../log/virtual-cluster.js";

const NAMES = ["a", "b", "c"];
/** The only operation in the imported state. */
const IMPORTED = 1000;

let cluster: VirtualCluster;
let random: SeededRandom;

beforeEach(() => {
  cluster = new VirtualCluster(NAMES);
  random = new SeededRandom(1, 1);
});

function runOffline(task: (ports: Pick<Ports, "clock" | "random">) => Task<unknown>): void {
  let outcome: Error | null | undefined;
  runTask(
    () => task({ clock: new VirtualClock(cluster.scheduler), random }),
    (error) => {
      outcome = error;
    },
  );
  cluster.runUntil(() => outcome !== undefined, 10_000);
  expect(outcome).toBeNull();
}

function importInto(disk: Disk, name: string, operation = IMPORTED): void {
  const member = { name, cluster: NAMES.map((each) => ({ name: each, address: addressOf(each) })), token: "" };
  runOffline((ports) =>
    importState(disk, ports, member, function* () {
      yield* perform((loaded) => loaded(null));
      const machine = new RecordMachine();
      machine.operations.push(operation);
      return machine;
    }),
  );
}

function imported(name: string, operation = IMPORTED): BytesDisk {
  const disk = new BytesDisk();
  importInto(disk, name, operation);
  return disk;
}

/** What release 0.3.0 wrote for the same import. The file holds each member's files, as gzip in base64. */
function importedByRelease(name: string): BytesDisk {
  const text = readFileSync(new URL("../../released/imported.json", import.meta.url), "utf8");
  const members = JSON.parse(text) as Record<string, Record<string, string>>;
  const disk = new BytesDisk();
  for (const [path, packed] of Object.entries(present(members[name], name)))
    disk.files.set(path, new Uint8Array(gunzipSync(Buffer.from(packed, "base64"))));
  return disk;
}

/** Starts all members and waits until they are caught up. Returns a function that copies a member's disk. */
function startAll(diskFor: (name: string) => BytesDisk): (name: string) => BytesDisk {
  const disks = new Map(NAMES.map((name) => [name, diskFor(name)]));
  for (const [name, disk] of disks) cluster.start(name, disk);
  cluster.untilEqual();
  return (name) => present(disks.get(name), name).copy();
}

function restart(name: string, disk: Disk): void {
  cluster.kill(name);
  cluster.start(name, disk);
}

function change(name: string, wanted: WantedChange): void {
  let outcome: Error | null | undefined;
  const options = { expectedIndex: null, timeoutMs: undefined, onProgress: null, untilCommitted: false, force: true };
  submitChange(present(cluster.nodes.get(name), name).host, wanted, options, (error) => {
    outcome = error;
  });
  cluster.runUntil(() => outcome !== undefined, 30_000);
  expect(outcome).toBeNull();
}

const stateOf = (name: string): string | undefined => cluster.nodes.get(name)?.host.state;
const warningsOf = (name: string): readonly string[] =>
  (cluster.events.get(name) ?? []).flatMap((event) => (event.type === "warning" ? [event.message] : []));

describe.each([
  ["this version", imported],
  ["release 0.3.0", importedByRelease],
])("a cluster that was imported by %s", (_version, diskFor) => {
  test("loses no write when a member that lost its disk is imported again", () => {
    const diskOf = startAll(diskFor);
    cluster.kill("c");
    cluster.write(cluster.untilLeader(["a", "b"]), 3);

    // Only a still has the writes, and it is down. With b's old identity, b and c would be a quorum.
    cluster.kill("a");
    restart("b", imported("b"));
    cluster.start("c", diskOf("c"));
    cluster.run(10_000);
    expect([cluster.leader(), stateOf("b")]).toEqual([null, "founding"]);
    expect(warningsOf("b")).toContainEqual(expect.stringContaining("c has recorded this node with another data directory"));

    cluster.start("a", diskOf("a"));
    cluster.untilEqual(["a", "c"]);
    expect(cluster.operationsOf("c")).toEqual([IMPORTED, 1, 2, 3]);

    change("a", { kind: "members", remove: ["b"] });
    cluster.kill("b");
    cluster.start("b", new BytesDisk(), { join: true });
    change("a", { kind: "members", add: [{ name: "b", address: addressOf("b") }] });
    cluster.untilEqual();
    expect(cluster.operationsOf("b")).toEqual([IMPORTED, 1, 2, 3]);
  });

  test("is not stopped by a member of the cluster that it replaces, before or after a membership change", () => {
    const old = agreed(NAMES, 20);
    cluster = old.cluster;
    change(old.leader, { kind: "members", addLearners: [{ name: "x", address: addressOf("x") }] });
    // The commit index reaches the disk with the next entry.
    cluster.write(old.leader, 1);
    cluster.untilEqual();
    const leftover = old.diskOf("c");

    cluster = new VirtualCluster(NAMES);
    startAll(diskFor);
    for (const learner of ["d", "e"]) {
      restart("c", leftover.copy());
      cluster.run(5000);
      expect([stateOf("a"), stateOf("b")]).toEqual(["running", "running"]);
      change("a", { kind: "members", addLearners: [{ name: learner, address: addressOf(learner) }] });
    }
    expect(warningsOf("a")).toContainEqual(expect.stringContaining("c reports that this node is not a member"));
    expect(warningsOf("a")).not.toContainEqual(expect.stringContaining("Remove a from the cluster"));
  });
});

test("two members that are imported again do not form a cluster of their own", () => {
  startAll(imported);
  cluster.write(cluster.untilLeader(), 1);
  cluster.kill("a");
  for (const name of ["b", "c"]) restart(name, imported(name));
  cluster.run(10_000);
  expect([stateOf("b"), stateOf("c")]).toEqual(["founding", "founding"]);
});

test.each([
  ["was imported from other data", () => imported("c", IMPORTED + 1)],
  ["was not imported", () => new BytesDisk()],
])("a member that %s is rejected until it is imported like the others", (_case, wrongDisk) => {
  for (const name of NAMES) cluster.start(name, name === "c" ? wrongDisk() : imported(name));
  cluster.run(10_000);
  expect(NAMES.map(stateOf)).toEqual(["founding", "founding", "founding"]);
  expect(warningsOf("a")).toContainEqual(expect.stringContaining("initial member c was not imported the same way as this node"));
  restart("c", imported("c"));
  cluster.untilEqual();
  expect(NAMES.map((name) => cluster.operationsOf(name))).toEqual([[IMPORTED], [IMPORTED], [IMPORTED]]);
});

test("a member whose newer snapshot is corrupt falls back on the imported one, and is repaired", () => {
  const disk = startAll(imported)("c");
  const newest = [...disk.files.keys()].filter((path) => path.startsWith("snapshots/")).sort();
  disk.bytesOf(present(newest[1], "the second snapshot")).fill(1, 4100, 4110);
  restart("c", disk);
  cluster.write(cluster.untilLeader(), 1);
  cluster.untilEqual();
  expect([stateOf("c"), cluster.operationsOf("c")]).toEqual(["running", [IMPORTED, 1]]);
});

test("imported members form their cluster although they lose power during bootstrap", () => {
  for (let seed = 1; seed <= 15; seed += 1) {
    cluster = new VirtualCluster(NAMES, seed);
    random = new SeededRandom(seed, 1);
    const { scheduler } = cluster;
    const members = NAMES.map((name) => ({
      name,
      disk: new VirtualDisk({ scheduler, random, location: name, syncMicros: 2000 }),
    }));
    for (const { name, disk } of members) importInto(disk.mount(), name);
    for (const { name, disk } of members) cluster.start(name, disk.mount());
    for (let losses = 0; losses < 6; losses += 1) {
      cluster.run(random.below(60_000) / 1000);
      const { name, disk } = present(random.pick(members), "a member");
      disk.powerLoss(random);
      restart(name, disk.mount());
    }
    cluster.untilEqual();
    expect(NAMES.map((name) => cluster.operationsOf(name))).toEqual([[IMPORTED], [IMPORTED], [IMPORTED]]);
  }
});

test.each(["restore", "recover"])("a member that repeats its %s with the same token stops, and the others do not", (command) => {
  const source = agreed(NAMES, 3).diskOf("a");
  const request = { name: "s", address: addressOf("s"), token: "", dropAfter: null };
  const startFromSource = (): void => {
    const [from, shelf, disk] = [source.copy(), new BytesDisk(), new BytesDisk()];
    runOffline(function* (ports) {
      if (command === "recover") return yield* recoverDirectory(from, disk, ports, request);
      yield* backUpDirectory(from, shelf, "backup", { uncommitted: true, takenAt: "2026-01-01T00:00:00Z" });
      return yield* restoreBackup(shelf, "backup", disk, ports, request);
    });
    cluster.start("s", disk, { initialMembers: ["s"] });
  };
  cluster.operation = 3;
  startFromSource();
  cluster.untilLeader(["s"]);
  for (const name of ["t", "u"]) cluster.start(name, new BytesDisk(), { initialMembers: ["s"], join: true });
  change("s", { kind: "members", add: ["t", "u"].map((name) => ({ name, address: addressOf(name) })) });
  cluster.write("s", 1);

  cluster.kill("s");
  startFromSource();
  cluster.run(10_000);
  expect(["s", "t", "u"].map(stateOf)).toEqual(["removed", "running", "running"]);
  cluster.untilEqual(["t", "u"]);
  expect(cluster.operationsOf("t")).toEqual([1, 2, 3, 4]);
});
