/** The ways in which a command of a defined machine can fail. In both cases, the state is unchanged. */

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

/**
 * Reports a bug in a command: it threw something other than a Rejection, or it stored or returned a value that the codec would
 * corrupt. Its changes are discarded, and the node keeps running.
 */
export class CommandError extends Error {
  override readonly name = "CommandError";
}
