/**
 * The options that each method of the store accepts, and their valid values. A misspelled option would otherwise leave its default
 * in force silently. The code behind a method can rely on the types and ranges here.
 */
import { types } from "node:util";
import {
  BOOLEAN,
  coercing,
  FUNCTION,
  ignoring,
  nullable,
  numberFrom,
  type OptionRule,
  type OptionRules,
  orInfinity,
  readOptions,
  STRING,
  wholeFrom,
} from "@quorate/raft/internal";
import { isJobTime, LOCK_KINDS } from "../../protocol/index.js";
import { fromRaftError } from "./errors.js";
import type { Log } from "./log.js";
import { hasLoneSurrogate, warnOfLoneSurrogate } from "./lone-surrogates.js";

const DAY_MS = 86_400_000;
/** The limit of Quorate and etcd. */
export const MAX_KEY_TTL_MS = 9_000_000_000_000;
/** The limit of a timer. */
const MAX_DELAY_MS = 2 ** 31 - 1;
const MAX_RETRIES = 1000;
/** Without an offset, a time would depend on the machine's time zone. */
const TIME_WITH_OFFSET = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/;

const propertyOf = (value: unknown, name: string): unknown => (value as Record<string, unknown> | null)?.[name];

const signal = ignoring({
  values: "an AbortSignal",
  accepts: (value) => typeof (value as Partial<AbortSignal> | null)?.addEventListener === "function",
  convert: (controller) => propertyOf(controller, "signal"),
});
/** An object may be the duration of a date library, whose `valueOf` gives milliseconds. */
const timeoutMs = ignoring(
  coercing(numberFrom(0), (value) =>
    typeof value === "number" || typeof value === "object" ? Math.max(0, Number(value)) : null,
  ),
);
/** Ignoring an invalid limit on the wait for a lock would make the call wait forever. */
const waitMs = coercing(numberFrom(0), (value) => Math.max(0, Number(value) || 0));
const leaseTtlMs = coercing(numberFrom(1, DAY_MS), Number);
const keyTtlMs = ignoring(coercing(numberFrom(1, MAX_KEY_TTL_MS), Number), "the key does not expire");
const lease = ignoring({
  values: "the object that `await store.lease()` returns",
  accepts: (value) => propertyOf(value, "id") !== undefined,
  // It still overrides `ttlMs`, or a key that earlier releases kept would now expire.
  fallback: (value) => (value ? { value: {}, effect: "the key is not attached to a lease" } : null),
});
const holderValue = coercing(
  { ...STRING, convert: (value) => (typeof value === "number" || typeof value === "bigint" ? String(value) : undefined) },
  String,
);
const truthy = nullable(coercing(BOOLEAN, Boolean));
const limit = ignoring(orInfinity(wholeFrom(0)));
const onBadValue = ignoring(FUNCTION);

const revision = coercing(wholeFrom(0), Number);
/** Without `after`, a watch would first report the current entries, so an invalid value is not simply dropped. */
const after: OptionRule = {
  ...revision,
  fallback: (value) => revision.fallback?.(value) ?? { value: Number.NaN, effect: "the watch starts at the current revision" },
};

const date: OptionRule = {
  values: 'a valid Date, or a time with an offset, like "2030-01-31T03:00:00Z"',
  accepts: (value) => types.isDate(value) && isJobTime(value.toJSON()),
  convert(value) {
    const [time, day] = (typeof value === "string" ? TIME_WITH_OFFSET.exec(value) : null) ?? [];
    // `Date` would turn 30 February into a day in March.
    return time !== undefined && new Date(`${day}`).toJSON()?.startsWith(`${day}`) ? new Date(time) : undefined;
  },
};

const timeZone = coercing({ values: 'an IANA name, like "Europe/Berlin"', accepts: isTimeZone }, String);

function isTimeZone(value: unknown): boolean {
  try {
    return typeof value === "string" && new Intl.DateTimeFormat("en", { timeZone: value }).format() !== "";
  } catch {
    return false;
  }
}

const kind: OptionRule = {
  values: `one of ${LOCK_KINDS.join(", ")}`,
  accepts: (value) => LOCK_KINDS.some((each) => each === value),
};

