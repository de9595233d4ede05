/** What a worker thread inherits, in real processes. */
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, expect, test } from "vitest";

const folder = mkdtempSync(join(tmpdir(), "quorate workers "));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const FILES = {
  "agent.cjs": `(globalThis.ran ??= []).push("agent");`,
  "agent.mjs": `(globalThis.ran ??= []).push("module agent");`,
  ".pnp.cjs": `(globalThis.ran ??= []).push("resolver");`,
  "loader.mjs": `export const resolve = (name, context, next) => next(name === "virtual" ? "node:os" : name, context);`,
  "worker.mjs": `
    import { parentPort } from "node:worker_threads";
    const hasLoader = await import("virtual").then(() => true, () => false);
    parentPort.postMessage({ ran: globalThis.ran ?? [], hasLoader, variable: process.env.VARIABLE, flags: process.env.NODE_OPTIONS });`,
  "app.mjs": `
    import { Worker } from "node:worker_threads";
    import { startWorker } from ${JSON.stringify(new URL("../../dist/platform/process/start-worker.js", import.meta.url).href)};
    startWorker(process.argv[2], (inherited) => new Worker("./worker.mjs", inherited)).on("message", (seen) => console.log(JSON.stringify(seen)));`,
};
for (const [name, text] of Object.entries(FILES)) writeFileSync(join(folder, name), text);

async function seenBy(needs: string, NODE_OPTIONS: string, flags: readonly string[] = []): Promise<unknown> {
  const env = { NODE_OPTIONS, VARIABLE: "set" };
  return JSON.parse((await promisify(execFile)(process.execPath, [...flags, "app.mjs", needs], { cwd: folder, env })).stdout);
}

const ALL = `-r ./agent.cjs --require "${folder}/.pnp.cjs" --import=./agent.mjs --experimental-loader ./loader.mjs --no-warnings`;

test.for([
  ["nothing", { ran: [], hasLoader: false }],
  ["resolution", { ran: ["resolver"], hasLoader: false }],
  ["environment", { ran: ["resolver"], hasLoader: true, variable: "set", flags: expect.stringContaining("--no-warnings") }],
  ["preloads", { ran: expect.arrayContaining(["agent", "resolver"]), hasLoader: true, variable: "set" }],
] as const)("a thread that needs %s", async ([needs, expected]) => {
  expect(await seenBy(needs, ALL)).toMatchObject(expected);
});

test("a flag for the whole process does not keep a thread from starting", async () => {
  expect(await seenBy("environment", `--title=app ${ALL}`)).toMatchObject({ ran: ["resolver"], hasLoader: true });
});

test("of the command line, only Plug'n'Play is inherited", async () => {
  const flags = ["--require", "./agent.cjs", "--require=./.pnp.cjs", "--title=app"];
  expect(await seenBy("environment", "", flags)).toMatchObject({ ran: ["resolver"] });
});

test("every worker thread of the packages is started through the same helper", async () => {
  const cwd = new URL("../../..", import.meta.url);
  const search = ["-rlE", String.raw`new Worker\(|construct\(Worker`, "raft/src", "quorate/src"];
  const files = (await promisify(execFile)("grep", search, { cwd })).stdout.trim().split("\n");
  expect(files.filter((file) => !readFileSync(new URL(file, cwd), "utf8").includes("startWorker("))).toEqual([]);
});
