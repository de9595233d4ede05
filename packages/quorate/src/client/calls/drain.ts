/**
 * The first phase of closing a store. It admits no new work, asks running work to stop, and waits for it. Meanwhile, calls are
 * served and leases are renewed, so that the work can save its progress and no other process takes over before it has ended.
 */
import type { Clock } from "../basics/clock.js";
import { StoreError } from "../basics/errors.js";
import type { Log } from "../basics/log.js";
import { createController, type Linked, link } from "../basics/signals.js";

const DEFAULT_DRAIN_MS = 10_000;
const MAX_NAMED = 10;
const CLOSING = "the store is closing";

/** Decides when the drain refuses a call, or ends one that is waiting. */
export interface Admission {
  isOver(): boolean;
  /** Throws if it is over. Call it before starting new work. */
  check(): void;
  /** A signal that is aborted when it is over, or with any of these. */
  link(...signals: readonly (AbortSignal | undefined)[]): Linked;
}

/** As an `Admission`, it is over as soon as the store starts to close. */
export class Drain implements Admission {
  readonly #begun = createController();
  readonly #running = new Set<{ readonly label: string }>();
  readonly #log: Log;
  readonly #timeoutMs: number | null;
  readonly #postponements = new Set<Disposable>();
  #onIdle = (): void => undefined;
  #restartTimer = (): void => undefined;

  constructor(log: Log, timeoutMs: number | null = null) {
    this.#log = log;
    this.#timeoutMs = timeoutMs;
  }

  /** Whether the application has set `drainTimeoutMs`, and so expects `close` to wait for it. */
  get isConfigured(): boolean {
    return this.#timeoutMs !== null;
  }

  get timeoutMs(): number {
    return this.#timeoutMs ?? DEFAULT_DRAIN_MS;
  }

  /** Aborted when the store starts to close. */
  get signal(): AbortSignal {
    return this.#begun.signal;
  }

  isOver(): boolean {
    return this.signal.aborted;
  }

  link(...signals: readonly (AbortSignal | undefined)[]): Linked {
    return link(...signals, this.signal);
  }

  check(): void {
    if (this.signal.aborted) throw new StoreError("closed", CLOSING);
  }

  /** Makes the drain wait until the result is disposed of. `label` names the work in messages. */
  enter(label: string): Disposable {
    const work = { label };
    this.#running.add(work);
    return {
      [Symbol.dispose]: () => {
        this.#running.delete(work);
        if (this.#running.size === 0) this.#onIdle();
      },
    };
  }

  /** The timeout starts only when the result is disposed of, because some work does not learn of the drain before then. */
  postpone(): Disposable {
    const postponement = {
      [Symbol.dispose]: () => {
        if (this.#postponements.delete(postponement)) this.#restartTimer();
      },
    };
    this.#postponements.add(postponement);
    this.#restartTimer();
    return postponement;
  }

  begin(): void {
    // The error interrupts the work at an unknown point.
    this.#begun.abort(new StoreError("closed", CLOSING, { outcome: "unknown" }));
  }

  /** Resolves when all work has ended, or with a warning after the timeout. */
  async finish(clock: Clock): Promise<void> {
    if (this.#running.size === 0) return;
    const { timeoutMs } = this;
    this.#log.logger?.info({}, `${CLOSING}, and waits up to ${timeoutMs} ms for ${this.#describeRunning()}`);
    let cancelTimer = (): void => undefined;
    const isInTime = await new Promise<boolean>((resolve) => {
      this.#onIdle = () => resolve(true);
      this.#restartTimer = () => {
        cancelTimer();
        if (this.#postponements.size === 0) cancelTimer = clock.setTimer(timeoutMs, () => resolve(false), { mayBeEarly: true });
      };
      this.#restartTimer();
    });
    this.#restartTimer = () => undefined;
    cancelTimer();
    if (isInTime) return;
    this.#log.warn(
      `close() stopped waiting for ${this.#describeRunning()} after ${timeoutMs} ms, so another process may take over while ` +
        "that work is still running. Return or release the lock when the signal is aborted, or raise drainTimeoutMs. " +
        "Code that holds a lock must not await close(), because it would wait for itself",
    );
  }

  #describeRunning(): string {
    const labels = [...new Set(Array.from(this.#running, ({ label }) => label))];
    const more = labels.length > MAX_NAMED ? ` and ${labels.length - MAX_NAMED} more` : "";
    return labels.slice(0, MAX_NAMED).join(", ") + more;
  }
}
