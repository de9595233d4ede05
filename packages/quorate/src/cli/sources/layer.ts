/** The values that one source, the environment or a config file, gives to the options of a command. */
import { editDistance } from "@quorate/raft/internal";
import type { Command, Option } from "commander";

export interface Setting {
  readonly option: Option;
  /** Whether the setting's name means the opposite of the option's value, as `no-bootstrap` does. */
  readonly isNegated: boolean;
}

export interface Given extends Setting {
  readonly text: string;
  /** Where the value is written, such as "QUORATE_NAME" or "name in quorate.yaml, line 3". */
  readonly origin: string;
}

/** Returns a command's options by their long names, without dashes. An option `--no-x` is also available as `x`. */
export function settingsOf(command: Command): ReadonlyMap<string, Setting> {
  const settings = new Map<string, Setting>();
  for (const option of command.options) {
    settings.set(option.name(), { option, isNegated: option.negate });
    if (option.negate) settings.set(option.name().replace(/^no-/, ""), { option, isNegated: false });
  }
  return settings;
}

/** Templates leave unused values empty, so those count as unset. An empty secret must fail rather than disable encryption. */
export function isUnset(name: string | undefined, text: string): boolean {
  return text === "" && name !== "secret" && name !== "secret-file";
}

export function variableOf(name: string): string {
  return `QUORATE_${name.toUpperCase().replaceAll("-", "_")}`;
}

/** Returns the name that was probably meant: one with a typo, other separators, reordered words, or a word more or less. */
export function closest(given: string, names: readonly string[]): string | undefined {
  const words = wordsOf(given);
  const scored = names.map((name) => {
    const own = wordsOf(name);
    const shared = own.filter((word) => words.includes(word)).length;
    const differing = own.length + words.length - 2 * shared;
    const typos = editDistance(words.join(""), own.join(""));
    const byWords = shared > 0 && differing <= 1 ? differing * 2.5 : Number.POSITIVE_INFINITY;
    return { name, score: typos <= 2 ? Math.min(typos, byWords) : byWords };
  });
  return scored.filter(({ score }) => Number.isFinite(score)).sort((one, other) => one.score - other.score)[0]?.name;
}

function wordsOf(name: string): readonly string[] {
  return name
    .slice(0, 100)
    .split(/[^a-zA-Z0-9]+|(?<=[a-z])(?=[A-Z])/)
    .filter((word) => word !== "")
    .map((word) => word.toLowerCase());
}
