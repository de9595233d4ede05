/** Seeded logs with random histories, snapshots and damage. Startup must recover every entry, or report the loss. */
import { expect, test } from "vitest";
import type { Entry, HardState } from "../../../src/core/index.js";
import { openSnapshots } from "../../../src/runtime/group/snapshots/snapshot-store.js";
import { reconcile } from "../../../src/runtime/group/state-loader.js";
import { openLog } from "../../../src/runtime/log/open-log.js";
import { LogDamage } from "../../../src/runtime/log/recovery.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { configurationOf } from "../../core/golden-cluster.js";
import { runSync } from "../../sim/crash-points/run-sync.js";
import { damage, live } from "../offline/damaged-histories.js";
import type { BytesDisk } from "./bytes-disk.js";
import { EMPTY, OWNER, SEGMENT_BYTES, StillClock } from "./log-harness.js";

const SEEDS = 400;

interface Started {
  readonly term: HardState["currentTerm"];
  readonly vote: HardState["votedFor"];
  /** After the newest snapshot. */
  readonly entries: readonly string[];
  readonly isWhole: boolean;
}

const named = ({ index, term, data }: Entry): string => `${index}:${term} ${data.length} ${data[0]}`;

function start(disk: BytesDisk): Started {
  const { newest } = runSync(() => openSnapshots(disk, OWNER));
  const position = newest === null ? null : { index: newest.lastIncludedIndex, term: newest.lastIncludedTerm };
  const given = { disk, clock: new StillClock(), owner: OWNER, segmentBytes: SEGMENT_BYTES, snapshotOf: () => position };
  const recovered = runSync(() => openLog(given)).groups.get(0) ?? EMPTY;
  const { hardState, entries } = reconcile(newest, recovered, configurationOf(["a"]));
  return {
    term: hardState.currentTerm,
    vote: hardState.votedFor,
    entries: entries.filter(({ index }) => index > (position?.index ?? 0)).map(named),
    isWhole: recovered.recovering === undefined,
  };
}

test("a corrupt log returns all its entries, returns a prefix and reports the loss, or is rejected", () => {
  const seen = { refused: 0, whole: 0, recovering: 0 };
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const chance = new SeededRandom(seed, 5);
    const history = live(chance, true);
    const truth = start(history.disk.copy());
    expect(truth.entries, `seed ${seed}`).toEqual(history.entries.map(named));
    for (let count = chance.between(1, 3); count > 0; count -= 1) damage(history, chance);
    let found: Started;
    try {
      found = start(history.disk);
    } catch (error) {
      if (!(error instanceof LogDamage)) throw error;
      seen.refused += 1;
      continue;
    }
    const { entries, isWhole } = found;
    seen[isWhole ? "whole" : "recovering"] += 1;
    expect(found, `seed ${seed}`).toEqual({ ...truth, isWhole, entries: truth.entries.slice(0, entries.length) });
    if (isWhole) expect(entries.length, `seed ${seed}`).toBe(truth.entries.length);
    expect(start(history.disk), `seed ${seed}, once more`).toEqual(found);
  }
  for (const [what, count] of Object.entries(seen)) expect(count, what).toBeGreaterThan(SEEDS / 30);
}, 300_000);
