/** Bugs that other watches had, and bugs in the time of leases, each planted in a copy of the store's code: the simulated clients must notice every one. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { BUGS, type Bug, LEASE_BUGS, planted } from "./bugs.js";
import type { StoreModule } from "./store-module.js";
import { churningRun, timedRun, watchedRun } from "./watched-run.js";

const SEEDS = 40;
/** From here the copy finds the packages that it imports. */
const PACKAGES = fileURLToPath(new URL("../../../../node_modules", import.meta.url));

/** The first complaint of this kind: a bug may break more than one rule. */
async function complaintAbout(
  bug: Bug,
  run: (store: StoreModule, seed: number) => string | null,
  kind: RegExp,
): Promise<string | null> {
  const folder = mkdtempSync(join(PACKAGES, ".quorate-seeded-bug-"));
  try {
    const store = await planted(bug, folder);
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      const complaint = run(store, seed);
      if (complaint !== null && kind.test(complaint)) return complaint;
    }
    return null;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

it.each(BUGS)("$bug: detected", { timeout: 900_000 }, async (bug) => {
  expect(await complaintAbout(bug, watchedRun, /watcher|lock/)).not.toBeNull();
});

it.each(LEASE_BUGS)("$bug: detected", { timeout: 900_000 }, async (bug) => {
  expect(await complaintAbout(bug, bug.needsChurn === true ? churningRun : timedRun, bug.complaint)).not.toBeNull();
});
