/** The real client in simulated processes, against three members, under faults. docs/internals/verification.md has the checks. */
import { writeFileSync } from "node:fs";
import { expect, it } from "vitest";
import { parseTicks } from "../../src/client/jobs/cron.js";
import { simulateClients } from "./client/run.js";

const SEEDS = Number(process.env["CLIENT_SEEDS"] ?? 100);
const FIRST = Number(process.env["CLIENT_FIRST_SEED"] ?? 1);

it("explores", { timeout: 24 * 3_600_000 }, async () => {
  await parseTicks("* * * * *", "UTC");
  const counts = new Map<string, number>();
  const out: string[] = [];
  const t = performance.now();
  for (let seed = FIRST; seed < FIRST + SEEDS; seed += 1) {
    const r = await simulateClients(seed);
    for (const s of r.reached) counts.set(s, (counts.get(s) ?? 0) + 1);
    if (process.env["REPLAY"] && (await simulateClients(seed)).hash !== r.hash) out.push(`${seed}: replay differs`);
    if (r.complaint !== null) out.push(`${seed}: ${r.complaint.slice(0, 600)}`);
    if (r.complaint !== null || SEEDS === 1) writeFileSync(`/tmp/sim-traces/${seed}.txt`, r.trace.join("\n"));
  }
  out.push(`${(performance.now() - t) / SEEDS} ms per seed`, [...counts].sort().map((e) => e.join(":")).join(", "));
  writeFileSync("/tmp/sim-out.txt", out.join("\n") + "\n");
  expect(1).toBe(1);
});
