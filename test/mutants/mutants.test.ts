/**
 * The table of seeded bugs still fits the sources: a refactoring that takes a mutant's text away is noticed at once, not in
 * the long run that plants them (`npm run test:mutants`).
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { edited } from "./program/edit.js";
import { reachedSources } from "./program/imports.js";
import type { Mutant } from "./program/mutant.js";
import { draw } from "./program/options.js";
import { PACKAGE, ROOT, STORE_PACKAGE } from "./program/paths.js";
import { documentation } from "./program/report.js";
import { readResults } from "./program/results.js";
import type { Sandbox } from "./program/sandbox.js";
import { STORE_MUTANTS } from "./program/store-table/index.js";
import { MUTANTS } from "./program/table/index.js";
import { provesBug } from "./program/test-runner.js";
import { TIERS } from "./program/tiers.js";

const packageFolder = join(ROOT, PACKAGE);
const sourceOf = ({ file }: Mutant): string => readFileSync(join(packageFolder, "src", file), "utf8");

describe("the table of seeded bugs", () => {
  test("each bug applies to its file exactly once", () => {
    const complaints: string[] = [];
    for (const mutant of MUTANTS) {
      try {
        edited(mutant, sourceOf(mutant));
      } catch (error) {
        complaints.push(error instanceof Error ? error.message : String(error));
      }
    }
    expect(complaints).toEqual([]);
  });

  test("each bug has a unique ID and a unique edit", () => {
    expect(new Set(MUTANTS.map(({ id }) => id)).size).toBe(MUTANTS.length);
    expect(new Set(MUTANTS.map(({ file, find, replace }) => JSON.stringify([file, find, replace]))).size).toBe(MUTANTS.length);
    for (const { id } of MUTANTS) expect(id).toMatch(/^[A-Z]{2}\d\d$/);
  });

  test("has enough bugs, and enough that were written without looking at the tests", () => {
    expect(MUTANTS.length).toBeGreaterThanOrEqual(80);
    expect(MUTANTS.filter(({ fromRuleAlone }) => fromRuleAlone).length).toBeGreaterThanOrEqual(25);
  });

  test("every mutated file is covered by a tier", () => {
    const reached = TIERS.map((tier) =>
      reachedSources(
        tier.entries(packageFolder).map((entry) => join(packageFolder, entry)),
        join(packageFolder, "src"),
      ),
    );
    for (const { id, file } of MUTANTS)
      expect(
        reached.some((files) => files.has(file)),
        `${id} in ${file}`,
      ).toBe(true);
  });

  test("the core tier excludes the golden scripts, which `--update` rewrites", () => {
    const core = TIERS.find(({ name }) => name === "core");
    const entries = core?.entries(packageFolder) ?? [];
    expect(entries).toContain("test/core/votes.test.ts");
    expect(entries).not.toContain("test/core/golden.test.ts");
    const command = core?.command({ folder: "" } as Sandbox, entries, 0) ?? [];
    expect(command.filter((word) => word.includes("/test/"))).toEqual(entries.map((entry) => `${PACKAGE}/${entry}`));
  });

  test("every bug has a recorded result; if not: npm run test:mutants -- --update-docs --only …", () => {
    expect([...readResults().keys()]).toEqual(MUTANTS.map(({ id }) => id));
  });

  test("the page matches the results; if not: npm run test:mutants -- --summarise", () => {
    expect(readFileSync(join(ROOT, "docs/internals/mutants.md"), "utf8")).toBe(documentation(MUTANTS, readResults(), TIERS));
  });
});

describe("the store's table of seeded bugs", () => {
  const read = (folder: string, file: string): string => readFileSync(join(ROOT, STORE_PACKAGE, folder, file), "utf8");

  test("each bug applies to its file exactly once, and quotes no comment", () => {
    for (const mutant of STORE_MUTANTS) {
      expect.soft(() => edited(mutant, read("src", mutant.file))).not.toThrow();
      expect.soft(mutant.find, mutant.id).not.toMatch(/\/[/*]/);
    }
  });

  test("each bug names a test that exists", () => {
    for (const { id, caughtBy } of STORE_MUTANTS)
      expect.soft(read("test", caughtBy.file).includes(caughtBy.test ?? ""), `${id}: "${caughtBy.test}"`).toBe(true);
  });

  test("IDs are unique across both tables", () => {
    const ids = [...MUTANTS, ...STORE_MUTANTS].map(({ id }) => id);
    expect(ids.filter((id, place) => ids.indexOf(id) !== place)).toEqual([]);
  });

  test("a timeout or an outdated edit does not count as a catch", () => {
    const failures = ["expected 1 to be 2", "ReferenceError: renamed is not defined", "Test timed out in 120000ms."];
    expect(failures.map(provesBug)).toEqual([true, false, false]);
  });
});

describe("an edit", () => {
  const mutant: Mutant = {
    id: "XX01",
    title: "",
    file: "",
    find: "one",
    replace: "two",
    difficulty: "easy",
    kind: "safety",
    fromRuleAlone: false,
  };

  test("is rejected if its text is missing, ambiguous or unchanged", () => {
    expect(edited(mutant, "a one b")).toBe("a two b");
    expect(() => edited(mutant, "a b")).toThrow("not in");
    expect(() => edited(mutant, "one one")).toThrow("more than once");
    expect(() => edited({ ...mutant, replace: "one" }, "one")).toThrow("changes nothing");
  });
});

test("a numbered sample has distinct bugs, and successive samples cover the whole table", () => {
  const drawn = draw(MUTANTS, 5, 123_456_789);
  expect(drawn.length).toBe(5);
  expect(new Set(drawn).size).toBe(5);
  const all = new Set(Array.from({ length: MUTANTS.length }, (_, number) => draw(MUTANTS, 1, number)).flat());
  expect(all.size).toBe(MUTANTS.length);
});
