/**
 * Remembers which ticks of a job have been claimed, so that none runs twice.
 *
 * The latest tick alone would do, were it not for clocks that run ahead: after one tick of next year, the job would pause for a
 * year. The record therefore lists the intervals in which the job was active. The ticks between them are known not to have run.
 */
import { hostname } from "node:os";
import type { JobRecord } from "../../protocol/index.js";

type Interval = [first: number, last: number];

/** Ordinary clock skew stays below this. */
export const MAX_SKEW_MS = 60_000;
/** Beyond this, the oldest intervals are merged. That can keep a tick from running, but never repeats one. */
const MAX_INTERVALS = 8;

/**
 * `taken`: the job has reached or passed this tick. `ahead`: it has passed it by more than ordinary skew explains. `ranEarly`: the
 * tick ran while a clock was ahead, and that clock has since been corrected.
 */
export type TickStatus = "free" | "taken" | "ahead" | "ranEarly";

export function statusOf(tick: number, last: JobRecord, now: number): TickStatus {
  const lastTick = Date.parse(last.tick);
  const wasClaimed = intervalsOf(last).some(([first, end]) => first <= tick && tick <= end);
  if (tick > lastTick) return wasClaimed ? "ranEarly" : "free";
  if (lastTick <= now + MAX_SKEW_MS) return "taken";
  // If another machine wrote the record, this clock may be the wrong one. On the same machine, the clock has been set back.
  return !wasClaimed && last.runner.startsWith(`${hostname()} `) ? "free" : "ahead";
}

/** The field `claimed` of the record that follows `last`. */
export function claimedWith(tick: number, last: JobRecord | null): NonNullable<JobRecord["claimed"]> {
  const intervals = last === null ? [] : intervalsOf(last);
  const lastTick = Date.parse(last?.tick ?? "");
  // After a manual run, `nextTick` follows the time of that run instead of the last tick, so it proves no continuity.
  const expected = last?.manualTick === undefined ? Date.parse(last?.nextTick ?? "") : Number.NaN;
  const continues = lastTick <= tick && tick <= expected + MAX_SKEW_MS;
  const current = continues ? intervals.find(([first, end]) => first <= lastTick && lastTick <= end) : undefined;
  if (current === undefined) intervals.push([tick, tick]);
  else current[1] = Math.max(current[1], tick);
  intervals.sort(([a], [b]) => a - b);
  if (intervals.length > MAX_INTERVALS) {
    const oldest = intervals.splice(0, intervals.length - MAX_INTERVALS + 1).flat();
    intervals.unshift([Math.min(...oldest), Math.max(...oldest)]);
  }
  return intervals.map(([first, end]) => [new Date(first).toISOString(), new Date(end).toISOString()]);
}

/** A record of release 0.3.0 lists no intervals, so any tick up to its own may have run. */
function intervalsOf({ claimed, tick }: JobRecord): Interval[] {
  const parse = (each: unknown): Interval =>
    Array.isArray(each) ? [Date.parse(String(each[0])), Date.parse(String(each[1]))] : [Number.NaN, Number.NaN];
  const intervals = Array.isArray(claimed) ? claimed.map(parse) : [];
  if (intervals.length === 0 || !intervals.every(([first, end]) => first <= end)) return [[0, Date.parse(tick)]];
  return intervals;
}
