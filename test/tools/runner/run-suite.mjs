// `npm run suite -- <name> [options]` builds the project and runs one test suite. Without a name, it lists the suites.
import { spawnSync } from "node:child_process";
import { parseArgs } from "node:util";
import { buildGoProgram } from "../go-program.mjs";
import { build, runProgram, select } from "./launcher.mjs";
import { SUITES } from "./suite-table.mjs";

/** @typedef {import("./suite-table.mjs").VitestSuite} VitestSuite */

/** @param {VitestSuite} suite */
function synopsisOf({ numbers = {}, executables = {}, env = {} }) {
  return [
    ...Object.entries(numbers).map(
      ([option, variable]) => `[--${option} <n${variable in env ? `, default ${env[variable]}` : ""}>]`,
    ),
    ...Object.keys(executables).map((option) => `[--${option} <program>]`),
  ].join(" ");
}

/**
 * Translates the options into environment variables. Throws if an option is unknown or its value is invalid.
 * @param {VitestSuite} suite @param {string[]} args
 */
function environmentOf({ numbers = {}, executables = {}, env = {} }, args) {
  const variables = { ...numbers, ...executables };
  const options = Object.fromEntries(Object.keys(variables).map((option) => [option, /** @type {const} */ ({ type: "string" })]));
  const { values } = parseArgs({ args, options });
  /** @type {Record<string, string>} */
  const environment = { TESTS: "all", ...env };
  for (const [option, variable] of Object.entries(variables)) {
    const value = values[option];
    if (value === undefined) continue;
    if (option in numbers && !/^[1-9]\d{0,8}$/.test(value))
      throw new Error(`--${option} must be a positive integer, not "${value}"`);
    if (option in executables && spawnSync(value, ["--version"]).status !== 0)
      throw new Error(`--${option} is "${value}", which could not be run: give the name or path of an executable`);
    environment[variable] = value;
  }
  return environment;
}

// Every suite builds first, so its tests can load the compiled modules.
process.env["TEST_TARGET"] = "build";

const [name, ...args] = process.argv.slice(2);
const suite = select("suite", SUITES, name);
const synopsis = "files" in suite ? synopsisOf(suite) : suite.synopsis;

if (args.includes("--help") && synopsis !== undefined) {
  console.log(`${`Usage: npm run suite -- ${name} ${synopsis}`.trim()}\n\n${name}: ${suite.about}`);
  if (suite.notes !== undefined) console.log(`\n${suite.notes}`);
} else if ("files" in suite) {
  try {
    Object.assign(process.env, environmentOf(suite, args));
  } catch (error) {
    console.error(`suite ${name}: ${error instanceof Error ? error.message : String(error)}`);
    process.exit(2);
  }
  build();
  for (const program of suite.goPrograms ?? []) {
    try {
      buildGoProgram(program);
    } catch (error) {
      // The tests that need the program report that they are skipped.
      console.error(`suite ${name}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
  await runProgram("node_modules/vitest/vitest.mjs", ["run", ...suite.files]);
} else {
  if (synopsis === "" && args.length > 0) {
    console.error(`suite ${name}: this suite takes no options, but got "${args.join(" ")}"`);
    process.exit(2);
  }
  build();
  await runProgram(suite.program, args);
}
