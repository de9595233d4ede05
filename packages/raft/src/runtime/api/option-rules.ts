/**
 * The one rule for the options of calls, recipes, jobs and machines:
 *
 * 1. A valid value is used. So is a value that can only mean one valid value, such as "5000" from an environment variable.
 * 2. Any other value gets a message with the option, the value and the valid values. The message is an error, unless a release has
 *    let such a value pass. Then it is a warning, and the option's fallback keeps the program running as before.
 */
import { invalidValue, shown } from "./given-options.js";

export interface OptionRule {
  /** The valid values. It completes the sentence "it must be …". */
  readonly values: string;
  readonly accepts: (value: unknown) => boolean;
  /** Returns what an invalid value unambiguously stands for. The result must pass `accepts` too. */
  readonly convert?: (value: unknown) => unknown;
  /** Returns what to use instead of an invalid value, or null to refuse it. */
  readonly fallback?: (value: unknown) => Fallback | null;
}

interface Fallback {
  readonly value: unknown;
  /** Completes the sentence "the option is …, so …". Null if the value only says that the option is not set. */
  readonly effect: string | null;
}

export type OptionRules = Readonly<Record<string, OptionRule>>;

/** `option` identifies the warning, so that a caller can report it only once. */
export type WarnAboutOption = (message: string, option: string) => void;

/** Returns the value to use for an option. Throws a RaftError if it is refused. */
export function readOption(option: string, rule: OptionRule, value: unknown, warn?: WarnAboutOption): unknown {
  if (rule.accepts(value)) return value;
  const converted = rule.convert?.(value);
  if (converted !== undefined && rule.accepts(converted)) return converted;
  const fallback = rule.fallback?.(value) ?? null;
  if (fallback === null) throw invalidValue(option, value, `it must be ${rule.values}`);
  if (fallback.effect !== null) warn?.(`${option} is ${shown(value)}, so ${fallback.effect}: it must be ${rule.values}`, option);
  return fallback.value;
}

/**
 * Applies the rules to the options that are set. It never changes `given`, and copies it only if a value is replaced. `path`
 * precedes the names of nested options in messages.
 */
export function readOptions<Options extends object>(
  rules: OptionRules,
  given: Options,
  warn?: WarnAboutOption,
  path = "",
): Options {
  let read = given;
  for (const option in rules) {
    const value: unknown = (given as Record<string, unknown>)[option];
    if (value === undefined) continue;
    const used = readOption(path + option, rules[option] as OptionRule, value, warn);
    if (used !== value) read = { ...(read === given ? copyOf(rules, given) : read), [option]: used };
  }
  return read;
}

/** A spread alone would lose the options that a configuration object inherits, such as the getters and methods of its class. */
function copyOf<Options extends object>(rules: OptionRules, given: Options): Options {
  const inherited = Object.keys(rules).filter((option) => option in given);
  const bound = (value: unknown): unknown => (typeof value === "function" ? value.bind(given) : value);
  return { ...given, ...Object.fromEntries(inherited.map((option) => [option, bound(Reflect.get(given, option))])) };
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

export function orInfinity(rule: OptionRule): OptionRule {
  const accepts = (value: unknown): boolean => value === Number.POSITIVE_INFINITY || rule.accepts(value);
  return { ...rule, values: `${rule.values}, or Infinity`, accepts };
}

const SWITCH_VALUES = new Map<unknown, boolean>([
  ["true", true],
  ["false", false],
  ["1", true],
  ["0", false],
  [1, true],
  [0, false],
]);

export const BOOLEAN: OptionRule = {
  values: "true or false",
  accepts: (value) => typeof value === "boolean",
  convert: (value) => SWITCH_VALUES.get(typeof value === "string" ? value.trim().toLowerCase() : value),
};

export const STRING: OptionRule = { values: "a string", accepts: (value) => typeof value === "string" };

export const FUNCTION: OptionRule = { values: "a function", accepts: (value) => typeof value === "function" };

const NOT_SET: Fallback = { value: undefined, effect: null };

/** For an option that a release has read null as "not set". */
export function nullable(rule: OptionRule): OptionRule {
  return { ...rule, fallback: (value) => (value === null ? NOT_SET : (rule.fallback?.(value) ?? null)) };
}

/** For an option whose invalid values a release has ignored. That includes every new option, whose name was unknown before. */
export function ignoring(rule: OptionRule, effect = "it is ignored"): OptionRule {
  return nullable({ ...rule, fallback: (value) => rule.fallback?.(value) ?? { value: undefined, effect } });
}

/** For an option that a release has coerced, as `Number` or `Boolean` do. It applies if the result is valid. */
export function coercing(rule: OptionRule, coerce: (value: unknown) => unknown): OptionRule {
  const fallback = (given: unknown): Fallback | null => {
    try {
      const value = coerce(given);
      return rule.accepts(value) ? { value, effect: `${shown(value)} is used` } : null;
    } catch {
      // Symbols and objects without a prototype cannot be coerced.
      return null;
    }
  };
  return { ...rule, fallback };
}
