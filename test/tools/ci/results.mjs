// Turns what the steps of a check printed into their results, and the results into a verdict.

/**
 * @typedef {object} StepResult
 * @property {string} command
 * @property {number} seconds
 * @property {string} output
 * @property {number} passed
 * @property {number} failed
 * @property {readonly string[]} skipped what the step reported on lines that start with `skipped: `
 * @property {readonly string[]} passedTests the names of its Vitest tests that passed
 */

const REPEATED_LINES = 40;

/**
 * A step reports its counts on its last line of the form `N passed, N failed`. Without such a line, it counts as one test.
 * @param {string} output @param {boolean} succeeded whether its exit code was 0
 * @returns {Pick<StepResult, "passed" | "failed" | "skipped">}
 */
export function countsOf(output, succeeded) {
  const skipped = [...output.matchAll(/^skipped: (.*)$/gm)].map(([, name = ""]) => name);
  const line = [...output.matchAll(/^(\d+) passed, (\d+) failed/gm)].at(-1);
  const passed = line === undefined ? Number(succeeded && skipped.length === 0) : Number(line[1]);
  const failed = Number(line?.[2] ?? 0);
  const ranNothing = passed === 0 && skipped.length === 0;
  return { passed, failed: Math.max(failed, Number(!succeeded || ranNothing)), skipped };
}

/** Repeats the end of a failed step's output, which the later steps have buried. @param {StepResult} result */
function recap({ command, output }) {
  const lines = output.trimEnd().split("\n").slice(-REPEATED_LINES);
  return [`FAILED: ${command}`, ...lines.map((line) => `  | ${line}`), ""];
}

/**
 * Returns the closing report, whose last line has the totals. A test that one step skips and another passes has not been skipped:
 * some tests need a program that only their suite provides.
 * @param {readonly StepResult[]} results @param {{ skipsFail: boolean }} level
 */
export function summarize(results, { skipsFail }) {
  const passedTests = new Set(results.flatMap((result) => result.passedTests));
  const skipped = [...new Set(results.flatMap((result) => result.skipped))].filter((name) => !passedTests.has(name));
  /** @param {"passed" | "failed" | "seconds"} column */
  const sum = (column) => results.reduce((total, result) => total + result[column], 0);
  const failed = sum("failed") + (skipsFail ? skipped.length : 0);
  const lines = [
    ...results.filter((result) => result.failed > 0).flatMap(recap),
    ...results.map(
      (result) => `${String(result.seconds).padStart(6)} s  ${result.failed > 0 ? "FAILED  " : ""}${result.command}`,
    ),
    `${String(sum("seconds")).padStart(6)} s  in total`,
    ...skipped.map((name) => `${skipsFail ? "FAILED, because it was skipped" : "skipped"}: ${name}`),
    `${sum("passed")} passed, ${failed} failed${skipsFail || skipped.length === 0 ? "" : `, ${skipped.length} skipped`}`,
  ];
  return { report: lines.join("\n"), succeeded: failed === 0 };
}
