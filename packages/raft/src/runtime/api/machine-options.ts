/** The rules for the options of `defineMachine`, and of the methods of its result. */
import { BOOLEAN, FUNCTION, ignoring, nullable, type OptionRules, orInfinity, wholeFrom } from "./option-rules.js";

export const DAY_MS = 86_400_000;
export const MAX_RETRY_DELAY_MS = 300_000;
/** Below the capacity of a Map. */
const MAX_BACKLOG = 10_000_000;
const MAX_PAGE_ITEMS = 10_000;

/**
 * `version` has no rule on purpose. Releases have ignored a string there, such as the one of a spread package.json, and converting
 * it would convert the stored state of a running cluster.
 */
export const MACHINE_OPTIONS = {
  defineMachine: {
    timeLimitMs: orInfinity(wholeFrom(1, DAY_MS)),
    allowTermination: ignoring(BOOLEAN, "the default applies"),
    strict: ignoring(BOOLEAN, "the machine is not strict"),
  },
  limits: { timers: nullable(wholeFrom(1, MAX_BACKLOG)), events: nullable(wholeFrom(1, MAX_BACKLOG)) },
  page: { after: nullable(wholeFrom(0)), limit: nullable(wholeFrom(1, MAX_PAGE_ITEMS)) },
  handle: {
    concurrency: wholeFrom(1, 1024),
    timeoutMs: wholeFrom(1, DAY_MS),
    retryDelayMs: wholeFrom(1, MAX_RETRY_DELAY_MS),
    onError: ignoring(FUNCTION),
  },
  close: { timeoutMs: wholeFrom(0, DAY_MS) },
} satisfies Record<string, OptionRules>;
