/**
 * Wraps calls into the user's state machine. An exception or an invalid return value fails the node, with an error that says what
 * happened and where. The same input would fail on every node, and continuing would only let the nodes diverge.
 */
import { errorMessage } from "../../../core/error-message.js";
import type { Entry } from "../../../core/types.js";
import type { CommittedEntry, Results } from "../../api/state-machine.js";

export class StateMachineFailure extends Error {
  override readonly name = "StateMachineFailure";

  constructor(message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
  }
}

/** Unwraps the value that user code threw, with its stack. Returns any other error unchanged. */
export function causeOf(error: unknown): unknown {
  return error instanceof StateMachineFailure ? error.cause : error;
}

/** Calls the method `what`, which must complete synchronously. */
export function guard<T>(what: string, body: () => T): T {
  let value: T;
  try {
    value = body();
  } catch (error) {
    if (error instanceof StateMachineFailure) throw error;
    throw new StateMachineFailure(`the state machine threw in ${what}: ${describeError(error)}`, error);
  }
  if (isPromise(value)) throw new StateMachineFailure(`${what} returned a promise: ${NO_PROMISES}`);
  return value;
}

/** Calls `apply`, or the next step of it, for these commands. */
export function guardApply<T>(what: string, entries: readonly Entry[], commands: readonly CommittedEntry[], body: () => T): T {
  try {
    return guard(what, body);
  } catch (error) {
    const message = errorMessage(error);
    throw new StateMachineFailure(`${message}. ${describeBatch(entries, commands)}`, causeOf(error));
  }
}

/** Rejects invalid results, which a caller would otherwise mistake for real ones. */
export function checkResults(results: unknown, entries: readonly Entry[], commands: readonly CommittedEntry[]): Results {
  const wrong = wrongResults(results, commands.length);
  if (wrong === null) return results as Results;
  throw new StateMachineFailure(`apply returned ${wrong}. ${describeBatch(entries, commands)}`);
}

function wrongResults(results: unknown, count: number): string | null {
  const rule = "it must return an array with a result for each command, in order";
  if (!Array.isArray(results)) return `${describeValue(results)}: ${rule}`;
  if (results.length !== count) return `${results.length} results for ${count} commands: ${rule}`;
  for (let index = 0; index < count; index += 1) {
    const result: unknown = results[index];
    if (result instanceof Uint8Array || result === undefined || result === null) continue;
    const remedy = results.filter(isPromise).includes(result)
      ? NO_PROMISES
      : "a result must be a Uint8Array, or undefined for an empty result";
    return `${describeValue(result)} as the result of command ${index + 1} of ${count}: ${remedy}`;
  }
  return null;
}

/** Validates a snapshot chunk. */
export function checkChunk(chunk: unknown): Uint8Array {
  if (chunk instanceof Uint8Array) return chunk;
  throw new StateMachineFailure(`snapshot yielded ${describeValue(chunk)} as a chunk: each chunk must be a Uint8Array`);
}

export function checkIterable<T>(what: string, value: Iterable<T>): Iterable<T> {
  if (typeof value === "object" && value !== null && Symbol.iterator in value) return value;
  throw new StateMachineFailure(
    `${what} returned ${describeValue(value)}: it must return an array or another iterable, such as a generator`,
  );
}

const NO_PROMISES =
  "the node does not await promises, because all members must apply the same commands in the same order. Do asynchronous " +
  "work before you propose, or after you receive the result";

function describeBatch(entries: readonly Entry[], commands: readonly CommittedEntry[]): string {
  const [first] = commands;
  const last = commands.at(-1);
  const type = entries.find(({ index }) => index === first?.index)?.type === "session" ? "a session's command" : "a command";
  const location =
    first === last
      ? `It happened at index ${first?.index}, ${type} of ${first?.data.length} ${first?.data.length === 1 ? "byte" : "bytes"}`
      : `It happened in one of the ${commands.length} commands from index ${first?.index} to ${last?.index}`;
  return `${location}. Every member fails at this point, because all apply the same log. No data is lost: fix the program, and restart every member`;
}

/** Describes an error, including the line that threw it. */
function describeError(error: unknown): string {
  if (!(error instanceof Error)) return describeValue(error);
  const line = error.stack?.split("\n").find((each) => each.startsWith("    at "));
  return `${error.name}: ${error.message}${line === undefined ? "" : ` (${line.trim()})`}`;
}

function isPromise(value: unknown): boolean {
  if (typeof value !== "object" || value === null || !("then" in value) || typeof value.then !== "function") return false;
  // The node reports the mistake itself. Without a handler, a rejection would crash the process first.
  Reflect.apply(value.then, value, [undefined, () => undefined]);
  return true;
}

function describeValue(value: unknown): string {
  if (value === undefined) return "nothing (undefined)";
  if (value === null) return "null";
  if (typeof value === "string") return `the string "${value.slice(0, 40)}"`;
  if (typeof value === "number") return `the number ${value}`;
  if (typeof value !== "object") return `a ${typeof value}`;
  return isPromise(value) ? "a promise" : `an object (${Object.prototype.toString.call(value).slice(8, -1)})`;
}
