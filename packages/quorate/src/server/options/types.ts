/** The types that an option can have. A type parses the text of a flag, and validates the value that a program passes. */
import {
  checkOptionNames,
  invalidOption,
  invalidValue,
  type OptionRule,
  parseAddress,
  readOption,
  SWITCH,
  shown,
  wholeFrom,
} from "@quorate/raft/internal";
import { splitPeerUrl } from "../../api/cluster/peer-url.js";
import { parseDuration } from "./duration.js";

export interface OptionType<Value> {
  /** The valid values. It completes the sentence "it must be …". */
  readonly values: string;
  /** Stands for the value in the help. A flag without one is a switch. */
  readonly placeholder?: string;
  /** Throws if the text is invalid. Returns undefined if it selects the default. */
  readonly parse?: (option: string, text: string) => Value | undefined;
  /** Throws if the value is invalid. Absent if the code that uses the option validates it. */
  readonly check?: ((option: string, value: unknown) => void) | undefined;
  /** The rows of the properties, if the value is an object. */
  readonly fields?: Readonly<Record<string, Option<unknown>>>;
}

/** A row of the option table. */
export interface Option<Value> extends OptionType<Value> {
  /** The text for `--help` and the reference. An option without one has no flag of its own. */
  readonly help?: string;
  /** The flag, if it is not the option's name in kebab case. That name then works as a flag too, except for a field. */
  readonly flag?: string;
  /** Describes the default. For the node's numeric options, it is taken from the library. */
  readonly default?: string | number | boolean;
  /** Set if the option is passed on to the Raft node. "discovery" marks those that need `discover`. */
  readonly target?: "node" | "discovery";
}

export function option<Value>(type: OptionType<Value>, row: Omit<Option<Value>, keyof OptionType<Value>> = {}): Option<Value> {
  return { ...type, ...row };
}

interface CheckedType<Value> extends OptionType<Value> {
  readonly accepts: (value: unknown) => boolean;
  readonly parse: (option: string, text: string) => Value;
}

/** A type with one rule for both the flag and the option. `convert` prepares the flag's text for that rule. */
function checked<Value>(
  placeholder: string,
  { values, accepts }: OptionRule,
  convert = (text: string): unknown => text,
): CheckedType<Value> {
  const check = (option: string, value: unknown, given = value): void => {
    if (!accepts(value)) throw invalidValue(option, given, `it must be ${values}`);
  };
  const parse = (option: string, text: string): Value => {
    check(option, convert(text), text);
    return convert(text) as Value;
  };
  return { placeholder, values, accepts, check, parse };
}

/** A program may compute the value, such as a third of the machine's memory, so only a flag must be a whole number. */
export function amount(type: OptionType<number>): OptionType<number> {
  const rule: OptionRule = { values: "a number", accepts: (value) => typeof value === "number" && !Number.isNaN(value) };
  return { ...type, check: checked("n", rule).check };
}

export const boolean: OptionType<boolean> = {
  values: SWITCH.values,
  check: (option, value) => void readOption(option, SWITCH, value),
};

export function integer(min = 0, max?: number): CheckedType<number> {
  return checked("n", wholeFrom(min, max), (text) => (/^\d{1,16}$/.test(text) ? Number(text) : null));
}

/** Milliseconds in a program, and a duration such as 5s on the command line. `range` says what `parsed` accepts. */
export function duration(type: OptionType<number>, range: string, parsed: (ms: number) => number | undefined | null) {
  const parse = (option: string, text: string): number | undefined => {
    const ms = parseDuration(text);
    const value = ms === null ? null : parsed(ms);
    if (value === null) throw invalidValue(option, text, `it must be a duration ${range}, such as 5s or 1m30s`);
    return value && Math.round(value);
  };
  return { ...type, placeholder: "duration", parse } satisfies OptionType<number>;
}

export function choice<const Value extends string>(...choices: readonly Value[]): OptionType<Value> {
  return checked("name", { values: choices.map(shown).join(" or "), accepts: (value) => choices.includes(value as Value) });
}

