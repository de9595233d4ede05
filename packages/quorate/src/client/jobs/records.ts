/** Reads a job's keys. */
import {
  JOBS_PREFIX,
  JobKey,
  jobNamesIn,
  jobRanges,
  type KeyValue,
  keyValuesOf,
  rangeOp,
  type StoredJob,
  storedJobIn,
} from "../../protocol/index.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { type ReadOptions, readPages } from "../data/entries.js";
import { keyBytes, keyText, rangeOf } from "../data/keys.js";
import { txn } from "../data/kv.js";

/** Each job takes three operations, and servers allow 128 in a transaction by default. */
const JOBS_PER_READ = 32;

export function jobKey(name: string, suffix: string = JobKey.record): Uint8Array {
  return keyBytes(JOBS_PREFIX + name + suffix);
}

export function jsonBytes(value: object): Uint8Array {
  return keyBytes(JSON.stringify(value));
}

export function parseStored<Value>(stored: KeyValue | undefined, parse: (text: string) => Value | null): Value | null {
  return stored === undefined ? null : parse(keyText(stored.value));
}

/** Reads one job at one revision. `job` is null if it does not exist. */
export async function readJob(calls: Calls, name: string, withHistory: boolean, options: RequestOptions) {
  const success = jobRanges(name, withHistory, keyBytes).map(rangeOp);
  const { header, response } = await txn(calls, { success }, "read", options);
  return { header, job: storedJobIn(name, response.responses.flatMap(keyValuesOf), keyText) };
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
      const job = storedJobIn(name, responses.splice(0, ranges.length).flatMap(keyValuesOf), keyText);
      if (job !== null) jobs.push(job);
    }
  }
  return jobs;
}
