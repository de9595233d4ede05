/** Each attempt of a scheduled job runs at most once, runs never overlap, and no retry is dropped. */
import { bugsIn, type Mutant } from "../mutant.js";

export const CLIENT_JOBS: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/jobs/run.ts", "client/schedule", [
    {
      id: "CX26",
      title: "the end of a lost run overwrites the record of a later one",
      find: "compare: [isAtRevision(key, claim.token), hasValue(key, jsonBytes(record))],",
      replace: "compare: [isAtRevision(key, claim.token), hasValue(key, jsonBytes(record))].slice(2),",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/claimed-ticks.ts", "client/schedule", [
    {
      id: "CX21",
      title: "a process with a slow clock runs a tick after a later one",
      find: 'MAX_SKEW_MS) return "taken";',
      replace: 'MAX_SKEW_MS) return wasClaimed ? "taken" : "free";',
    },
    {
      id: "CX35",
      title: "a tick that ran while the clock was ahead runs again",
      find: 'wasClaimed ? "ranEarly" : "free"',
      replace: '"free"',
    },
    {
      id: "CX36",
      title: "a clock that is set back far repeats ticks",
      find: "!wasClaimed && last.runner",
      replace: "last.runner",
    },
    {
      id: "CX37",
      title: "the oldest claimed ticks are forgotten",
      find: "intervals.unshift([Math.min(...oldest), Math.max(...oldest)]);",
      replace: "void oldest;",
    },
    {
      id: "CX38",
      title: "the ticks before a record without intervals count as unclaimed",
      find: "return [[0, Date.parse(tick)]];",
      replace: "return [[Date.parse(tick), Date.parse(tick)]];",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/remove.ts", "client/job-retries", [
    {
      id: "CJ05",
      title: "the last tick of a removed job runs again",
      find: "if (!(keepMs > 0)) return",
      replace: "if (keepMs !== 0) return",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/catch-up.ts", "client/schedule", [
    {
      id: "CX39",
      title: "missed ticks are computed from the edited pattern",
      find: "job.ticks.withPattern(pattern)",
      replace: "job.ticks",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/claims.ts", "client/schedule", [
    {
      id: "CX22",
      title: "two processes claim the same tick",
      find: "compare: [isAtRevision(key, keys.recordRevision), ",
      replace: "compare: [",
    },
    {
      id: "CX23",
      title: "a run starts while the previous one is in progress",
      find: 'isHeld ? "alive" : "dead"',
      replace: 'isHeld ? "dead" : "dead"',
    },
    {
      id: "CX24",
      title: "a tick is dropped if the response to its claim is lost",
      find: "this.#unstarted = [...this.#unstarted, runIdOf(record)].slice(-MAX_UNSTARTED);",
      replace: "void MAX_UNSTARTED;",
    },
    {
      id: "CX25",
      title: "a run starts although its lease expired after the claim",
      find: "claim.token !== 0 && !claim.isOver",
      replace: "claim.token !== 0",
    },
    {
      id: "CX34",
      title: "a run misses a deletion of its key that happened before its claim was retried",
      find: "claim.hold({ ...header, revision: claim.token });",
      replace: "claim.hold(header);",
    },
    {
      id: "CX33",
      title: "an attempt that has run is claimed again if its end is not recorded",
      find: "        this.#unstarted = [];\n",
      replace: "",
    },
    {
      id: "CJ04",
      title: "a request runs although its sender has withdrawn it",
      find: "if (takesRequest || record.attempt !== 1) request.compare",
      replace: "if (record.attempt !== 1) request.compare",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/scheduler.ts", "client/scheduler", [
    {
      id: "CJ10",
      title: "a tick is skipped because of a run or a pause that was read before it",
      find: "latestTick(job.ticks, next, wallMs) > readAt",
      replace: "latestTick(job.ticks, next, wallMs) > readAt + wallMs",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/scheduler.ts", "client/job-retries", [
    {
      id: "CJ01",
      title: "a new tick displaces a pending retry",
      find: 'waitsFor: isOwed ? "retries" : "nothing"',
      replace: 'waitsFor: "nothing"',
    },
    {
      id: "CJ02",
      title: "a process that has missed an attempt retries the next one early",
      find: "seen.is === last?.is && runIdOf(seen.record) === runIdOf(last.record)) return;",
      replace: "seen.is === last?.is) return;",
      caughtBy: { file: "client/schedule" },
    },
    {
      id: "CJ03",
      title: "a manual run advances the schedule to its own tick",
      find: "claim({ tick, claimed, nextTick",
      replace: "claim({ tick: manualTick > tick ? manualTick : tick, claimed, nextTick",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/attempts.ts", "client/job-retries", [
    {
      id: "CJ06",
      title: "a shutdown during the last attempt drops the tick",
      find: 'isStopping && state !== "timedOut"',
      replace: 'isStopping && state === "timedOut"',
    },
  ]),
  ...bugsIn("packages/quorate/src/cron/due.ts", "client/job-operations", [
    {
      id: "CJ07",
      title: "a manual run of an old tick hides the later ticks that have failed",
      find: "Math.min(Date.parse(manualTick), Date.parse(finishedAt))",
      replace: "Date.parse(finishedAt)",
    },
    {
      id: "CJ08",
      title: "a tick that has failed is no longer due after an edit of the pattern",
      find: "if (isStillDue) return earliest([first, tick]);",
      replace: "void isStillDue;",
    },
    {
      id: "CJ09",
      title: "a job is late although release 0.4.0 has recorded a later success",
      find: "coveredAsOf === lastSuccessAt ? coveredUntil : undefined",
      replace: "coveredAsOf === null ? undefined : coveredUntil",
    },
  ]),
  ...bugsIn("packages/quorate/src/cron/due.ts", "client/job-standing", [
    {
      id: "JS01",
      title: "a late retry covers the ticks that never ran",
      find: "isOvertaken ? tick : finishedAt",
      replace: "isOvertaken ? finishedAt : finishedAt",
    },
  ]),
  ...bugsIn("packages/quorate/src/cron/gaps.ts", "client/job-standing", [
    {
      id: "JS02",
      title: "a backfill of one tick hides the skipped ticks before it",
      find: "if (from < start) parts.push({ from, until: start });",
      replace: "",
    },
    {
      id: "JS03",
      title: "a manual run that has failed fills a gap",
      find: 'run.state !== "succeeded" || ',
      replace: "",
    },
  ]),
];
