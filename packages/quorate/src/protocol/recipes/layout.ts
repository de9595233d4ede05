/**
 * Where the client's recipes keep their state, and how to read it back. docs/reference/key-layout.md documents these keys. They
 * are stored data, so later versions must keep reading them.
 */
import type { KeyValue } from "../kv/messages.js";
import { isNamedAfterItsLease } from "./candidates.js";

/** `_quorate/jobs/<name>` holds a `JobRecord`. During a run, `_quorate/jobs/<name>/<lease>` exists too. */
export const JOBS_PREFIX = "_quorate/jobs/";
/** `_quorate/jobs/<name>/@schedule` holds the `JobSchedule` of a job that catches up. */
export const JOB_SCHEDULE_SUFFIX = "/@schedule";
/** `_quorate/once/<name>` exists once the function has completed. It is also the name of the lock that guards the function. */
export const ONCE_PREFIX = "_quorate/once/";
/** `_quorate/semaphores/<escaped name>/<permits>/<lease>` is a holder or a waiter. */
export const SEMAPHORES_PREFIX = "_quorate/semaphores/";

const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;

/** The name is escaped, so that the keys of one semaphore are never below those of another. */
export function semaphorePrefix(name: string): string {
  return `${SEMAPHORES_PREFIX}${name.replaceAll("%", "%25").replaceAll("/", "%2F")}`;
}

/** The last run of a scheduled job, stored as JSON. Times are in ISO 8601 format, by the clock of the process that ran it. */
export interface JobRecord {
  readonly cron: string;
  readonly timeZone: string;
  /** The time for which the run was scheduled. */
  readonly tick: string;
  /** The tick after it, or null if the pattern has no more. */
  readonly nextTick: string | null;
  /** The host name and process ID. */
  readonly runner: string;
  /** The run's lease ID in hexadecimal. If the state is `running` but the key with this ID is gone, the run was interrupted. */
  readonly lease: string;
  readonly state: "running" | "succeeded" | "failed" | "interrupted";
  readonly startedAt: string;
  readonly finishedAt?: string;
  /** The message of the error, if the run failed. */
  readonly error?: string;
  /** Intervals that contain every tick that has been claimed. Release 9c846f3 omits them. */
  readonly claimed?: readonly (readonly [first: string, last: string])[];
}

/** Returns null if the text is not a job record. */
export function parseJobRecord(text: string): JobRecord | null {
  try {
    const record = JSON.parse(text) as JobRecord;
    const { cron, timeZone, tick, runner, lease, state, startedAt } = record;
    const isComplete = [cron, timeZone, tick, runner, lease, state, startedAt].every((field) => typeof field === "string");
    return isComplete && TIME.test(tick) ? record : null;
  } catch {
    return null;
  }
}

/** The schedule that has been in force since a point in time, stored as JSON. */
export interface JobSchedule {
  readonly cron: string;
  readonly timeZone: string;
  readonly since: string;
}

/** Returns null if the text is not a job's schedule. */
export function parseJobSchedule(text: string): JobSchedule | null {
  try {
    const { cron, timeZone, since } = JSON.parse(text) as JobSchedule;
    const isComplete = [cron, timeZone, since].every((field) => typeof field === "string");
    return isComplete && TIME.test(since) ? { cron, timeZone, since } : null;
  } catch {
    return null;
  }
}

/** A holder or a waiter. */
export interface Contender {
  readonly key: string;
  readonly value: string;
  readonly token: number;
  /** The lease ID in hexadecimal. */
  readonly lease: string;
}

export interface LockStatus {
  /** An election is stored like a lock, so it has the kind `lock`, and its leader is the holder. */
  readonly kind: "lock" | "semaphore" | "once" | "job";
  readonly name: string;
  readonly holders: readonly Contender[];
  /** In the order in which they will be served. */
  readonly waiters: readonly Contender[];
}

/** Groups lock keys into queues, sorted by name. Ignores other keys. `decode` converts keys and values to text. */
export function groupLocks(keyValues: readonly KeyValue[], decode: (bytes: Uint8Array) => string): LockStatus[] {
  const queues = new Map<string, LockStatus & { holders: Contender[]; waiters: Contender[] }>();
  for (const each of keyValues.filter(isNamedAfterItsLease).sort((a, b) => a.createRevision - b.createRevision)) {
    const key = decode(each.key);
    const { kind, name, permits } = parseQueueName(key.slice(0, key.lastIndexOf("/")));
    const queue = queues.get(`${kind} ${name}`) ?? { kind, name, holders: [], waiters: [] };
    queues.set(`${kind} ${name}`, queue);
    const contender = { key, value: decode(each.value), token: each.createRevision, lease: each.lease.toString(16) };
    (queue.holders.length + queue.waiters.length < permits ? queue.holders : queue.waiters).push(contender);
  }
  return [...queues.values()].sort((a, b) => (a.name < b.name ? -1 : Number(a.name > b.name)));
}

function parseQueueName(name: string): Pick<LockStatus, "kind" | "name"> & { readonly permits: number } {
  if (name.startsWith(JOBS_PREFIX)) return { kind: "job", name: name.slice(JOBS_PREFIX.length), permits: 1 };
  if (name.startsWith(ONCE_PREFIX)) return { kind: "once", name: name.slice(ONCE_PREFIX.length), permits: 1 };
  const match = name.startsWith(SEMAPHORES_PREFIX) ? /^([^/]+)\/(\d+)$/.exec(name.slice(SEMAPHORES_PREFIX.length)) : null;
  if (match === null) return { kind: "lock", name, permits: 1 };
  const [, escaped = "", permits] = match;
  return { kind: "semaphore", name: escaped.replaceAll("%2F", "/").replaceAll("%25", "%"), permits: Number(permits) };
}
