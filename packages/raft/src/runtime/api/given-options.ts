/** Helpers for validating raw options. JavaScript callers have no type checker, so any value can arrive here. */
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

/**
 * Throws if `given` is not an object, or has a key that looks like a misspelling of an option that was not set. A misspelled
 * option would silently keep its default. Other unknown keys are allowed, because programs often spread a whole configuration
 * object into the options.
 */
export function checkOptionNames(call: string, given: unknown, known: readonly string[], needed: string): void {
  if (typeof given !== "object" || given === null || Array.isArray(given))
    throw invalid(`${call} was given ${given === undefined ? "no options" : shown(given)}: it needs at least ${needed}`);
  const values = new Map(Object.entries(given).filter(([, value]) => (value ?? null) !== null));
  const missing = known.filter((name) => !values.has(name));
  for (const [name, value] of values) {
    if (known.includes(name)) continue;
    const meant = missing.filter((option) => isNear(name, option));
    if (meant.length !== 1) continue;
    const detail = meant[0] === "secret" || meant[0] === "auth" ? "" : ` (it is ${shown(value)})`;
    const message = `${call} has no option ${name}${detail}: did you mean ${meant[0]}? If not, remove it`;
    throw invalid(message, { reason: "unknownOption", option: name });
  }
}

/**
 * Whether `name` is a likely misspelling of `option`. It catches typos (`prioritiy`), wrong case (`clustertoken`), reordered
 * words (`clientListen`) and omitted words (`electionTimeout` for `electionTimeoutMs`, `snapshotEntries` for
 * `snapshotLogEntries`).
 */
export function isNear(name: string, option: string): boolean {
  const words = wordsOf(option);
  if (wordsOf(name).toSorted().join() === words.toSorted().join()) return true;
  // Never omit the first word: a name such as `timeoutMs` is too generic to be a misspelling.
  const shorter = words.slice(1).map((_, left) => words.filter((_word, index) => index !== left + 1).join(""));
  const wanted = name.toLowerCase();
  if (words.length > 2 && shorter.includes(wanted)) return true;
  const length = Math.min(name.length, option.length);
  return editDistance(wanted, option.toLowerCase()) <= (length < 5 ? 0 : length < 8 ? 1 : 2);
}

function wordsOf(name: string): readonly string[] {
  return name.split(/(?=[A-Z])/).map((word) => word.toLowerCase());
}

/** The Levenshtein distance between two strings. */
export function editDistance(one: string, other: string): number {
  let row = Array.from({ length: other.length + 1 }, (_, index) => index);
  for (const [line, letter] of Array.from(one).entries()) {
    const next = [line + 1];
    for (const [index, each] of Array.from(other).entries()) {
      const changed = (row[index] ?? 0) + (letter === each ? 0 : 1);
      next.push(Math.min(changed, (row[index + 1] ?? 0) + 1, (next[index] ?? 0) + 1));
    }
    row = next;
  }
  return row[other.length] ?? 0;
}
