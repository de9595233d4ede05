/** Generates seeded logs with overwritten entries and snapshots, and with damage of any size before the last batch. */
import { expect } from "vitest";
import type { Entry } from "../../../src/core/index.js";
import { openSnapshots } from "../../../src/runtime/group/snapshots/snapshot-store.js";
import type { SeededRandom } from "../../../src/sim/ports/random.js";
import { configurationOf } from "../../core/golden-cluster.js";
import { runSync } from "../../sim/crash-points/run-sync.js";
import { BytesDisk } from "../log/bytes-disk.js";
import { entry, OWNER, open, state } from "../log/log-harness.js";

const FIRST_BATCH = 4096;

export interface History {
  readonly disk: BytesDisk;
  readonly entries: readonly Entry[];
  /** The last position in the newest snapshot. The entries follow it. */
  readonly snapshot: number;
  /** How far damage may extend in each segment. The last batch stays intact, or it could look like a torn write. */
  readonly ends: ReadonlyMap<string, number>;
}

function segmentsOf(disk: BytesDisk): readonly string[] {
  return [...disk.files.keys()].filter((path) => path.endsWith(".segment")).sort();
}

function putSnapshot(disk: BytesDisk, lastIncludedIndex: number, lastIncludedTerm: number): void {
  const { store } = runSync(() => openSnapshots(disk, OWNER));
  const configuration = configurationOf(["a"]);
  const writing = store.begin({ lastIncludedIndex, lastIncludedTerm, configuration, configurationIndex: 0 });
  writing.finish((error) => expect(error).toBeNull());
}

/**
 * Generates a log history. With `snapshots`, the node also takes snapshots, and installs some that cover entries it never had.
 */
export function live(random: SeededRandom, snapshots = false): History {
  const disk = new BytesDisk();
  let log = open(disk);
  /** All entries, including those that only a snapshot holds. */
  let entries: readonly Entry[] = [];
  let committed = 0;
  let term = 1;
  let snapshot = 0;
  for (let step = random.between(3, 16); step > 0; step -= 1) {
    if (random.chance(120)) log = open(disk);
    committed += random.below(entries.length - committed + 1);
    if (snapshots && committed > snapshot && random.chance(250)) {
      snapshot = committed;
      putSnapshot(disk, snapshot, entries[snapshot - 1]?.term ?? 0);
    }
    if (snapshots && random.chance(150)) {
      term += 1;
      snapshot = committed + random.between(1, 3);
      const covered = Array.from({ length: snapshot - committed }, (_, index) => entry(committed + index + 1, term));
      entries = [...entries.slice(0, committed), ...covered];
      committed = snapshot;
      putSnapshot(disk, snapshot, term);
      // A crash may occur before the log is reset.
      if (step === 1) break;
      log.append(state(term, "a#0", committed), [], { position: { index: snapshot, term }, keepSuffix: false });
    }
    let first = entries.length + 1;
    // A new leader overwrites the uncommitted entries.
    if (random.chance(330)) {
      term += 1;
      first = committed + 1 + random.below(entries.length - committed + 1);
    }
    const added: Entry[] = [];
    for (let count = random.below(4); count > 0; count -= 1) {
      const length = 1 + random.below(random.chance(200) ? 3000 : 40);
      added.push(entry(first + added.length, term, new Uint8Array(length).fill(1 + random.below(255))));
    }
    if (added.length > 0) entries = [...entries.slice(0, first - 1), ...added];
    log.append(state(term, "a#0", committed), added);
  }
  const ends = new Map(segmentsOf(disk).map((path) => [path, disk.bytesOf(path).findLastIndex((byte) => byte !== 0) + 1]));
  log.append(state(term, "a#0", committed), []);
  return { disk, entries: entries.slice(snapshot), snapshot, ends };
}

/** Flips a bit, or simulates a lost write of a sector, a block or two blocks. */
export function damage({ disk, ends }: Pick<History, "disk" | "ends">, random: SeededRandom): void {
  const path = random.pick(segmentsOf(disk)) ?? "";
  const end = ends.get(path) ?? 0;
  if (end <= FIRST_BATCH) return;
  const bytes = disk.bytesOf(path);
  const at = random.between(FIRST_BATCH, end - 1);
  const size = random.pick([1, 512, 4096, 8192]) ?? 1;
  if (size === 1) bytes[at] = (bytes[at] ?? 0) ^ (1 << random.below(8));
  else bytes.fill(0, at - (at % size), Math.min(end, at - (at % size) + size));
}
