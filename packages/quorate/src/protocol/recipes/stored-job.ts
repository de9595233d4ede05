/** Interprets the keys of one job, in the same way for the client and the console. */
import { endOfPrefix, type KeyRange } from "../keys.js";
import type { KeyValue } from "../kv/messages.js";
import {
  isInForce,
  JOB_KEY_SUFFIX,
  JobKey,
  type JobPattern,
  type JobPause,
  type JobProcess,
  type JobRecord,
  type JobTotals,
  parseJobPause,
  parseJobProcess,
  parseJobRecord,
  parseJobTotals,
  parsePastRun,
  type RunFields,
  runIdOf,
} from "./job-records.js";
import { JOBS_PREFIX } from "./layout.js";

export interface StoredJob extends JobPattern {
  readonly name: string;
  /** Null if the job has never run. A run whose process died is `interrupted` here. */
  readonly record: JobRecord | null;
  readonly totals: JobTotals | null;
  readonly processes: readonly JobProcess[];
  readonly pause: JobPause | null;
  readonly lastSuccessAt: string | null;
  /** When the next attempt is due, if the job is waiting for one. */
  readonly retryAt: string | null;
  /** The attempts, newest first. Unless the history was read, this has at most the one in the record. */
  readonly runs: readonly RunFields[];
}

/** The names that these keys may belong to, sorted. The key of a run looks like a name too, but `storedJobIn` finds no job there. */
export function jobNamesIn(keys: readonly string[]): string[] {
  return [...new Set(keys.map((key) => key.slice(JOBS_PREFIX.length).replace(JOB_KEY_SUFFIX, "")))].sort();
}

/** Read these ranges in one transaction. Otherwise, a run that ends in between would look dead. */
export function jobRanges(name: string, withHistory: boolean, encode: (text: string) => Uint8Array): KeyRange[] {
  const key = JOBS_PREFIX + name;
  const record = { key: encode(key), rangeEnd: new Uint8Array(0) };
  const [start, history] = [encode(`${key}/`), encode(key + JobKey.history)];
  const end = endOfPrefix(start);
  if (withHistory) return [record, { key: start, rangeEnd: end }];
  return [record, { key: start, rangeEnd: history }, { key: endOfPrefix(history), rangeEnd: end }];
}

/** Returns null if there is no such job. Ignores the keys of jobs whose names start with this one. */
export function storedJobIn(name: string, found: readonly KeyValue[], decode: (bytes: Uint8Array) => string): StoredJob | null {
  const values = new Map(found.map(({ key, value }) => [decode(key).slice(JOBS_PREFIX.length + name.length), value]));
  const textAt = (suffix: string): string => decode(values.get(suffix) ?? new Uint8Array(0));
  const parseAll = <Value>(prefix: string, parse: (text: string) => Value | null): Value[] =>
    [...values.keys()].flatMap((suffix) => (suffix.startsWith(prefix) ? (parse(textAt(suffix)) ?? []) : []));

  const stored = parseJobRecord(textAt(JobKey.record));
  const isDead = stored?.state === "running" && !values.has(`/${stored.lease}`);
  const record = stored === null || stored.removed === true ? null : isDead ? asDead(stored) : stored;
  const totals = parseJobTotals(textAt(JobKey.totals));
  const processes = parseAll(JobKey.process, parseJobProcess);
  // During a deployment that edits the pattern, any of the patterns in use will do.
  const pattern = processes[0] ?? record ?? totals;
  if (pattern === null) return null;
  const history = parseAll(JobKey.history, parsePastRun).sort((a, b) => b.number - a.number);
  return {
    name,
    cron: pattern.cron,
    timeZone: pattern.timeZone,
    record,
    totals,
    processes,
    pause: parseJobPause(textAt(JobKey.pause)),
    lastSuccessAt: (record?.state === "succeeded" ? record.finishedAt : totals?.lastSuccessAt) ?? null,
    retryAt: record?.state === "running" ? null : (record?.retryAt ?? null),
    runs: record === null || (history.length > 0 && isInTotals(record, totals)) ? history : [record, ...history],
  };
}

export function isInTotals(record: JobRecord, totals: JobTotals | null): boolean {
  return totals?.lastRunId === runIdOf(record);
}

/** The record of a run whose lease is gone, although its end was not recorded. */
export function asDead(record: JobRecord): JobRecord {
  return { ...record, state: "interrupted", error: "its process died or lost its lease" };
}

/** A request starts the next attempt of a run that is waiting for one, unless it asks for another tick. */
export function asksForRetry(tick: string | undefined, record: JobRecord): boolean {
  return tick === undefined || tick === (record.manualTick ?? record.tick);
}

/** Why the job's last run keeps a request for this tick from starting, or null if it does not. */
export function whyJobIsBusy({ name, record, pause }: StoredJob, tick?: string): string | null {
  if (record?.state === "running")
    return `job "${name}" is already running in ${record.runner}, since ${record.startedAt}: wait until that run has ended`;
  if (record?.retryAt === undefined || asksForRetry(tick, record)) return null;
  const retried = record.manualTick ?? record.tick;
  const other = isInForce(pause) ? "resume the job" : "wait until its retries have ended";
  return `job "${name}" is waiting to retry its run for ${retried}: run that tick first, which starts the retry now, or ${other}`;
}

/** Why a request was not taken up. */
export function whyJobDidNotStart(name: string, job: StoredJob | null): string {
  if (job === null) return noSuchJob(name);
  if (job.processes.length === 0)
    return `no process has scheduled job "${name}", or only processes of a release that cannot run jobs on request: start or upgrade one`;
  return `no process started job "${name}" in time: check that ${job.processes[0]?.runner} is still running, and try again`;
}

/** Why the job cannot be paused or resumed, or null if it can. */
export function whyPauseCannotChange(name: string, job: StoredJob | null, isPaused: boolean): string | null {
  if (job === null) return noSuchJob(name);
  const old = isPaused ? job.processes.find(({ since }) => since === undefined) : undefined;
  return old === undefined
    ? null
    : `job "${name}" cannot be paused, because ${old.runner} runs a release that ignores pauses: upgrade or stop that process first`;
}

/** The new value of the job's pause, or null if it is already as wanted. */
export function pauseAfter(pause: JobPause | null, isPaused: boolean, time: string): JobPause | null {
  if (isInForce(pause)) return isPaused ? null : { ...pause, resumedAt: time };
  return isPaused ? { pausedAt: time } : null;
}

function noSuchJob(name: string): string {
  return `there is no job "${name}": check the name, and that a process has scheduled it`;
}
