/** Calls that would fill a heap of 256 MiB are refused, and large but harmless ones are served. */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { freePort } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";

const PRELUDE = `
import { defineMachine, openRaftHost } from "@quorate/raft";
const CELLS = { objects: () => ({}), bytes: () => new Uint8Array(0), maps: () => new Map(), records: () => ({ id: 1, name: "ada" }) };
const grid = (cell, rows) => Array(rows).fill(Array(1000).fill(CELLS[cell]()));
const sheet = defineMachine({
  version: 1,
  initial: {},
  commands: {
    count: (_, rows) => rows.length,
    build: (_, cell, rows) => grid(cell, rows),
    fail(_, text) { throw new Error("unknown plan " + text); },
  },
  queries: { cells: (_, cell, rows) => grid(cell, rows), length: (_, rows) => rows.length },
});
const [directory, address] = process.argv.slice(1);
const host = await openRaftHost({ id: "a", cluster: [{ name: "a", address }], directory, objects: { sheet }, stateMachine: sheet });
const patient = { timeoutMs: 100_000 };
const at = (name) => host.objects.sheet(name, patient);
const outcome = (call) => call.then((value) => value.length ?? value, (error) => (error.reason === "groupNotFound" ? error.reason : error.code) ?? error.name);
const times = (count, call) => Promise.all(Array.from({ length: count }, (_, index) => call(index)));
function memory() {
  gc();
  gc();
  return process.memoryUsage();
}
await at("first").count([]);
`;

/** Runs the body of an async function beside a host, and returns its result. */
async function run(body: string): Promise<unknown> {
  const directory = mkdtempSync(join(tmpdir(), "quorate-small-heap-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const program = `${PRELUDE} console.log(JSON.stringify(await (async () => { ${body} })())); await host.close();`;
  const flags = ["--max-old-space-size=256", "--expose-gc", "--input-type=module", "-e", program];
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, directory, `127.0.0.1:${await freePort()}`]);
  return JSON.parse(stdout);
}

test.each(["objects", "bytes", "maps"])("millions of empty %s fail as an argument and as a result", async (cell) => {
  const outcomes = await run(`
    await host.createGroup("own", patient);
    const [cell, node] = ["${cell}", host.group("own")];
    return [
      await outcome(at("first").count(grid(cell, 5000))),
      await outcome(at("first").length(grid(cell, 5000))),
      await outcome(at("first").build(cell, 5000)),
      await outcome(at("first").cells(cell, 5000)),
      await outcome(sheet.client(node, patient).read(() => grid(cell, 5000))),
    ];`);
  expect(outcomes).toEqual(["tooLarge", "tooLarge", "CommandError", "CommandError", "CommandError"]);
});

test("values that fit in the heap are served", async () => {
  const outcomes = await run(`return [
    await outcome(at("first").count(grid("records", 80))),
    await outcome(at("first").build("records", 80)),
    await outcome(at("first").cells("records", 400)),
    await outcome(at("first").length("{[".repeat(4e6))),
  ];`);
  expect(outcomes).toEqual([80, 80, 400, 8e6]);
});

test("failed commands keep nothing of the arguments that their errors quote", async () => {
  const grown = await run(`
    const before = memory().heapUsed;
    for (let index = 0; index < 30; index += 1) await outcome(at("o" + (index % 10)).count([]).then(() => at("o" + (index % 10)).fail(String(index).padEnd(1.9e6, "x"))));
    return memory().heapUsed - before;`);
  expect(grown).toBeLessThan(10 * 2 ** 20);
});

test("a burst of calls is refused before it fills the heap, and a moderate one is served", async () => {
  const outcomes = await run(`
    const burst = async (count) => {
      const codes = new Set();
      let pending = 0;
      const { promise, resolve } = Promise.withResolvers();
      for (let index = 0; index < count; index += 1) {
        pending += 1;
        outcome(at("user " + index).length([])).then((code) => codes.add(code) && --pending === 0 && resolve());
        if (index % 1000 === 0) await null;
      }
      await promise;
      return [...codes].sort();
    };
    return [await burst(4000), await burst(60_000)];`);
  expect(outcomes).toEqual([["groupNotFound"], ["groupNotFound", "overloaded"]]);
});

test("a burst of calls whose arguments are large only in the heap is served", async () => {
  const outcomes = await run(`return [...new Set(await times(30, () => outcome(at("first").count(grid("objects", 200)))))];`);
  expect(outcomes).toEqual([200]);
});

test("an idle object keeps no buffers beyond its log", async () => {
  const bytesEach = await run(`
    const before = memory().arrayBuffers;
    await times(100, (index) => at("o" + index).count([]));
    return (memory().arrayBuffers - before) / 100;`);
  expect(bytesEach).toBeLessThan(16 * 1024);
});
