/** The ways in which a command of a defined machine can fail. In both cases, the state is unchanged. */

import { matchAcrossCopies } from "../../core/error-identity.js";
import { shown } from "../../runtime/api/given-options.js";
import { InvalidValue } from "./values.js";

export const NOT_A_COMMAND = "the proposed bytes are not a command of this machine: use its client or prepare";
export const RETURNED_PROMISE = "it returned a promise, but commands must be synchronous";
const MAX_THROWN_LENGTH = 1000;

/**
 * Throw it in a command to reject that command. Its changes are discarded, and the caller receives a Rejection with the same
 * message and details.
 *
 * ```ts
 * if (balance < amount) throw new Rejection("insufficient funds", { balance });
 * ```
 */
export class Rejection extends Error {
  override readonly name = "Rejection";
  /** Any value that the machine's codec supports. */
  readonly details: unknown;

  constructor(message: string, details?: unknown) {
    super(message);
    this.details = details;
  }
}
matchAcrossCopies(Rejection, "Rejection");

/**
 * Reports a bug in a command or a named query: it threw something other than a Rejection, or it stored or returned a value that the codec would
 * corrupt. Its changes are discarded, and the node keeps running.
 */
export class CommandError extends Error {
  override readonly name = "CommandError";
}
matchAcrossCopies(CommandError, "CommandError");

/** Describes what a user's function threw. The text is shortened, because a message can quote an argument of any size. */
export function describeThrown(error: unknown, maxLength = MAX_THROWN_LENGTH): string {
  if (error instanceof InvalidValue) return shortened(error.message, maxLength);
  return shortened(
    error instanceof Error ? `${textOf(error.name)}: ${textOf(error.message)}` : `it threw ${shown(error)}`,
    maxLength,
  );
}

/** Returns a copy of the start of a text. A slice or a concatenation would keep the texts that it was made from in the heap. */
export function shortened(text: string, maxLength: number): string {
  return Buffer.from(text.length > maxLength ? `${text.slice(0, maxLength)}…` : text).toString();
}

/** A command may have copied an argument into its error, and converting an arbitrary object to a string can throw. */
function textOf(value: unknown): string {
  return typeof value === "string" ? value : shown(value);
}
