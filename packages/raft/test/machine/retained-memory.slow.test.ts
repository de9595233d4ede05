/** The state of a machine retains no more than it contains. */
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
