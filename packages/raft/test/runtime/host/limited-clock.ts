/**
 * The clock of a process in a container. It runs callbacks in the phases of Node's event loop, is charged CPU time for its work, and
 * stalls whenever it has used its share of a period. There is no garbage collection, so a real host fares somewhat worse.
 */
import type { Micros } from "../../../src/core/index.js";
import { overriding } from "../../../src/runtime/overriding.js";
import type { TimerHandle, Transport, TransportHandler } from "../../../src/runtime/ports.js";
import type { Cancel, Scheduler } from "../../../src/sim/ports/scheduler.js";
import { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";

/** In microseconds, fitted to the CPU time of real hosts in storms of heartbeats and elections. */
export const COST = { loop: 30, turn: 12, payload: 8, event: 15, persist: 80 };
/** The default period of Linux's CPU controller. */
const PERIOD: Micros = 100_000;

type Phase = "timers" | "input" | "immediates";
const NEXT_PHASE = { timers: "input", input: "immediates", immediates: "timers" } as const;

interface Timer {
  isCleared: boolean;
  readonly cancel: Cancel;
}

export class LimitedClock extends VirtualClock {
  readonly #scheduler: Scheduler;
  /** Null while there is no limit. */
  readonly #millicores: () => number | null;
  readonly #queues: Record<Phase, (() => void)[]> = { timers: [], input: [], immediates: [] };
  #phase: Phase = "immediates";
  /** What is left of the current phase, last first. */
  #batch: (() => void)[] = [];
  #isPlanned = false;
  #busyUntil: Micros = 0;
  #periodEnd: Micros;
  #balance: Micros = 0;
  /** The most CPU time that one callback has used. */
  longestStep: Micros = 0;
  #stepCost: Micros = 0;

  /** `offset` keeps the periods of different processes apart. */
  constructor(scheduler: Scheduler, millicores: () => number | null, offset: Micros) {
    super(scheduler);
    this.#scheduler = scheduler;
    this.#millicores = millicores;
    this.#periodEnd = offset % PERIOD;
  }

  override now(): Micros {
    return Math.max(this.#busyUntil, this.#scheduler.now());
  }

  charge(cost: Micros): void {
    const millicores = this.#millicores();
    if (millicores === null) return;
    this.#stepCost += cost;
    let time = this.now();
    for (let left = cost; left > 0;) {
      if (this.#balance === 0) time = Math.max(time, this.#periodEnd);
      if (time >= this.#periodEnd) {
        this.#periodEnd += PERIOD * (1 + Math.floor((time - this.#periodEnd) / PERIOD));
        this.#balance = (PERIOD * millicores) / 1000;
      }
      const used = Math.min(left, this.#balance);
      time += used;
      this.#balance -= used;
      left -= used;
    }
    this.#busyUntil = time;
  }

  /** Charges for the payloads that pass through this transport, and delays them until their work is done. */
  meter(transport: Transport): void {
    const { start, send, flush } = { ...transport };
    transport.flush = () => this.#afterWork(flush);
    transport.send = (...payload) => {
      this.charge(COST.payload);
      return send(...payload);
    };
    transport.start = (handler) => {
      const received: TransportHandler["received"] = (...payload) => {
        this.charge(COST.payload);
        handler.received(...payload);
      };
      start(overriding(handler, { received }));
    };
  }

  /** Runs `effect` once the work that has been charged so far is done. */
  #afterWork(effect: () => void): void {
    this.#scheduler.schedule(this.now() - this.#scheduler.now(), effect);
  }

  override setTimer(at: Micros, callback: () => void): TimerHandle {
    const expire = (): void =>
      this.#enqueue("timers", () => {
        if (!timer.isCleared) callback();
      });
    const timer: Timer = { isCleared: false, cancel: this.#scheduler.schedule(at - this.#scheduler.now(), expire) };
    return { timer };
  }

  override clearTimer(handle: TimerHandle): void {
    const timer = handle.timer as Timer;
    timer.isCleared = true;
    timer.cancel();
  }

  override setImmediate(callback: () => void): void {
    this.#enqueue("immediates", callback);
  }

  override asNode(callback: () => void): void {
    this.#enqueue("input", callback);
  }

  override resume(): void {
    super.resume();
    this.#plan();
  }

  #enqueue(phase: Phase, callback: () => void): void {
    if (!this.isAlive) return;
    this.#queues[phase].push(callback);
    this.#plan();
  }

  #plan(): void {
    if (this.#isPlanned || (this.#batch.length === 0 && Object.values(this.#queues).every(({ length }) => length === 0))) return;
    this.#isPlanned = true;
    this.#afterWork(() => {
      const canRun = this.isAlive && !this.isPaused;
      if (canRun) this.#step();
      this.#isPlanned = false;
      if (canRun) this.#plan();
    });
  }

  #step(): void {
    while (this.#batch.length === 0) {
      this.#phase = NEXT_PHASE[this.#phase];
      if (this.#phase === "timers") this.charge(COST.loop);
      this.#batch = this.#queues[this.#phase].splice(0).reverse();
    }
    this.#stepCost = 0;
    this.#batch.pop()?.();
    this.longestStep = Math.max(this.longestStep, this.#stepCost);
  }
}
