/** The simulation of leases must detect each of these bugs, by the rule that it breaks. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { type Bug, LEASE_BUGS, planted } from "./bugs.js";
import { churningRun, timedRun } from "./lease-run.js";

const SEEDS = 40;
/** From here the copy finds the packages that it imports. */
const PACKAGES = fileURLToPath(new URL("../../../../node_modules", import.meta.url));

/** The first complaint of the expected kind: a bug may break more than one rule. */
async function complaintAbout(bug: Bug): Promise<string | null> {
  const run = bug.needsChurn === true ? churningRun : timedRun;
  const folder = mkdtempSync(join(PACKAGES, ".quorate-seeded-bug-"));
  try {
    const store = await planted(bug, folder);
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      const complaint = run(store, seed);
      if (complaint !== null && bug.complaint.test(complaint)) return complaint;
    }
    return null;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

it.each(LEASE_BUGS)("$bug: detected", { timeout: 900_000 }, async (bug) => {
  expect(await complaintAbout(bug)).not.toBeNull();
});
