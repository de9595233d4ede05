/** Parses the options of `npm run suite -- mutants`. */
import { execFileSync } from "node:child_process";
import { parseArgs } from "node:util";
import { groupBy, type Mutant, testPathOf, testStemOf } from "./mutant.js";

export const USAGE = `Usage: npm run suite -- mutants [--only IDS] [--since REV] [--part K/N] [--test STEM] [--compile]

Plants each seeded bug in a copy of the source, and runs the test that must catch it.

  --only IDS   only these bugs, such as EL01,CW03
  --since REV  only the bugs whose source file or test file differs from that Git revision
  --part K/N   only part K of N; the parts are disjoint, and together contain every bug
  --test STEM  run this test file instead of each bug's own, such as sim/groups/random-hosts
  --compile    type-check each edit instead of running its test`;

export interface Options {
  readonly mutants: readonly Mutant[];
  readonly compile: boolean;
}

/** Throws if an option is unknown or invalid, or if the options select no bug. A change may touch none. */
export function readOptions(args: readonly string[], table: readonly Mutant[], root: string): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: "string" },
      since: { type: "string" },
      part: { type: "string" },
      test: { type: "string" },
      compile: { type: "boolean" },
    },
  });
  const inPart = values.part === undefined ? table : partOf(table, values.part);
  const ids = values.only?.split(",").map((id) => id.trim().toUpperCase());
  const unknown = ids?.find((id) => !table.some((mutant) => mutant.id === id));
  if (unknown !== undefined) throw new Error(`--only names "${unknown}", but no bug has that ID`);
  const { test: file } = values;
  const mutants = inPart
    .filter(({ id }) => ids?.includes(id) ?? true)
    .map((mutant) => (file === undefined ? mutant : { ...mutant, caughtBy: { file } }));
  if (file !== undefined) for (const mutant of mutants) testPathOf(mutant, root);
  if (mutants.length === 0) throw new Error(`"${args.join(" ")}" selects no bug`);
  return {
    mutants: values.since === undefined ? mutants : touched(mutants, values.since, root),
    compile: values.compile === true,
  };
}

function touched(mutants: readonly Mutant[], revision: string, cwd: string): Mutant[] {
  const list = (...words: string[]): string[] => execFileSync("git", words, { cwd, encoding: "utf8", stdio: "pipe" }).split("\n");
  const paths = [
    ...list("diff", "--name-only", "--end-of-options", revision, "--"),
    ...list("ls-files", "--others", "--exclude-standard"),
  ];
  return mutants.filter((mutant) => paths.some((path) => path === mutant.file || path.startsWith(`${testStemOf(mutant)}.`)));
}

/** Deals out whole test files, so that no two parts need to run the same test on the unmodified source. */
function partOf(table: readonly Mutant[], text: string): Mutant[] {
  const [part = 0, parts = 0] = /^(\d+)\/(\d+)$/.exec(text)?.slice(1).map(Number) ?? [];
  if (part < 1 || part > parts) throw new Error(`--part must be K/N with K from 1 to N, such as 2/8, not "${text}"`);
  const groups = groupBy(table, testStemOf);
  const stems = [...groups.keys()].sort().filter((_, index) => index % parts === part - 1);
  return stems.flatMap((stem) => groups.get(stem) ?? []);
}
