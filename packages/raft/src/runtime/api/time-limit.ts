/** The time limit of a user's function, as a state machine sees it. group/shared/time-slices.ts enforces it. */

/** The options of a definition. */
export interface TimeLimit {
  /** Undefined for the node's default. */
  readonly ms: number | undefined;
}

/** @internal A piece of work has exceeded its limit. */
export interface Overrun {
  readonly limitMs: number;
}

/** @internal Measures one piece of work. */
export interface Stopwatch {
  /** Calls a user's function. */
  time<Result>(call: () => Result): Result;
  /** Called whenever that function uses the state or `this`. Throws once the work has overrun. */
  check(): void;
  /** Called after a function that works on plain data has returned. Throws if the work has taken too long, pauses included. */
  checkTotal(): void;
  /** Must be read before the function's outcome is used, because the function may have caught the error of `check`. */
  readonly overrun: Overrun | null;
}

export const NO_LIMIT: Stopwatch = { time: (call) => call(), check: () => undefined, checkTotal: () => undefined, overrun: null };

/** Why a piece of user code was stopped, and what to do. */
export function describeOverrun({ limitMs }: Overrun): string {
  return `it was stopped after ${limitMs} ms (timeLimitMs): split the work, or raise timeLimitMs in defineMachine and keep electionTimeoutMs at twice that`;
}
