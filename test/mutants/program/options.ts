/** Parses the options of `npm run suite -- mutants`. */
import { parseArgs } from "node:util";
import { groupBy, type Mutant, testStemOf } from "./mutant.js";

export const USAGE = `Usage: npm run suite -- mutants [--only IDS] [--part K/N] [--compile]

Plants each seeded bug in a copy of the source, and runs the test that must catch it.

  --only IDS   only these bugs, such as EL01,CW03
  --part K/N   only part K of N; the parts are disjoint, and together contain every bug
  --compile    type-check each edit instead of running its test`;

export interface Options {
  readonly mutants: readonly Mutant[];
  readonly compile: boolean;
}

/** Throws if an option is unknown or invalid, or if the options select no bug. */
export function readOptions(args: readonly string[], table: readonly Mutant[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: { only: { type: "string" }, part: { type: "string" }, compile: { type: "boolean" } },
  });
  const inPart = values.part === undefined ? table : partOf(table, values.part);
  const ids = values.only?.split(",").map((id) => id.trim().toUpperCase());
  const unknown = ids?.find((id) => !table.some((mutant) => mutant.id === id));
  if (unknown !== undefined) throw new Error(`--only names "${unknown}", but no bug has that ID`);
  const mutants = inPart.filter(({ id }) => ids?.includes(id) ?? true);
  if (mutants.length === 0) throw new Error(`"${args.join(" ")}" selects no bug`);
  return { mutants, compile: values.compile === true };
}

/** Deals out whole test files, so that no two parts need to run the same test on the unmodified source. */
function partOf(table: readonly Mutant[], text: string): Mutant[] {
  const [part = 0, parts = 0] = /^(\d+)\/(\d+)$/.exec(text)?.slice(1).map(Number) ?? [];
  if (part < 1 || part > parts) throw new Error(`--part must be K/N with K from 1 to N, such as 2/8, not "${text}"`);
  const groups = groupBy(table, testStemOf);
  const stems = [...groups.keys()].sort().filter((_, index) => index % parts === part - 1);
  return stems.flatMap((stem) => groups.get(stem) ?? []);
}
