import { existsSync } from "node:fs";
import { expect, test } from "vitest";
import { TARGETS } from "./targets.mjs";

test("the mutation suite's files and tests exist", () => {
  const paths = Object.entries(TARGETS).flat(2);
  expect(paths.filter((path) => !existsSync(path))).toEqual([]);
});
