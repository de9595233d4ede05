/**
 * The model of one execution of a user's function. The function reaches its argument only through this class, which therefore
 * knows whether it was told to stop, and derives its result from the table in docs/guides/shutdown.md.
 */
import type { Leadership } from "../../../src/client/index.js";
import { type App, codeOf, type Settled, TIMER_SLACK_MS } from "./app.js";
import type { KeyEvent } from "./history.js";

/** What the function holds: a lock, a permit, a leadership or a job's run. */
export interface Tenure {
  readonly kind: "lock" | "semaphore" | "once" | "lead" | "job";
  readonly name: string;
  /** The holder's key is under this prefix, and has this value. */
  readonly prefix: string;
  readonly value: string;
  readonly permits: number;
  /** The function that has made this call. */
  readonly caller?: Execution | undefined;
  readonly runTimeoutMs?: number | undefined;
  /** The `signal` option of `once`, which stops the function without aborting its `signal`. */
  readonly onceSignal?: AbortSignal | undefined;
  /** Whether `job.stop()` was called, or the `signal` option of `schedule` or `lead` was aborted. */
  isStopRequested(): boolean;
}

export type Verdict = "finished" | "failed" | "interrupted" | "timedOut";

export interface End {
  readonly verdict: Verdict;
  readonly settled: Settled<string>;
  /** The reason with which it was first told to stop. */
  readonly firstStop: unknown;
  readonly atMs: number;
  readonly wallMs: number;
  /** The key was gone, so the loss was certain. */
  readonly wasLost: boolean;
  /** A fault or the end of the drain could have caused a loss. */
  readonly mayBeLost: boolean;
  readonly wasClosing: boolean;
  readonly wasStopRequested: boolean;
}

export const TTLS_MS = [2000, 3000];
const CERTAIN_LOSS = { code: "lost" };

export class Execution {
  readonly app: App;
  readonly tenure: Tenure;
  readonly token: number;
  readonly label: string;
  readonly startedAtMs: number;
  readonly startedWallMs: number;
  /** The creation of the holder's key. Undefined if that preceded a restore, across which exclusion is not promised. */
  readonly creation: KeyEvent | undefined;
  end: End | null = null;
  /** The errors of nested calls whose function returned after a stop. They count as that stop. */
  readonly restatedStops = new Set<unknown>();
  readonly #held: Leadership;
  readonly #taken = new Set<AbortSignal>();
  /** The reasons with which the function was told to stop, in order. */
  readonly #stops: unknown[] = [];
  /** Those of them that a later `once` inherits: all but the losses of nested work, which has ended by then. */
  readonly #lastingStops: unknown[] = [];
  #isMarkedFinished = false;

  constructor(app: App, tenure: Tenure, held: Leadership) {
    const { world, history } = app;
    this.app = app;
    this.tenure = tenure;
    this.token = held.token;
    this.label = `${tenure.kind} ${tenure.name} with token ${held.token}`;
    this.startedAtMs = world.nowMs;
    this.startedWallMs = app.process.wallMs;
    this.#held = held;
    this.creation = history.events.findLast(
      ({ key, value, revision, createRevision, epoch }) =>
        key.startsWith(tenure.prefix) &&
        value === tenure.value &&
        revision === held.token &&
        createRevision === revision &&
        epoch === history.epoch,
    );
    world.note(`${this.label} starts`);
    world.require(this.creation !== undefined || history.epoch > 0, `${this.label}: the token is not that of its key`);
    this.#requireExclusion("starts");
  }

  get isTold(): boolean {
    return this.#stops.length > 0;
  }

  get hasLastingStop(): boolean {
    return this.#lastingStops.length > 0;
  }

  take(property: "signal" | "lost"): AbortSignal {
    const signal = this.#held[property];
    if (this.#taken.has(signal)) return signal;
    this.#taken.add(signal);
    this.app.world.note(`${this.label} takes ${property}`);
    const tell = (): void => this.tell(`its ${property}`, signal.reason);
    if (this.isAborted(property)) tell();
    else signal.addEventListener("abort", tell);
    return signal;
  }

  isAborted(property: "signal" | "lost"): boolean {
    const { aborted, reason } = this.take(property);
    if (!aborted) this.#requireExclusion(`finds ${property} not aborted`);
    if (aborted) this.#requireCause(reason);
    else if (property === "signal")
      this.#require(
        !this.#mustCheckThrow() && (!this.tenure.isStopRequested() || this.#mayBeHeldBack()),
        "its signal was not aborted",
      );
    return aborted;
  }

