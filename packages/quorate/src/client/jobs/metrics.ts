/**
 * `store.jobMetrics`. The values come from the stored totals instead of this process's memory, so they survive restarts and count
 * the runs of processes that died. Such a run counts once the next attempt starts, because until then it may still record its end.
 */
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

/** A sample without a value is left out. */
interface Sample {
  readonly value: number | undefined;
  readonly suffix?: string;
  readonly result?: string;
}

type Family = readonly [name: string, type: "counter" | "gauge" | "summary", help: string, read: (job: Facts) => Sample[]];

const CONFIRM_MS = 500;

const seconds = (ms: number | undefined): number | undefined => (ms === undefined ? undefined : ms / 1000);

const FAMILIES: readonly Family[] = [
  [
    "runs_total",
    "counter",
    "Attempts whose result is final, by result.",
    ({ totals }) => RUN_RESULTS.map((result) => ({ result, value: totals?.counts[result] ?? 0 })),
  ],
  [
    "run_duration_seconds",
    "summary",
    "The duration of the attempts that recorded their end.",
    ({ totals }) => [
      { suffix: "_sum", value: seconds(totals?.durationMs ?? 0) },
      { suffix: "_count", value: totals?.timedCount ?? 0 },
    ],
  ],
  [
    "last_duration_seconds",
    "gauge",
    "The duration of the latest attempt, once it has recorded its end.",
    ({ lastDurationMs }) => [{ value: seconds(lastDurationMs) }],
  ],
  [
    "last_success_timestamp_seconds",
    "gauge",
    "When the latest successful attempt finished.",
    ({ lastSuccessAt }) => [{ value: seconds(lastSuccessAt?.getTime()) }],
  ],
  [
    "due_timestamp_seconds",
    "gauge",
    "The first tick that no success has covered. If it is long past, the job is late.",
    ({ dueAt }) => [{ value: seconds(dueAt?.getTime()) }],
  ],
  ["running", "gauge", "1 while an attempt is in progress.", ({ lastRun }) => [{ value: Number(lastRun?.state === "running") }]],
  ["paused", "gauge", "1 while the job is paused.", ({ pausedAt }) => [{ value: Number(pausedAt !== null) }]],
  ["processes", "gauge", "The processes that have scheduled the job.", ({ processes }) => [{ value: processes.length }]],
];

export async function jobMetrics(context: JobContext, options: JobMetricsOptions): Promise<string> {
  const { calls } = context;
  const stored = await readMonotonic(context, options);
  if (stored.length === 0) return "";
  const jobs = await Promise.all(
    stored.map(async (job): Promise<Facts> => {
      const lastDurationMs = job.record === null ? undefined : durationMsOf(job.record);
      return { ...(await statusOf(job, calls.clock.wallMs())), totals: job.totals, lastDurationMs };
    }),
  );
  return FAMILIES.map((family) => familyText(family, jobs)).join("");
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

function familyText([shortName, type, help, read]: Family, jobs: readonly Facts[]): string {
  const name = `quorate_job_${shortName}`;
  const lines = jobs.flatMap((job) =>
    read(job).flatMap(({ value, suffix = "", result }) => {
      // Prometheus reserves the label `job` for the scrape target.
      const labels = `job_name="${escaped(job.name)}"${result === undefined ? "" : `,result="${result}"`}`;
      return value === undefined ? [] : [`${name}${suffix}{${labels}} ${value}\n`];
    }),
  );
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join("")}`;
}

function escaped(label: string): string {
  return label.replaceAll(/[\\"]/g, "\\$&").replaceAll("\n", "\\n");
}
