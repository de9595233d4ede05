/** Damage in the part of a log that a snapshot covers. Recovery must keep the entries after the snapshot, or refuse to run. */
import { describe, expect, test } from "vitest";
import { openSnapshots } from "../../../src/runtime/group/snapshots/snapshot-store.js";
import { segmentPath } from "../../../src/runtime/log/segment.js";
import { planRecovery, type RecoveryRequest } from "../../../src/runtime/offline/recover.js";
import { scanDirectory } from "../../../src/runtime/offline/scan-directory.js";
import { stateOf } from "../../../src/runtime/offline/source-state.js";
import { configurationOf } from "../../core/golden-cluster.js";
import { runSync } from "../../sim/crash-points/run-sync.js";
import { BytesDisk } from "../log/bytes-disk.js";
import { entry, OWNER, open, state } from "../log/log-harness.js";

const NEW: RecoveryRequest = { name: "d", address: "d:7000", token: "", dropAfter: null };

/** Nine entries in separate batches, with a snapshot at index 5. The batch that ends at index 5 is destroyed. */
function withoutTheFifth(committed: (index: number) => number): BytesDisk {
  const disk = new BytesDisk();
  const log = open(disk);
  const bytes = (): Uint8Array => disk.bytesOf(segmentPath(1));
  const end = (): number => Math.ceil((bytes().findLastIndex((byte) => byte !== 0) + 1) / 512) * 512;
  const ends: number[] = [end()];
  for (let index = 1; index <= 9; index += 1) {
    log.append(state(1, "a#0", committed(index)), [entry(index, 1)]);
    ends.push(end());
  }
  bytes().fill(0, ends[4], ends[5]);
  const { store } = runSync(() => openSnapshots(disk, OWNER));
  const writing = store.begin({
    lastIncludedIndex: 5,
    lastIncludedTerm: 1,
    configuration: configurationOf(["a"]),
    configurationIndex: 0,
  });
  writing.finish((error) => expect(error).toBeNull());
  return disk;
}

describe("when the log has lost even the index and term of the snapshot's last entry", () => {
  test("later entries that are known to be committed are recovered", () => {
    const disk = withoutTheFifth((index) => index - 1);
    const found = runSync(() => scanDirectory(disk, () => true));
    const plan = planRecovery(found, NEW);
    expect(plan).toMatchObject({ snapshotIndex: 5, last: { index: 9, term: 1 } });
    expect(stateOf(disk, found, 9).entries).toEqual([6, 7, 8, 9].map((index) => entry(index, 1)));
  });

  test("entries that may conflict with the snapshot are not dropped silently", () => {
    const found = runSync(() =>
      scanDirectory(
        withoutTheFifth(() => 0),
        () => true,
      ),
    );
    expect(() => planRecovery(found, NEW)).toThrow(/--drop-after 5/);
  });
});
