/** Without a seed, fast-check draws new inputs in every run, so a test can fail once and never again. */
import { expect, test } from "vitest";
import { readText } from "./layout.js";
import { listFiles } from "./repository-files.js";

/** A call ends on its own line, or at the next closing parenthesis with the same indentation. */
const CALL = /^( *).*\bfc\.(?:assert|sample)\((?:\n[\s\S]*?\n\1\);|.*)/gm;

test("every property test has a seed", () => {
  const calls = listFiles(/\.test\.ts$/).flatMap((path) => {
    const text = readText(path);
    const sharesSeed = text.includes("const RUNS = { seed:");
    const found = text.includes('"fast-check"') ? (text.match(CALL) ?? []) : [];
    return found.map((call) => ({ path, call, isSeeded: /\bseed\b/.test(call) || (sharesSeed && call.includes("RUNS")) }));
  });
  expect(calls.length).toBeGreaterThan(0);
  expect(calls.filter(({ isSeeded }) => !isSeeded)).toEqual([]);
});
