/**
 * A history records the clients' requests, the responses, and their times. It is all that the checker knows about a system.
 *
 * An operation lasts from its call to its return, inclusive, so an operation that returns at 20 is concurrent with one that is
 * called at 20. If the outcome is unknown, `return` is null. Such an *open* operation may take effect at any time after its call,
 * or never.
 *
 * A history must not contain operations that definitely did not happen. The recorder or parser decides which those are, because
 * some systems report a failed comparison as an error and others as a result.
 */

/** The object that an operation is about. Null if there is only one. */
export type Key = string | number | null;

/** One client request and its response. */
export interface Operation {
  /** The client. It is used only for display, so a client may have several operations in flight. */
  readonly process: number;
  /** The name of the operation in the model: "read", "write", "cas". */
  readonly f: string;
  readonly key: Key;
  /** The arguments: plain data, as the model defines it. */
  readonly input: unknown;
  /** The result, as plain data in the form that the model defines. Ignored if `return` is null. */
  readonly output: unknown;
  /** The time of the request, in any unit, on one clock for the whole history. */
  readonly call: number;
  /** The time of the response, on the same clock and not before `call`. Null if the outcome is unknown. */
  readonly return: number | null;
}

/** @internal The time of the return. It is infinite if the operation is open or missing. */
export function endOf(operation: Operation | undefined): number {
  return operation?.return ?? Number.POSITIVE_INFINITY;
}

/** The history can't be read, or does not fit the model. The message says where and why. */
export class HistoryError extends Error {
  override readonly name = "HistoryError";
  /** The line with the error, counted from 1. Null if the history is not a text. */
  readonly line: number | null;

  constructor(message: string, line: number | null = null) {
    super(line === null ? message : `line ${line}: ${message}`);
    this.line = line;
  }
}
// Lets `instanceof` accept the errors of another copy of the package. The checker imports nothing, not even core/error-identity.ts.
const MARK = Symbol.for("quorate.HistoryError");
Object.defineProperty(HistoryError.prototype, MARK, { value: true });
Object.defineProperty(HistoryError, Symbol.hasInstance, {
  value(this: unknown, value: unknown): boolean {
    return this === HistoryError ? MARK in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value);
  },
});

/** @internal One operation as one line of text. */
export function describeOperation(operation: Operation): string {
  const { process: client, f, key, input, output, call } = operation;
  const target = key === null ? "" : ` ${JSON.stringify(key)}`;
  const asked = input === null || input === undefined ? "" : ` ${JSON.stringify(input)}`;
  const responded = operation.return === null ? "?" : (JSON.stringify(output) ?? "ok");
  return `process ${client}: ${f}${target}${asked} -> ${responded} [${call}, ${operation.return ?? "open"}]`;
}
