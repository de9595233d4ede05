/** Jobs and their runs as text. Any client can write a job's keys, so every string passes through `cell` or `printable`. */
import { printable } from "@quorate/raft/internal";
import type { JobAttempt, JobGap, JobStatus } from "../../client/index.js";
import { alignColumns } from "../output/table.js";

const NONE = "-";
const MAX_CELL_LENGTH = 60;
const MAX_ERROR_LENGTH = 200;

export function jobsText(jobs: readonly JobStatus[], now: number): string {
  if (jobs.length === 0) return "No jobs are scheduled.";
  const rows = jobs.map((job) => rowOf(job, now));
  const headings = ["NAME", "SCHEDULE", "LAST RUN", "STARTED", "LAST SUCCESS", "NEXT", "PROCESSES"];
  const notes = jobs.flatMap((job) => problemsOf(job, now).map((problem) => `${cell(job.name)}: ${problem}`));
  return [...alignColumns(headings, rows, new Set(["PROCESSES"])), ...(notes.length > 0 ? ["", ...notes] : [])].join("\n");
}

function rowOf(job: JobStatus, now: number): string[] {
  const { name, cron, timeZone, lastRun, lastSuccessAt, processes } = job;
  return [
    cell(name),
    cell(timeZone === "UTC" ? cron : `${cron} ${timeZone}`),
    lastRun === null ? "never ran" : `${stateOf(lastRun)}${lastRun.attempt > 1 ? ` (attempt ${lastRun.attempt})` : ""}`,
    relative(lastRun?.startedAt ?? null, now),
    relative(lastSuccessAt, now),
    nextOf(job, now),
    String(processes.length),
  ];
}

function nextOf({ pausedAt, processes, retryAt, nextTick }: JobStatus, now: number): string {
  if (pausedAt !== null) return "paused";
  if (processes.length === 0) return NONE;
  return retryAt === null ? relative(nextTick, now) : `retry ${relative(retryAt, now)}`;
}

function problemsOf({ lastRun, dueAt, isLate, pausedAt, processes }: JobStatus, now: number): string[] {
  const problems: string[] = [];
  if (lastRun !== null && lastRun.error !== null)
    problems.push(`${stateOf(lastRun)} for ${timeOf(lastRun.tick)}: ${cell(lastRun.error, MAX_ERROR_LENGTH)}`);
  else if (isLate && dueAt !== null)
    problems.push(
      lastRun?.state === "running"
        ? `is late, and still running for ${timeOf(lastRun.tick)}`
        : `has not succeeded for ${timeOf(dueAt)}`,
    );
  if (pausedAt !== null) problems.push(`paused ${relative(pausedAt, now)}`);
  if (processes.length === 0) problems.push("no process is known to schedule it");
  return problems;
}

export function historyText({ gaps }: JobStatus, runs: readonly JobAttempt[], now: number): string {
  if (runs.length === 0) return "The job has never run.";
  const rows = runs.flatMap((run) => [
    [
      timeOf(run.tick) + (run.isManual ? " (manual)" : ""),
      String(run.attempt),
      stateOf(run),
      relative(run.startedAt, now),
      durationOf(run) ?? NONE,
      cell(run.runner),
      cell(run.error ?? "", MAX_ERROR_LENGTH),
    ],
    ...gapRows(run.gaps),
  ]);
  const headings = ["TICK", "ATTEMPT", "RESULT", "STARTED", "TOOK", "PROCESS", "ERROR"];
  return alignColumns(headings, [...gapRows(gaps), ...rows], new Set(["ATTEMPT", "TOOK"])).join("\n");
}

/** Newest first, like the attempts. */
function gapRows(gaps: readonly JobGap[]): string[][] {
  return gaps.toReversed().map(({ from, until }) => {
    const note = `no tick has succeeded from this one until ${until === null ? "now" : timeOf(until)}`;
    return [timeOf(from), NONE, "skipped", NONE, NONE, NONE, note];
  });
}

export function attemptText(name: string, run: JobAttempt): string {
  const subject = `${run.attempt > 1 ? `Attempt ${run.attempt} of job` : "Job"} "${cell(name)}" for ${timeOf(run.tick)}`;
  if (run.state === "running") return `${subject} has started in ${cell(run.runner)}.`;
  const verb = run.state === "interrupted" ? "was interrupted" : stateOf(run);
  const took = durationOf(run);
  const end = run.error === null ? "." : `: ${printable(run.error)}`;
  return `${subject} ${verb} in ${cell(run.runner)}${took === null ? "" : ` after ${took}`}${end}`;
}

function cell(text: string, maxLength = MAX_CELL_LENGTH): string {
  const shown = printable(text);
  return shown.length > maxLength ? `${shown.slice(0, maxLength)}…` : shown;
}

function stateOf({ state }: JobAttempt): string {
  return state === "timedOut" ? "timed out" : cell(state);
}

/** In the form that --tick accepts. */
export function timeOf(time: Date): string {
  return time.toISOString().replace(".000Z", "Z");
}

function durationOf({ startedAt, finishedAt }: JobAttempt): string | null {
  return finishedAt === null ? null : formatDuration(Math.max(0, finishedAt.getTime() - startedAt.getTime()));
}

function relative(time: Date | null, now: number): string {
  if (time === null) return NONE;
  const ms = time.getTime() - now;
  const distance = formatDuration(Math.max(1, Math.round(Math.abs(ms) / 1000)) * 1000);
  return ms > 0 ? `in ${distance}` : `${distance} ago`;
}

function formatDuration(ms: number): string {
  if (ms < 1000) return `${ms} ms`;
  if (ms < 120_000) return `${Number((ms / 1000).toFixed(1))} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)} h` : `${Math.round(ms / 86_400_000)} d`;
}
