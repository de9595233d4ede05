/** The ticks of a cron pattern, as milliseconds since the epoch. */
import { describeValue, invalid, messageOf } from "../basics/errors.js";

export interface Pattern {
  readonly cron: string;
  readonly timeZone: string;
}

export interface Ticks extends Pattern {
  /** The first tick after this time, or null if there is none. */
  after(time: number): number | null;
  /** The ticks of a stored pattern, or null if it comes from a release that accepts more. */
  withPattern(pattern: Pattern): Ticks | null;
}

export function isSamePattern(a: Pattern, b: Pattern): boolean {
  return a.cron === b.cron && a.timeZone === b.timeZone;
}

let library: Promise<typeof import("croner")> | undefined;

/** Loads the cron library on first use, so that other programs do not pay for it. */
export async function parseTicks(cron: string, timeZone: string, now = Date.now()): Promise<Ticks> {
  const example = 'write five fields, like "0 3 * * *", or six to start with seconds';
  // The library would read a string with a colon as a single date.
  if (typeof cron !== "string" || cron.includes(":")) throw invalid(`the cron pattern is ${describeValue(cron)}: ${example}`);
  try {
    new Intl.DateTimeFormat("en", { timeZone }).format();
  } catch {
    throw invalid(`timeZone is ${describeValue(timeZone)}: pass an IANA name, like "Europe/Berlin"`);
  }
  library ??= import("croner");
  const { Cron, CronPattern } = await library;
  const ticksOf = (given: Pattern): Ticks => {
    // By default, the library treats a list of times as an interval, and skips or repeats those times when the clocks change.
    const fixedTimeRule = "no-wildcard";
    const afterIn = (zone: { readonly timezone: string } | { readonly utcOffset: 0 }): After => {
      const pattern = new Cron(given.cron, { ...zone, fixedTimeRule });
      return (time) => pattern.nextRun(new Date(time))?.getTime() ?? null;
    };
    const zoned = afterIn({ timezone: given.timeZone });
    const maySkip = given.timeZone !== "UTC" && new CronPattern(given.cron, undefined, { fixedTimeRule }).isFixedTime;
    const after = maySkip ? withSkippedTimes(zoned, afterIn({ utcOffset: 0 }), offsetsIn(given.timeZone)) : zoned;
    // The library checks the time zone on first use.
    after(now);
    return { cron: given.cron, timeZone: given.timeZone, after, withPattern };
  };
  const withPattern = (stored: Pattern): Ticks | null => {
    try {
      return ticksOf(stored);
    } catch {
      return null;
    }
  };
  let ticks: Ticks;
  try {
    ticks = ticksOf({ cron, timeZone });
  } catch (error) {
    throw invalid(`the cron pattern is "${cron}": ${example} (${messageOf(error).replace(/^CronPattern: /, "")})`);
  }
  if (ticks.after(now) === null)
    throw invalid(`the cron pattern is "${cron}", which matches no future date: check its day and month`);
  return ticks;
}

type After = Ticks["after"];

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
      for (let early = match - later; change - early > 1; ) {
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

/**
 * The latest tick that is not after `now`, given that `due` is such a tick. It bisects, because a process may have slept through
 * millions of ticks.
 */
export function latestTick(ticks: Ticks, due: number, now: number): number {
  let latest = due;
  for (let end = now; end - latest >= 1000; ) {
    const middle = Math.floor((latest + end) / 2);
    const next = ticks.after(middle);
    if (next !== null && next <= end) latest = next;
    else end = middle;
  }
  return latest;
}
