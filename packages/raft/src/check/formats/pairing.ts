/**
 * Pairs invocation and completion events into operations. All formats use this step, so they share its rules: a process has one
 * operation at a time, and an unmatched event is an error that names its line.
 */

import { HistoryError, type Key, type Operation } from "../history.js";

export type EventType = "invoke" | "ok" | "fail" | "info";

export interface HistoryEvent {
  /** The line in the text, for messages. */
  readonly line: number;
  readonly process: number;
  /**
   * `invoke` begins an operation; `ok` ends it; `fail` ends it and means that it did not happen; `info` ends it and means that
   * the outcome is unknown. The outcome of an operation without an end is unknown too.
   */
  readonly type: EventType;
  /** Optional when an operation ends. */
  readonly f: string | undefined;
  /** Optional when an operation ends. When it begins, the default is null. */
  readonly key: Key | undefined;
  /** The input for `invoke`, the output for `ok`. */
  readonly value: unknown;
  readonly time: number;
}

/** Options for interpreting completion events. */
export interface PairingOptions {
  /**
   * How to interpret `fail` for a `cas`. With `not-done`, the operation did not happen and is dropped. With `refused`, it was
   * executed, found an unexpected value and returned false.
   *
   * The default, `not-done`, is always safe. Use `refused` only if you know that the recording client reports no other kind of
   * failure.
   */
  readonly failedCas?: "not-done" | "refused";
}

interface Invocation {
  readonly line: number;
  readonly f: string;
  readonly key: Key;
  readonly input: unknown;
  readonly call: number;
  /** The position of its operation in the list, which is in the order of invocations. */
  readonly index: number;
}

/** The operations in the order of their invocations. Throws a `HistoryError` that names the line. */
export function pairEvents(events: Iterable<HistoryEvent>, options: PairingOptions = {}): Operation[] {
  const operations: (Operation | null)[] = [];
  const open = new Map<number, Invocation>();
  for (const event of events) {
    if (event.type === "invoke") {
      open.set(event.process, begin(event, open.get(event.process), operations.length));
      operations.push(null);
    } else {
      const invocation = open.get(event.process);
      open.delete(event.process);
      const { index, ...operation } = end(event, invocation, options);
      if (event.type !== "fail" || operation.return !== null) operations[index] = operation;
    }
  }
  for (const [client, { f, key, input, call, index }] of open) {
    operations[index] = { process: client, f, key, input, output: null, call, return: null };
  }
  return operations.filter((operation) => operation !== null);
}

function begin(event: HistoryEvent, previous: Invocation | undefined, index: number): Invocation {
  const { line, f, key = null, value: input, time: call } = event;
  if (previous !== undefined) {
    const remedy = "complete that operation first (with info, if its outcome is unknown), or use another process";
    throw new HistoryError(
      `process ${event.process} still has an operation in progress from line ${previous.line}: ${remedy}`,
      line,
    );
  }
  if (f === undefined) throw new HistoryError("f is missing: set it to the name of the operation", line);
  return { line, f, key, input, call, index };
}

function end(
  event: HistoryEvent,
  invocation: Invocation | undefined,
  options: PairingOptions,
): Operation & { readonly index: number } {
  const { line, type, f, key, value, time } = event;
  if (invocation === undefined) {
    throw new HistoryError(
      `${type} for process ${event.process}, which has no operation in progress: its invoke is missing`,
      line,
    );
  }
  if (f !== undefined && f !== invocation.f) {
    throw new HistoryError(`f is ${JSON.stringify(f)}, but ${JSON.stringify(invocation.f)} in line ${invocation.line}`, line);
  }
  if (key !== undefined && key !== invocation.key) {
    const before = JSON.stringify(invocation.key);
    throw new HistoryError(`key is ${JSON.stringify(key)}, but ${before} in line ${invocation.line}`, line);
  }
  if (time < invocation.call)
    throw new HistoryError(`time is earlier than that of the invocation on line ${invocation.line}`, line);
  const { f: asked, key: object, input, call, index } = invocation;
  const refusal = type === "fail" && asked === "cas" && options.failedCas === "refused";
  const known = type === "ok" || refusal;
  return {
    process: event.process,
    f: asked,
    key: object,
    input,
    output: refusal ? false : known ? value : null,
    call,
    return: known ? time : null,
    index,
  };
}

/** The maximum nesting depth. Deeper values would overflow the stack, and do not occur in real histories. */
export const DEEPEST = 200;

/** Explains why a value cannot be compared by content, and how to fix it. Returns null if it can be. */
export function wrongValue(value: unknown, depth = 0): string | null {
  if (typeof value === "number" && Number.isInteger(value) && !Number.isSafeInteger(value)) {
    return `contains ${value}, an integer too large to represent exactly: write it as a string`;
  }
  if (typeof value !== "object" || value === null) return null;
  if (depth >= DEEPEST) return `is nested more than ${DEEPEST} levels deep`;
  for (const part of Object.values(value)) {
    const wrong = wrongValue(part, depth + 1);
    if (wrong !== null) return wrong;
  }
  return null;
}

/** A value as text, short enough for a message. */
export function quoted(value: unknown): string {
  if (value === undefined) return "missing";
  const text = JSON.stringify(value);
  return text.length > 60 ? `${text.slice(0, 60)}…` : text;
}
