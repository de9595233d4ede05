/** Compiles and runs the examples of the READMEs and the guides, exactly as printed. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { freePorts, Processes } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { examplesIn, promised, runProgram } from "./page-program.js";

/** Opens the store that the other guides use. */
const [OPENING = ""] = examplesIn("docs/guides/embedding.md");

/** The examples in the doc comments of the store's methods, after the guide's opening lines. */
function docCommentExamples(): readonly string[] {
  const examples = examplesIn("packages/quorate/src/client/store.ts").map((example) => example.replace(/^ *\* ?/gm, ""));
  return [OPENING, ...examples];
}

const STORE_GUIDES = ["keys", "locks", "connecting", "shutdown"].map((page) => `docs/guides/${page}.md`);

test.concurrent.each([
  ["the store's guides", [OPENING, ...STORE_GUIDES.flatMap(examplesIn)], 13],
  ["docs/guides/jobs.md", examplesIn("docs/guides/jobs.md"), 4],
  ["docs/guides/recipes.md", [OPENING, ...examplesIn("docs/guides/recipes.md")], 5],
  ["the store's doc comments", docCommentExamples(), 11],
])("every example of %s compiles, runs, and prints what it says", async (_, [opening = "", ...examples], count) => {
  const imports = examples.flatMap((example) => example.match(/^import .*$/gm) ?? []);
  const blocks = examples.map((example) => `{\n${example.replace(/^import .*$/gm, "")}\n}`);
  const printed = await runProgram([...imports, opening, ...blocks, "await store.close();"].join("\n"));
  expect(examples.length).toBeGreaterThanOrEqual(count);
  expect(printed).toEqual(examples.flatMap(promised));
});

function hasZod(): boolean {
  try {
    return createRequire(import.meta.url).resolve("zod") !== "";
  } catch {
    console.log("the example of a schema needs zod, which is not installed");
    return false;
  }
}

test.skipIf(!hasZod())("the example of a schema runs, and prints what it says", async () => {
  const [, example = ""] = /```js\n(import { z }.*?)```/s.exec(readFileSync(join(ROOT, "docs/guides/keys.md"), "utf8")) ?? [];
  expect(await runProgram(`import { json } from "quorate";\n${OPENING}${example}await store.close();`)).toEqual(
    promised(example),
  );
});

test("the examples of the in-memory store run, and print what they say", async () => {
  const examples = examplesIn("docs/guides/testing-the-store.md").filter((example) => !example.includes("startCluster"));
  expect(examples.length).toBeGreaterThanOrEqual(2);
  expect(await runProgram(examples.join("\n"))).toEqual(examples.flatMap(promised));
});

test.each([
  [
    "state-machines.md simulator.md",
    ["70", "30", "insufficient funds { balance: 30 }", "65 65", "sending the ticket for A1", "nothing found"],
  ],
  ["testing-state-machines.md", ["abandon", "[]", "[ 'ada' ]", "[ 'ada' ]", "[ 'coffee' ]", "true"]],
  ["state-machine-interface.md", ["reserved", "Ada"]],
])(
  "the examples of %s run as one program",
  async (pages, expected) => {
    const examples = pages.split(" ").flatMap((page) => examplesIn(`docs/guides/${page}`));
    const [port] = await freePorts(3);
    const program = examples.join("\n").replace("7400", String(port)).replace("seeds: 100,", "seeds: 2, stormMicros: 2_000_000,");
    const printed = await runProgram(program);
    expect(printed).toEqual(expected);
    expect(printed).toEqual(examples.flatMap(promised));
  },
  300_000,
);

test("the recipes of docs/guides/objects.md run together", async () => {
  const examples = examplesIn("docs/guides/objects.md");
  const { true: definitions = [], false: calls = [] } = Object.groupBy(examples, (each) => `${each.includes("defineMachine(")}`);
  const [port] = await freePorts(1);
  const printed = await runProgram(`import { defineMachine, openRaftHost } from "@quorate/raft";
    const [id, directory, secret] = ["a", "data", "a secret that is long enough for any cluster"];
    const cluster = [{ name: id, address: "127.0.0.1:${port}" }];
    ${definitions.join("")}
    ${calls.join("").replace("objects: { cart }", "objects: { cart, order, stock: account, wallet: account, history }")}
    await objects.stock("tea").adjust(2);
    await objects.wallet("ada").adjust(10);
    await objects.history("ada").note("1", "pending");
    for (const [name, item, status] of [["1", "tea", "paid"], ["2", "tea", "declined"], ["3", "jam", "out of stock"]] as const) {
      await objects.order(name).place("ada", item);
      for await (const orders of objects.history.watch("ada", "orders")) if (new Map(orders).get(name) === status) break;
    }
    console.log(await objects.stock("tea").adjust(-1), await objects.stock("tea").adjust(-1));
    await host.close();`);
  expect(printed).toEqual([...examples.flatMap(promised), "true false"]);
});

test.each([
  ["README.md", /```js\n(import { defineMachine.*?)```/s, ["booked", "taken"]],
  ["packages/raft/README.md", /```ts\n(.*?)```/s, ["5"]],
])("the state machine of %s runs", async (page, pattern, expected) => {
  const [, example = ""] = pattern.exec(readFileSync(join(ROOT, page), "utf8")) ?? [];
  const ports = await freePorts(3);
  const program = example.replaceAll(/740(\d)/g, (_, index) => String(ports[Number(index)]));
  expect(example).toContain("version: 1");
  const isTyped = page !== "README.md";
  expect(await runProgram(`${isTyped ? "" : "// @ts-nocheck\n"}${program}`)).toEqual(expected);
});

const ROOT = fileURLToPath(new URL("../../../../", import.meta.url));
const processes = new Processes();
afterAll(() => processes.endAll());

test("the README's example of the store runs as printed", async () => {
  const [, program = ""] = /```js\n(import { openStore.*?)```/s.exec(readFileSync(join(ROOT, "README.md"), "utf8")) ?? [];
  // Where the README says: in a clone, whose folder has the packages. The data goes into a folder of the test.
  const folder = mkdtempSync(join(ROOT, "node_modules", ".stories-"));
  try {
    writeFileSync(join(folder, "try.mjs"), program);
    const child = processes.start("stories", "sh", ["-c", 'cd "$0" && exec "$1" try.mjs', folder, process.execPath]);
    await child.waitForLine((line) => /^order 42 is ours, with token \d+$/.test(line), "that it has the lock");
    await child.waitForLine((line) => line === "config/limit is 100", "what the configuration is");
    child.kill("SIGINT");
    await child.ended;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
