/**
 * Fills in the options that the command line omits, from environment variables and then from a config file. It works from
 * Commander's list of options, so a new option of `serve` needs no code here.
 */
import { isDeepStrictEqual } from "node:util";
import { type Command, InvalidArgumentError, Option } from "commander";
import { lacksTarget } from "../calls/connection.js";
import { describeFailure, usage } from "../failure.js";
import { attributeOf, FLAGS, flagOf } from "../parsing/flags.js";
import { shown } from "../parsing/values.js";
import { type Environment, fromEnvironment, meantBy } from "./environment.js";
import { type Given, settingsOf, variableOf } from "./layer.js";
import { misspelledSecurity, refuseEmptySecurity } from "./security.js";

const ALIASES = FLAGS.flatMap(({ name, alias }) => (alias === null ? [] : [[name, alias] as const]));
/** Two ways to give one setting. A source that sets either overrides both in the sources below it. */
const RIVALS = [["secret", "secret-file"], ...ALIASES].map((names) => names.map(attributeOf));

export class OptionSources {
  readonly #environment: Environment;
  readonly #warn: (message: string) => void;
  /** The options that did not come from the command line. */
  readonly #applied: Given[] = [];
  /** The flags for which the user has written the alias. */
  readonly #spellings = new Map<string, string>();
  /** The path of a config file without options. Such a file is valid, but is the likely cause of a missing option. */
  #emptyConfig: string | null = null;

  constructor(environment: Environment, warn: (message: string) => void) {
    this.#environment = environment;
    this.#warn = warn;
  }

  /** Makes every command with `--endpoints` read QUORATE_ENDPOINTS, and those that can attach to a store read QUORATE_DATA. */
  attachToClients(program: Command): void {
    program.hook("preAction", async (_program, command) => {
      const settings = settingsOf(command);
      const read = (variable: string): string => this.#environment[variable]?.trim() ?? "";
      const fill = (name: string, origin: string): void => {
        const setting = settings.get(name);
        if (setting !== undefined) this.#apply(command, [{ ...setting, text: read(origin), origin }]);
      };
      fill("endpoints", "QUORATE_ENDPOINTS");
      const directory = read("QUORATE_DATA");
      if (directory === "" || !lacksTarget(command) || (settings.has("user") && read("QUORATE_USER") !== "")) return;
      // The variable also configures servers, which commands reach through the client port.
      const { isAttachable } = await import("./attachable.js");
      if (await isAttachable(directory)) fill("data", "QUORATE_DATA");
    });
  }

  /**
   * Adds `--config` and the secret's options to `serve`. Call it after all other options are defined. `required` lists the
   * flags that some source must set, which Commander would check before the other sources are read.
   */
  attachToServe(serve: Command, required: readonly string[] = []): void {
    serve
      .option(
        "--secret-file <file>",
        "a file with the secret that encrypts and authenticates peer connections; or set QUORATE_SECRET",
      )
      // Hidden and rejected as a flag. It exists so that the variable and the config key work like all others.
      .addOption(new Option("--secret <text>").hideHelp())
      .option("--config <file>", "a YAML or JSON file of options, such as client-listen: 10.0.0.1:2379");
    serve.hook("preAction", async () => {
      await this.#fill(serve);
      const missing = serve.options.find((option) => required.includes(option.name()) && !isSet(serve, option.attributeName()));
      const note = this.#emptyConfig === null ? "" : `, and the --config file ${this.#emptyConfig} sets no options`;
      if (missing !== undefined) serve.error(`error: required option '${missing.flags}' not specified${note}`);
    });
  }

