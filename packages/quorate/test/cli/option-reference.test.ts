/** Generates the reference of the server's options from their table. `npm run docs:api` runs this test with `--update`. */
import { Command } from "commander";
import { expect, test } from "vitest";
import { FLAGS } from "../../src/cli/parsing/flags.js";
import { addServeFlags } from "../../src/cli/serve/options.js";
import { OptionSources } from "../../src/cli/sources/option-sources.js";
import { ROWS } from "../../src/server/options/table.js";

function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(" | ")} |`;
  return [line(header), `|${"---|".repeat(header.length)}`, ...rows.map(line)].join("\n");
}

/** Turns the help's text into a table cell. */
function cell(text = ""): string {
  return text.replaceAll(/--[a-z-]+|\{.*\}/g, "`$&`");
}

/** An option's range, unless its description gives it. The library has the ranges of the discovery options. */
function range({ values, target, placeholder, help }: (typeof FLAGS)[number]["row"]): string {
  const short = values.replace(/^a whole number (from|of) /, "").replace(", and each item", ", each");
  if (!/\d|host:port/.test(short) || help?.includes(short) === true || target === "discovery") return "";
  return ` (${short}${placeholder === "duration" ? " ms; as a flag, a duration such as 5s" : ""})`;
}

function page(): string {
  const serve = new Command();
  addServeFlags(serve);
  new OptionSources({}, expect.unreachable).attachToServe(serve);
  const options = FLAGS.map(({ option, name, alias, row }) => [
    `\`${option}\``,
    `\`--${name}\`${alias === null ? "" : ` or \`--${alias}\``}`,
    cell(row.default?.toString()),
    `${row.default === true ? "if false, " : ""}${cell(row.help)}${range(row)}`,
  ]);
  const withoutFlag = Object.entries(ROWS)
    .filter(([, { help, fields }]) => help === undefined && fields === undefined)
    .map(([name, { values }]) => [`\`${name}\``, cell(values)]);
  const otherFlags = serve.options
    .filter((option) => !option.hidden && !FLAGS.some(({ name }) => name === option.name()))
    .map(({ flags, description }) => [`\`${flags}\``, cell(description)]);
  return `# Server options

\`openServer\`, \`openStore\` and \`quorate serve\` take the same options. Every flag can also be
[an environment variable or a key in a config file](command-line.md#configuring-a-server). The [API reference](../api/quorate.md#serveroptions)
gives their types. Numbers are integers, with their range in parentheses.

For \`openStore\`, \`listenClient\` has no default: a store opens a client port only if you ask for one.

\`npm run docs:api\` generates this page from [the option table](../../packages/quorate/src/server/options/table.ts).

${table(["Option", "Flag", "Default", "Meaning"], options)}

## Options without a flag of their own

${table(["Option", "Values"], withoutFlag)}

## Other flags

${table(["Flag", "Meaning"], otherFlags)}

## Other entry points

\`openRaftNode\`, \`openRaftHost\` and \`openReplica\` accept [the same names](../api/raft.md#memberoptions) for the member and its peer port. An option and its alias
must not have different values.

## Errors

An error about an option has the properties [\`reason\`, \`option\` and \`value\`](../api/raft.md#structurederror). Use them instead of the message, which may be reworded.
`;
}

test("docs/reference/server-options.md is up to date; if not, run `npm run docs:api`", async () => {
  await expect(page()).toMatchFileSnapshot("../../../../docs/reference/server-options.md");
});
