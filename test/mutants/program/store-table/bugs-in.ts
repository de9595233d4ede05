import type { NamedTest, StoreMutant } from "../mutant.js";

type Bug = Omit<StoreMutant, "file" | "caughtBy"> & { readonly caughtBy?: NamedTest };

/** The bugs of one source file. `testFile` must catch those that do not name a test of their own. */
export function bugsIn(file: string, testFile: string, bugs: readonly Bug[]): readonly StoreMutant[] {
  return bugs.map((bug) => ({ file, caughtBy: { file: testFile }, ...bug }));
}
