/**
 * Ends a test run with a `skipped: NAME` line for each skipped test, and then `N passed, N failed`, with `, N skipped` if any.
 * A test file that could not be loaded and an error outside of any test count as one failure each, so that "0 failed" is never
 * printed over a broken run.
 *
 * If PASSED_TESTS names a file, the names of the passed tests are appended to it, for test/tools/ci/run-steps.mjs.
 */
import { appendFileSync } from "node:fs";
import type { Reporter, TestModule, TestRunEndReason, Vitest } from "vitest/node";

export class CountReporter implements Reporter {
  #summary: string | null = null;
  #onExit = false;
  #isFiltered = false;

  onInit(vitest: Vitest): void {
    this.#isFiltered = vitest.config.testNamePattern !== undefined;
    if (vitest.config.watch || this.#onExit) return;
    this.#onExit = true;
    // On exit, because the other reporters still print after the run has ended.
    process.once("exit", () => {
      process.stdout.write(`${this.#summary ?? "0 passed, 1 failed"}\n`);
    });
  }

  onTestRunEnd(modules: readonly TestModule[], unhandledErrors: readonly unknown[], reason: TestRunEndReason): void {
    const passed: string[] = [];
    const skipped: string[] = [];
    let failed = unhandledErrors.length;
    for (const module of modules) {
      // Errors of the file itself: it could not be loaded, or a hook outside of any test threw.
      failed += module.errors().length;
      for (const suite of module.children.allSuites()) failed += suite.errors().length;
      for (const test of module.children.allTests()) {
        const { state } = test.result();
        const name = `${module.relativeModuleId} > ${test.fullName}`;
        if (state === "passed") passed.push(name);
        else if (state === "failed") failed += 1;
        else skipped.push(name);
      }
    }
    if (reason !== "passed" && failed === 0) failed = 1;
    const record = process.env["PASSED_TESTS"];
    if (record !== undefined) appendFileSync(record, passed.map((name) => `${name}\n`).join(""));
    const counts = `${passed.length} passed, ${failed} failed${skipped.length > 0 ? `, ${skipped.length} skipped` : ""}`;
    // A filter by title skips tests on purpose.
    const named = this.#isFiltered ? [] : skipped;
    this.#summary = [...named.map((name) => `skipped: ${name}`), counts].join("\n");
  }
}
