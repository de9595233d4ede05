/** Generates the reference of the server's options from their table. `npm run docs:api` runs this test with `--update`. */
import { Command } from "commander";
import { expect, test } from "vitest";
import { FLAGS } from "../../src/cli/flags.js";
import { addServeFlags } from "../../src/cli/serve-options.js";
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

function page(): string {
  const serve = new Command();
  addServeFlags(serve);
  new OptionSources({}, expect.unreachable).attachToServe(serve);
  const options = FLAGS.map(({ option, name, alias, row }) => [
    `\`${option}\``,
    `\`--${name}\`${alias === null ? "" : ` or \`--${alias}\``}`,
    cell(row.default?.toString()),
    // The library has the ranges of the discovery options.
    row.values === "a string" || row.target === "discovery"
      ? ""
      : `${row.values}${row.placeholder === "duration" ? "; as a flag, a duration such as 5s" : ""}`,
    `${row.default === true ? "if false, " : ""}${cell(row.help)}`,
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
describes the options as a program passes them.

\`npm run docs:api\` generates this page from [the option table](../../packages/quorate/src/server/options/table.ts).

${table(["Option", "Flag", "Default", "Values", "Meaning"], options)}

## Options without a flag of their own

${table(["Option", "Values"], withoutFlag)}

## Other flags

${table(["Flag", "Meaning"], otherFlags)}

## The same names in @quorate/raft

\`openRaftNode\` and \`openRaftHost\` take \`name\`, \`peerAddress\`, \`listenPeer\`, \`peerTls\` and a \`cluster\` string too, and \`openReplica\` takes those that
apply to it. There, \`id\`, \`address\`, \`listenAddress\` and \`tls\` are aliases. If an option and its alias have different values, the alias wins, with a warning.

## Errors

An error about an option has the properties \`reason\`, \`option\` and \`value\`. Use them instead of the message, which may be reworded.

\`\`\`ts
try {
  await openStore({ directory: "data" });
} catch (error) {
  if (!(error instanceof StoreError) || error.reason !== "directoryLocked") throw error;
  console.log("another instance is already running");
}
\`\`\`

\`ErrorReason\` in the [API reference](../api/raft.md) lists the reasons. \`error.messageWith(name)\` words the message with your own names for the options.
`;
}

test("docs/reference/server-options.md is up to date; if not, run `npm run docs:api`", async () => {
  await expect(page()).toMatchFileSnapshot("../../../../docs/reference/server-options.md");
});