const REQUEST = { signal, timeoutMs };
const READ = { ...REQUEST, stale: truthy };
const LIST = { ...READ, includeLockKeys: truthy, limit, onBadValue };
const WRITE = { ...REQUEST, lease, ttlMs: keyTtlMs, includeLockKeys: truthy };
const LOCK = { signal, timeoutMs: waitMs, ttlMs: leaseTtlMs, value: holderValue };

/** A new option needs `ignoring`, because an existing program may already pass a key of that name. */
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
  "transaction.list": { includeLockKeys: truthy, limit },
  "transaction.put": { lease, ttlMs: keyTtlMs, includeLockKeys: truthy },
  revision: REQUEST,
  watch: { after, signal, includeLockKeys: truthy, onBadValue },
  lease: { ...REQUEST, ttlMs: leaseTtlMs },
  lock: LOCK,
  tryLock: { signal, ttlMs: leaseTtlMs, value: holderValue },
  semaphore: LOCK,
  once: { ...LOCK, keepMs: keyTtlMs },
  lead: LOCK,
  locks: REQUEST,
  unlock: { ...REQUEST, kind },
  leader: REQUEST,
  observeLeader: { signal },
  schedule: {
    timeZone,
    catchUp: BOOLEAN,
    ttlMs: leaseTtlMs,
    retries: ignoring(wholeFrom(0, MAX_RETRIES)),
    retryDelayMs: ignoring(wholeFrom(0, MAX_DELAY_MS)),
    maxRetryDelayMs: ignoring(wholeFrom(0, MAX_DELAY_MS)),
    runTimeoutMs: ignoring(wholeFrom(1, MAX_DELAY_MS)),
    signal,
  },
  jobs: { ...READ, prefix: STRING },
  jobRuns: REQUEST,
  runJob: { ...REQUEST, tick: date, wait: BOOLEAN },
  backfillJob: { ...REQUEST, from: date, to: nullable(date), onRun: FUNCTION },
  pauseJob: REQUEST,
  resumeJob: REQUEST,
  removeJob: REQUEST,
  jobMetrics: { ...REQUEST, prefix: STRING },
  mirror: { ...REQUEST, includeLockKeys: truthy, onBadValue, keepLastValid: ignoring(BOOLEAN) },
  /** What `connect`, `openStore` and `openMemoryStore` pass on to the store. */
  store: { drainTimeoutMs: ignoring(numberFrom(0, DAY_MS)) },
} satisfies Record<string, OptionRules>;

export type Method = keyof typeof CALL_OPTIONS;

/** Returns the options with valid values. Throws a StoreError if a value is refused. `label` starts a warning about a value. */
export function readCallOptions<Options>(log: Log, method: Method, options: Options, label: string = method): Options {
  if (options === undefined || options === null) return options;
  const rules: OptionRules = CALL_OPTIONS[method];
  if (typeof options !== "object") {
    log.warnOnce(`${method} ignores its options, which are a ${typeof options}: pass an object with any of ${namesIn(rules)}`);
    return options;
  }
  if (isValidLiteral(rules, options)) return options;
  for (const name of Object.keys(rules))
    if (hasLoneSurrogate(propertyOf(options, name))) warnOfLoneSurrogate(log, `the option ${name} of ${method}`);
  for (const name of Object.keys(options))
    if (!Object.hasOwn(rules, name) && propertyOf(options, name) !== undefined)
      log.warnOnce(`${method} ignores the unknown option ${JSON.stringify(name)}: it accepts ${namesIn(rules)}`);
  const prefix = method === "store" ? "" : `${label}: `;
  try {
    // A computed value can differ in every call, so it is not part of the topic.
    return readOptions(rules, options, (message, option) => log.warnOnce(prefix + message, `${label} ${option}`));
  } catch (error) {
    throw fromRaftError(error);
  }
}

/** Nearly every call ends here, so this visits only the options that are set. Any other object may inherit options. */
function isValidLiteral(rules: OptionRules, options: object): boolean {
  if (Object.getPrototypeOf(options) !== Object.prototype) return false;
  for (const name of Object.getOwnPropertyNames(options)) {
    const value = (options as Record<string, unknown>)[name];
    if (hasLoneSurrogate(value)) return false;
    if (value !== undefined && !(Object.hasOwn(rules, name) && rules[name]?.accepts(value))) return false;
  }
  return true;
}

function namesIn(rules: OptionRules): string {
  return Object.keys(rules).join(", ");
}
