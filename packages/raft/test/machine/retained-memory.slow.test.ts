/** The state of a machine retains no more than it contains, and a result is not copied in order to be encoded. */
import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";

const PROGRAM = `
import { defineMachine } from "@quorate/raft";
const previews = defineMachine({ version: 1, initial: [], commands: { add: (state, body) => state.push({ text: body.slice(0, 40) }) } });
const machine = previews();
gc();
const before = process.memoryUsage().heapUsed;
for (let index = 1; index <= 1000; index += 1)
  machine.apply([{ index, term: 1, data: previews.prepare("add", String(index).padEnd(50_000, "x")).command }]);
gc();
process.stdout.write(String((process.memoryUsage().heapUsed - before) / machine.state.length));
`;

test("a classic machine's record does not keep the argument that its substring came from", () => {
  const bytesPerRecord = execFileSync(process.execPath, ["--expose-gc", "--input-type=module", "-e", PROGRAM], {
    encoding: "utf8",
  });
  expect(Number.parseFloat(bytesPerRecord)).toBeLessThan(10_000);
});

const QUERIES = `
import { defineMachine } from "@quorate/raft";
import { createTestMachine } from "@quorate/raft/testing";
const queries = {
  distinct: (state, count) => Array.from({ length: count }, (_, id) => ({ id })),
  repeated: (state, count) => new Map([["rows", Array.from({ length: count }).fill({})]]),
  stored: (state, count) => Array.from({ length: count / 1000 }, () => state.rows),
};
const tiny = defineMachine({ version: 1, initial: { rows: Array.from({ length: 1000 }, () => ({})) }, commands: { none() {} }, queries });
const calls = tiny.at(createTestMachine(tiny));
for (const [name, count] of [["distinct", 2e6], ["repeated", 6e6], ["stored", 6e6]])
  console.log(await calls[name](count).catch((error) => error.message));
`;

test("a named query whose result has millions of tiny objects is refused within a heap of 256 MiB", { timeout: 120_000 }, () => {
  const output = execFileSync(process.execPath, ["--max-old-space-size=256", "--input-type=module", "-e", QUERIES], {
    encoding: "utf8",
  });
  expect(output.match(/\w+(?= is too large)/g)).toEqual(["distinct", "repeated", "stored"]);
});
