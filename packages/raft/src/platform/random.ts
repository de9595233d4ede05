import { randomInt } from "node:crypto";
import type { Random } from "../runtime/ports.js";

/** Creates a Random port backed by the system's random number generator. */
export function createRandom(): Random {
  return { nextUint32: () => randomInt(2 ** 32) };
}
