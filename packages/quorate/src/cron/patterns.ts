/** Evaluates cron patterns. Times are in milliseconds since the epoch. */
import type { JobPattern } from "../protocol/index.js";

/** The first tick after this time, or null if there is none. */
type After = (time: number) => number | null;

/** Like `After`, for any pattern. It returns undefined for a pattern that it cannot parse. */
export type TickAfter = (pattern: JobPattern, time: number) => number | null | undefined;

let library: Promise<typeof import("croner")> | undefined;

/** Loads the cron library on first use, so that other programs do not pay for it. The result throws for an invalid pattern. */
export async function loadCronParser(): Promise<(pattern: JobPattern) => After> {
  library ??= import("croner");
  const { Cron, CronPattern } = await library;
  // By default, the library treats a list of times as an interval, and skips or repeats those times when the clocks change.
  const fixedTimeRule = "no-wildcard";
  return ({ cron, timeZone }) => {
    const afterIn = (zone: { readonly timezone: string } | { readonly utcOffset: 0 }): After => {
      const pattern = new Cron(cron, { ...zone, fixedTimeRule });
      return (time) => pattern.nextRun(new Date(time))?.getTime() ?? null;
    };
    const zoned = afterIn({ timezone: timeZone });
    const maySkip = timeZone !== "UTC" && new CronPattern(cron, undefined, { fixedTimeRule }).isFixedTime;
    return maySkip ? withSkippedTimes(zoned, afterIn({ utcOffset: 0 }), offsetsIn(timeZone)) : zoned;
  };
}

/** For stored patterns, which any client can write, and which may come from a release that accepts more. */
export async function loadTickAfter(): Promise<TickAfter> {
  const parse = await loadCronParser();
  const parsed = new Map<string, After>();
  return (pattern, time) => {
    try {
      const key = `${pattern.timeZone} ${pattern.cron}`;
      const after = parsed.get(key) ?? parse(pattern);
      parsed.set(key, after);
      return after(time);
    } catch {
      return undefined;
    }
  };
}

const DAY_MS = 86_400_000;

/**
 * A local time that the clocks skip is due when they change. The library drops it if the change leads into the next day, as in
 * America/Nuuk. A local time is represented as the UTC time with the same date and hour, and `local` finds the matching ones.
 */
function withSkippedTimes(zoned: After, local: After, offsetAt: (time: number) => number): After {
  return (time) => {
    const next = zoned(time);
    const end = next === null ? Number.POSITIVE_INFINITY : next + offsetAt(next);
    // The library has passed over these matches, because the clocks either repeat or skip them.
    for (let match = local(time + offsetAt(time)); match !== null && match < end; match = local(match)) {
      const before = offsetAt(match - DAY_MS);
      const later = offsetAt(match + DAY_MS);
      if (later <= before) continue;
      let change = match - before;
      for (let early = match - later; change - early > 1;) {
        const middle = Math.floor((early + change) / 2);
        if (offsetAt(middle) === before) early = middle;
        else change = middle;
      }
      return change;
    }
    return next;
  };
}

/** Returns a function that gives the zone's offset from UTC at a time, in milliseconds. */
function offsetsIn(timeZone: string): (time: number) => number {
  const format = new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" });
  return (time) => {
    const [, sign, hours = 0, minutes = 0, seconds = 0] = /GMT([+-])(\d+):(\d+)(?::(\d+))?/.exec(format.format(time)) ?? [];
    return (sign === "-" ? -1000 : 1000) * (3600 * Number(hours) + 60 * Number(minutes) + Number(seconds));
  };
}
