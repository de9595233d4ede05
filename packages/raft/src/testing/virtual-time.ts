/**
 * Runs the simulator's scheduler underneath a test's promises, by three rules:
 *
 * 1. Time passes only while a call or a subscription is pending.
 * 2. Each step gets a turn of the event loop. Everything that a step resolves has therefore run before the next step, so the order
 *    of events does not depend on real time.
 * 3. Unless the test itself and every running event handler wait for a call, time passes no faster than real time. They may be
 *    waiting for real I/O then, and must not find that hours have gone by.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { performance } from "node:perf_hooks";
import timers from "node:timers";
import type { Activity, Timing } from "../machine/api/timing.js";
import { atTime } from "../machine/testing/clock.js";
import { detached } from "../platform/process/async-context.js";
import { asError } from "../runtime/task.js";
import type { SeededRandom } from "../sim/ports/random.js";
import { Scheduler } from "../sim/ports/scheduler.js";

// Saved before a test can install fake timers.
const { setImmediate: realTurn } = timers.promises;
const { setTimeout: setRealTimer, clearTimeout: clearRealTimer } = timers;
const realNow = performance.now.bind(performance);
/** Below the default timeout of Vitest and Jest. */
const STALL_MS = 2000;
/** Even a local read takes this long, or a loop that polls with it would never see a change. */
export const MIN_CALL_MS = 1;

/** Identifies the event handler that makes a call. */
const currentHandler = new AsyncLocalStorage<unknown>();

export class VirtualTime implements Timing {
  readonly scheduler = new Scheduler();
  /** The date at time 0, in milliseconds since 1970. */
  epoch: number;
  /** Called when time has been paused for so long that the test may be stuck. */
  onStall = (): void => undefined;
  /** Whether a test that has only subscriptions, and has made no call for this long, has probably failed before it closed them. */
  isAbandoned = (_idleMs: number): boolean => false;
  /** The end of the latest call other than a local read, which a watch makes by itself. */
  #calledAt = 0;
  #pause: NodeJS.Timeout | undefined;
  #stall: NodeJS.Timeout | undefined;
  readonly #random: SeededRandom;
  readonly #failed: (error: Error) => void;
  /** Each activity, with the handler that has begun it. */
  readonly #pending: Record<Activity, Map<unknown, unknown>> = { call: new Map(), subscription: new Map(), handler: new Map() };
  readonly #afterStep: (() => void)[] = [];
  #isRunning = false;

  /** `failed` receives whatever a step throws. */
  constructor(epoch: number, random: SeededRandom, failed: (error: Error) => void) {
    this.epoch = epoch;
    this.#random = random;
    this.#failed = failed;
  }

  get date(): number {
    return this.epoch + Math.floor(this.now());
  }

  get runningHandlers(): number {
    return this.#pending.handler.size;
  }

  now(): number {
    return this.scheduler.now() / 1000;
  }

  random(): number {
    return this.#random.nextUint32() / 2 ** 32;
  }

  nextTurn(): Promise<void> {
    return this.sleep(0);
  }

  nextStep(): Promise<void> {
    return new Promise((resolve) => this.#afterStep.push(resolve));
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.setTimer(ms, resolve));
  }

  setTimer(ms: number, callback: () => void): () => void {
    // The callback can reach the user's code, which must see the real `Date`, so it runs after the step.
    return this.scheduler.schedule(ms * 1000, () => this.#afterStep.unshift(callback));
  }

  begin(activity: Activity): () => void {
    const start = this.scheduler.now();
    const end = (): void => {
      this.#pending[activity].delete(end);
      if (activity === "call" && this.scheduler.now() - start > MIN_CALL_MS * 1000) this.#calledAt = this.now();
    };
    this.#pause?.ref();
    this.#pending[activity].set(end, currentHandler.getStore());
    if (!this.#isRunning) void detached(() => this.#run());
    return end;
  }

  asHandler<Result>(activity: unknown, body: () => Result): Result {
    return currentHandler.run(activity, body);
  }

  /** Rule 3. */
  get #isPaced(): boolean {
    const { call, handler } = this.#pending;
    if (handler.size === 0) return call.size === 0;
    const callers = new Set(call.values());
    return handler.keys().some((each) => !callers.delete(each)) || callers.size === 0;
  }

  async #run(): Promise<void> {
    const { call, subscription } = this.#pending;
    this.#isRunning = true;
    clearRealTimer(this.#stall);
    // How far time may pass under rule 3.
    let horizon = this.scheduler.now();
    for (await realTurn(); call.size + subscription.size > 0; await realTurn()) {
      const next = this.scheduler.nextAt;
      const isPaced = this.#isPaced;
      if (next === null || (isPaced && next > horizon)) {
        const start = realNow();
        await new Promise((resolve) => {
          this.#pause = setRealTimer(resolve, 1);
          if (call.size === 0 && this.isAbandoned(this.now() - this.#calledAt)) this.#pause.unref();
        });
        horizon += 1000 * (realNow() - start);
      } else {
        if (!isPaced) horizon = next;
        this.#step(next);
      }
    }
    this.#isRunning = false;
    this.#stall = setRealTimer(() => this.onStall(), STALL_MS).unref();
  }

  #step(at: number): void {
    try {
      atTime(this.epoch + Math.floor(at / 1000), () => this.scheduler.step());
    } catch (error) {
      this.#failed(asError(error));
    }
    for (const callback of this.#afterStep.splice(0)) callback();
  }
}
