/**
 * A mutex, which has one owner at a time. The owner is the process, or the name in the input (a text or a number), so that a
 * client that returns as another process can release what it holds.
 *
 * - `acquire`: takes the mutex. The output `false` means that somebody (perhaps the owner itself) holds it, and nothing changed.
 * - `release`: gives it back. The output `false` means that the owner does not hold it, and nothing changed.
 *
 * Any other output is ignored. At first nobody holds it.
 */

import { endOf, type Operation } from "../history.js";
import { type Model, type Simplified, unknownFunction } from "./model.js";

/** The holder of the mutex, or null if it is free. */
export interface MutexState {
  /** The owner's name, or null if the mutex is free. */
  readonly owner: string | null;
}

const FUNCTIONS = ["acquire", "release"];
const FREE: MutexState = { owner: null };

/** A mutex: one owner at a time. */
export const mutex: Model<MutexState> = {
  name: "mutex",
  init: () => FREE,
  step,
  identity: ({ owner }) => owner ?? "",
  describe: ({ owner }) => (owner === null ? "free" : `held by ${owner}`),
  validate,
  simplify,
  alike: (operation) => `${operation.f} ${ownerOf(operation)}`,
};

function step(state: MutexState, operation: Operation): MutexState | null {
  const owner = ownerOf(operation);
  const possible = operation.f === "acquire" ? state.owner === null : state.owner === owner;
  if (refused(operation)) return possible ? null : state;
  if (!possible) return null;
  return operation.f === "acquire" ? { owner } : FREE;
}

function ownerOf({ process: client, input }: Operation): string {
  return input === null || input === undefined ? `process ${client}` : JSON.stringify(input);
}

function refused({ output, return: end }: Operation): boolean {
  return end !== null && output === false;
}

function validate({ f, input }: Operation): string | null {
  if (!FUNCTIONS.includes(f)) return unknownFunction(f, "mutex", FUNCTIONS);
  if (input === null || input === undefined || typeof input === "string" || typeof input === "number") return null;
  return `the input of ${f === "acquire" ? "an acquire" : "a release"} must be a string or a number that identifies the owner, or null`;
}

/**
 * An open acquire whose owner never releases would block everyone else, so it can be dropped. So can an open release whose owner
 * never acquires. Both are kept if they might explain a refused operation.
 */
function simplify(operations: readonly Operation[]): readonly Simplified[] {
  const anyRefused = operations.some(refused);
  const lastRelease = new Map<string, number>();
  const owners = new Set<string>();
  for (const operation of operations) {
    const owner = ownerOf(operation);
    if (operation.f === "acquire") owners.add(owner);
    else {
      const before = lastRelease.get(owner) ?? Number.NEGATIVE_INFINITY;
      lastRelease.set(owner, Math.max(before, endOf(operation)));
    }
  }
  const matters = (operation: Operation): boolean => {
    const owner = ownerOf(operation);
    if (operation.f === "release") return owners.has(owner);
    return anyRefused || (lastRelease.get(owner) ?? Number.NEGATIVE_INFINITY) >= operation.call;
  };
  return operations
    .filter((operation) => operation.return !== null || matters(operation))
    .map((operation) => ({ operation, original: operation }));
}
