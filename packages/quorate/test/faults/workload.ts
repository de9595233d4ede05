/** The state that the actors of one seed share: its keys, its phase and its records. */
import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { SeededRandom } from "@quorate/raft/sim";
import { StoreError } from "quorate";
import type { Records, Result } from "./records.js";

/** The value of the last change that watchers wait for. */
export const END = "end";

export type Settled<T> =
  | { readonly result: "resolved"; readonly value: T; readonly message?: undefined }
  | { readonly result: Exclude<Result, "resolved">; readonly value?: undefined; readonly message: string };

/** Turns a StoreError into a result. Any other error propagates and fails the seed. */
export async function settle<T>(call: Promise<T>): Promise<Settled<T>> {
  try {
    return { result: "resolved", value: await call };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return { result: error.outcome, message: `${error.code}: ${error.message}` };
  }
}

export class Workload {
  readonly records: Records = {
    writes: [],
    lockCalls: [],
    tenures: [],
    watches: [],
    recipes: { increments: [], ticks: [], onces: [], leaders: [], views: [] },
  };
  readonly violations: string[] = [];
  /** All keys of this seed are below this prefix. */
  readonly root: string;
  /** Contains the data and the locks, but not the bulk writes. */
  readonly watched: string;
  readonly data: string;
  /** The key of the single-key watch, to which `END` is written. It sorts last, so `END` never interrupts a listing. */
  readonly hotKey: string;
  /** The highest revision that a write has returned. */
  acknowledged = 0;
  /** Set when the seed is torn down, so that actors that have made no progress stop trying. */
  isAbandoned = false;
  readonly #seed: number;
  readonly #recovery = new AbortController();
  /** The names of the running actors. */
  readonly #running = new Set<string>();
  #actors = 0;
  #ticks = 0;

  constructor(seed: number) {
    setMaxListeners(0, this.#recovery.signal);
    this.#seed = seed;
    this.root = `seed-${seed}/`;
    this.watched = `${this.root}watched/`;
    this.data = `${this.watched}data/`;
    this.hotKey = `${this.data}~hot`;
  }

  get running(): readonly string[] {
    return [...this.#running];
  }

  /** Aborted when the faults stop. */
  get recovery(): AbortSignal {
    return this.#recovery.signal;
  }

  get isRecovering(): boolean {
    return this.#recovery.signal.aborted;
  }

  beginRecovery(): void {
    this.#recovery.abort();
  }

  /** A logical clock. All clients run in this process, so it orders their events exactly, whatever the machine's load. */
  tick(): number {
    return ++this.#ticks;
  }

  /** Think time, which is cut short when the faults stop. */
  async think(ms: number): Promise<void> {
    if (!this.isRecovering) await sleep(ms, undefined, { signal: this.#recovery.signal }).catch(() => undefined);
  }

  /** Each actor has its own random stream, so its choices do not depend on how actors interleave. */
  spawn(name: string, actor: (random: SeededRandom) => Promise<unknown>): void {
    this.#running.add(name);
    void actor(new SeededRandom(this.#seed, ++this.#actors))
      .catch((error: unknown) => this.violations.push(`${name} failed: ${describeError(error)}`))
      .finally(() => this.#running.delete(name));
  }

  /** Repeats an operation while the faults last, and afterwards until it has succeeded once. */
  async repeat(operation: () => Promise<boolean>, thinkMs: () => number): Promise<void> {
    while (!this.isAbandoned) {
      const isFinal = this.isRecovering;
      if ((await operation()) && isFinal) return;
      await (isFinal ? sleep(thinkMs()) : this.think(thinkMs()));
    }
  }
}

export function describeError(error: unknown): string {
  if (error instanceof StoreError) return `StoreError ${error.code}: ${error.message}`;
  if (!(error instanceof Error)) return String(error);
  return `${"code" in error ? `${String(error.code)} ` : ""}${error.stack}`;
}
