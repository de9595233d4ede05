/** Each attempt of a scheduled job runs at most once, runs never overlap, and no retry is dropped. */
import type { StoreMutant } from "../mutant.js";
import { bugsIn } from "./bugs-in.js";

export const CLIENT_JOBS: readonly StoreMutant[] = [
  ...bugsIn("client/jobs/claim-run.ts", "client/schedule.test.ts", [
    {
      id: "CX22",
      title: "two processes claim the same tick",
      find: "compare: [isAtRevision(key, revision), ...noOverlap]",
      replace: "compare: noOverlap",
    },
    {
      id: "CX23",
      title: "a run starts while the previous one is in progress",
      find: "compare: [isAtRevision(key, revision), ...noOverlap]",
      replace: "compare: [isAtRevision(key, revision)]",
    },
    {
      id: "CX24",
      title: "a tick is dropped if the response to its claim is lost",
      find: "isOwn ? current.modRevision : 0",
      replace: "0",
    },
    {
      id: "CX25",
      title: "a run starts although its lease expired after the claim",
      find: "result.claim.isOver",
      replace: "result.claim.token === 0",
    },
    {
      id: "CX34",
      title: "a run misses a deletion of its key that preceded the repetition of its claim",
      find: "claim.hold({ ...header, revision: claim.token });",
      replace: "claim.hold(header);",
    },
  ]),
  ...bugsIn("client/jobs/plans.ts", "client/schedule.test.ts", [
    {
      id: "CX33",
      title: "a tick that has run is claimed again",
      find: "job.unstarted.includes(runIdOf(last))",
      replace: "job.unstarted.length >= 0",
    },
  ]),
  ...bugsIn("client/jobs/run.ts", "client/schedule.test.ts", [
    {
      id: "CX26",
      title: "the end of a lost run overwrites the record of a later one",
      find: "compare: [isAtRevision(key, claim.token)],",
      replace: "compare: [],",
    },
  ]),
  ...bugsIn("client/jobs/claimed-ticks.ts", "client/schedule.test.ts", [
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
  ...bugsIn("client/jobs/plans.ts", "client/job-retries.test.ts", [
    {
      id: "CJ01",
      title: "a new tick displaces a pending retry",
      find: "if (last.retryAt !== undefined && !isUnstarted(job, last)) return",
      replace: 'if (last.retryAt === "" && !isUnstarted(job, last)) return',
    },
    {
      id: "CJ02",
      title: "a process with an outdated record retries a later attempt",
      find: "last?.retryAt === undefined || runIdOf(last) !== runIdOf(failed)",
      replace: "last === null || failed.retryAt === undefined",
      caughtBy: { file: "client/schedule.test.ts" },
    },
    {
      id: "CJ03",
      title: "a manual run advances the schedule to its own tick",
      find: "const run = { tick, claimed, nextTick",
      replace: "const run = { tick: manualTick > tick ? manualTick : tick, claimed, nextTick",
    },
  ]),
  ...bugsIn("client/jobs/claim-run.ts", "client/schedule.test.ts", [
    {
      id: "CJ04",
      title: "a request runs although its sender has withdrawn it",
      find: "request.compare.push(isAtRevision(requestKey, state.requestRevision));",
      replace: "",
    },
  ]),
  ...bugsIn("client/jobs/remove.ts", "client/job-retries.test.ts", [
    {
      id: "CJ05",
      title: "the last tick of a removed job runs again",
      find: "if (!(keepMs > 0)) return",
      replace: "if (keepMs !== 0) return",
    },
  ]),
  ...bugsIn("client/jobs/run.ts", "client/job-retries.test.ts", [
    {
      id: "CJ06",
      title: "a shutdown during the last attempt drops the tick",
      find: 'job.signal.aborted && end.state !== "timedOut"',
      replace: "false",
    },
  ]),
  ...bugsIn("client/jobs/catch-up.ts", "client/schedule.test.ts", [
    {
      id: "CX39",
      title: "missed ticks are computed from the edited pattern",
      find: "parseTicks(pattern.cron, pattern.timeZone)",
      replace: "parseTicks(job.ticks.cron, job.ticks.timeZone)",
    },
  ]),
];
