/**
 * The one rule for every options object:
 *
 * 1. An option that is undefined or null is not set. Security options are stricter (unset-security.ts), and so is `notNull`.
 * 2. A valid value is used. So is a value that can only mean one valid value, such as "5000" from an environment variable.
 * 3. Any other value, and any unknown key, is an error that says what is valid.
 */
import { isRecord } from "../../core/option-names.js";
import { checkOptionNames, invalidValue } from "./given-options.js";

export interface OptionRule {
  /** The valid values. It completes the sentence "it must be …". */
  readonly values: string;
  readonly accepts: (value: unknown) => boolean;
  /** Returns what an invalid value unambiguously stands for. The result must pass `accepts` too. */
  readonly convert?: (value: unknown) => unknown;
  /** See `notNull`. */
  readonly refusesNull?: boolean;
}

export type OptionRules = Readonly<Record<string, OptionRule>>;

const NO_OPTIONS = Object.freeze({});

/** Returns the value to use for an option or an argument. Throws a RaftError if it is refused. */
export function readOption<Value>(option: string, rule: OptionRule, value: Value): Value {
  if (rule.accepts(value)) return value;
  const converted = rule.convert?.(value);
  if (converted !== undefined && rule.accepts(converted)) return converted as Value;
  const remedy = typeof value === "string" && !STRING.accepts(value) ? ", so call toWellFormed() on it" : "";
  throw invalidValue(option, value, `it must be ${rule.values}${remedy}`);
}

/**
 * Returns the options of `call` as a plain object with valid values, and never changes `given`. Throws a RaftError if they are
 * refused. `path` precedes the names of nested options in messages.
 */
export function readOptions<Options extends object>(
  call: string,
  rules: OptionRules,
  given: Options | undefined,
  path = "",
): Options {
  if (given === undefined || given === null) return NO_OPTIONS as Options;
  if (isValidLiteral(rules, given)) return given;
  checkOptionNames(call, given, Object.keys(rules));
  const read: Record<string, unknown> = {};
  for (const [option, rule] of Object.entries(rules)) {
    // The option may be inherited, as is a getter or a method of a configuration class.
    const value: unknown = Reflect.get(given, option);
    if (value === undefined && option in given) read[option] = undefined;
    if (value === null && rule.refusesNull === true)
      throw invalidValue(path + option, value, `it must be ${rule.values}. To get the default, omit it`);
    if (value === undefined || (value === null && !rule.accepts(null))) continue;
    read[option] = rule === FUNCTION && typeof value === "function" ? value.bind(given) : readOption(path + option, rule, value);
  }
  return read as Options;
}

/** Nearly every call ends here, so this visits only the options that are set. */
function isValidLiteral(rules: OptionRules, given: object): boolean {
  if (Object.getPrototypeOf(given) !== Object.prototype) return false;
  for (const name in given) {
    const value = (given as Record<string, unknown>)[name];
    // A name such as `constructor` finds something that is not a rule.
    if (value !== undefined && rules[name]?.accepts?.(value) !== true) return false;
  }
  return true;
}

/** The rule for an option whose value is validated by the code that uses it. */
export const CHECKED_LATER: OptionRule = { values: "any value", accepts: () => true };

export function checkedLater(names: readonly string[]): OptionRules {
  return Object.fromEntries(names.map((name) => [name, CHECKED_LATER]));
}

/** Converts a bigint, or a string that spells a number. Returns any other value unchanged. */
export function asNumber<Value>(value: Value): Value | number {
  if (typeof value !== "bigint" && (typeof value !== "string" || value.trim() === "")) return value;
  return Number.isNaN(Number(value)) ? value : Number(value);
}

export function numberFrom(min: number, max = Number.POSITIVE_INFINITY): OptionRule {
  return {
    values: `a number ${max === Number.POSITIVE_INFINITY ? `of at least ${min}` : `from ${min} to ${max}`}`,
    accepts: (value) => typeof value === "number" && value >= min && value <= max,
    convert: asNumber,
  };
}

