/** The stored commit index lags behind the acknowledged writes, so the backup of a stopped member must not silently end there. */
import { expect, test } from "vitest";
import { UNPROMISED } from "../../../src/runtime/discovery/bootstrap.js";
import { writeReplicaFile } from "../../../src/runtime/discovery/replica-file.js";
import { stateInDirectory } from "../../../src/runtime/offline/backup.js";
import { scanDirectory } from "../../../src/runtime/offline/scan-directory.js";
import { runSync } from "../../sim/crash-points/run-sync.js";
import { BytesDisk, flipEntry } from "../log/bytes-disk.js";
import { pastOf, VirtualCluster } from "../log/virtual-cluster.js";

const CHOOSE = /may contain acknowledged writes.*--uncommitted.*--committed-only/;

function backUp(disk: BytesDisk, uncommitted?: boolean) {
  const { state, leftOut } = runSync(() => stateInDirectory(disk.copy(), { uncommitted }));
  return { last: state.last.index, leftOut };
}

/** The indexes of a log whose last entry is not known to be committed. */
function laggingLogOf(disk: BytesDisk) {
  const { last, hardState } = runSync(() => scanDirectory(disk));
  expect(hardState.commitIndex).toBeLessThan(last.index);
  return { last: last.index, committed: hardState.commitIndex };
}

/** The disk of the leader of three, which crashes right after it has acknowledged these writes. */
function leaderAfter(writes: number): BytesDisk {
  const cluster = new VirtualCluster(["a", "b", "c"]);
  const disks = new Map(cluster.names.map((name) => [name, new BytesDisk()]));
  for (const [name, disk] of disks) cluster.start(name, disk);
  const leader = cluster.untilLeader();
  cluster.write(leader, writes);
  return disks.get(leader)?.copy() ?? new BytesDisk();
}

test.each([
  ["only a log", [3]],
  ["a snapshot", [30, 9]],
])("the backup of a crashed sole voter with %s has the whole log", (_, writes) => {
  const { disk } = pastOf(...writes);
  const { last } = laggingLogOf(disk);
  for (const uncommitted of [undefined, false, true]) expect(backUp(disk, uncommitted)).toEqual({ last, leftOut: null });
});

test("if a sole voter's last entry is unreadable, only an explicit choice omits it", () => {
  const { disk } = pastOf(3);
  const { last } = laggingLogOf(disk);
  flipEntry(disk, -1);
  expect(() => backUp(disk)).toThrow(/cannot be read.*--committed-only/);
  expect(backUp(disk, false).last).toBeLessThan(last);
});

test("with several voters, the caller must choose whether to include the last writes", () => {
  const disk = leaderAfter(3);
  const { last, committed } = laggingLogOf(disk);
  expect(() => backUp(disk)).toThrow(CHOOSE);
  expect(backUp(disk, true)).toEqual({ last, leftOut: null });
  expect(backUp(disk, false)).toEqual({ last: committed, leftOut: { first: committed + 1, last } });
});

test("a leader's empty entry needs no choice", () => {
  const disk = leaderAfter(0);
  const { last, committed } = laggingLogOf(disk);
  expect(backUp(disk)).toEqual({ last: committed, leftOut: { first: committed + 1, last } });
});

test("a replica records its initial voters only in discovery's file", () => {
  const withVoters = (...names: string[]): BytesDisk => {
    const { disk } = pastOf(3);
    const initialVoters = names.map((name) => ({ name, incarnation: 1n, address: `${name}:7000` }));
    const cluster = { id: "0".repeat(32), initialVoters, soleInitialMember: null };
    const state = { name: "a", incarnation: 1n, settings: "", address: null, acceptor: UNPROMISED, cluster, hasNode: true };
    runSync(() => writeReplicaFile(disk, state));
    return disk;
  };
  expect(backUp(withVoters("a")).leftOut).toBeNull();
  expect(() => backUp(withVoters("a", "b", "c"))).toThrow(CHOOSE);
});
