/** The options that each method of the store accepts. A misspelled option would otherwise leave its default in force silently. */
import { warnOnce } from "./warnings.js";

const REQUEST = ["signal", "timeoutMs"];
const READ = [...REQUEST, "stale"];
const WRITE = [...REQUEST, "lease"];
const LOCK = [...REQUEST, "ttlMs", "value"];

const OPTION_NAMES = {
  get: READ,
  entry: READ,
  list: [...READ, "includeLockKeys"],
  put: WRITE,
  compareAndSwap: WRITE,
  delete: REQUEST,
  deleteAll: REQUEST,
  transact: REQUEST,
  "transaction.list": ["includeLockKeys"],
  "transaction.put": ["lease"],
  revision: REQUEST,
  watch: ["after", "signal", "includeLockKeys"],
  lease: [...REQUEST, "ttlMs"],
  lock: LOCK,
  lead: LOCK,
} satisfies Record<string, readonly string[]>;

export function warnAboutOptions(method: keyof typeof OPTION_NAMES, options: unknown): void {
  if (options === undefined || options === null) return;
  const known: readonly string[] = OPTION_NAMES[method];
  if (typeof options !== "object") {
    warnOnce(`${method} ignores its options, which are a ${typeof options}: pass an object with any of ${known.join(", ")}`);
    return;
  }
  for (const [name, value] of Object.entries(options))
    if (value !== undefined && !known.includes(name))
      warnOnce(`${method} ignores the unknown option ${JSON.stringify(name)}: it accepts ${known.join(", ")}`);
}
