/**
 * `store.jobMetrics`. The values come from the stored totals instead of this process's memory, so they survive restarts and count
 * the runs of processes that died.
 */
import { type JobTotals, RUN_RESULTS } from "../../protocol/index.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { durationMsOf } from "./history.js";
import { currentTotalsOf, type JobStatus, selectJobs, statusOf } from "./status.js";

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

const seconds = (ms: number | undefined): number | undefined => (ms === undefined ? undefined : ms / 1000);

const FAMILIES: readonly Family[] = [
  [
    "runs_total",
    "counter",
    "Attempts that have ended, by result.",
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
    "The first tick after the last success. If it is long past, the job is late.",
    ({ dueAt }) => [{ value: seconds(dueAt?.getTime()) }],
  ],
  ["running", "gauge", "1 while an attempt is in progress.", ({ lastRun }) => [{ value: Number(lastRun?.state === "running") }]],
  ["processes", "gauge", "The processes that have scheduled the job.", ({ processes }) => [{ value: processes.length }]],
];

export async function jobMetrics(calls: Calls, options: JobMetricsOptions): Promise<string> {
  // A stale read works without a quorum, which is when jobs stop running and the alert must fire.
  const stored = await selectJobs(calls, { ...options, stale: true });
  if (stored.length === 0) return "";
  const jobs = await Promise.all(
    stored.map(async (job): Promise<Facts> => {
      const lastDurationMs = job.record === null ? undefined : durationMsOf(job.record);
      return { ...(await statusOf(job, calls.clock.wallMs())), totals: currentTotalsOf(job), lastDurationMs };
    }),
  );
  return FAMILIES.map((family) => familyText(family, jobs)).join("");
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
