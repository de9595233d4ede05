/** The values that one source, the environment or a config file, gives to the options of a command. */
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

export function variableOf(name: string): string {
  return `QUORATE_${name.toUpperCase().replaceAll("-", "_")}`;
}
