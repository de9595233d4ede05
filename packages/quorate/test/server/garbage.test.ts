/** How far a server's heap may grow before a full garbage collection. */
import { afterEach, expect, test } from "vitest";
import { collectLate, heapGrowth } from "../../src/server/memory/garbage.js";

const MB = 1_000_000;
const started = [...process.execArgv];

afterEach(() => {
  process.execArgv = [...started];
});

test.each([
  [10, 200],
  [32, 200],
  [33, 100],
  [128, 50],
  [129, 0],
  [4000, 0],
])("a heap of %d MB may grow by %d %%", (used, percent) => {
  expect(heapGrowth(used * MB, 64 * MB)).toBe(percent);
});

test("closing the last server of a process restores the default heap growth", () => {
  const flags: string[] = [];
  const [first, second] = [1, 2].map(() => collectLate(1e6 * MB, (flag) => flags.push(flag)));
  first?.();
  expect(flags).toEqual(["--heap-growing-percent=200"]);
  second?.();
  expect(flags).toEqual(["--heap-growing-percent=200", "--heap-growing-percent=0"]);
});

test("a heap growth flag on the command line takes precedence", () => {
  process.execArgv = ["--heap_growing_percent=30"];
  const flags: string[] = [];
  collectLate(1e6 * MB, (flag) => flags.push(flag))();
  expect(flags).toEqual([]);
});
