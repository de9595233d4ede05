/** The rules for the options of `defineMachine`, and of the methods of its result. */
import { DAY_MS } from "./node-call-options.js";
import {
  checkedLater,
  FUNCTION,
  notNull,
  type OptionRules,
  orInfinity,
  readOptions,
  strictWholeFrom,
  wholeFrom,
} from "./option-rules.js";

export const MAX_RETRY_DELAY_MS = 300_000;
/** Below the capacity of a Map. */
const MAX_BACKLOG = 10_000_000;
const MAX_PAGE_ITEMS = 10_000;
/** Each version takes a log entry, so this also rules out timestamps and similar numbers. */
const MAX_VERSION = 10_000;

/** A string, such as the version in a package.json, is not converted, because setting `version` converts the stored state. */
const version = strictWholeFrom(1, MAX_VERSION);

const MACHINE_OPTIONS = {
  defineMachine: {
    version,
    timeLimitMs: orInfinity(wholeFrom(1, DAY_MS)),
    ...checkedLater([
      "initial",
      "commands",
      "queries",
      "codec",
      "migrations",
      "holdAtVersion",
      "heldInitial",
      "events",
      "limits",
    ]),
  },
  limits: {
    timers: wholeFrom(1, MAX_BACKLOG),
    events: wholeFrom(1, MAX_BACKLOG),
    // Null could be meant as "forever", but a key that expires after the default hour lets a retry execute again.
    keyMs: notNull(wholeFrom(1000, 30 * DAY_MS)),
    keyBytes: wholeFrom(1024, 2 ** 31),
    keyResultBytes: wholeFrom(1, 2 ** 24),
  },
  "a page": { after: wholeFrom(0), limit: wholeFrom(1, MAX_PAGE_ITEMS) },
  handle: {
    concurrency: wholeFrom(1, 1024),
    timeoutMs: wholeFrom(1, DAY_MS),
    retryDelayMs: wholeFrom(1, MAX_RETRY_DELAY_MS),
    onError: FUNCTION,
  },
  close: { timeoutMs: wholeFrom(0, DAY_MS) },
} satisfies Record<string, OptionRules>;

export function readMachineOptions<Options extends object>(
  call: keyof typeof MACHINE_OPTIONS,
  given: Options | undefined,
): Options {
  return readOptions(call, MACHINE_OPTIONS[call], given, call === "limits" ? "limits." : "");
}
