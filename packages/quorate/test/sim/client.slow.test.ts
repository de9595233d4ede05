/** The real client in simulated processes, against three members, under faults. docs/guides/simulator.md lists the checks. */
import { beforeAll, expect, it } from "vitest";
import { parseTicks } from "../../src/client/jobs/cron.js";
import { FAULTS } from "./client/faults.js";
import { type Report, simulateClients } from "./client/run.js";

/** CI runs only a sample. The suite runs enough seeds to reach every situation. */
const SAMPLE_SEEDS = 8;
const COVERAGE_SEEDS = 500;
const COUNT = Number(process.env["CLIENT_SEEDS"] ?? SAMPLE_SEEDS);
const FIRST = Number(process.env["CLIENT_FIRST_SEED"] ?? 1);
const TRACE_LINES = Number(process.env["CLIENT_TRACE_LINES"] ?? 60);
const SEEDS = Array.from({ length: COUNT }, (_, index) => FIRST + index);
/** A replay doubles the cost of a seed, so only a run with CLIENT_SEEDS, such as the suite's, replays them all. */
const REPLAYED = process.env["CLIENT_SEEDS"] === undefined ? SEEDS.slice(0, 2) : SEEDS;
const UNLIMITED = { timeout: 24 * 3_600_000 };

const KINDS = ["job", "once", "lock", "semaphore", "lead"];
const WAYS_TO_BE_TOLD = [
  "its signal",
  "its lost",
  "check()",
  "the refusal of its call",
  "its nested lock's signal",
  "its nested function",
  "its enclosing function",
  "its signal option",
  "the end of its campaign",
  "the end of its watch",
  "the end of observeLeader",
  "the end of the drain",
];
const SITUATIONS = [
  ...Object.keys(FAULTS),
  ...["lost request", "lost response", "wall clock set back", "wall clock set forward", "blocked event loop", "restore"],
  ...KINDS.flatMap((kind) => ["finished", "finished during a drain", "failed", "interrupted"].map((end) => `${kind} ${end}`)),
  ...WAYS_TO_BE_TOLD.map((way) => `told by ${way}`),
  ...["finished by markFinished()", "job timedOut", "lead campaigned again", "waited for its own lock"],
  ...["job recorded after its lease expired", "once recorded after its lease expired", "once superseded"],
  ...["job.stop()", "edited schedule", "manual run", "retry", "retry of a dead run"],
  ...["manual run during a pause", "retry after a pause", "backfill completed", "backfill stopped"],
  ...["change during a read", "history listed"],
  ...["once record expired", "once record deleted", "once recorded after its caller gave up"],
  ...["billed during a shutdown", "stopped before close()", "drain extended", "two commits", "two commits with keepMs"],
  ...["nested lock lost and forgiven", "refused after a discarded result"],
  ...["a fault", "a stop", "a shutdown that it listened to", "a shutdown that it outlasted"].map(
    (why) => `repeated after ${why}`,
  ),
  ...["write not executed", "write with unknown outcome", "watch lost its history"],
];

/** The first run of each seed. The traces are not kept, because thousands of them would fill the memory. */
const firstRuns = new Map<number, Omit<Report, "trace">>();

async function firstRunOf(seed: number): Promise<Omit<Report, "trace">> {
  const known = firstRuns.get(seed);
  if (known !== undefined) return known;
  const { trace, ...report } = await simulateClients(seed);
  const replay = `npm run suite -- client-simulation --seeds 1 --first-seed ${seed}`;
  const hint = `Replay it with \`${replay}\`. CLIENT_TRACE_LINES sets the length of this trace:`;
  if (report.complaint !== null)
    expect.fail([`seed ${seed}: ${report.complaint}`, hint, ...trace.slice(-TRACE_LINES)].join("\n"));
  firstRuns.set(seed, report);
  return report;
}

// The first call loads a module, which takes real time.
beforeAll(() => parseTicks("* * * * *", "UTC"));

it("the client keeps its promises under faults", UNLIMITED, async () => {
  for (const seed of SEEDS) expect((await firstRunOf(seed)).complaint).toBeNull();
});

it(`${REPLAYED.length} seeds replay identically`, UNLIMITED, async () => {
  for (const seed of REPLAYED) {
    const { hash } = await firstRunOf(seed);
    expect((await simulateClients(seed)).hash, `the hash of the trace of seed ${seed}`).toBe(hash);
  }
});

// Only the client-simulation suite runs enough seeds for this test.
it.each(COUNT >= COVERAGE_SEEDS ? [COUNT] : [])("%i seeds reach every fault, and every case of the rule", UNLIMITED, async () => {
  const missing = new Set(SITUATIONS);
  for (const seed of SEEDS) for (const situation of (await firstRunOf(seed)).reached) missing.delete(situation);
  expect([...missing]).toEqual([]);
});
