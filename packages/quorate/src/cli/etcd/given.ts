/** The values that the user gave to etcd's flags, parsed as Go's flag package does. */
import { parseDuration } from "../../server/options/duration.js";
import { CommandFailure } from "../failure.js";
import { shown } from "../parsing/values.js";
import type { Flag } from "./flags.js";

type Value = string | boolean | number;

interface Entry {
  readonly flag: Flag;
  readonly value: Value;
  /** As the user wrote it: "--name", "ETCD_NAME" or "name in etcd.yml". */
  readonly origin: string;
}

/** As in etcd, an error in the syntax of the flags exits with 2, and any other invalid configuration with 1. */
export function misconfigured(message: string): CommandFailure {
  return new CommandFailure(message, 1);
}

export class GivenFlags {
  readonly #entries = new Map<string, Entry>();
  /** Printed once the log is set up. */
  readonly warnings: string[] = [];
  /** The values come from a config file, which replaces all flags and variables. */
  isFromFile = false;

  /** A later value replaces an earlier one. Throws with `exitCode` if the text does not have the flag's type. */
  set(flag: Flag, text: string, origin: string, exitCode = 1): void {
    const { parse, form } = TYPES[flag.type];
    const value = parse(text);
    if (value === null) throw new CommandFailure(`${origin} is ${shown(text)}: it must be ${form}`, exitCode);
    this.#entries.set(flag.name, { flag, value, origin });
  }

  get entries(): readonly Entry[] {
    return [...this.#entries.values()];
  }

  get name(): string {
    return this.text("name") ?? "default";
  }

  get directory(): string {
    return this.text("data-dir") ?? `${this.name}.etcd`;
  }

  has(name: string): boolean {
    return this.#entries.has(name);
  }

  origin(name: string): string {
    return this.#entries.get(name)?.origin ?? `--${name}`;
  }

  /** An empty string counts as unset, because templates leave unused values empty. */
  text(name: string): string | undefined {
    const value = this.#entries.get(name)?.value;
    return typeof value === "string" && value !== "" ? value : undefined;
  }

  list(name: string): readonly string[] {
    const items = (this.text(name) ?? "").split(",").map((item) => item.trim());
    return [...new Set(items)].filter((item) => item !== "");
  }

  isOn(name: string, standard = false): boolean {
    return (this.#entries.get(name)?.value ?? standard) === true;
  }

  /** An integer, or a duration in milliseconds. As in etcd, 0 selects the default. */
  number(name: string, min = 1, max = Number.MAX_SAFE_INTEGER): number | undefined {
    const value = this.#entries.get(name)?.value;
    if (typeof value !== "number" || value === 0) return undefined;
    if (value < min || value > max) {
      const unit = this.#entries.get(name)?.flag.type === "duration" ? " ms" : "";
      const range = max === Number.MAX_SAFE_INTEGER ? `at least ${min}` : `from ${min} to ${max}`;
      throw misconfigured(`${this.origin(name)} is ${value}${unit}: it must be ${range}${unit}`);
    }
    return value;
  }

  /** Like `number`, for a flag whose range is wider in etcd. Such a value must not prevent the start. */
  clamped(name: string, min: number, max: number): number | undefined {
    const wanted = this.number(name, Math.min(min, 1));
    if (wanted === undefined || (wanted >= min && wanted <= max)) return wanted;
    const [relation, limit] = wanted < min ? ["less", min] : ["more", max];
    this.warnings.push(
      `${this.origin(name)} is ${wanted}, which is ${relation} than this member supports: the limit is ${limit}, and it is used instead`,
    );
    return limit;
  }

  choice<Choice extends string>(name: string, choices: readonly Choice[]): Choice | undefined {
    const text = this.text(name);
    const chosen = choices.find((choice) => choice === text);
    if (text !== undefined && chosen === undefined) throw this.invalid(name, `it must be ${choices.join(" or ")}`);
    return chosen;
  }

  /** The error for a flag's value. */
  invalid(name: string, remedy: string): CommandFailure {
    return misconfigured(`${this.origin(name)} is ${shown(String(this.#entries.get(name)?.value ?? ""))}: ${remedy}`);
  }
}

const TYPES: Readonly<Record<Flag["type"], { readonly parse: (text: string) => Value | null; readonly form: string }>> = {
  string: { parse: (text) => text, form: "a string" },
  boolean: { parse: parseBoolean, form: "true or false" },
  integer: { parse: parseInteger, form: "an integer" },
  duration: { parse: parseDuration, form: "a duration such as 500ms, 5s or 1h30m" },
};

function parseBoolean(text: string): boolean | null {
  if (/^(1|t|T|true|TRUE|True)$/.test(text)) return true;
  return /^(0|f|F|false|FALSE|False)$/.test(text) ? false : null;
}

/** Go's integer literals: decimal, 0x, 0b, 0o, or octal with a leading 0. */
function parseInteger(text: string): number | null {
  const [, sign, digits] = /^([+-]?)(\d\w*)$/.exec(text) ?? [];
  const plain = digits?.replaceAll("_", "").replace(/^0(?=\d)/, "0o") ?? "";
  if (!/^(\d+|0x[\da-f]+|0b[01]+|0o[0-7]+)$/i.test(plain)) return null;
  return Math.min(Number(plain), Number.MAX_SAFE_INTEGER) * (sign === "-" ? -1 : 1);
}
