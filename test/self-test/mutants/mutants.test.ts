/** Checks that the seeded bugs still match the sources and the tests, so that a refactoring is noticed before the long run. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { edited, type Mutant, testPathOf, testStemOf } from "./program/mutant.js";
import { readOptions } from "./program/options.js";
import { MUTANTS } from "./program/table/index.js";

const ROOT = join(import.meta.dirname, "../../..");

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

test("a fragment matches however the formatter has wrapped it", () => {
  const [flat, wrapped] = ["f(a, [b])", "f(\n  a,\n  [b],\n)"];
  const mutant = { id: "XX01", title: "", file: "", replace: "g()", caughtBy: { file: "" } };
  expect(edited({ ...mutant, find: flat }, `x = ${wrapped};`)).toBe("x = g();");
  expect(edited({ ...mutant, find: wrapped }, `x = ${flat};`)).toBe("x = g();");
});

describe("the options", () => {
  const select = (...args: string[]): readonly Mutant[] => readOptions(args, MUTANTS, ROOT).mutants;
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

  test("--test replaces the test of each bug, and must name one that exists", () => {
    expect(select("--only", "EL01", "--test", "core/reads").map(testStemOf)).toEqual(["packages/raft/test/core/reads"]);
    expect(() => select("--only", "EL01", "--test", "missing")).toThrow("no test file has the stem");
  });

  test("--since selects the bugs of changed and new sources and tests", () => {
    const cwd = mkdtempSync(join(tmpdir(), "quorate-since-"));
    onTestFinished(() => rmSync(cwd, { recursive: true }));
    const git = (...words: string[]): string => execFileSync("git", words, { cwd, encoding: "utf8", stdio: "pipe" }).trim();
    const write = (path: string, text: string): void => {
      mkdirSync(dirname(join(cwd, path)), { recursive: true });
      writeFileSync(join(cwd, path), text);
    };
    const table = ["a", "b", "c"].map((id) => ({
      id,
      title: "",
      file: `p/src/${id}.ts`,
      find: "",
      replace: "",
      caughtBy: { file: id },
    }));
    for (const { file } of table) write(file, "old");
    git("init");
    git("add", ".");
    const args = ["--since", git("write-tree")];
    expect(readOptions(args, table, cwd).mutants).toEqual([]);
    write("p/src/a.ts", "new");
    write("p/test/c.slow.test.ts", "new");
    expect(idsOf(readOptions(args, table, cwd).mutants)).toEqual(["a", "c"]);
    expect(() => readOptions(["--since", "nowhere"], table, cwd)).toThrow("nowhere");
  });

  test.each(["--part=0/3", "--part=4/3", "--part=3", "--part=9999/9999", "--only=XX00"])("%s is rejected", (option) => {
    expect(() => select(option)).toThrow(option.slice(0, 6));
  });
});
