/**
 * Gives each simulated process its own timers, clocks, randomness, identity and network, so that the product runs unmodified.
 * Between the steps of the simulation, every replacement calls the original.
 */
import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import crypto from "node:crypto";
import http2 from "node:http2";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import timers from "node:timers";
import timerPromises from "node:timers/promises";
import type { SimulatedProcess, World } from "./world.js";

type Callback = (...args: unknown[]) => void;
type Replacement = (owner: SimulatedProcess, ...args: never[]) => unknown;

class VirtualTimer {
  readonly #owner: SimulatedProcess;
  /** Carries the stores of AsyncLocalStorage to the callback, as a real timer does. */
  readonly #context = new AsyncResource("VirtualTimer");
  readonly #callback: () => void;
  readonly #micros: number;
  readonly #repeats: boolean;
  #handle: ReturnType<SimulatedProcess["setTimer"]> | null = null;

  constructor(owner: SimulatedProcess, callback: () => void, micros: number, repeats = false) {
    this.#owner = owner;
    this.#callback = callback;
    this.#micros = micros;
    this.#repeats = repeats;
    this.refresh();
  }

  refresh(): this {
    this.clear();
    this.#handle = this.#owner.setTimer(this.#owner.now() + this.#micros, () => {
      if (this.#repeats) this.refresh();
      this.#context.runInAsyncScope(this.#callback);
    });
    return this;
  }

  clear(): void {
    if (this.#handle !== null) this.#owner.clearTimer(this.#handle);
  }

  /** A simulated process lives until it is killed, so references have no effect. */
  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

/** Node.js truncates a delay, and replaces one that is out of range by a millisecond. */
function microsOf(ms = 1): number {
  return 1000 * (ms >= 1 && ms < 2 ** 31 ? Math.trunc(ms) : 1);
}

function wait(owner: SimulatedProcess, micros: number, value: unknown, signal: AbortSignal | undefined): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      timer.clear();
      reject(Object.assign(new Error("The operation was aborted", { cause: signal?.reason }), { name: "AbortError" }));
    };
    const fire = (): void => {
      signal?.removeEventListener("abort", abort);
      resolve(value);
    };
    const timer = new VirtualTimer(owner, fire, micros);
    if (signal?.aborted === true) abort();
    else signal?.addEventListener("abort", abort, { once: true });
  });
}

const clear = (_: SimulatedProcess, timer: VirtualTimer | null | undefined): void => timer?.clear();

const TIMERS: Record<string, Replacement> = {
  setTimeout: (owner, callback: Callback, ms: number, ...args) => new VirtualTimer(owner, () => callback(...args), microsOf(ms)),
  setInterval: (owner, callback: Callback, ms: number) => new VirtualTimer(owner, callback, microsOf(ms), true),
  setImmediate: (owner, callback: Callback, ...args) => new VirtualTimer(owner, () => callback(...args), 0),
  clearTimeout: clear,
  clearInterval: clear,
  clearImmediate: clear,
};

const TIMER_PROMISES: Record<string, Replacement> = {
  setTimeout: (owner, ms: number, value, options?: { signal?: AbortSignal }) => wait(owner, microsOf(ms), value, options?.signal),
  setImmediate: (owner, value, options?: { signal?: AbortSignal }) => wait(owner, 0, value, options?.signal),
};

function replacementsFor({ random }: World): [target: object, Record<string, Replacement>][] {
  const fraction = (): number => ((random.nextUint32() >>> 11) * 2 ** 32 + random.nextUint32()) / 2 ** 53;
  const randomBytes = (size: number): Buffer => Buffer.from(Array.from({ length: size }, () => random.below(256)));
  const randomness: Record<string, Replacement> = {
    randomBytes: (_, size: number) => randomBytes(size),
    randomInt: (_, low: number, high: number) => low + Math.floor(fraction() * (high - low)),
    randomUUID: () => randomBytes(16).toString("hex"),
  };
  return [
    [globalThis, TIMERS],
    [timers, TIMERS],
    [timerPromises, TIMER_PROMISES],
    [performance, { now: (owner) => owner.now() / 1000 }],
    [Date, { now: (owner) => owner.wallMs }],
    [Math, { random: fraction }],
    [crypto, randomness],
    [os, { hostname: (owner) => owner.host.name }],
    // The socket of connection.ts is its own session.
    [http2, { connect: (_, _url, options: { createConnection(): unknown }) => options.createConnection() }],
  ];
}

/** Installs the replacements until the result is disposed of. */
export function virtualizeGlobals(world: World): Disposable {
  const undo: (() => void)[] = [];
  const redefine = (target: object, name: string, descriptor: PropertyDescriptor): void => {
    const before = Object.getOwnPropertyDescriptor(target, name);
    Object.defineProperty(target, name, { ...descriptor, configurable: true });
    undo.push(() => (before === undefined ? Reflect.deleteProperty(target, name) : Object.defineProperty(target, name, before)));
  };
  for (const [target, replacements] of replacementsFor(world))
    for (const [name, replacement] of Object.entries(replacements)) {
      const original = Reflect.get(target, name) as Callback;
      const value = (...args: never[]): unknown => {
        if (world.current === null) return original.apply(target, args);
        world.noteActivity();
        return replacement(world.current, ...args);
      };
      redefine(target, name, { value });
    }
  const { pid } = process;
  redefine(process, "pid", { get: () => world.current?.pid ?? pid });

  // A killed process leaves its AsyncLocalStorage enabled, which would slow down every promise of every later run.
  const storages = new Set<AsyncLocalStorage<unknown>>();
  const originalRun = Reflect.get(AsyncLocalStorage.prototype, "run") as Callback;
  function run(this: AsyncLocalStorage<unknown>, ...args: unknown[]): unknown {
    if (world.current !== null) storages.add(this);
    return originalRun.apply(this, args);
  }
  redefine(AsyncLocalStorage.prototype, "run", { value: run });

  // Named imports of a built-in module are copies, until they are synchronized.
  syncBuiltinESMExports();
  return {
    [Symbol.dispose]() {
      for (const each of undo.reverse()) each();
      syncBuiltinESMExports();
      for (const storage of storages) storage.disable();
    },
  };
}
