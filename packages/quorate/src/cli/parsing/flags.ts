/** The flags that the server's option table defines, and the names of options on the command line. */
import { type Command, Option as CommanderOption } from "commander";
import { ROWS } from "../../server/options/table.js";
import type { Option } from "../../server/options/types.js";

export interface Flag {
  /** Such as "electionTimeoutMs" or "clientTls.certFile". */
  readonly option: string;
  /** Without dashes. A switch that is on by default starts with "no-". */
  readonly name: string;
  /** The option's own name as a flag, if `name` differs from it. */
  readonly alias: string | null;
  readonly row: Option<unknown>;
}

function kebabCase(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

function flagsOf(rows: typeof ROWS, prefix: string): readonly Flag[] {
  return Object.entries(rows).flatMap(([key, row]) => {
    const own = `${row.default === true ? "no-" : ""}${kebabCase(key)}`;
    // The name of a duration option ends in a unit that its flag does not take.
    const alias = row.flag === undefined || prefix !== "" || row.placeholder === "duration" ? null : own;
    const flag = { option: `${prefix}${key}`, name: row.flag ?? own, alias, row };
    return [...(row.help === undefined ? [] : [flag]), ...flagsOf(row.fields ?? {}, `${prefix}${key}.`)];
  });
}

export const FLAGS = flagsOf(ROWS, "");

export function addFlags(command: Command, flags: readonly Flag[]): void {
  for (const { name, alias, row } of flags) {
    const value = row.placeholder === undefined ? "" : ` <${row.placeholder}>`;
    const notes = [
      ...(value === "" || row.default === undefined ? [] : [`default: ${row.default}`]),
      ...(alias === null ? [] : [`also --${alias}`]),
    ];
    command.option(`--${name}${value}`, `${row.help}${notes.length === 0 ? "" : ` (${notes.join("; ")})`}`);
    if (alias !== null) command.addOption(new CommanderOption(`--${alias}${value}`).hideHelp());
  }
}

/** The key under which Commander stores a flag's value. */
export function attributeOf(name: string): string {
  return new CommanderOption(`--${name}`).attributeName();
}

const FLAG_OF_OPTION: ReadonlyMap<string, string> = new Map([
  ...FLAGS.map(({ option, name }) => [option, `--${name}`] as const),
  ["peerTls", "--peer-cert-file"],
  ["secret", "secret"],
  // For client commands.
  ["tls.certFile", "--cert"],
  ["tls.keyFile", "--key"],
  ["tls.trustedCaFile", "--cacert"],
]);

/** Returns the flag for an option of the library or the server. Any other text, such as a flag, is returned as it is. */
export function flagOf(option: string): string {
  return FLAG_OF_OPTION.get(option) ?? (/^[a-z]\w*$/.test(option) ? `--${kebabCase(option)}` : option);
}
