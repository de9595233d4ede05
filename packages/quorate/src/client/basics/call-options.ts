/**
 * The options that each method of the store accepts, and their valid values. The code behind a method can rely on the types and
 * ranges here.
 */
import { types } from "node:util";
import {
  BOOLEAN,
  conflictingOptions,
  FUNCTION,
  notNull,
  numberFrom,
  type OptionRule,
  type OptionRules,
  oneOf,
  orInfinity,
  readOptions,
  SIGNAL,
  STRING,
  wholeFrom,
  withMethods,
} from "@quorate/raft/internal";
import { isJobTime, LOCK_KINDS } from "../../protocol/index.js";
import { fromRaftError } from "./errors.js";
import { LOGGER } from "./log.js";

const DAY_MS = 86_400_000;
/** The limit of Quorate and etcd. */
export const MAX_KEY_TTL_MS = 9_000_000_000_000;
/** The limit of a timer. */
const MAX_DELAY_MS = 2 ** 31 - 1;
const MAX_RETRIES = 1000;
/** Without an offset, a time would depend on the machine's time zone. */
const TIME_WITH_OFFSET = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/;

const timeoutMs = numberFrom(0);
const leaseTtlMs = numberFrom(1, DAY_MS);
const keyTtlMs = numberFrom(1, MAX_KEY_TTL_MS);
const lease: OptionRule = {
  values: "the object that `await store.lease()` returns",
  accepts: (value) => typeof (value as { readonly id?: unknown } | null)?.id === "bigint",
};
const holderValue: OptionRule = {
  ...STRING,
  convert: (value) => (Number.isFinite(value) || typeof value === "bigint" ? String(value) : undefined),
};
const limit = orInfinity(wholeFrom(0));

const date: OptionRule = {
  values: 'a valid Date, or a time with an offset, like "2030-01-31T03:00:00Z"',
  accepts: (value) => types.isDate(value) && isJobTime(value.toJSON()),
  convert(value) {
    const [time, day] = (typeof value === "string" ? TIME_WITH_OFFSET.exec(value) : null) ?? [];
    // `Date` would turn 30 February into a day in March.
    return time !== undefined && new Date(`${day}`).toJSON()?.startsWith(`${day}`) ? new Date(time) : undefined;
  },
};

const timeZone = notNull({ values: 'an IANA name, like "Europe/Berlin"', accepts: isTimeZone });

function isTimeZone(value: unknown): boolean {
  try {
    return typeof value === "string" && new Intl.DateTimeFormat("en", { timeZone: value }).format() !== "";
  } catch {
    return false;
  }
}

const REQUEST = { signal: SIGNAL, timeoutMs };
const READ = { ...REQUEST, stale: BOOLEAN };
const LIST = { ...READ, includeLockKeys: BOOLEAN, limit, onBadValue: FUNCTION };
const WRITE = { ...REQUEST, lease, ttlMs: keyTtlMs, includeLockKeys: BOOLEAN };
const LOCK = { signal: SIGNAL, timeoutMs, ttlMs: leaseTtlMs, value: holderValue };

export const CALL_OPTIONS = {
  get: READ,
  entry: READ,
  list: LIST,
  scan: { ...LIST, startAfter: STRING },
  put: WRITE,
  compareAndSwap: WRITE,
  increment: { ...REQUEST, ttlMs: keyTtlMs },
  delete: REQUEST,
  deleteAll: REQUEST,
  transact: REQUEST,
  "transaction.list": { includeLockKeys: BOOLEAN, limit },
  "transaction.put": { lease, ttlMs: keyTtlMs, includeLockKeys: BOOLEAN },
  revision: REQUEST,
  watch: { after: wholeFrom(0), signal: SIGNAL, includeLockKeys: BOOLEAN, onBadValue: FUNCTION },
  lease: { ...REQUEST, ttlMs: leaseTtlMs },
  lock: LOCK,
  tryLock: { signal: SIGNAL, ttlMs: leaseTtlMs, value: holderValue },
  semaphore: LOCK,
  once: { ...LOCK, keepMs: keyTtlMs },
  lead: LOCK,
  locks: REQUEST,
  unlock: { ...REQUEST, kind: oneOf(...LOCK_KINDS) },
  leader: REQUEST,
  observeLeader: { signal: SIGNAL },
  schedule: {
    timeZone,
    catchUp: BOOLEAN,
    ttlMs: leaseTtlMs,
    retries: wholeFrom(0, MAX_RETRIES),
    retryDelayMs: wholeFrom(0, MAX_DELAY_MS),
    maxRetryDelayMs: wholeFrom(0, MAX_DELAY_MS),
    runTimeoutMs: wholeFrom(1, MAX_DELAY_MS),
    signal: SIGNAL,
  },
  jobs: { ...READ, prefix: STRING },
  jobRuns: REQUEST,
  runJob: { ...REQUEST, tick: notNull(date), wait: BOOLEAN },
  backfillJob: { ...REQUEST, from: date, to: notNull(date), onRun: FUNCTION },
  pauseJob: REQUEST,
  resumeJob: REQUEST,
  removeJob: REQUEST,
  jobMetrics: { ...REQUEST, prefix: STRING },
  mirror: { ...REQUEST, includeLockKeys: BOOLEAN, onBadValue: FUNCTION, keepLastValid: BOOLEAN },
} satisfies Record<string, OptionRules>;

export type Method = keyof typeof CALL_OPTIONS;

export const CODEC = withMethods("a codec, such as json(), text or bytes", "encode", "decode");

/** What `connect`, `openStore` and `openMemoryStore` all accept. */
export const STORE_OPTIONS = { codec: CODEC, logger: LOGGER, drainTimeoutMs: numberFrom(0, DAY_MS) } satisfies OptionRules;

/** Returns the options of `call` with valid values. Throws a StoreError if they are refused. */
export function readStoreOptions<Options extends object>(
  call: string,
  rules: OptionRules,
  options: Options | undefined,
): Options {
  try {
    return readOptions(call, rules, options);
  } catch (error) {
    throw fromRaftError(error);
  }
}

export function readCallOptions<Options extends object>(method: Method, options: Options | undefined): Options {
  const read = readStoreOptions(method, CALL_OPTIONS[method], options);
  const { lease, ttlMs }: { readonly lease?: unknown; readonly ttlMs?: unknown } = read;
  if (lease === undefined || ttlMs === undefined) return read;
  throw fromRaftError(conflictingOptions("ttlMs", "lease", "pass only one of them"));
}
