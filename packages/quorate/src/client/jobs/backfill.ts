/** `store.backfillJob`: one manual run for each tick of a period, in order. */
import { isInForce, type StoredJob, whyJobDidNotStart } from "../../protocol/index.js";
import { invalid, isRefusal, StoreError } from "../basics/errors.js";
import type { RequestOptions } from "../calls/calls.js";
import { withOutcome } from "../calls/outcomes.js";
import type { JobContext } from "./context.js";
import { parseTicks } from "./cron.js";
import { readJob } from "./records.js";
import { runJob } from "./request.js";
import type { JobAttempt } from "./status.js";

/** Options of `store.backfillJob`. `timeoutMs` limits the wait for each run to start. */
export interface BackfillJobOptions extends RequestOptions {
  /** The start of the period. A tick at exactly this time is included. */
  readonly from: Date;
  /** The end of the period, which is included too. Default: the current time. Later ticks never run. */
  readonly to?: Date | undefined;
  /** Called with the last attempt of each run, as soon as it has ended. */
  readonly onRun?: ((run: JobAttempt) => unknown) | undefined;
}

/** A mistyped year would otherwise start millions of runs. */
const MAX_TICKS = 1000;
const BUSY_RETRY_MS = 250;

export async function backfillJob(context: JobContext, name: string, given: BackfillJobOptions): Promise<JobAttempt[]> {
  const { calls } = context;
  const { signal, timeoutMs, onRun } = given;
  if (given.from === undefined) throw invalid("from is undefined: pass the Date at which the period starts");
  const runs: JobAttempt[] = [];
  let ticks = await ticksOf(context, name, given);
  for (let next = ticks[0]; next !== undefined; next = ticks[0]) {
    // The retry must not be repeated if it has succeeded since this read, so its request holds only for the record that was read.
    const read = runs.length === 0 ? await readJob(calls, name, false, { signal, timeoutMs }) : null;
    const held = heldRetryOf(read?.job ?? null);
    const tick = held ?? next;
    const asOf = held === null ? undefined : read?.header.revision;
    const run = await runJob(context, name, { signal, timeoutMs, tick, wait: true }, asOf).catch((error: unknown) => {
      if (isRefusal(error) && error.retry === "now") return null;
      throw runs.length === 0 ? error : withOutcome(error, "unknown");
    });
    if (run === null) {
      await calls.pause(BUSY_RETRY_MS, signal);
      continue;
    }
    runs.push(run);
    ticks = ticks.filter((each) => each.getTime() !== tick.getTime());
    await onRun?.(run);
    // A later success would make the job look up to date.
    if (run.state !== "succeeded") break;
  }
  return runs;
}

async function ticksOf({ calls, presence }: JobContext, name: string, options: BackfillJobOptions): Promise<Date[]> {
  const now = calls.clock.wallMs();
  const [from, to] = [options.from.toISOString(), (options.to ?? new Date(now)).toISOString()];
  await presence.untilAnnounced(options);
  const { job } = await readJob(calls, name, false, options);
  if (job === null) throw new StoreError("refused", whyJobDidNotStart(name, job));
  const pattern = await parseTicks(job.cron, job.timeZone, 0);
  const end = Math.min(Date.parse(to), now);
  const ticks: Date[] = [];
  for (let tick = pattern.after(Date.parse(from) - 1); tick !== null && tick <= end; tick = pattern.after(tick)) {
    if (ticks.length === MAX_TICKS)
      throw invalid(`job "${name}" has more than ${MAX_TICKS} ticks from ${from} to ${to}: backfill a shorter period`);
    ticks.push(new Date(tick));
  }
  if (ticks.length > 0) return ticks;
  const schedule = `"${job.cron}" in ${job.timeZone}`;
  throw invalid(`job "${name}" has no past tick from ${from} to ${to}: choose a period in which ${schedule} matches`);
}

/**
 * The tick of a retry that a pause holds back, or null. No other tick can run while a retry is pending. The backfill waits for the
 * retries of an active job, but those of a paused job start only on request.
 */
function heldRetryOf(job: StoredJob | null): Date | null {
  if (job === null || job.record === null || job.retryAt === null || !isInForce(job.pause)) return null;
  return new Date(job.record.manualTick ?? job.record.tick);
}
