/** The ticks of a cron pattern, as milliseconds since the epoch. */
import { detached } from "@quorate/raft/internal";
import { loadCronParser } from "../../cron/index.js";
import type { JobPattern } from "../../protocol/index.js";
import { describeValue, invalid, messageOf } from "../basics/errors.js";

export interface Ticks extends JobPattern {
  /** The first tick after this time, or null if there is none. */
  after(time: number): number | null;
  /** The ticks of a stored pattern, or null if it comes from a release that accepts more. */
  withPattern(pattern: JobPattern): Ticks | null;
}

export function isSamePattern(a: JobPattern, b: JobPattern): boolean {
  return a.cron === b.cron && a.timeZone === b.timeZone;
}

export async function parseTicks(cron: string, timeZone: string, now = Date.now()): Promise<Ticks> {
  const example = 'write five fields, like "0 3 * * *", or six to start with seconds';
  // The library would read a string with a colon as a single date.
  if (typeof cron !== "string" || cron.includes(":")) throw invalid(`the cron pattern is ${describeValue(cron)}: ${example}`);
  const parse = await detached(loadCronParser);
  const ticksOf = (given: JobPattern): Ticks => {
    const after = parse(given);
    // The library checks the time zone on first use.
    after(now);
    return { cron: given.cron, timeZone: given.timeZone, after, withPattern };
  };
  const withPattern = (stored: JobPattern): Ticks | null => {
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

/**
 * The latest tick that is not after `now`, given that `due` is such a tick. It bisects, because a process may have slept through
 * millions of ticks.
 */
export function latestTick(ticks: Ticks, due: number, now: number): number {
  let latest = due;
  for (let end = now; end - latest >= 1000;) {
    const middle = Math.floor((latest + end) / 2);
    const next = ticks.after(middle);
    if (next !== null && next <= end) latest = next;
    else end = middle;
  }
  return latest;
}
