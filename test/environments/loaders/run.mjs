// Runs the library cases in a state machine from the installed package, where the running code differs from its source file, and
// a test cluster under each test runner: `npm run suite -- loaders`.
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { check, installFrom, printTotals, ROOT, run, tool } from "../../tools/user-project.mjs";

const folder = mkdtempSync(join(tmpdir(), "quorate-loaders-"));

/** @param {string} input @param {string} output @param {string[]} flags */
function bundle(input, output, ...flags) {
  const esbuild = tool(`@esbuild/${process.platform}-${process.arch}`, "0.28.2", "bin/esbuild");
  run([esbuild, input, "--bundle", "--platform=node", `--outfile=${output}`, ...flags], folder);
  return output;
}

/** @param {string[]} words */
async function compare(...words) {
  process.env["PORT"] = String(await freePorts(1));
  const printed = run([process.execPath, ...words], folder);
  if (!/[1-9]\d* cases agree/.test(printed)) throw new Error(`the program printed ${JSON.stringify(printed)}`);
}

try {
  writeFileSync(join(folder, "package.json"), "{}");
  installFrom("tarballs", folder);
  // Jest cannot require the libraries that are ES modules, so the cases become one CommonJS package.
  bundle(join(ROOT, "packages/test-support/library-cases.cjs"), "node_modules/library-cases/index.js");
  for (const name of ["compare.ts", "compare.test.js"])
    cpSync(join(ROOT, "test/environments/loaders/compare.cjs"), join(folder, name));
  await check("tsx", () => compare(tool("tsx", "4.23.18", "dist/cli.mjs"), "compare.ts"));
  const jest = [tool("jest", "30.5.2", "bin/jest.js"), "--runInBand", "--no-watchman", "--cacheDirectory=cache"];
  await check("Jest", () => compare(...jest));
  await check("a minified bundle", () => compare(bundle("compare.ts", "minified.cjs", "--minify")));

  cpSync(join(ROOT, "test/environments/loaders/cluster.cjs"), join(folder, "cluster.test.js"));
  const runners = {
    Vitest: [join(ROOT, "node_modules/vitest/vitest.mjs"), "run", "--globals"],
    Jest: jest,
    "Jest with fake timers": [...jest, '--config={"fakeTimers":{"enableGlobally":true}}'],
    "node:test": ["--test"],
  };
  for (const [name, words] of Object.entries(runners))
    await check(`a test cluster in ${name}`, () => void run([process.execPath, ...words, "cluster.test.js"], folder));
} finally {
  rmSync(folder, { recursive: true, force: true });
}
printTotals();
