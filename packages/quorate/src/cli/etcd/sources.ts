/**
 * Reads etcd's flags from the command line, the environment and the config file, with etcd's rules: a config file replaces the
 * other two, and setting an option both as a flag and as a variable is an error.
 */
import { usage } from "../failure.js";
import { shown } from "../parsing/values.js";
import type { Environment } from "../sources/environment.js";
import { flagNamed, HELP, suggestion } from "./flags.js";
import { GivenFlags, misconfigured } from "./given.js";

const PREFIX = "ETCD_";

export async function readFlags(args: readonly string[], environment: Environment): Promise<GivenFlags | "help" | "version"> {
  const given = fromArguments(args);
  if (given === "help") return given;
  if (given.isOn("version")) return "version";
  const path = given.text("config-file") ?? environment[`${PREFIX}CONFIG_FILE`] ?? "";
  const variables = Object.entries(environment).filter(([name, text]) => name.startsWith(PREFIX) && (text ?? "") !== "");
  if (path === "") {
    for (const [variable, text = ""] of variables) addVariable(given, variable, text);
    return given;
  }
  const fromFile = await (await import("./config-file.js")).readConfigFile(path);
  const others = [...given.entries.map(({ origin }) => origin), ...variables.map(([variable]) => variable)];
  const unused = others.filter((origin) => !/config.file$/i.test(origin));
  if (unused.length > 0) fromFile.warnings.push(`${unused.join(", ")}: ignored, because the options come from ${path}`);
  return fromFile;
}

/** Go's syntax: one or two dashes, and a value after `=` or, except for a boolean, in the next argument. */
function fromArguments(args: readonly string[]): GivenFlags | "help" {
  const given = new GivenFlags();
  const rest = [...args];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (word === "--" && rest.length === 0) break;
    const [, name, attached] = /^--?([^-=][^=]*)(?:=(.*))?$/s.exec(word) ?? [];
    if (name === undefined) throw notAFlag(word, args[args.length - rest.length - 2]);
    if (name === "h" || name === "help") return "help";
    const flag = flagNamed(name);
    if (flag === undefined) throw usage(`flag provided but not defined: -${name}; ${suggestion(name, (meant) => `--${meant}`)}`);
    const text = attached ?? (flag.type === "boolean" ? "true" : rest.shift());
    if (text === undefined) throw usage(`flag needs an argument: -${name}`);
    given.set(flag, text, `--${name}`, 2);
  }
  return given;
}

function notAFlag(word: string, previous: string | undefined): Error {
  if (previous === undefined && (word === "gateway" || word === "grpc-proxy"))
    return misconfigured(`etcd ${word} is not part of Quorate: run it from an etcd release, with this cluster as its endpoints`);
  const isAfterBoolean = flagNamed(previous?.replace(/^--?/, "") ?? "")?.type === "boolean";
  return misconfigured(`${shown(word)} is not a valid flag: ${isAfterBoolean ? `write ${previous}=${word}` : HELP}`);
}

function variableOf(name: string): string {
  return `${PREFIX}${name.toUpperCase().replaceAll("-", "_")}`;
}

/** Warnings leave out the value, which may be a password. */
function addVariable(given: GivenFlags, variable: string, text: string): void {
  const name = variable.slice(PREFIX.length).toLowerCase().replaceAll("_", "-");
  // Container images use ETCD_VERSION for their own purposes.
  if (name === "version") return;
  const flag = flagNamed(name);
  if (flag === undefined) {
    given.warnings.push(`unrecognized environment variable ${variable}; ${suggestion(name, variableOf)}`);
    return;
  }
  if (given.origin(flag.name).startsWith("--") && given.has(flag.name))
    throw misconfigured(
      `conflicting environment variable ${variable} is shadowed by ${given.origin(flag.name)}: remove one of them`,
    );
  given.set(flag, text, variable);
}
