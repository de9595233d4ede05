/**
 * Replaces the global clocks and sources of randomness, so that the seed also determines what versioned commands and migrations
 * read from them. Outside `within`, every replacement calls the original.
 *
 * Node.js modules are looked up at run time, because the simulator also runs in browsers.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: this file replaces them
import type { SeededRandom } from "./random.js";

/** What the code of one simulated process sees. */
export interface Surroundings {
  /** Milliseconds since 1970. */
  readonly wallMs: () => number;
  readonly monotonicMs: () => number;
  readonly random: SeededRandom;
}

interface Platform {
  readonly performance?: object;
  readonly crypto?: object;
  readonly process?: { readonly getBuiltinModule?: (name: string) => object };
}

type Original = (...args: unknown[]) => unknown;
/** Computes a result from the process's surroundings. `real` is what the original returned for the same arguments. */
type Simulated = (surroundings: Surroundings, real: unknown, args: readonly unknown[]) => unknown;

let current: Surroundings | null = null;

/** Runs `body` as code of a simulated process. Has no effect outside `withControlledGlobals`. */
export function within<T>(surroundings: Surroundings | null, body: () => T): T {
  const outer = current;
  current = surroundings;
  try {
    return body();
  } finally {
    current = outer;
  }
}

/** Installs the replacements while `body` runs. That is too slow to do for each command, so it is done once for a whole run. */
export function withControlledGlobals<T>(body: () => T): T {
  const { performance, crypto, process } = globalThis as Platform;
  const nodeCrypto = process?.getBuiltinModule?.("node:crypto");
  const nodeModule = process?.getBuiltinModule?.("node:module") as { syncBuiltinESMExports(): void } | undefined;
  const restores = [
    replace(Date, "now", ({ wallMs }) => wallMs()),
    redefine(globalThis, "Date", controlledDate()),
    replace(performance, "now", ({ monotonicMs }) => monotonicMs()),
    replace(Math, "random", ({ random }) => fraction(random)),
    replace(crypto, "randomUUID", uuid),
    // The function of the same name in node:crypto calls this one.
    replace(crypto, "getRandomValues", filled),
    replace(nodeCrypto, "randomUUID", uuid),
    replace(nodeCrypto, "randomBytes", filled),
    replace(nodeCrypto, "randomInt", integer),
  ];
  // Named imports of a built-in module are copies, until they are synchronized.
  nodeModule?.syncBuiltinESMExports();
  try {
    return body();
  } finally {
    for (const restore of restores.reverse()) restore();
    nodeModule?.syncBuiltinESMExports();
  }
}

/** The original always runs first, so invalid arguments throw as they do in production. */
function replace(owner: object | undefined, name: string, simulated: Simulated): () => void {
  const original = (owner as Record<string, Original | undefined> | undefined)?.[name];
  if (owner === undefined || original === undefined) return () => undefined;
  return redefine(owner, name, (...args: unknown[]) => {
    const real = original.apply(owner, args);
    // With a callback, the result arrives after the command has returned.
    return current === null || real === undefined ? real : simulated(current, real, args);
  });
}

/** Returns a function that undoes the change. */
function redefine(owner: object, name: string, value: unknown): () => void {
  const before = Object.getOwnPropertyDescriptor(owner, name);
  Object.defineProperty(owner, name, { value, configurable: true, writable: true, enumerable: before?.enumerable ?? false });
  return () => {
    if (before === undefined) Reflect.deleteProperty(owner, name);
    else Object.defineProperty(owner, name, before);
  };
}

/** A proxy rather than a subclass, so that its instances have the real prototype. */
function controlledDate(): DateConstructor {
  return new Proxy(Date, {
    construct: (real, args, target) =>
      Reflect.construct(real, args.length === 0 && current !== null ? [current.wallMs()] : args, target) as object,
    apply: (real) => (current === null ? real() : new real(current.wallMs()).toString()),
  });
}

/** From 0 up to 1, with 53 random bits. */
function fraction(random: SeededRandom): number {
  return ((random.nextUint32() >>> 11) * 2 ** 32 + random.nextUint32()) / 2 ** 53;
}

function uuid({ random }: Surroundings): string {
  const digit = (letter: string): number => (letter === "x" ? random.below(16) : 8 + random.below(4));
  return "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx".replaceAll(/[xy]/g, (letter) => digit(letter).toString(16));
}

function filled({ random }: Surroundings, real: unknown): unknown {
  const { buffer, byteOffset, byteLength } = real as ArrayBufferView;
  const bytes = new Uint8Array(buffer, byteOffset, byteLength);
  for (let at = 0; at < bytes.length; at += 1) bytes[at] = random.below(256);
  return real;
}

function integer({ random }: Surroundings, _real: unknown, [first, second]: readonly unknown[]): number {
  const [low, high] = (second === undefined ? [0, first] : [first, second]) as [number, number];
  return low + Math.floor(fraction(random) * (high - low));
}
