import { expect, test } from "vitest";
import { groupNames, namesByProblem } from "../../src/cli/output/group-problems.js";

test("a problem that many groups share is listed once, with the first few names", () => {
  const problems = Array.from("abcde", (name) => ({ name, problem: name === "b" ? "failed" : "no leader" }));
  const lines = Array.from(namesByProblem(problems), ([problem, names]) => `${groupNames(names, 2)}: ${problem}`);
  expect(lines).toEqual(["groups a, c and 2 more: no leader", "group b: failed"]);
});
