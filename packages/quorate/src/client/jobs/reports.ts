/** Tells the application about every run that did not succeed, and about ticks that could not run. */
import { JOBS_PREFIX, type JobRecord } from "../../protocol/index.js";
import { messageOf, withNeededPrefix } from "../basics/errors.js";
import type { Log } from "../basics/log.js";
import type { Report } from "./scheduler.js";

/** A hung run blocks every tick, and a job may tick every second. */
const BLOCKED_EVERY_MS = 60_000;

export class JobReports {
  readonly #log: Log;
  readonly #name: string;
  #blockedAt = Number.NEGATIVE_INFINITY;

  constructor(log: Log, name: string) {
    this.#log = log;
    this.#name = name;
  }

  failed(run: JobRecord, error: unknown): void {
    this.#log.failure(`${this.#describe(run)} failed${retryNote(run)}`, error, this.#fieldsOf(run));
  }

  interrupted(run: JobRecord, reason: unknown, hasReturned: boolean): void {
    const remedy = hasReturned ? ". If the function has done all its work, call markFinished() before it returns" : "";
    this.#warnAbout(run, `was interrupted${retryNote(run)}: ${messageOf(reason)}${remedy}`);
  }

  timedOut(run: JobRecord, timeoutMs: number): void {
    this.#warnAbout(run, `has exceeded its timeout of ${timeoutMs} ms: no other run starts until its function has returned`);
  }

  unrecorded(run: JobRecord, error: unknown): void {
    this.#warnAbout(
      run,
      `has ended as ${run.state}, but that cannot be stored, so other processes take it for dead: ${messageOf(error)}`,
    );
  }

  publish(report: Report): void {
    const { record } = report;
    switch (report.type) {
      case "dead":
        return this.#warnAbout(
          record,
          `never recorded its end${retryNote(record)}: its process (${record.runner}) died or lost its lease`,
        );
      case "blocked":
        return this.#delayed(
          report.tick,
          `because the run that ${record.runner} started at ${record.startedAt} is still in progress`,
        );
      case "waiting":
        return this.#delayed(report.tick, `until the retries of its run for ${record.manualTick ?? record.tick} have ended`);
      case "ahead":
        return this.#log.warnOnce(
          `job "${this.#name}" does not run in this process until after ${record.tick}, because ${record.runner} has already run ` +
            `that tick. Check the clocks, and if that runner's clock was wrong, delete the key "${JOBS_PREFIX}${this.#name}"`,
          `skew of job ${this.#name}`,
        );
      case "ranEarly":
        return this.#log.warnOnce(
          `job "${this.#name}" skips ticks from ${new Date(report.tick).toISOString()} on that have already run while a clock was ahead`,
          `early ticks of job ${this.#name}`,
        );
    }
  }

  #delayed(time: number, why: string): void {
    if (performance.now() - this.#blockedAt < BLOCKED_EVERY_MS) return;
    this.#blockedAt = performance.now();
    const tick = new Date(time).toISOString();
    this.#log.warn(`job "${this.#name}" cannot run its tick ${tick}, ${why}`, { job: this.#name, tick });
  }

  cannotStart(error: unknown): void {
    const reason = withNeededPrefix(error, "it", JOBS_PREFIX + this.#name);
    this.#log.warnOnce(`job "${this.#name}" cannot start, still retrying: ${messageOf(reason)}`);
  }

  #warnAbout(run: JobRecord, what: string): void {
    this.#log.warn(`${this.#describe(run)} ${what}`, this.#fieldsOf(run));
  }

  #describe({ tick, manualTick, attempt = 1 }: JobRecord): string {
    const run = `the ${manualTick === undefined ? "run" : "manual run"} of job "${this.#name}" for ${manualTick ?? tick}`;
    return attempt === 1 ? run : `attempt ${attempt} of ${run}`;
  }

  #fieldsOf({ tick, manualTick, attempt = 1 }: JobRecord): object {
    return { job: this.#name, tick: manualTick ?? tick, attempt };
  }
}

function retryNote({ retryAt, attempt = 1 }: JobRecord): string {
  if (retryAt !== undefined) return " and will be retried";
  return attempt === 1 ? "" : " and will not be retried";
}
