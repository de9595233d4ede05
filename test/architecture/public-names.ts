/** Collects the names that users of this build can depend on: exports, options, commands, flags, variables and config keys. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Declaration, ENTRY_POINTS, exportsOf, find } from "./api-pages.js";
import { ROOT, readSources } from "./layout.js";

/** Lists of names, by a heading such as "values of quorate/testing" or "flags of quorate member add". */
export type Names = Record<string, readonly string[]>;

async function load<Module extends object>(path: string): Promise<Module> {
  return (await import(new URL(path, ROOT).href)) as Module;
}

function matches(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map(([, name = ""]) => name);
}

/** The properties of an interface or an intersection, including inherited ones. Understands `Partial`, `Omit` and `Pick`. */
function propertiesOf({ code, file }: Declaration): string[] {
  const heritage = /^(?:interface .*? extends|type .*? =)([^{]*)/.exec(code.replace(/^(\w+ \w+)<[^>]*>/, "$1"))?.[1] ?? "";
  const inherited = [...heritage.matchAll(/(?:(Omit|Pick)<)?(?!Partial)([A-Z]\w+)(?:<\w+>)?(?:, ("[^>]*))?/g)].flatMap(
    ([, filter, base = "", keys = ""]) =>
      find(file, base)
        .flatMap(propertiesOf)
        .filter((name) => keys.includes(`"${name}"`) === (filter === "Pick")),
  );
  return [...inherited, ...matches(code, /^ {2}(?:readonly )?(\w+)\??[:(<]/gm)];
}

async function exportedNames(): Promise<Names> {
  const names: Names = {};
  for (const { specifier, types } of ENTRY_POINTS) {
    const exports = await load<Record<string, unknown>>(types.replace(/\.d\.ts$/, ".js"));
    const values = Object.keys(exports);
    names[`values of ${specifier}`] = values;
    const isType = (name: string): boolean => !values.includes(name) || String(exports[name]).startsWith("class ");
    names[`types of ${specifier}`] = exportsOf(types).filter(isType);
    for (const name of exportsOf(types).filter((each) => /(Options|Extras|Policy)$/.test(each) && !values.includes(each)))
      names[`properties of ${name} in ${specifier}`] = find(types, name).flatMap(propertiesOf);
  }
  return names;
}

/** Returns what a command line prints. It has no actions, so only the parser runs. */
async function quorate(args: readonly string[], environment: Record<string, string> = {}): Promise<string> {
  const { run } = await load<{ run: (...parameters: unknown[]) => Promise<number> }>("packages/quorate/dist/cli/program.js");
  let text = "";
  const write = (more: string): void => {
    text += more;
  };
  await run(args, {}, { out: write, error: write }, environment);
  return text;
}

async function commandNames(path: readonly string[]): Promise<Names> {
  const help = await quorate([...path, "--help"]);
  const section = (title: string): string => help.split("\n\n").find((part) => part.startsWith(`${title}:`)) ?? "";
  const command = ["quorate", ...path].join(" ");
  // An unknown command prints its parent's help, which would recurse forever.
  if (!(help.split("\n")[0] ?? "").split(/[ |]/).includes(path.at(-1) ?? "quorate"))
    throw new Error(`${command} has no help of its own: ${help}`);
  // The top-level help lists its commands under several headings.
  const listing = path.length === 0 ? help.slice(0, help.indexOf("\nExamples:")) : section("Commands");
  const commands = matches(listing, /^ {2}([a-z][\w|-]*)/gm).flatMap((aliases) => aliases.split("|"));
  const flags = matches(section("Options"), /^ {2}((?:-\w, )?--[\w-]+)/gm).flatMap((spellings) => spellings.split(", "));
  const names: Names = { [`commands of ${command}`]: commands, [`flags of ${command}`]: flags };
  for (const each of commands.filter((name) => name !== "help" && name !== "etcd"))
    Object.assign(names, await commandNames([...path, each]));
  return names;
}

/** Tries each candidate as a variable and as a config key of `quorate serve`. */
async function settingNames(candidates: readonly string[]): Promise<Names> {
  const folder = mkdtempSync(join(tmpdir(), "quorate-names-"));
  const variables: string[] = [];
  const keys: string[] = [];
  try {
    for (const key of candidates) {
      const variable = `QUORATE_${key.toUpperCase().replaceAll("-", "_")}`;
      if (!(await quorate(["serve"], { [variable]: "1" })).includes("is ignored")) variables.push(variable);
      writeFileSync(join(folder, "config.yaml"), `${key}: 1`);
      if (!(await quorate(["serve", "--config", join(folder, "config.yaml")])).includes("unknown key")) keys.push(key);
    }
  } finally {
    rmSync(folder, { recursive: true });
  }
  return { "variables of quorate serve": variables, "config keys of quorate serve": keys };
}

export async function publicNames(): Promise<Names> {
  const commands = await commandNames([]);
  const serveFlags = (commands["flags of quorate serve"] ?? []).map((flag) => flag.replace(/^-+/, ""));
  const { FLAGS } = await load<{ FLAGS: { name: string; treatment: string }[] }>("packages/quorate/dist/cli/etcd/flags.js");
  const etcdFlags = (...treatments: string[]): string[] =>
    FLAGS.filter(({ treatment }) => treatments.includes(treatment)).map(({ name }) => `--${name}`);
  const names = {
    ...(await exportedNames()),
    ...commands,
    ...(await settingNames([...serveFlags, "secret", "bootstrap"])),
    "flags that quorate etcd supports": etcdFlags("supported"),
    "flags that quorate etcd accepts": etcdFlags("supported", "ignored"),
    "variables of other commands": [...readSources().values()].flatMap((text) =>
      matches(text, /(?:"|, )(QUORATE_[A-Z_]+)(?:"[\])]|: )/g),
    ),
  };
  return Object.fromEntries(
    Object.entries(names)
      .filter(([, list]) => list.length > 0)
      .map(([heading, list]) => [heading, [...new Set(list)].sort()]),
  );
}
