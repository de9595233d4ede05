/** Recovering a cluster from its last surviving member, and restoring a backup as a new cluster. */
import { describe, expect, test } from "vitest";
import { Refusal } from "../../../src/runtime/api/refusal.js";
import { clusterIdOf, hexadecimal } from "../../../src/runtime/cluster-id.js";
import { BackupReader } from "../../../src/runtime/group/snapshots/backup-file.js";
import { crc32c } from "../../../src/runtime/index.js";
import { worstOf } from "../../../src/runtime/log/finding.js";
import { openLog } from "../../../src/runtime/log/open-log.js";
import { segmentPath } from "../../../src/runtime/log/segment.js";
import { backUpDirectory, restoreBackup } from "../../../src/runtime/offline/backup.js";
import { lookForRecovery, type RecoveryRequest, recoverDirectory } from "../../../src/runtime/offline/recover.js";
import { scanDirectory } from "../../../src/runtime/offline/scan-directory.js";
import type { Disk } from "../../../src/runtime/ports.js";
import { readBackup } from "../../../src/runtime/process/backup-io.js";
import { runTask } from "../../../src/runtime/task.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { applyEffect, copyOf, stateOf } from "../../sim/crash-points/disk-state.js";
import { imagesOf } from "../../sim/crash-points/images.js";
import { RecordingDisk } from "../../sim/crash-points/recording-disk.js";
import { runSync, STOPPED_CLOCK } from "../../sim/crash-points/run-sync.js";
import { BytesDisk, flip, flipEntry } from "../log/bytes-disk.js";
import { entry, OWNER, open as openLogOf, SEGMENT_BYTES, state } from "../log/log-harness.js";
import { openStorage } from "../log/open-storage.js";
import { type Past, pastOf, VirtualCluster } from "../log/virtual-cluster.js";

const NEW: RecoveryRequest = { name: "d", address: "d:7000", token: "", dropAfter: null };
const portsOf = (seed: number): { clock: typeof STOPPED_CLOCK; random: SeededRandom } => ({
  clock: STOPPED_CLOCK,
  random: new SeededRandom(seed, 1),
});

/** A digest of every file except the locks, which is quick to compare. */
const contents = (disk: BytesDisk): string[] => [...disk.files].map(([path, bytes]) => `${path} ${crc32c(bytes)}`).sort();

/** A sole member starts in this directory, has these operations, and accepts writes. */
function goesOn(disk: Disk, operations: readonly number[]): void {
  const cluster = new VirtualCluster(["d"]);
  cluster.open("d", disk);
  cluster.untilLeader();
  expect(cluster.operationsOf("d")).toEqual(operations);
  expect(
    cluster.nodes
      .get("d")
      ?.host.status()
      .members.map(({ name }) => name),
  ).toEqual(["d"]);
  cluster.operation = operations.length;
  cluster.write("d", 3);
  cluster.kill("d");
}

function disksOfThree(write: (cluster: VirtualCluster, leader: string) => void): {
  readonly disks: ReadonlyMap<string, BytesDisk>;
  readonly acknowledged: readonly number[];
  readonly leader: string;
} {
  const cluster = new VirtualCluster(["a", "b", "c"]);
  const disks = new Map(["a", "b", "c"].map((name) => [name, new BytesDisk()]));
  for (const [name, disk] of disks) cluster.start(name, disk);
  const leader = cluster.untilLeader();
  write(cluster, leader);
  for (const name of disks.keys()) cluster.kill(name);
  return { disks: new Map([...disks].map(([name, disk]) => [name, disk.copy()])), acknowledged: cluster.acknowledged, leader };
}

const diskOf = (disks: ReadonlyMap<string, BytesDisk>, name: string): BytesDisk => disks.get(name) ?? new BytesDisk();