  /** Words an error with the flags as the user has spelled them. If the user set them elsewhere, this adds where. */
  describe(error: unknown): ReturnType<typeof describeFailure> {
    const mentioned = new Set<string>();
    const failure = describeFailure(error, (option) => {
      const flag = this.#spellings.get(flagOf(option)) ?? flagOf(option);
      for (const each of option === "secret" ? ["--secret", "--secret-file"] : [flag]) mentioned.add(each);
      return flag;
    });
    const notes = this.#applied
      .filter(({ option }) => mentioned.has(option.long ?? ""))
      .map(({ option, origin }) => `${option.name() === "secret" ? "secret" : option.long} is set by ${origin}`);
    return failure === null || notes.length === 0 ? failure : { ...failure, message: `${failure.message} (${notes.join("; ")})` };
  }

  async #fill(serve: Command): Promise<void> {
    if (isSet(serve, "secret"))
      throw usage(
        `--secret is not accepted, because other users can read a command line: use --secret-file or ${variableOf("secret")}`,
      );
    for (const names of ALIASES)
      if (names.every((name) => isSet(serve, attributeOf(name))))
        throw usage(`--${names[0]} and --${names[1]} are two names for one option: remove one of them`);
    const settings = settingsOf(serve);
    const { given, unknown } = fromEnvironment(settings, this.#environment);
    const empty = given.filter(isEmpty);
    this.#apply(serve, given);
    const { config } = serve.opts<{ readonly config?: string }>();
    if (config !== undefined) {
      const { fromConfigFile } = await import("./config-file.js");
      const layer = await fromConfigFile(settings, config);
      if (layer.every(isEmpty)) this.#emptyConfig = config;
      empty.push(...layer.filter(isEmpty));
      this.#apply(serve, layer);
    }
    for (const [name, alias] of ALIASES.filter(([, each]) => isSet(serve, attributeOf(each)))) {
      serve.setOptionValueWithSource(attributeOf(name), serve.getOptionValue(attributeOf(alias)), "config");
      this.#spellings.set(`--${name}`, `--${alias}`);
    }
    const { secretFile } = serve.opts<{ readonly secretFile?: string }>();
    if (secretFile !== undefined) {
      const { readSecretFile } = await import("./text-file.js");
      serve.setOptionValue("secret", await readSecretFile(secretFile));
    }
    if (!isSet(serve, "secret") && secretFile === undefined) this.#spellings.set("secret", variableOf("secret"));
    for (const variable of unknown) this.#reportUnknown(serve, variable, [...settings.keys()]);
    refuseEmptySecurity(serve.opts(), empty);
  }

  /** Other than a misspelled security option, it is only a warning, because scripts and other releases share the prefix. */
  #reportUnknown(serve: Command, variable: string, names: readonly string[]): void {
    const security = misspelledSecurity(serve.opts(), variable, names);
    if (security !== undefined)
      throw usage(
        `${variable} matches no option, but resembles a security option: rename it to ${variableOf(security)}, or unset it`,
      );
    const meant = meantBy(variable, names);
    this.#warn(
      `${variable} is ignored, because it matches no option${meant === undefined ? "" : `: did you mean ${variableOf(meant)}?`}`,
    );
  }

  /** Applies one source. Options that an earlier source has set keep their values. Two names for one option must agree. */
  #apply(command: Command, layer: readonly Given[]): void {
    const open = layer.filter((given) => !isEmpty(given) && !rivalsOf(given.option).some((name) => isSet(command, name)));
    for (const given of open) {
      const value = parsed(given);
      const rivals = open.filter(({ option }) => rivalsOf(given.option).includes(option.attributeName()));
      const rival = rivals.find((other) => !isDeepStrictEqual(parsed(other), value));
      if (rival !== undefined) throw usage(`${given.origin} and ${rival.origin} are both set: remove one of them`);
      command.setOptionValueWithSource(given.option.attributeName(), value, "config");
      this.#applied.push(given);
    }
  }
}

/** Templates leave unused values empty, so those count as unset, subject to security.ts. An empty secret always fails. */
function isEmpty({ option, text }: Given): boolean {
  return text === "" && !["secret", "secret-file"].includes(option.name());
}

function rivalsOf(option: Option): readonly string[] {
  const name = option.attributeName();
  return RIVALS.find((names) => names.includes(name)) ?? [name];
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
