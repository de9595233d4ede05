/** Tells the application about every run that did not succeed, and about ticks that could not run. */
import { JOBS_PREFIX, type JobRecord } from "../../../protocol/index.js";
import { messageOf, withNeededPrefix } from "../../errors.js";
import type { Log } from "../../log.js";
import { idOf } from "./records.js";

/** A hung run blocks every tick, and a job may tick every second. */
const BLOCKED_EVERY_MS = 60_000;

export class JobReports {
  readonly #log: Log;
  readonly #name: string;
  #blockedAt = Number.NEGATIVE_INFINITY;
  #lastDead = "";

  constructor(log: Log, name: string) {
    this.#log = log;
    this.#name = name;
  }

  failed({ tick }: JobRecord, error: unknown): void {
    this.#log.failure(`the run of job "${this.#name}" for ${tick} failed`, error, { job: this.#name, tick });
  }

  interrupted({ tick }: JobRecord, reason: unknown): void {
    this.#warn(tick, `the run of job "${this.#name}" for ${tick} was interrupted: ${messageOf(reason)}`);
  }

  dead(run: JobRecord): void {
    if (this.#lastDead === idOf(run)) return;
    this.#lastDead = idOf(run);
    const why = `its process (${run.runner}) died or lost its lease`;
    this.#warn(run.tick, `the run of job "${this.#name}" for ${run.tick} never recorded its end: ${why}`);
  }

  blocked(time: number, run: JobRecord): void {
    if (performance.now() - this.#blockedAt < BLOCKED_EVERY_MS) return;
    this.#blockedAt = performance.now();
    const tick = new Date(time).toISOString();
    const why = `the run that ${run.runner} started at ${run.startedAt} is still in progress`;
    this.#warn(tick, `job "${this.#name}" cannot run its tick ${tick}, because ${why}`);
  }

  ahead(last: JobRecord): void {
    this.#log.warnOnce(
      `job "${this.#name}" does not run in this process until after ${last.tick}, because ${last.runner} has already run that ` +
        `tick. Check the clocks, and if that runner's clock was wrong, delete the key "${JOBS_PREFIX}${this.#name}"`,
      `skew of job ${this.#name}`,
    );
  }

  ranEarly(time: number): void {
    this.#log.warnOnce(
      `job "${this.#name}" skips ticks from ${new Date(time).toISOString()} on that have already run while a clock was ahead`,
      `early ticks of job ${this.#name}`,
    );
  }

  cannotStart(error: unknown): void {
    const reason = withNeededPrefix(error, "it", JOBS_PREFIX + this.#name);
    this.#log.warnOnce(`job "${this.#name}" cannot start, still retrying: ${messageOf(reason)}`);
  }

  scheduledTwice(hasSamePattern: boolean): void {
    const effect = hasSamePattern ? "only the newest function runs" : "both patterns run, each with its own function";
    const message = `job "${this.#name}" is already scheduled on this store, so ${effect}: stop the old job first, or use another name`;
    this.#log.warn(message, { job: this.#name });
  }

  #warn(tick: string, message: string): void {
    this.#log.warn(message, { job: this.#name, tick });
  }
}
