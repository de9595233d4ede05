/** Helpers for validating raw options. JavaScript callers have no type checker, so any value can arrive here. */
import { findUnknownOption, isRecord } from "../../core/option-names.js";
import { RaftError } from "./errors.js";
import { type ErrorReason, type ErrorSubject, StructuredError, type Wording, worded } from "./structured-error.js";

/** Creates the error for an invalid option or argument. */
export function invalid(message: string | Wording, subject: ErrorSubject = {}): RaftError {
  return new RaftError("invalidArgument", message, { outcome: "not-executed", retry: "never", ...subject });
}

/** Creates an error whose message starts with the option's name, and continues with `problem`. */
export function invalidOption(
  option: string,
  value: unknown,
  problem: string | Wording,
  reason: ErrorReason = "invalidValue",
): RaftError {
  // A colon introduces a part of the option, as in "cluster: address of a is …".
  const wording: Wording = (name) => `${name(option)}${worded(problem, name).replace(/^(?!:)/, " ")}`;
  return invalid(wording, { reason, option, value });
}

/** @internal Creates the error "option is value: rule". */
export function invalidValue(option: string, value: unknown, rule: string | Wording): RaftError {
  return invalidOption(option, value, (name) => `is ${shown(value)}: ${worded(rule, name)}`);
}

/** @internal Creates the error "option and other are both set: remedy". */
export function conflictingOptions(option: string, other: string, remedy: string | Wording): RaftError {
  const problem: Wording = (name) => `and ${name(other)} are both set: ${worded(remedy, name)}`;
  return invalidOption(option, undefined, problem, "conflictingOptions");
}

/** Converts an error that prevents a node from opening. */
export function asOpeningError(code: "dataDirectory" | "address", error: Error): RaftError {
  if (error instanceof RaftError) return error;
  const { reason, value }: ErrorSubject = error instanceof StructuredError ? error : {};
  return new RaftError(code, error.message, { outcome: "not-executed", retry: "never", cause: error, reason, value });
}

/** Describes any value briefly, for use in an error message. */
export function shown(value: unknown): string {
  if (typeof value === "string") return quoted(value, 80);
  if (typeof value === "function") return value.name === "" ? "a function" : `the function ${value.name}`;
  if (typeof value !== "object" || value === null) return String(value);
  if (Array.isArray(value)) return `a list of ${value.length}`;
  const name = classOf(value);
  return name === null ? "an object" : `an instance of ${name}`;
}

/**
 * Like `shown`, but keeps a long path whole, because its end names the file. A text that is neither absolute nor has an extension
 * is still shortened, because it may be a key that was passed in place of its path.
 */
export function shownPath(path: string | undefined): string {
  return path !== undefined && /^\/|\.\w{1,8}$/.test(path) ? quoted(path, 4096) : shown(path);
}

function quoted(value: string, maxLength: number): string {
  const text = value.length > maxLength ? `${value.slice(0, maxLength)}…` : value;
  return `"${text.replaceAll(/\p{Cc}/gu, (control) => JSON.stringify(control).slice(1, -1))}"`;
}

/** Returns the name of an object's class, or null for a plain object or an anonymous class. */
export function classOf(value: object): string | null {
  const { constructor: made } = value;
  return typeof made === "function" && made !== Object && made.name !== "" ? made.name : null;
}

/** Throws unless `given` is an object without unknown keys. `needed` is an example, for a call that cannot do without options. */
export function checkOptionNames(call: string, given: unknown, known: readonly string[], needed?: string): void {
  if (!isRecord(given)) {
    const remedy = needed === undefined ? `pass an object with any of ${known.join(", ")}` : `it needs at least ${needed}`;
    throw invalid(`${call} was given ${given === undefined ? "no options" : shown(given)}: ${remedy}`);
  }
  const unknown = findUnknownOption(call, given, known);
  if (unknown !== null) throw invalid(unknown.message, { reason: "unknownOption", option: unknown.option });
}
