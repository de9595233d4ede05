/**
 * Plants the bugs of packages/quorate (store-table/). Each bug names the tests that must catch it, so there are no tiers to
 * search, and the tests run from source without a build.
 */
import { join } from "node:path";
import type { NamedTest, StoreMutant } from "./mutant.js";
import type { StoreOptions } from "./options.js";
import { STORE_PACKAGE } from "./paths.js";
import type { Sandbox, Sandboxes } from "./sandbox.js";
import { TestRunner } from "./test-runner.js";
import { firstLine } from "./tiers.js";

type Say = (line: string) => void;

/** Resolves with true if the tests pass on the unmodified source and every bug is caught. */
export async function runStoreMutants({ mutants, compile }: StoreOptions, sandboxes: Sandboxes, say: Say): Promise<boolean> {
  const sandbox = sandboxes.make(STORE_PACKAGE);
  const failed = await (compile ? typeCheck : judge)(mutants, sandbox, say);
  say(`${mutants.length - failed} passed, ${failed} failed`);
  return failed === 0;
}

/** Resolves with the number of bugs that are not shown to be caught. */
async function judge(mutants: readonly StoreMutant[], sandbox: Sandbox, say: Say): Promise<number> {
  const runner = await TestRunner.start(sandbox.folder);
  let failed = 0;
  try {
    for (const [name, named] of new Map(mutants.map(({ caughtBy }) => [nameOf(caughtBy), caughtBy]))) {
      const { result, detail } = await runner.run(named);
      if (result === "passed") continue;
      say(`the unmodified source does not pass ${name}: ${detail}`);
      return mutants.length;
    }
    for (const mutant of mutants) {
      const { id, title, file, caughtBy } = mutant;
      sandbox.plant(mutant);
      runner.invalidate(file);
      const { result, detail } = await runner.run(caughtBy);
      sandbox.restore();
      runner.invalidate(file);
      if (result === "failed") say(`${id} is caught by ${detail}`);
      else {
        failed += 1;
        say(result === "passed" ? `${id} SURVIVES ${nameOf(caughtBy)}: ${title}` : `${id} IS INCONCLUSIVE: ${detail}`);
      }
    }
  } finally {
    await runner.close();
  }
  return failed;
}

/** Resolves with the number of bugs that do not compile. Each top-level folder of the sources is a TypeScript project. */
async function typeCheck(mutants: readonly StoreMutant[], sandbox: Sandbox, say: Say): Promise<number> {
  let failed = 0;
  for (const mutant of mutants) {
    sandbox.plant(mutant);
    const { code, output } = await sandbox.compile(join("src", mutant.file.slice(0, mutant.file.indexOf("/"))));
    if (code === 0) continue;
    failed += 1;
    say(`${mutant.id} DOES NOT COMPILE: ${firstLine(output)}`);
  }
  return failed;
}

function nameOf({ file, test }: NamedTest): string {
  return test === undefined ? file : `${file} ("${test}")`;
}
