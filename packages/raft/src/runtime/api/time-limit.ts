/** The time limit of a user's function, as a state machine sees it. group/shared/time-slices.ts enforces it. */

/** The options of a definition. */
export interface TimeLimit {
  /** Undefined for the node's default. */
  readonly ms: number | undefined;
  /** Default true. */
  readonly allowTermination?: boolean;
  /** Such a codec is user code that runs between the functions, so a termination at any point may damage it. */
  readonly hasCustomCodec?: boolean;
}

/**
 * Whether a function under this limit may ever be terminated. Such a function cannot run in its caller's async context, because
 * Node.js exits if a termination skips the end of a scope. The rule ignores the size of the cluster, so that a program behaves
 * the same in a test and in production.
 */
export function isTerminable(limit: TimeLimit | undefined): boolean {
  return limit !== undefined && limit.allowTermination !== false && limit.ms !== Number.POSITIVE_INFINITY;
}

/** How a piece of work was stopped. */
export interface Overrun {
  /**
   * - `exceeded`: the function used the state after its limit, and got an ordinary error.
   * - `terminated`: it was still running shortly before an election would have started.
   * - `interrupted`: that moment came although the function had returned, or had spent most of the time in one pause. It may well
   *   succeed if it is tried again.
   */
  readonly kind: "exceeded" | "terminated" | "interrupted";
  readonly limitMs: number;
}

/** Measures one piece of work. */
export interface Stopwatch {
  /** Calls a user's function. */
  time<Result>(call: () => Result): Result;
  /** Called whenever that function uses the state or `this`. Throws once the work has overrun. */
  check(): void;
  /** Must be called before the function's outcome is used, because the function may have caught the error of `check`. */
  throwIfOverrun(): void;
}

export const NO_LIMIT: Stopwatch = { time: (call) => call(), check: () => undefined, throwIfOverrun: () => undefined };

/** Why a piece of user code was stopped, and what to do. */
export function describeOverrun({ kind, limitMs }: Overrun): string {
  const remedy = "split the work, or raise timeLimitMs in defineMachine and keep electionTimeoutMs at twice that";
  const stopped = `it was stopped after ${limitMs} ms (timeLimitMs)`;
  return kind === "interrupted"
    ? `${stopped}, possibly because the process was paused: if this happens again, ${remedy}`
    : `${stopped}: ${remedy}`;
}
