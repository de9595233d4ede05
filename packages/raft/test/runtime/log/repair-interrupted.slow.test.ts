/**
 * Cuts the power at every step while a member with a damaged log starts and is repaired. The next start must find a usable log,
 * and so must the start after that, once the cluster has written more.
 */
import { expect, test } from "vitest";
import { clusterIdOf } from "../../../src/runtime/cluster-id.js";
import type { NodeStorage } from "../../../src/runtime/group/storage.js";
import type { Disk, DiskFile } from "../../../src/runtime/ports.js";
import { call, perform, runTask } from "../../../src/runtime/task.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { applyEffect, copyOf, type DiskImage, describeEffect, stateOf } from "../../sim/crash-points/disk-state.js";
import { imagesOf } from "../../sim/crash-points/images.js";
import { RecordingDisk } from "../../sim/crash-points/recording-disk.js";
import { runSync, STOPPED_CLOCK } from "../../sim/crash-points/run-sync.js";
import { flipEntry } from "./bytes-disk.js";
import { openStorage } from "./open-storage.js";
import { agreed, VirtualCluster } from "./virtual-cluster.js";

const NAMES = ["a", "b", "c"];

function three(writes: number) {
  const { cluster, leader, diskOf } = agreed(NAMES, writes);
  const [victim = ""] = NAMES.filter((name) => name !== leader);
  return { cluster, leader, victim, diskOf };
}

/** The disk's durable contents. */
const recordingOf = ({ files }: Pick<DiskImage, "files">): RecordingDisk<never> =>
  new RecordingDisk<never>(stateOf({ files, folders: new Set(["", "log", "snapshots"]) }));

/** Every disk image that a power loss may leave after each step. Unsynced data is either all kept or all lost. */
function* lossesOf({
  beginning,
  effects,
}: RecordingDisk<never>): Generator<{ readonly when: string; readonly image: DiskImage }> {
  const state = copyOf(beginning);
  for (const effect of effects) {
    const what = describeEffect(state, effect);
    applyEffect(state, effect);
    for (const { keeps, image } of imagesOf(state, { tears: 0 }))
      if (/^(everything|no unsynced data)(, (?!the first)|$)/.test(keeps)) yield { when: `${what}: ${keeps}`, image };
  }
}

/** Corrupts an entry, commits `meanwhile` more writes, and cuts the power at every step of the repair. */
function interrupted(meanwhile: number, leaderIsLost: boolean): readonly string[] {
  const { cluster, leader, victim, diskOf } = three(5);
  cluster.kill(victim);
  const damaged = diskOf(victim);
  flipEntry(damaged, -2);
  if (meanwhile > 0) cluster.write(leader, meanwhile);
  if (leaderIsLost) cluster.kill(leader);
  const live = NAMES.filter((name) => !leaderIsLost || name !== leader);
  const recording = recordingOf(damaged);
  cluster.start(victim, recording.mount());
  cluster.untilEqual(live);
  cluster.runUntil(() => cluster.nodes.get(victim)?.host.status().recovering === null, 1000);
  for (const { when, image } of lossesOf(recording)) {
    const next = new VirtualCluster(NAMES, 9);
    next.operation = 1000;
    const disk = recordingOf(image);
    expect(() => next.open(victim, disk.mount()), when).not.toThrow();
    for (const name of live) if (name !== victim) next.start(name, diskOf(name));
    next.write(next.untilLeader(live), 1);
    next.untilEqual(live);
    next.kill(victim);
    expect(() => next.open(victim, disk.mount()), `${when}; the start after that`).not.toThrow();
    next.untilEqual(live);
    const there = new Set(next.operationsOf(victim));
    expect(
      [...cluster.acknowledged, ...next.acknowledged].filter((operation) => !there.has(operation)),
      when,
    ).toEqual([]);
  }
  return (cluster.events.get(victim) ?? []).flatMap((event) => (event.type === "recovered" ? [event.how] : []));
}

test("D19 D33 repair by a snapshot that covers the lost entry can be interrupted", () => {
  expect(interrupted(30, false)).toEqual(["led"]);
}, 60_000);

test("D33 repair from a member that has the lost entry, without a leader, can be interrupted", () => {
  expect(interrupted(0, true)).toEqual(["copied"]);
}, 60_000);

test("D19 D33 the log never depends on a repair snapshot whose directory entry is not yet durable", () => {
  const { victim, diskOf } = three(33);
  const disk = diskOf(victim);
  const newest =
    [...disk.files.keys()]
      .filter((path) => path.endsWith(".snapshot"))
      .sort()
      .at(-1) ?? "";
  const snapshot = disk.bytesOf(newest);
  disk.files.delete(newest);
  // The older snapshot covers this entry, so no data is lost.
  flipEntry(disk, -5);
  const recording = recordingOf(disk);
  // The process that took the snapshot was killed before it had synced the folder.
  const killed = recording.mount();
  runSync(function* () {
    const file = yield* call<DiskFile>((done) => killed.open("snapshots/taken.tmp", "create", done));
    yield* perform((done) => file.write(0, snapshot, done));
    yield* perform((done) => file.sync(done));
    yield* perform((done) => killed.rename("snapshots/taken.tmp", newest, done));
  });
  const open = (mounted: Disk): NodeStorage => {
    const found: { storage: NodeStorage | null; error: Error | null } = { storage: null, error: null };
    const ports = { disk: mounted, clock: STOPPED_CLOCK, random: new SeededRandom(9, 9) };
    runTask(
      () => openStorage({ ...ports, clusterId: clusterIdOf(NAMES, ""), name: victim, segmentBytes: 65_536 }),
      (error, storage) => Object.assign(found, { error, storage }),
    );
    if (found.storage === null) throw found.error ?? new Error("storage did not open synchronously");
    return found.storage;
  };
  const lastOf = (storage: NodeStorage): readonly [last: number, isWhole: boolean] => {
    const { start, entries, recovering } = storage.takeRecovered();
    return [start.index + entries.length, recovering === undefined];
  };
  const whole = lastOf(open(recording.mount()));
  expect(whole).toEqual([34, true]);
  for (const { when, image } of lossesOf(recording)) expect(lastOf(open(recordingOf(image).mount())), when).toEqual(whole);
});
