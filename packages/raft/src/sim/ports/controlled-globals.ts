/**
 * Replaces the global clocks and sources of randomness, so that the seed also determines what versioned commands and migrations
 * read from them. Outside `within`, every replacement calls the original.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: this file replaces them
import {
  builtin,
  controlTime,
  dateStandIn,
  type Restore,
  redefine,
  restoring,
  syncNamedImports,
  wrap,
} from "../../runtime/controlled-time.js";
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
}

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
  const { performance, crypto } = globalThis as Platform;
  const nodeCrypto = builtin("node:crypto");
  const clock = () => current?.wallMs() ?? null;
  const restores = [
    syncNamedImports,
    ...controlTime(clock),
    redefine(globalThis, "Date", { value: dateStandIn(clock), writable: true }),
    replace(performance, "now", ({ monotonicMs }) => monotonicMs()),
    replace(Math, "random", ({ random }) => fraction(random)),
    replace(crypto, "randomUUID", uuid),
    // The function of the same name in node:crypto calls this one.
    replace(crypto, "getRandomValues", filled),
    replace(nodeCrypto, "randomUUID", uuid),
    // The time and the version stay, and the random digits are replaced.
    replace(nodeCrypto, "randomUUIDv7", (surroundings, real) => (real as string).slice(0, 15) + uuid(surroundings).slice(15)),
    replace(nodeCrypto, "randomBytes", filled),
    replace(nodeCrypto, "randomInt", integer),
  ];
  syncNamedImports();
  return restoring(restores, body);
}

/** The original always runs first, so invalid arguments throw as they do in production. */
function replace(owner: object | undefined, name: string, simulated: Simulated): Restore {
  return wrap(owner, name, (original) => (...args) => {
    const real = original.apply(owner, args);
    // With a callback, the result arrives after the command has returned.
    return current === null || real === undefined ? real : simulated(current, real, args);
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
