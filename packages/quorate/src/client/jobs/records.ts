/** Reads a job's keys. */
import {
  JOBS_PREFIX,
  JobKey,
  type JobRecord,
  type JobRequest,
  type JobTotals,
  jobNamesIn,
  jobRanges,
  type KeyValue,
  parseJobRecord,
  parseJobRequest,
  parseJobTotals,
  rangeOp,
  runIdOf,
  type StoredJob,
  storedJobIn,
} from "../../protocol/index.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { type ReadOptions, readPages } from "../data/entries.js";
import { keyBytes, keyText, rangeOf } from "../data/keys.js";
import { range, txn } from "../data/kv.js";
import { type Replica, replicate } from "../data/watch/replica.js";
import type { Watches } from "../data/watch/watches.js";

/** Each job takes three operations, and servers allow 128 in a transaction by default. */
const JOBS_PER_READ = 32;

export function jobKey(name: string, suffix: string = JobKey.record): Uint8Array {
  return keyBytes(JOBS_PREFIX + name + suffix);
}

/** This key exists as long as the run holds its lease. */
export function runKey(name: string, { lease }: JobRecord): Uint8Array {
  return jobKey(name, `/${lease}`);
}

export function jsonBytes(value: object): Uint8Array {
  return keyBytes(JSON.stringify(value));
}

export function parseStored<Value>(stored: KeyValue | undefined, parse: (text: string) => Value | null): Value | null {
  return stored === undefined ? null : parse(keyText(stored.value));
}

export async function readRecord(
  calls: Calls,
  name: string,
  options: RequestOptions,
): Promise<{ readonly revision: number; readonly record: JobRecord | null }> {
  const [stored] = (await range(calls, { key: jobKey(name) }, options)).response.kvs;
  return { revision: stored?.modRevision ?? 0, record: parseStored(stored, parseJobRecord) };
}

/** What a claim is based on. */
export interface JobState {
  readonly revision: number;
  readonly last: JobRecord | null;
  /** Once they exist, they change only together with the record. */
  readonly totals: JobTotals | null;
  readonly request: JobRequest | null;
  readonly requestRevision: number;
}

export async function readState(calls: Calls, name: string, options: RequestOptions): Promise<JobState> {
  const keys = [JobKey.record, JobKey.totals, JobKey.request].map((suffix) => jobKey(name, suffix));
  const [record, totals, request] = await readKeys(calls, keys, options);
  return {
    revision: record?.modRevision ?? 0,
    last: parseStored(record, parseJobRecord),
    totals: parseStored(totals, parseJobTotals),
    request: parseStored(request, parseJobRequest),
    requestRevision: request?.modRevision ?? 0,
  };
}

/** What has become of a run that was recorded as `running`. It is `dead` if its lease is gone, but its end is not recorded. */
export async function readFate(
  calls: Calls,
  name: string,
  run: JobRecord,
  options: RequestOptions,
): Promise<{ readonly fate: "running" | "ended" | "dead"; readonly record: JobRecord | null }> {
  const [stored, held] = await readKeys(calls, [jobKey(name), runKey(name, run)], options);
  const record = parseStored(stored, parseJobRecord);
  if (record?.state !== "running" || runIdOf(record) !== runIdOf(run)) return { fate: "ended", record };
  return { fate: held === undefined ? "dead" : "running", record };
}

async function readKeys(calls: Calls, keys: readonly Uint8Array[], options: RequestOptions): Promise<(KeyValue | undefined)[]> {
  const { response } = await txn(calls, { success: keys.map((key) => rangeOp({ key })) }, "read", options);
  return response.responses.map((each) => (each.kind === "range" ? each.response.kvs[0] : undefined));
}

/** Reads one job at one revision. `job` is null if it does not exist. */
export async function readJob(calls: Calls, name: string, withHistory: boolean, options: RequestOptions) {
  const success = jobRanges(name, withHistory, keyBytes).map(rangeOp);
  const { header, response } = await txn(calls, { success }, "read", options);
  const found = response.responses.flatMap((each) => (each.kind === "range" ? each.response.kvs : []));
  return { header, job: storedJobIn(name, found, keyText) };
}

/** Reads the jobs whose name starts with `prefix`, sorted by name, without transferring their histories. */
export async function readJobs(calls: Calls, prefix: string, options: ReadOptions): Promise<StoredJob[]> {
  const { stale = false, signal, timeoutMs } = options;
  const keys: string[] = [];
  for await (const { keyValues } of readPages(calls, rangeOf({ prefix: JOBS_PREFIX + prefix }), { ...options, keysOnly: true }))
    keys.push(...keyValues.map(({ key }) => keyText(key)));
  const names = jobNamesIn(keys).filter((name) => name.startsWith(prefix));
  const jobs: StoredJob[] = [];
  for (let start = 0; start < names.length; start += JOBS_PER_READ) {
    const batch = names.slice(start, start + JOBS_PER_READ).map((name) => ({ name, ranges: jobRanges(name, false, keyBytes) }));
    const success = batch.flatMap(({ ranges }) => ranges.map((each) => rangeOp({ ...each, serializable: stale })));
    const responses = [...(await txn(calls, { success }, "read", { signal, timeoutMs, isStale: stale })).response.responses];
    for (const { name, ranges } of batch) {
      const found = responses.splice(0, ranges.length).flatMap((each) => (each.kind === "range" ? each.response.kvs : []));
      const job = storedJobIn(name, found, keyText);
      if (job !== null) jobs.push(job);
    }
  }
  return jobs;
}

/** Calls `onValue` with the key's current value and after every change, until the signal is aborted. */
export function watchKey<Value>(
  { calls, backgroundWatches: watches }: { readonly calls: Calls; readonly backgroundWatches: Watches },
  key: Uint8Array,
  parse: (text: string) => Value | null,
  signal: AbortSignal,
  onValue: (value: Value | null) => void,
): void {
  const replica: Replica = {
    reset: ({ keyValues }) => onValue(parseStored(keyValues[0], parse)),
    apply(events) {
      for (const { isDelete, keyValue } of events) onValue(isDelete ? null : parseStored(keyValue, parse));
    },
  };
  void replicate({ calls, watches }, { key, rangeEnd: new Uint8Array(0) }, replica, signal);
}