export function wholeFrom(min: number, max = Number.MAX_SAFE_INTEGER): OptionRule {
  return {
    values: `a whole number ${max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`}`,
    accepts: (value) => typeof value === "number" && Number.isInteger(value) && value >= min && value <= max,
    convert: asNumber,
  };
}

/** Like `wholeFrom`, but converts nothing. The message also gives the default, if there is one. */
export function strictWholeFrom(min: number, max: number, standard?: number): OptionRule {
  const { values, accepts } = wholeFrom(min, max);
  return { values: standard === undefined ? values : `${values} (default ${standard})`, accepts };
}

/**
 * Null usually means "none", as in no signal, no limit or no cursor, which is what an absent option gives. Use this where null is
 * rather a failed lookup, and the default would silently change the result: it picks a time or a time zone, or drops a precondition.
 */
export function notNull(rule: OptionRule): OptionRule {
  return { ...rule, refusesNull: true };
}

export function orInfinity(rule: OptionRule): OptionRule {
  const accepts = (value: unknown): boolean => value === Number.POSITIVE_INFINITY || rule.accepts(value);
  return { ...rule, values: `${rule.values}, or Infinity`, accepts };
}

const BOOLEAN_SPELLINGS = new Map<unknown, boolean>([
  ["true", true],
  ["false", false],
  ["1", true],
  ["0", false],
  [1, true],
  [0, false],
]);

/** For a value that is used as it was given. */
export const SWITCH: OptionRule = { values: "true or false", accepts: (value) => typeof value === "boolean" };

export const BOOLEAN: OptionRule = {
  ...SWITCH,
  convert: (value) => BOOLEAN_SPELLINGS.get(typeof value === "string" ? value.trim().toLowerCase() : value),
};

/** A lone surrogate cannot be encoded as UTF-8, so different strings that contain one would be stored alike. */
export const STRING: OptionRule = {
  values: "a string of valid Unicode",
  accepts: (value) => typeof value === "string" && !/\p{Surrogate}/u.test(value),
};

export const FUNCTION: OptionRule = { values: "a function", accepts: (value) => typeof value === "function" };

export const SIGNAL: OptionRule = {
  ...withMethods("an AbortSignal", "addEventListener", "removeEventListener"),
  convert: (controller) => (controller as { readonly signal?: unknown } | null)?.signal,
};

export function withMethods(values: string, ...methods: readonly string[]): OptionRule {
  const accepts = (value: unknown): boolean =>
    methods.every((name) => typeof (value as Record<string, unknown> | null | undefined)?.[name] === "function");
  return { values, accepts };
}

/** For an object whose properties are checked separately. */
export function recordLike(example: string): OptionRule {
  return { values: `an object such as ${example}`, accepts: isRecord };
}

export function oneOf(...choices: readonly string[]): OptionRule {
  return {
    values: `one of ${choices.map((choice) => `"${choice}"`).join(", ")}`,
    accepts: (value) => choices.includes(value as string),
  };
}

export function listOf(item: OptionRule): OptionRule {
  return {
    values: `a list in which each item is ${item.values}`,
    accepts: (value) => Array.isArray(value) && Array.from(value).every(item.accepts),
  };
}

/**
 * The rule for the option `name`, whose value is an object that needs all of `fields`. A misspelled field is therefore missing, so
 * further keys are harmless, and a program can pass a record of its own.
 */
export function objectOf(name: string, fields: OptionRules): OptionRule {
  const names = Object.keys(fields);
  return {
    values: `an object with ${names.join(" and ")}`,
    accepts: (value) => isRecord(value) && names.every((field) => fields[field]?.accepts(value[field])),
    convert(value) {
      if (!isRecord(value)) return undefined;
      if (names.some((field) => value[field] === undefined)) checkOptionNames(name, value, names);
      return Object.fromEntries(
        Object.entries(fields).map(([field, rule]) => [field, readOption(`${name}.${field}`, rule, value[field])]),
      );
    },
  };
}
