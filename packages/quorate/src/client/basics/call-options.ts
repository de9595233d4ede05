/** The options that each method of the store accepts. A misspelled option would otherwise leave its default in force silently. */
import { describeValue, invalid } from "./errors.js";
import type { Log } from "./log.js";

const REQUEST = ["signal", "timeoutMs"];
const READ = [...REQUEST, "stale"];
const WRITE = [...REQUEST, "lease", "ttlMs"];
const LOCK = [...REQUEST, "ttlMs", "value"];

const OPTION_NAMES = {
  get: READ,
  entry: READ,
  list: [...READ, "includeLockKeys", "limit", "onBadValue"],
  scan: [...READ, "includeLockKeys", "limit", "startAfter", "onBadValue"],
  put: WRITE,
  compareAndSwap: WRITE,
  increment: [...REQUEST, "ttlMs"],
  delete: REQUEST,
  deleteAll: REQUEST,
  transact: REQUEST,
  "transaction.list": ["includeLockKeys", "limit"],
  "transaction.put": ["lease", "ttlMs"],
  revision: REQUEST,
  watch: ["after", "signal", "includeLockKeys", "onBadValue"],
  lease: [...REQUEST, "ttlMs"],
  lock: LOCK,
  tryLock: ["signal", "ttlMs", "value"],
  semaphore: LOCK,
  once: [...LOCK, "keepMs"],
  lead: LOCK,
  locks: REQUEST,
  unlock: [...REQUEST, "kind"],
  leader: REQUEST,
  observeLeader: ["signal"],
  schedule: ["timeZone", "catchUp", "ttlMs", "retries", "retryDelayMs", "maxRetryDelayMs", "runTimeoutMs", "signal"],
  jobs: [...READ, "prefix"],
  jobRuns: REQUEST,
  runJob: [...REQUEST, "tick", "wait"],
  backfillJob: [...REQUEST, "from", "to", "onRun"],
  pauseJob: REQUEST,
  resumeJob: REQUEST,
  removeJob: REQUEST,
  jobMetrics: [...REQUEST, "prefix"],
  mirror: [...REQUEST, "includeLockKeys", "onBadValue", "keepLastValid"],
} satisfies Record<string, readonly string[]>;

export type Method = keyof typeof OPTION_NAMES;

export function warnAboutOptions(log: Log, method: Method, options: unknown): void {
  if (options === undefined || options === null) return;
  const known: readonly string[] = OPTION_NAMES[method];
  if (typeof options !== "object") {
    log.warnOnce(`${method} ignores its options, which are a ${typeof options}: pass an object with any of ${known.join(", ")}`);
    return;
  }
  for (const [name, value] of Object.entries(options))
    if (value !== undefined && !known.includes(name))
      log.warnOnce(`${method} ignores the unknown option ${JSON.stringify(name)}: it accepts ${known.join(", ")}`);
}

export function checkName(method: string, name: unknown): asserts name is string {
  if (typeof name !== "string" || name === "")
    throw invalid(`${method} was given the name ${describeValue(name)}: pass a non-empty string`);
}
