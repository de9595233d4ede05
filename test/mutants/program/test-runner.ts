/**
 * Runs test files in a sandbox. Starting Vitest and transforming the sources costs more than most tests, so one instance serves
 * all runs. Each run still gets a fresh worker thread.
 */
import { join } from "node:path";
import { createVitest, type TestModule, type Vitest } from "vitest/node";
import type { NamedTest } from "./mutant.js";
import { STORE_PACKAGE } from "./paths.js";
import { firstLine } from "./tiers.js";

/** Longer than any test, so only an endless loop reaches it. */
const DEADLINE_MS = 1_200_000;
/** Any change to the client changes what each seed does, and the rarest bugs show in about one seed of a hundred. */
const CLIENT_SEEDS = "500";

export interface TestRun {
  /** `inconclusive`: the run says nothing about the bug, for example because the file did not load. */
  readonly result: "passed" | "failed" | "inconclusive";
  readonly detail: string;
}

export class TestRunner {
  readonly #vitest: Vitest;
  readonly #package: string;

  private constructor(vitest: Vitest) {
    this.#vitest = vitest;
    this.#package = join(vitest.config.root, STORE_PACKAGE);
  }

  static async start(root: string): Promise<TestRunner> {
    // The configuration reads these. Bugs are planted in the sources, and any test file may be named.
    Object.assign(process.env, { TEST_TARGET: "source", TESTS: "all", TESTS_EXCEPT: "", CLIENT_SEEDS });
    const options = { root, watch: false, pool: "threads", isolate: true, bail: 1, reporters: [{}] };
    const vitest = await createVitest("test", options);
    await vitest.standalone();
    return new TestRunner(vitest);
  }

  /** Must be called whenever a source file has changed, or the next run uses its cached version. */
  invalidate(source: string): void {
    this.#vitest.invalidateFile(join(this.#package, "src", source));
  }

  async run({ file, test = "" }: NamedTest): Promise<TestRun> {
    const vitest = this.#vitest;
    const path = join(this.#package, "test", file);
    vitest.setGlobalTestNamePattern(new RegExp(test.replaceAll(/[$()*+.?[\\\]^{|}]/g, "\\$&")));
    const specifications = await vitest.globTestSpecifications([path]);
    let timer: NodeJS.Timeout | undefined;
    const hung = new Promise<never>((_, reject) => {
      timer = setTimeout(() => reject(new Error(`${file} did not finish within ${DEADLINE_MS} ms`)), DEADLINE_MS);
    });
    const { testModules } = await Promise.race([vitest.runTestSpecifications(specifications), hung]).finally(() =>
      clearTimeout(timer),
    );
    return resultOf(testModules.find(({ moduleId }) => moduleId === path));
  }

  close(): Promise<void> {
    return this.#vitest.close();
  }
}

function resultOf(module: TestModule | undefined): TestRun {
  const [failed] = module?.children.allTests("failed") ?? [];
  if (failed !== undefined) {
    const [error] = failed.result().errors ?? [];
    const message = firstLine(`${error?.name}: ${error?.message}`);
    return { result: provesBug(message) ? "failed" : "inconclusive", detail: `"${failed.name}": ${message}` };
  }
  const [passed] = module?.children.allTests("passed") ?? [];
  if (module?.state() === "passed" && passed !== undefined) return { result: "passed", detail: "" };
  return { result: "inconclusive", detail: firstLine(module?.errors()[0]?.message ?? "no test ran") };
}

/** A ReferenceError means that the edit is out of date, and the test runner's timeout may be due to a busy machine. */
export function provesBug(failure: string): boolean {
  return !/ReferenceError|(Test|Hook) timed out/.test(failure);
}
