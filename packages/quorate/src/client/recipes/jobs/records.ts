/** Reads a job's record, and the state of the run that it describes. */
import { JOBS_PREFIX, type JobRecord, type KeyValue, parseJobRecord, rangeOp } from "../../../protocol/index.js";
import type { Calls, RequestOptions } from "../../calls.js";
import { keyBytes, keyText } from "../../keys.js";
import { range, txn } from "../../kv.js";

export function recordKey(name: string): Uint8Array {
  return keyBytes(JOBS_PREFIX + name);
}

/** This key exists as long as the run holds its lease. */
export function runKey(name: string, { lease }: JobRecord): Uint8Array {
  return keyBytes(`${JOBS_PREFIX}${name}/${lease}`);
}

/** Identifies a run. */
export function idOf({ tick, lease }: JobRecord): string {
  return `${tick} ${lease}`;
}

export async function readRecord(
  calls: Calls,
  name: string,
  options: RequestOptions,
): Promise<{ readonly revision: number; readonly record: JobRecord | null }> {
  const [stored] = (await range(calls, { key: recordKey(name) }, options)).response.kvs;
  return { revision: stored?.modRevision ?? 0, record: recordIn(stored) };
}

/** What has become of a run that was recorded as `running`. It is `dead` if its lease is gone, but its end is not recorded. */
export async function readFate(
  calls: Calls,
  name: string,
  run: JobRecord,
  options: RequestOptions,
): Promise<"running" | "ended" | "dead"> {
  const success = [rangeOp({ key: recordKey(name) }), rangeOp({ key: runKey(name, run), keysOnly: true })];
  const { response } = await txn(calls, { success }, "read", options);
  const [stored, held] = response.responses.map((each) => (each.kind === "range" ? each.response.kvs[0] : undefined));
  const record = recordIn(stored);
  if (record?.state !== "running" || idOf(record) !== idOf(run)) return "ended";
  return held === undefined ? "dead" : "running";
}

function recordIn(stored: KeyValue | undefined): JobRecord | null {
  return stored === undefined ? null : parseJobRecord(keyText(stored.value));
}
