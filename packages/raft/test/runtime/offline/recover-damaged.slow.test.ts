/**
 * Seeded logs with random histories and damage. Recovery must return exactly what the log held, or fail and report what would be
 * lost.
 */
import { expect, test } from "vitest";
import { Refusal } from "../../../src/runtime/api/refusal.js";
import { planRecovery, type RecoveryRequest } from "../../../src/runtime/offline/recover.js";
import { scanDirectory } from "../../../src/runtime/offline/scan-directory.js";
import { stateOf } from "../../../src/runtime/offline/source-state.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { runSync } from "../../sim/crash-points/run-sync.js";
import { damage, live } from "./damaged-histories.js";

const NEW: RecoveryRequest = { name: "d", address: "d:7000", token: "", dropAfter: null };
const SEEDS = 400;

test.each([
  ["without snapshots", false],
  ["with local snapshots, and snapshots from new leaders", true],
])(
  "recovery either returns what the log held or fails: %s",
  (_how, snapshots) => {
    const seen = { recovered: 0, refused: 0, mayBeReplaced: 0 };
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      const chance = new SeededRandom(seed, 5);
      const history = live(chance, snapshots);
      for (let count = chance.between(1, 3); count > 0; count -= 1) damage(history, chance);
      const { disk, entries, snapshot } = history;
      const found = runSync(() => scanDirectory(disk, () => true));
      try {
        const { last } = planRecovery(found, NEW);
        expect([...stateOf(disk, found, last.index).entries], `seed ${seed}`).toEqual(entries);
        seen.recovered += 1;
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        if (error.message.includes("may have been overwritten")) seen.mayBeReplaced += 1;
        else seen.refused += 1;
        // The entries reported as recoverable are a prefix of the original log.
        const match = /--drop-after (\d+)/.exec(error.message);
        if (match === null) continue;
        const kept = Number(match[1]);
        const { last } = planRecovery(found, { ...NEW, dropAfter: kept });
        expect([...stateOf(disk, found, last.index).entries], `seed ${seed}, up to ${kept}`).toEqual(
          entries.slice(0, kept - snapshot),
        );
      }
    }
    for (const [what, count] of Object.entries(seen)) expect(count, what).toBeGreaterThan(SEEDS / 20);
  },
  300_000,
);