export function shortText(maxBytes: number): CheckedType<string> {
  const accepts = (value: unknown): boolean => typeof value === "string" && value !== "" && Buffer.byteLength(value) <= maxBytes;
  return checked("text", { values: `a string of 1 to ${maxBytes} bytes`, accepts });
}

/** Any text. The code that uses the option validates it. */
export function text<Value = string>(placeholder: string): OptionType<Value> {
  return { placeholder, values: "a string", parse: (_option, given) => given as Value };
}

/** An array in a program, and a comma-separated list on the command line. */
export function list<Item = string>(
  placeholder: string,
  item: string,
  accepts: (item: unknown) => boolean,
  [min, max]: readonly [number, number] = [0, Number.POSITIVE_INFINITY],
): OptionType<readonly Item[]> {
  const values = `a list${Number.isFinite(max) ? ` of ${min} to ${max} items` : ""}, and each item ${item}`;
  const check = (option: string, value: unknown): void => {
    if (!Array.isArray(value) || value.length < min || value.length > max)
      throw invalidValue(option, value, `it must be ${values}`);
    const wrong = value.findIndex((each) => !accepts(each));
    if (wrong >= 0) throw invalidOption(option, value, `contains ${shown(value[wrong])}: each item must be ${item}`);
  };
  const parse = (option: string, given: string): readonly Item[] => {
    const items = given.split(",").map((each) => each.trim());
    check(option, items);
    return items as Item[];
  };
  return { placeholder, values, check, parse };
}

/** Whether the text is host:port. A slash, comma or equals sign in the host is a mistake in a URL or a list. */
export function isAddress(given: string, minPort?: 0): boolean {
  return parseAddress(given, minPort) !== null && !/[/,=]/.test(given);
}

export function checkAddress(option: string, given: string): string {
  if (isAddress(given)) return given;
  throw invalidValue(option, given, "write it as host:port, with a port from 1 to 65535, like 127.0.0.1:2379");
}

export const address: OptionType<string> = { placeholder: "host:port", values: "host:port", parse: checkAddress };

/** Keeps the scheme of a URL, which is compared with the TLS options later. */
export const peerAddress: OptionType<string> = {
  ...address,
  parse: (option, given) => checkAddress(option, splitPeerUrl(given).address) && given,
};

export const url: OptionType<string> = {
  placeholder: "url",
  values: "a URL",
  check(option, value) {
    if (typeof value !== "string" || !/^(https?|unixs?):/i.test(value))
      throw invalidValue(option, value, "write it as a URL, like http://10.0.0.1:2379");
  },
  parse(option, given) {
    const parts = /^\s*https?:\/\//i.test(given) && URL.canParse(given) ? new URL(given) : null;
    if (parts === null || parts.port === "" || parts.pathname !== "/" || `${parts.search}${parts.hash}${parts.username}` !== "")
      throw invalidValue(option, given, "write it as a URL with a port and no path, like http://10.0.0.1:2379");
    return given.replace(/\/$/, "");
  },
};

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Validates the options that are set. `prefix` is the path to a nested object. */
export function checkFields(rows: NonNullable<OptionType<unknown>["fields"]>, given: object, prefix = ""): void {
  for (const [name, { check }] of Object.entries(rows)) {
    const value: unknown = Reflect.get(given, name);
    if (value !== undefined) check?.(`${prefix}${name}`, value);
  }
}

/** An object with a row for each property. */
export function object<Value>(example: string, fields: { readonly [Name in keyof Value]-?: Option<unknown> }): OptionType<Value> {
  const check = (option: string, value: unknown): void => {
    checkOptionNames(option, value, Object.keys(fields), example);
    checkFields(fields, value as object, `${option}.`);
  };
  return { values: `an object such as ${example}`, fields, check };
}

/** A feature that `true` enables with its defaults. */
export function switchOr<Value>(type: OptionType<Value>): OptionType<boolean | Value> {
  const values = `true, false, or ${type.values}`;
  const check = (option: string, value: unknown): void => {
    if (isObject(value)) type.check?.(option, value);
    else if (typeof value !== "boolean") throw invalidValue(option, value, `it must be ${values}`);
  };
  return { ...type, values, check };
}