describe("recover", () => {
  test("any of three members can be the survivor: acknowledged writes are kept, and the old members are rejected", () => {
    const { disks, acknowledged } = disksOfThree((cluster, leader) => {
      cluster.write(leader, 40);
      cluster.untilEqual();
    });
    for (const [name, disk] of disks) {
      const before = contents(disk);
      const target = new BytesDisk();
      // The token is needed to start the new cluster, even if the command's output is lost.
      const made = runSync(() => recoverDirectory(disk, target, portsOf(3), { ...NEW, token: "new" }));
      expect(made.plan).toMatchObject({
        wasVoter: true,
        dropped: null,
        leftBehind: ["a", "b", "c"].filter((each) => each !== name),
      });
      expect(made.plan.snapshotIndex).toBeGreaterThan(0);
      expect(made.incarnation).not.toBe(runSync(() => scanDirectory(disk)).identity?.incarnation);
      // The old directory is unchanged, except for a marker that blocks startup.
      expect(contents(disk).filter((each) => !each.startsWith("do-not-start"))).toEqual(before);
      const again = new VirtualCluster(["a", "b", "c"]);
      expect(() => again.open(name, disk)).toThrow(
        /must not be started \(recovered: this directory's cluster was recovered as cluster [0-9a-f]{32}, with the token "new", in/,
      );
      const scanned = runSync(() => scanDirectory(target));
      expect(worstOf(scanned.findings)).toBe("note");
      expect(scanned.identity?.incarnation).toBe(made.incarnation);
      expect(hexadecimal(made.clusterId)).toBe(made.plan.newClusterId);
      const plain = new BytesDisk();
      runSync(() => recoverDirectory(disk, plain, portsOf(3), NEW));
      goesOn(plain, acknowledged);
    }
  });

  test("an entry that is not known to be committed is kept, and reported", () => {
    const { disks, leader } = disksOfThree((cluster, leading) => {
      cluster.write(leading, 5);
      cluster.untilEqual();
      for (const name of ["a", "b", "c"]) if (name !== leading) cluster.kill(name);
      cluster.propose(leading);
      cluster.run(20);
    });
    const disk = diskOf(disks, leader);
    const target = new BytesDisk();
    const { plan } = runSync(() => recoverDirectory(disk, target, portsOf(3), NEW));
    expect(plan.keptUnknown?.last).toBe(plan.last.index);
    expect(plan.knownCommitted).toBeLessThan(plan.last.index);
    goesOn(target, [1, 2, 3, 4, 5, 6]);
  });

  const past: Past = pastOf(5, 5);
  const segmentOf = (disk: BytesDisk): string => [...disk.files.keys()].filter((path) => path.endsWith(".segment")).at(-1) ?? "";

  test("an unreadable entry fails recovery unless the loss is accepted, which keeps the entries before it", () => {
    const disk = past.disk.copy();
    const whole = runSync(() => scanDirectory(disk, () => true));
    const snapshotIndex = whole.snapshots[0]?.lastIncludedIndex ?? 0;
    const victim = whole.entries.find(
      ({ index, type, path }) => index > snapshotIndex + 1 && type === "command" && path === segmentOf(disk),
    );
    if (victim?.data == null) throw new Error("no entry to damage");
    const at = Buffer.from(disk.bytesOf(victim.path)).indexOf(Buffer.from(victim.data));
    flip(disk.bytesOf(victim.path), at, 8);
    const before = contents(disk);
    const refused = (): unknown => runSync(() => recoverDirectory(disk, new BytesDisk(), portsOf(1), NEW));
    expect(refused).toThrow(Refusal);
    expect(refused).toThrow(new RegExp(`entry ${victim.index} cannot be read .*pass --drop-after ${victim.index - 1}`));
    const wanted = { ...NEW, dropAfter: victim.index - 1 };
    const plan = runSync(() => lookForRecovery(disk, wanted));
    expect(plan.dropped).toMatchObject({ first: victim.index, committed: plan.knownCommitted >= victim.index - 1 });
    expect(plan.last.index).toBe(victim.index - 1);
    expect(contents(disk)).toEqual(before);
    const target = new BytesDisk();
    runSync(() => recoverDirectory(disk, target, portsOf(1), wanted));
    const kept = whole.entries.filter(({ index, type }) => type === "command" && index < victim.index).length;
    expect(kept).toBeGreaterThan(0);
    const cluster = new VirtualCluster(["d"]);
    cluster.open("d", target);
    cluster.untilLeader();
    const there = cluster.operationsOf("d");
    expect(there).toEqual(past.acknowledged.slice(0, there.length));
    expect(there.length).toBeLessThan(past.acknowledged.length);
  });

  test("the older snapshot and the log are used if the newest snapshot is corrupt", () => {
    const long = pastOf(30, 10);
    const disk = long.disk.copy();
    const newest =
      [...disk.files.keys()]
        .filter((path) => path.endsWith(".snapshot"))
        .sort()
        .at(-1) ?? "";
    flip(disk.bytesOf(newest), 4096 + 60, 1);
    const target = new BytesDisk();
    runSync(() => recoverDirectory(disk, target, portsOf(1), NEW));
    goesOn(target, long.acknowledged);
  });

  test("entries that a lost write may have replaced are not kept silently", () => {
    const disk = new BytesDisk();
    const path = segmentPath(1);
    const log = openLogOf(disk);
    const end = (): number => Math.ceil(disk.bytesOf(path).findLastIndex((byte) => byte !== 0) / 512) * 512;
    log.append(state(1), [entry(1, 1), entry(2, 1)]);
    log.append(state(1, "a#0", 2), [entry(3, 1), entry(4, 1)]);
    const from = end();
    // A new leader's entry, which is acknowledged and committed.
    log.append(state(2, "b#0", 2), [entry(3, 2)]);
    const to = end();
    log.append(state(2, "b#0", 3), [entry(4, 2)]);
    disk.bytesOf(path).fill(0, from, to);
    const planned = (from: BytesDisk, dropAfter: number | null) =>
      runSync(() => lookForRecovery(from.copy(), { ...NEW, dropAfter }));
    expect(() => planned(disk, null)).toThrow(
      /entry 3 can be read, but may have been overwritten .*--drop-after 2 to drop .*--drop-after 4 to keep/,
    );
    expect([planned(disk, 2).unsure, planned(disk, 4).unsure]).toEqual([null, { first: 3, last: 3 }]);
    expect(() => runSync(() => backUpDirectory(disk, new BytesDisk(), "b", { uncommitted: false, takenAt: "" }))).toThrow(
      /entry 3 cannot be read/,
    );
  });

  describe("a member that is awaiting repair", () => {
    /** The only survivor of three has lost entries. It has restarted since, so its checksums are valid again. */
    function waiting(writes: number, damage: (disk: BytesDisk) => void): BytesDisk {
      const { disks, leader } = disksOfThree((cluster, leading) => {
        cluster.write(leading, writes);
        cluster.untilEqual();
      });
      const disk = diskOf(disks, leader);
      damage(disk);
      const cluster = new VirtualCluster(["a", "b", "c"]);
      expect(cluster.open(leader, disk).host.status().recovering).not.toBeNull();
      cluster.kill(leader);
      return disk.copy();
    }
    const recovered = (disk: BytesDisk, dropAfter: number | null = null) =>
      runSync(() => recoverDirectory(disk.copy(), new BytesDisk(), portsOf(1), { ...NEW, dropAfter })).plan;
    const backedUp = (disk: BytesDisk): unknown =>
      runSync(() => backUpDirectory(disk.copy(), new BytesDisk(), "b", { uncommitted: false, takenAt: "" }));

    test("is not reported as intact, and its lost last entry is not dropped silently", () => {
      const disk = waiting(5, (each) => flipEntry(each, -1));
      const { findings, last } = runSync(() => scanDirectory(disk));
      expect(worstOf(findings)).toBe("damage");
      expect(findings.flatMap(({ lost = [] }) => lost)).toEqual([last]);
      expect(() => recovered(disk)).toThrow(/entry 6 cannot be read .*pass --drop-after 5/);
      expect(recovered(disk, 5).dropped).toMatchObject({ first: 6, last: 6 });
      expect(() => backedUp(disk)).toThrow(/entry 6 cannot be read .*back up another member/);
    });

    test("does not silently lose entries whose indexes and terms are unknown", () => {
      // Damage the newest snapshot, on which the log depends.
      const disk = waiting(40, (each) => {
        const snapshots = [...each.files.keys()].filter((path) => path.endsWith(".snapshot")).sort();
        flip(each.bytesOf(snapshots.at(-1) ?? ""), 4096 + 50, 4);
        for (const path of [...each.files.keys()].filter((name) => name.endsWith(".segment")).sort()) {
          if (path === segmentOf(each)) continue;
          flip(each.bytesOf(path), 20, 4);
        }
      });
      const { findings, last, endIsLost } = runSync(() => scanDirectory(disk));
      expect([worstOf(findings), endIsLost]).toEqual(["damage", true]);
      expect(() => recovered(disk)).toThrow(new RegExp(`pass --drop-after ${last.index}`));
      expect(recovered(disk, last.index).dropped).toMatchObject({ first: last.index + 1, last: null });
      expect(() => backedUp(disk)).toThrow(/back up another member/);
    });
  });

  test("rejects a missing source, the old cluster's ID, an impossible index and a non-empty target", () => {
    const { disk } = past;
    const attempt = (request: Partial<RecoveryRequest>, from = disk.copy(), into: Disk = new BytesDisk()): unknown =>
      runSync(() => recoverDirectory(from, into, portsOf(1), { ...NEW, ...request }));
    expect(() => attempt({}, new BytesDisk())).toThrow(/contains no cluster/);
    expect(() => attempt({ name: "a" })).toThrow(/the ID of the old one/);
    expect(() => attempt({ dropAfter: 0 })).toThrow(/the snapshot already covers all entries up to \d+, so the index cannot be/);
    expect(() => attempt({ dropAfter: 10_000 })).toThrow(/the log ends at/);
    const full = pastOf(1).disk;
    const before = contents(full);
    expect(() => attempt({}, disk.copy(), full)).toThrow(/is not empty/);
    expect(contents(full)).toEqual(before);
  });

  test("after a crash at any point, no node starts on the incomplete directory, and a retry gives the same result", () => {
    const recording = new RecordingDisk<never>();
    const source = pastOf(12).disk;
    runSync(() => recoverDirectory(source.copy(), recording.mount(), portsOf(5), NEW));
    const wholeOf = (disk: Disk): string => {
      const { entries, snapshots, last, hardState } = runSync(() => scanDirectory(disk, () => true));
      return JSON.stringify([
        entries.map(({ index, term, type, data }) => [index, term, type, type === "command" && data !== null ? crc32c(data) : 0]),
        snapshots.map(({ path, bytes }) => [path, bytes]),
        last,
        hardState,
      ]);
    };
    const state = copyOf(recording.beginning);
    const outcomes = new Map<string, number>();
    const images: { readonly keeps: string; readonly files: Map<string, Uint8Array> }[] = [];
    for (const effect of recording.effects) {
      applyEffect(state, effect, true);
      for (const { image, keeps } of imagesOf(state, {
        tears: 2,
        unread: (path) => path.endsWith(".tmp") && path !== "do-not-start.tmp",
      }))
        if (images.length < 100_000)
          images.push({ keeps: `${JSON.stringify(effect.kind)}: ${keeps}`, files: new Map(image.files) });
    }
    const last = new RecordingDisk<never>(state);
    const expected = wholeOf(last.mount());
    const step = Math.max(1, Math.floor(images.length / 400));
    for (const [index, { keeps, files }] of images.entries()) {
      if (index % step !== 0 && index < images.length - 40) continue;
      const image = { files, folders: new Set(["", "log", "snapshots"]) };
      const found = startOf(new RecordingDisk<never>(stateOf(image)).mount());
      outcomes.set(found, (outcomes.get(found) ?? 0) + 1);
      const disk = new RecordingDisk<never>(stateOf(image));
      try {
        runSync(() => recoverDirectory(source.copy(), disk.mount(), portsOf(6), NEW));
        expect(found, keeps).not.toBe("recovered");
      } catch (error) {
        // The directory is complete, so it is not overwritten.
        expect(String(error), keeps).toMatch(/is not empty/);
        expect(found, keeps).toBe("recovered");
      }
      expect(wholeOf(disk.mount()), keeps).toBe(expected);
    }
    expect(outcomes.get("blocked")).toBeGreaterThan(50);
    expect(outcomes.get("recovered")).toBeGreaterThan(0);
    // Until the marker is durable, the directory is still fresh.
    expect([...outcomes.keys()].sort()).toEqual(["blocked", "fresh", "recovered"]);
  }, 120_000);
});

/** What a node finds when it starts in this directory. */
function startOf(disk: Disk): string {
  let outcome = "nothing";
  runTask(
    () =>
      openStorage({
        disk,
        clock: STOPPED_CLOCK,
        random: new SeededRandom(9, 9),
        clusterId: clusterIdOf(["d"], ""),
        name: "d",
        segmentBytes: 65_536,
      }),
    (error, storage) => {
      if (error !== null) outcome = /must not be started \(unfinished/.test(error.message) ? "blocked" : error.message;
      else outcome = storage?.snapshot != null && storage.takeRecovered().hardState.currentTerm > 0 ? "recovered" : "fresh";
    },
  );
  return outcome;
}

describe("backup and restore", () => {
  const { disk, acknowledged } = pastOf(30, 10);
  const OPTIONS = { uncommitted: true, takenAt: "2026-01-01" };

  test("a backup is restored into a new cluster", () => {
    const shelf = new BytesDisk();
    const backup = runSync(() => backUpDirectory(disk.copy(), shelf, "one.backup", OPTIONS));
    expect(backup).toMatchObject({ leftOut: null, head: { name: "a", takenAt: "2026-01-01" } });
    expect([backup.snapshotBytes > 0, backup.entries > 0, backup.bytes]).toEqual([
      true,
      true,
      shelf.bytesOf("one.backup").length,
    ]);
    expect([...shelf.files.keys()]).toEqual(["one.backup"]);
    // etcdctl rejects a snapshot of any other length.
    expect(backup.bytes % 512).toBe(32);
    const target = new BytesDisk();
    runSync(() => restoreBackup(shelf, "one.backup", target, portsOf(2), NEW));
    expect(worstOf(runSync(() => scanDirectory(target)).findings)).toBe("note");
    goesOn(target, acknowledged);
    expect(() => runSync(() => backUpDirectory(disk.copy(), shelf, "one.backup", OPTIONS))).toThrow(/never overwrites a file/);
  });

  test("a state without a snapshot is backed up and restored", () => {
    const small = pastOf(3);
    const shelf = new BytesDisk();
    const backup = runSync(() => backUpDirectory(small.disk, shelf, "b", OPTIONS));
    expect([backup.snapshotBytes, backup.head.snapshot.index]).toEqual([0, 0]);
    const target = new BytesDisk();
    runSync(() => restoreBackup(shelf, "b", target, portsOf(2), NEW));
    goesOn(target, small.acknowledged);
  });

  test("by default, only entries that are known to be committed are included", () => {
    const {
      disks,
      leader,
      acknowledged: written,
    } = disksOfThree((cluster, leading) => {
      cluster.write(leading, 5);
      cluster.untilEqual();
      for (const name of ["a", "b", "c"]) if (name !== leading) cluster.kill(name);
      cluster.propose(leading);
      cluster.run(20);
    });
    const shelf = new BytesDisk();
    const backup = runSync(() => backUpDirectory(diskOf(disks, leader), shelf, "b", { ...OPTIONS, uncommitted: false }));
    expect(backup.leftOut).not.toBeNull();
    expect(backup.leftOut?.first).toBe(backup.last.index + 1);
    const target = new BytesDisk();
    runSync(() => restoreBackup(shelf, "b", target, portsOf(2), NEW));
    goesOn(target, written);
  });

  test("a backup that is corrupt or truncated anywhere is rejected, and nothing is created", () => {
    const shelf = new BytesDisk();
    runSync(() => backUpDirectory(disk.copy(), shelf, "b", OPTIONS));
    const whole = shelf.bytesOf("b");
    const refused = (bytes: Uint8Array, what: string): void => {
      shelf.files.set("b", bytes);
      const target = new BytesDisk();
      expect(() => runSync(() => restoreBackup(shelf, "b", target, portsOf(2), NEW)), what).toThrow(
        /it is not an intact backup, and nothing was changed/,
      );
      expect([...target.files.keys()], what).toEqual([]);
    };
    const step = Math.max(1, Math.floor(whole.length / 500));
    for (let at = 0; at < whole.length; at += at < 100 ? 1 : step) {
      const flipped = whole.slice();
      flipped[at] = (flipped[at] ?? 0) ^ 1;
      refused(flipped, `flipped at ${at}`);
      refused(whole.slice(0, at), `cut at ${at}`);
    }
    refused(Uint8Array.of(...whole, 0), "one byte more");
    refused(Buffer.from("no backup at all"), "a text");
    shelf.files.set("b", whole);
    expect(runSync(() => readBackup(shelf, "b")).bytes).toBe(whole.length);
  });

  test("a backup can be read in chunks of any size", () => {
    const shelf = new BytesDisk();
    const { bytes } = runSync(() => backUpDirectory(disk.copy(), shelf, "b", OPTIONS));
    for (const size of [1, 7, 100, 65_536, bytes]) {
      const reader = new BackupReader();
      for (let at = 0; at < bytes; at += size) reader.push(shelf.bytesOf("b").subarray(at, at + size));
      expect(reader.finish().bytes).toBe(bytes);
    }
  });

  test("a non-empty directory, the old cluster's ID and a corrupt directory are rejected", () => {
    const shelf = new BytesDisk();
    runSync(() => backUpDirectory(disk.copy(), shelf, "b", OPTIONS));
    const full = pastOf(1).disk;
    expect(() => runSync(() => restoreBackup(shelf, "b", full, portsOf(2), NEW))).toThrow(/is not empty/);
    expect(() => runSync(() => restoreBackup(shelf, "b", new BytesDisk(), portsOf(2), { ...NEW, name: "a" }))).toThrow(
      /choose another/,
    );
    const damaged = pastOf(5).disk;
    const found = runSync(() => scanDirectory(damaged, () => true));
    const victim = found.entries.find(({ type }) => type === "command");
    const at = Buffer.from(damaged.bytesOf(victim?.path ?? "")).indexOf(Buffer.from(victim?.data ?? []));
    flip(damaged.bytesOf(victim?.path ?? ""), at, 1);
    expect(() => runSync(() => backUpDirectory(damaged, shelf, "c", OPTIONS))).toThrow(/cannot be read/);
    expect([...shelf.files.keys()]).toEqual(["b"]);
    // All snapshots are damaged and the log is compacted, so no state can be recovered.
    const headless = disk.copy();
    for (const path of [...headless.files.keys()].filter((each) => each.endsWith(".snapshot")))
      flip(headless.bytesOf(path), 4096 + 50, 4);
    for (const uncommitted of [true, false])
      expect(() => runSync(() => backUpDirectory(headless, shelf, "c", { ...OPTIONS, uncommitted }))).toThrow(
        /earlier entries are lost/,
      );
    expect([...shelf.files.keys()]).toEqual(["b"]);
  });
});

test("a directory with several groups is rejected, because all but the first would be lost silently", () => {
  const disk = new BytesDisk();
  const { log } = runSync(() =>
    openLog({ disk, clock: STOPPED_CLOCK, owner: OWNER, segmentBytes: SEGMENT_BYTES, manyGroups: true }),
  );
  for (const group of [0, 7, 9]) {
    const part = log.forGroup(group, { onDurable: () => undefined, onError: () => undefined });
    part.append({ ticket: 1, hardState: state(1), hardStateChanged: true, logStart: null, entries: [entry(1, 1)] });
  }
  const refusal = "belongs to a host";
  expect(() => runSync(() => lookForRecovery(disk, NEW))).toThrow(refusal);
  const backup = new BytesDisk();
  expect(() => runSync(() => backUpDirectory(disk, backup, "file", { takenAt: "", uncommitted: false }))).toThrow(refusal);
  expect([...backup.files.keys()]).toEqual([]);
});

test("a cluster that is restored or recovered with leases has them in its configuration and in its ID", () => {
  const [restored, recovered, shelf] = [new BytesDisk(), new BytesDisk(), new BytesDisk()];
  const request = { ...NEW, leases: true, electionTimeoutMs: 700 };
  const disk = pastOf(5, 5).disk.copy();
  runSync(() => backUpDirectory(disk, shelf, "file", { takenAt: "", uncommitted: false }));
  runSync(() => restoreBackup(shelf, "file", restored, portsOf(1), request));
  runSync(() => recoverDirectory(disk, recovered, portsOf(1), request));
  for (const target of [restored, recovered]) {
    const { owner, configurations } = runSync(() => scanDirectory(target));
    expect([owner?.clusterId, configurations.at(-1)?.configuration.leases]).toEqual([clusterIdOf(["d"], "", 700), true]);
    expect(() => runSync(() => lookForRecovery(target, request))).toThrow("token");
  }
});

test.each([false, true])("a trimmed log without a snapshot is damage unless the state machine is on disk (%s)", (isOnDisk) => {
  const disk = new BytesDisk();
  openLogOf(disk).append(state(1), [entry(10, 1)], { position: { index: 9, term: 1 }, keepSuffix: false });
  if (isOnDisk) disk.files.set("snapshots/on-disk", new Uint8Array(0));
  const { findings } = runSync(() => scanDirectory(disk));
  expect(worstOf(findings.filter(({ place }) => place === "snapshots"))).toBe(isOnDisk ? "note" : "damage");
  expect(() => runSync(() => lookForRecovery(disk, NEW))).toThrow(isOnDisk ? "only your program can read" : "entries are lost");
});
