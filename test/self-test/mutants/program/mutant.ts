/** A seeded bug is one small edit of the source that breaks a stated invariant or promise. It names the test that must catch it. */
import { existsSync } from "node:fs";
import { join } from "node:path";

export interface Mutant {
  /** Two letters for the part of the code, and two digits. */
  readonly id: string;
  /** What the edited code does wrong. */
  readonly title: string;
  /** The source file, relative to the repository's root. */
  readonly file: string;
  /** Must occur in the file exactly once, regardless of whitespace and trailing commas. */
  readonly find: string;
  readonly replace: string;
  /** The only tests that run for this bug. One of them must fail. */
  readonly caughtBy: NamedTest;
}

export interface NamedTest {
  /** The stem of a file in the test folder of the edited package, such as "client/lock". */
  readonly file: string;
  /** Selects the tests whose title contains this text. Default: all tests of the file. */
  readonly test?: string;
}

type Row = Omit<Mutant, "file" | "caughtBy"> & { readonly caughtBy?: NamedTest };

const TEST_SUFFIXES = [".test.ts", ".slow.test.ts"];

/** The bugs of one source file. `test`, which may be just a stem, must catch those that do not name a test of their own. */
export function bugsIn(file: string, test: string | NamedTest, rows: readonly Row[]): readonly Mutant[] {
  const caughtBy = typeof test === "string" ? { file: test } : test;
  return rows.map((row) => ({ file, caughtBy, ...row }));
}

/** Returns the source with the bug in it. Throws unless the edit applies exactly once. */
export function edited({ id, file, find, replace }: Mutant, source: string): string {
  const [match, ...others] = source.matchAll(patternOf(find));
  if (match === undefined) throw new Error(`${id}: its fragment is not in ${file}; update its row`);
  if (others.length > 0) throw new Error(`${id}: its fragment is in ${file} more than once; make it longer`);
  if (withoutLayout(find) === withoutLayout(replace)) throw new Error(`${id}: its edit changes nothing`);
  return source.slice(0, match.index) + replace + source.slice(match.index + match[0].length);
}

/** Removes what the formatter adds when it wraps or indents code. */
function withoutLayout(code: string): string {
  return code.replaceAll(/\s|,(?=\s*[)\]}])/g, "");
}

/** Matches the fragment in any layout. */
function patternOf(fragment: string): RegExp {
  const tokens = Array.from(withoutLayout(fragment), (character, index) => {
    const gap = ")]}".includes(character) ? ",?\\s*" : "\\s*";
    return (index === 0 ? "" : gap) + character.replace(/[$()*+.?[\\\]^{|}]/, "\\$&");
  });
  return new RegExp(tokens.join(""), "g");
}

/** The path of the bug's test file without its suffix, relative to the repository's root. */
export function testStemOf({ file, caughtBy }: Mutant): string {
  return `${file.slice(0, file.indexOf("/src/"))}/test/${caughtBy.file}`;
}

/** The path of the bug's test file in the repository at `root`. Throws unless exactly one file has the stem. */
export function testPathOf(mutant: Mutant, root: string): string {
  const stem = testStemOf(mutant);
  const [path, ...others] = TEST_SUFFIXES.map((suffix) => join(root, stem + suffix)).filter((each) => existsSync(each));
  if (path === undefined) throw new Error(`${mutant.id}: no test file has the stem ${stem}; update its row`);
  if (others.length > 0) throw new Error(`${mutant.id}: several test files have the stem ${stem}; rename one of them`);
  return path;
}

/** Groups the bugs by a key, in the order in which the keys first occur. */
export function groupBy(mutants: readonly Mutant[], keyOf: (mutant: Mutant) => string): Map<string, Mutant[]> {
  const groups = new Map<string, Mutant[]>();
  for (const mutant of mutants) groups.set(keyOf(mutant), [...(groups.get(keyOf(mutant)) ?? []), mutant]);
  return groups;
}
