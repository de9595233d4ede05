/** Every npm script, suite and benchmark that the documentation tells a reader to run must exist. */
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { ROOT, readJson, readText } from "./layout.js";
import { listFiles } from "./repository-files.js";

const scripts = Object.keys((readJson("package.json") as { readonly scripts: object }).scripts);

/** The names that a runner lists when it is called without arguments. */
function namesOf(runner: string): string[] {
  const listing = execFileSync(process.execPath, [fileURLToPath(new URL(`test/tools/runner/${runner}`, ROOT))], {
    encoding: "utf8",
  });
  return [...listing.matchAll(/^ {2}(\S+)/gm)].map(([, name = ""]) => name);
}

const runners = new Map([
  ["suite", namesOf("run-suite.mjs")],
  ["bench", namesOf("run-benchmark.mjs")],
]);

function unknownCommands(text: string): string[] {
  return [...text.matchAll(/npm\s+run\s+(?:--silent\s+)?(\w[\w:-]*\w)(?: --silent)?(?:\s+--\s+([a-z][\w-]*))?/g)]
    .filter(
      ([, script = "", name]) =>
        !scripts.includes(script) || (name !== undefined && runners.get(script)?.includes(name) === false),
    )
    .map(([command]) => command);
}

test("unknown scripts, suites and benchmarks are detected", () => {
  const unknown = ["npm run nothing", "npm run test:nothing", "npm run suite -- nothing", "npm run bench -- nothing"];
  const known = ["npm run build", "npm run suite -- kill --kills 2", "npm run bench -- --help", "npm run bench:against -- main"];
  expect(unknownCommands([...unknown, ...known].join("\n"))).toEqual(unknown);
});

test("every command in a Markdown file or in the checks exists", () => {
  const paths = [...listFiles(/\.md$/), ".ci/run", "test/tools/ci/levels.mjs"];
  expect(paths).toContain("README.md");
  expect(paths.flatMap((path) => unknownCommands(readText(path)).map((command) => `${path}: ${command}`))).toEqual([]);
});
