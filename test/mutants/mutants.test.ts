/** Checks that the seeded bugs still match the sources and the tests, so that a refactoring is noticed before the long run. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { edited, type Mutant, testPathOf, testStemOf } from "./program/mutant.js";
import { readOptions } from "./program/options.js";
import { MUTANTS } from "./program/table/index.js";

const ROOT = join(import.meta.dirname, "../..");

describe("each seeded bug", () => {
  test("applies to its file exactly once", () => {
    for (const mutant of MUTANTS) expect.soft(() => edited(mutant, readFileSync(join(ROOT, mutant.file), "utf8"))).not.toThrow();
  });

  test("in the quorate package matches no comment text", () => {
    for (const { id, file, find } of MUTANTS)
      if (file.startsWith("packages/quorate/")) expect.soft(find, id).not.toMatch(/\/[/*]/);
  });

  test("names a test that exists", () => {
    for (const mutant of MUTANTS) {
      const title = mutant.caughtBy.test ?? "";
      expect.soft(readFileSync(testPathOf(mutant, ROOT), "utf8").includes(title), `${mutant.id}: "${title}"`).toBe(true);
    }
  });

  test("names no golden script of the core, because --update rewrites those", () => {
    expect(MUTANTS.map(testStemOf)).not.toContain("packages/raft/test/core/golden");
  });

  test("has a unique ID", () => {
    const ids = MUTANTS.map(({ id }) => id);
    expect(ids.filter((id, index) => !/^[A-Z]{2}\d\d$/.test(id) || ids.indexOf(id) !== index)).toEqual([]);
  });
});

test("a row is rejected if its fragment is missing, ambiguous or unchanged, or if its test file is missing", () => {
  const file = "packages/raft/src/index.ts";
  const mutant: Mutant = { id: "XX01", title: "", file, find: "one", replace: "two", caughtBy: { file: "missing" } };
  expect(edited(mutant, "a one b")).toBe("a two b");
  expect(() => edited(mutant, "a b")).toThrow("not in");
  expect(() => edited(mutant, "one one")).toThrow("more than once");
  expect(() => edited({ ...mutant, replace: "one" }, "one")).toThrow("changes nothing");
  expect(() => testPathOf(mutant, ROOT)).toThrow("no test file has the stem packages/raft/test/missing");
});

describe("the options", () => {
  const select = (...args: string[]): readonly Mutant[] => readOptions(args, MUTANTS).mutants;
  const idsOf = (mutants: readonly Mutant[]): string[] => mutants.map(({ id }) => id).sort();

  test("--part selects each bug once, and keeps the bugs of a test file together", () => {
    const parts = [1, 2, 3].map((part) => select("--part", `${part}/3`));
    expect(idsOf(parts.flat())).toEqual(idsOf(MUTANTS));
    const stems = parts.flatMap((part) => [...new Set(part.map(testStemOf))]);
    expect(new Set(stems).size).toBe(stems.length);
  });

  test("--only selects bugs of both packages", () => {
    expect(idsOf(select("--only", "EL01,CW03"))).toEqual(["CW03", "EL01"]);
  });

  test.each(["--part=0/3", "--part=4/3", "--part=3", "--part=9999/9999", "--only=XX00"])("%s is rejected", (option) => {
    expect(() => select(option)).toThrow(option.slice(0, 6));
  });
});
