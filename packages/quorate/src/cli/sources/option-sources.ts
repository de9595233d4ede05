/**
 * Fills in the options that the command line omits, from environment variables and then from a config file. It works from
 * Commander's list of options, so a new option of `serve` needs no code here.
 */
import { type Command, InvalidArgumentError, Option } from "commander";
import { usage } from "../failure.js";
import { shown } from "../values.js";
import { type Environment, fromEnvironment } from "./environment.js";
import { type Given, settingsOf, variableOf } from "./layer.js";

/** Two ways to give one setting. A source that sets either overrides both in the sources below it. */
const SECRET_OPTIONS = ["secret", "secretFile"];

export class OptionSources {
  readonly #environment: Environment;
  readonly #warn: (message: string) => void;
  /** The options that did not come from the command line. */
  readonly #applied: Given[] = [];

  constructor(environment: Environment, warn: (message: string) => void) {
    this.#environment = environment;
    this.#warn = warn;
  }

  /** Makes every command with `--endpoints` read QUORATE_ENDPOINTS. */
  attachToClients(program: Command): void {
    program.hook("preAction", (_program, command) => {
      const setting = settingsOf(command).get("endpoints");
      const text = this.#environment["QUORATE_ENDPOINTS"]?.trim() ?? "";
      if (setting !== undefined && text !== "") this.#apply(command, [{ ...setting, text, origin: "QUORATE_ENDPOINTS" }]);
    });
  }

  /** Adds `--config` and the secret's options to `serve`. Call it after all other options are defined. */
  attachToServe(serve: Command): void {
    serve
      .option(
        "--secret-file <file>",
        "a file with the secret that encrypts and authenticates peer connections; or set QUORATE_SECRET",
      )
      // Hidden and rejected as a flag. It exists so that the variable and the config key work like all others.
      .addOption(new Option("--secret <text>").hideHelp())
      .option("--config <file>", "a YAML or JSON file of options, such as client-listen: 10.0.0.1:2379");
    // Commander would check these before the other sources are read.
    const required = serve.options.filter((option) => option.mandatory);
    for (const option of required) option.makeOptionMandatory(false);
    serve.hook("preAction", async () => {
      await this.#fill(serve);
      const missing = required.find((option) => serve.getOptionValue(option.attributeName()) === undefined);
      if (missing !== undefined) serve.error(`error: required option '${missing.flags}' not specified`);
    });
  }

  /** Errors name flags. If the user set those options elsewhere, this adds where. */
  explain(message: string): string {
    const mentioned = this.#applied.filter(({ option }) =>
      option.name().startsWith("secret") ? /(^|--)secret\b/.test(message) : new RegExp(`${option.long}(?![\\w-])`).test(message),
    );
    const notes = mentioned.map(({ option, origin }) => `${option.hidden ? option.name() : option.long} is set by ${origin}`);
    return notes.length === 0 ? message : `${message} (${notes.join("; ")})`;
  }

  async #fill(serve: Command): Promise<void> {
    if (isSet(serve, "secret"))
      throw usage(
        `--secret is not accepted, because other users can read a command line: use --secret-file or ${variableOf("secret")}`,
      );
    const settings = settingsOf(serve);
    this.#apply(serve, fromEnvironment(settings, this.#environment, this.#warn));
    const { config } = serve.opts<{ readonly config?: string }>();
    if (config !== undefined) {
      const { fromConfigFile } = await import("./config-file.js");
      this.#apply(serve, await fromConfigFile(settings, config));
    }
    const { secretFile } = serve.opts<{ readonly secretFile?: string }>();
    if (secretFile !== undefined) {
      const { readSecretFile } = await import("./text-file.js");
      serve.setOptionValue("secret", await readSecretFile(secretFile));
    }
  }

  /** Applies one source. Options that an earlier source has set keep their values. */
  #apply(command: Command, layer: readonly Given[]): void {
    const open = layer.filter(({ option }) => !rivalsOf(option).some((name) => isSet(command, name)));
    for (const given of open) {
      const rival = open.find((other) => other !== given && rivalsOf(given.option).includes(other.option.attributeName()));
      if (rival !== undefined) throw usage(`${given.origin} and ${rival.origin} are both set: remove one of them`);
      command.setOptionValueWithSource(given.option.attributeName(), parsed(given), "config");
      this.#applied.push(given);
    }
  }
}

function rivalsOf(option: Option): readonly string[] {
  const name = option.attributeName();
  return SECRET_OPTIONS.includes(name) ? SECRET_OPTIONS : [name];
}

function isSet(command: Command, name: string): boolean {
  return (command.getOptionValueSource(name) ?? "default") !== "default";
}

/** Converts text to the value that Commander would give the same option on the command line. */
function parsed({ option, isNegated, text, origin }: Given): unknown {
  if (!option.required && !option.optional) {
    const isTrue = /^(true|yes|on|1)$/i.test(text);
    if (!isTrue && !/^(false|no|off|0)$/i.test(text)) throw usage(`${origin} is ${shown(text)}: it must be true or false`);
    return isTrue !== isNegated;
  }
  const parts = option.variadic ? text.split(",").map((part) => part.trim()) : [text];
  if (option.parseArg === undefined) return option.variadic ? parts : text;
  try {
    return parts.reduce<unknown>((previous, part) => option.parseArg?.(part, previous), option.defaultValue);
  } catch (error) {
    throw error instanceof InvalidArgumentError ? usage(`${origin} is ${shown(text)}: ${error.message}`) : error;
  }
}