  check(): void {
    try {
      this.#held.check();
    } catch (error) {
      this.#require(
        ["closed", "lost", "timeout"].includes(codeOf(error) ?? ""),
        "check() threw, although the function was merely asked to stop",
      );
      this.tell("check()", error);
      throw error;
    }
    this.#requireExclusion("passes check()");
    this.#require(!this.#mustCheckThrow(), "check() did not throw");
  }

  markFinished(): void {
    this.#isMarkedFinished = true;
    this.#held.markFinished();
  }

  tell(how: string, reason: unknown): void {
    if (this.end !== null) return;
    this.app.world.reach(`told by ${how}`, `(${this.label}, ${codeOf(reason)})`);
    this.#requireCause(reason);
    this.#stops.push(reason);
    if (!how.startsWith("its nested") || codeOf(reason) !== "lost") this.#lastingStops.push(reason);
  }

  /** Must be called in the same turn in which the function returns or throws. */
  finish(settled: Settled<string>): End {
    const { app, tenure } = this;
    const wasLost = this.#isHeld() === false;
    // Reading a signal makes the client look at its clock, which it must also do unprompted.
    if (wasLost && this.#taken.size > 0) this.#stops.push(CERTAIN_LOSS);
    else this.#pollSignals();
    if (app.isDrainOver) this.tell("the end of the drain", { code: "closed" });
    if (tenure.kind === "once" && tenure.caller !== undefined) this.#inheritStops(tenure.caller);
    if (tenure.onceSignal?.aborted === true) {
      app.world.reach("told by its signal option");
      this.#stops.push(tenure.onceSignal.reason);
    }
    const mayBeLost = this.mayBeLost();
    this.#require(mayBeLost || !wasLost, "its key was deleted without any fault");
    this.end = {
      verdict: this.#verdictOn(settled),
      settled,
      firstStop: this.#stops[0],
      atMs: app.world.nowMs,
      wallMs: app.process.wallMs,
      wasLost,
      mayBeLost,
      wasClosing: app.isClosing,
      wasStopRequested: tenure.isStopRequested(),
    };
    app.world.reach(`${tenure.kind} ${this.end.verdict}`, `(token ${this.token}, ${"error" in settled ? "threw" : "returned"})`);
    if (this.end.verdict === "finished" && this.isTold) app.world.reach("finished by markFinished()");
    if (this.end.verdict === "finished" && app.isClosing) app.world.reach(`${tenure.kind} finished during a drain`);
    return this.end;
  }

  /** A signal that is overdue is aborted as it is read, and its listener then tells this function. */
  #pollSignals(): void {
    // oxlint-disable-next-line typescript/no-meaningless-void-operator -- the getter has an effect
    for (const signal of this.#taken) void signal.aborted;
  }

  #inheritStops(caller: Execution): void {
    caller.#pollSignals();
    if (caller.hasLastingStop) this.app.world.reach("told by its enclosing function");
    this.#stops.push(...caller.#lastingStops);
  }

  #verdictOn(settled: Settled<string>): Verdict {
    const stopped = this.tenure.kind === "job" && codeOf(this.#stops[0]) === "timeout" ? "timedOut" : "interrupted";
    if ("result" in settled) return this.isTold && !this.#isMarkedFinished ? stopped : "finished";
    return this.isTold && this.#isCausedByStop(settled.error) ? stopped : "failed";
  }

  #isCausedByStop(error: unknown): boolean {
    if (!(error instanceof Error)) return false;
    const isStop = this.#stops.includes(error) || codeOf(error) === "closed" || error.name === "AbortError";
    return isStop || this.restatedStops.has(error) || this.#isCausedByStop(error.cause);
  }

  /** Undefined after a restore. */
  #isHeld(): boolean | undefined {
    const { creation, tenure } = this;
    const { history } = this.app;
    if (creation?.epoch !== history.epoch) return undefined;
    const holders = history.queue(tenure.prefix).slice(0, tenure.permits);
    return holders.some(({ key, createRevision }) => key === creation.key && createRevision === creation.revision);
  }

  #requireExclusion(what: string): void {
    this.#require(this.#isHeld() !== false, `it ${what}, although it is not the holder`);
  }

  /** A fault before the function's start counts too, because it may have shortened the lease. */
  mayBeLost(): boolean {
    return this.app.isDrainOver || !this.app.hasBeenHealthyFor(this.#ageMs + Math.max(...TTLS_MS));
  }

  /** Other work goes on during the grace periods of `once` functions. One that starts inside another can double the delay. */
  #mayBeHeldBack(): boolean {
    const { app, tenure } = this;
    const sinceMs = app.world.nowMs - app.closedAtMs;
    const isGraceOver = sinceMs > app.drainTimeoutMs + TIMER_SLACK_MS && app.hasBeenHealthyFor(sinceMs);
    return app.isClosing && tenure.kind !== "once" && app.runningOnces > 0 && !isGraceOver;
  }

  #mustCheckThrow(): boolean {
    const { runTimeoutMs = Number.POSITIVE_INFINITY } = this.tenure;
    const mustKnowOfClose = this.app.isClosing && !this.#mayBeHeldBack();
    return mustKnowOfClose || (this.#ageMs > runTimeoutMs + TIMER_SLACK_MS && this.app.hasBeenHealthyFor(this.#ageMs));
  }

  #requireCause(reason: unknown): void {
    const causes: Record<string, boolean> = {
      closed: this.app.isClosing,
      lost: this.mayBeLost(),
      timeout: this.#ageMs + TIMER_SLACK_MS >= (this.tenure.runTimeoutMs ?? Number.POSITIVE_INFINITY),
    };
    this.#require(
      causes[codeOf(reason) ?? ""] ?? this.tenure.isStopRequested(),
      `it was stopped without cause: ${codeOf(reason)}`,
    );
  }

  get #ageMs(): number {
    return this.app.world.nowMs - this.startedAtMs;
  }

  #require(holds: boolean, complaint: string): void {
    this.app.world.require(holds, `${this.label}: ${complaint}`);
  }
}
