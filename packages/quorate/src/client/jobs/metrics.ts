/**
 * `store.jobMetrics`. The values come from the stored totals instead of this process's memory, so they survive restarts and count
 * the runs of processes that died. Such a run counts once the next attempt starts, because until then it may still record its end.
 */
import { exposition, type Metric } from "@quorate/raft/internal";
import { type JobTotals, RUN_RESULTS, type StoredJob } from "../../protocol/index.js";
import type { RequestOptions } from "../calls/calls.js";
import type { JobContext } from "./context.js";
import { attemptCountOf, durationMsOf } from "./history.js";
import { type JobStatus, selectJobs, statusOf } from "./status.js";

/** Options of `store.jobMetrics`. */
export interface JobMetricsOptions extends RequestOptions {
  /** Selects the jobs whose name starts with this text. A user who may read only some jobs needs it. */
  readonly prefix?: string | undefined;
}

interface Facts extends JobStatus {
  readonly totals: JobTotals | null;
  readonly lastDurationMs: number | undefined;
}

const CONFIRM_MS = 500;

/** An unknown time has no series. */
const seconds = (ms: number | undefined): number | [] => (ms === undefined ? [] : ms / 1000);

const METRICS: readonly Metric<Facts>[] = [
  [
    "runs_total",
    "Attempts whose result is final, by result.",
    ({ totals }) => RUN_RESULTS.map((result) => [{ result }, totals?.counts[result] ?? 0]),
  ],
  [
    "run_duration_seconds",
    "The duration of the attempts that recorded their end.",
    ({ totals }) => [[{}, { sum: (totals?.durationMs ?? 0) / 1000, count: totals?.timedCount ?? 0 }]],
  ],
  [
    "last_duration_seconds",
    "The duration of the latest attempt, once it has recorded its end.",
    ({ lastDurationMs }) => seconds(lastDurationMs),
  ],
  [
    "last_success_timestamp_seconds",
    "When the latest successful attempt finished.",
    ({ lastSuccessAt }) => seconds(lastSuccessAt?.getTime()),
  ],
  [
    "due_timestamp_seconds",
    "The first tick that no success has covered. If it is long past, the job is late.",
    ({ dueAt }) => seconds(dueAt?.getTime()),
  ],
  ["running", "1 while an attempt is in progress.", ({ lastRun }) => lastRun?.state === "running"],
  ["paused", "1 while the job is paused.", ({ pausedAt }) => pausedAt !== null],
  ["processes", "The processes that have scheduled the job.", ({ processes }) => processes.length],
];

export async function jobMetrics(context: JobContext, options: JobMetricsOptions): Promise<string> {
  const { calls } = context;
  const stored = await readMonotonic(context, options);
  const jobs = await Promise.all(
    stored.map(async (job): Promise<Facts> => {
      const lastDurationMs = job.record === null ? undefined : durationMsOf(job.record);
      return { ...(await statusOf(job, calls.clock.wallMs())), totals: job.totals, lastDurationMs };
    }),
  );
  // Prometheus reserves the label `job` for the scrape target.
  const sources = jobs.map((job) => [{ job_name: job.name }, job] as const);
  return exposition(METRICS, sources, "quorate_job_");
}

/**
 * A stale read works without a quorum, which is when jobs stop running and the alert must fire. But it may come from a member that
 * lags, and a counter must not decrease unless its job was removed or the cluster was restored. Only the leader can confirm that.
 */
async function readMonotonic({ calls, reportedTotals }: JobContext, options: JobMetricsOptions): Promise<StoredJob[]> {
  const isBehind = ({ name, totals }: StoredJob): boolean => attemptCountOf(totals) < attemptCountOf(reportedTotals.get(name));
  let jobs = await selectJobs(calls, { ...options, stale: true });
  if (jobs.some(isBehind)) {
    const stale = jobs;
    jobs = await selectJobs(calls, { ...options, timeoutMs: CONFIRM_MS }).catch(() =>
      stale.map((job) => (isBehind(job) ? { ...job, totals: reportedTotals.get(job.name) ?? null } : job)),
    );
  }
  for (const name of reportedTotals.keys()) if (name.startsWith(options.prefix ?? "")) reportedTotals.delete(name);
  for (const { name, totals } of jobs) reportedTotals.set(name, totals);
  return jobs;
}
