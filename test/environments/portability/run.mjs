// Installs the packed packages with pnpm outside this checkout, and runs an application on other runtimes and as bundles:
// `npm run suite -- portability [--only bun,deno]`. docs/reference/platforms.md reports the results.
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { chosen, installFrom, ROOT, run, tool, useProgram } from "../../tools/user-project.mjs";

/** Only catches hangs. */
const LIMIT_MS = 120_000;
const SCENARIOS = [
  "embedded",
  "connect",
  "paused",
  "cluster",
  "secret",
  "tls",
  "discover",
  "shared",
  "thread",
  "machine",
  "socket",
  "serve",
  "work",
  "contexts",
];
const NODE = process.execPath;

/** @param {readonly string[]} words @param {string} cwd */
function attempt([command = "", ...args], cwd) {
  const env = { ...process.env, NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1", NODE_FOR_CLI: NODE };
  const { status, stdout, stderr, error } = spawnSync(command, args, {
    cwd,
    env,
    encoding: "utf8",
    timeout: LIMIT_MS,
    killSignal: "SIGKILL",
  });
  return { status, stdout, output: `${stdout}${stderr}${error?.message ?? ""}` };
}

/** Returns the command that runs the application. @param {string} folder @param {string} pnpm the path of the program */
function install(folder, pnpm) {
  cpSync(join(ROOT, "test/environments/portability/app"), folder, { recursive: true });
  writeFileSync(join(folder, "package.json"), "{}");
  // These settings only make pnpm stricter: an undeclared dependency fails, and so does a request to the registry.
  writeFileSync(join(folder, "pnpm-workspace.yaml"), "hoist: false\noffline: true\nupdateNotifier: false\n");
  useProgram(pnpm);
  installFrom("tarballs", folder, "pnpm add");
  return [NODE, join(folder, "app.mjs")];
}

/** Bundles the application into a folder that has no node_modules. @param {string} folder @param {string} name @param {string[]} flags */
function bundle(folder, name, ...flags) {
  const out = join(folder, "..", name);
  run(
    [
      tool("@esbuild/linux-x64", "0.28.2", "bin/esbuild"),
      "app=app.mjs",
      "--bundle",
      "--platform=node",
      `--outdir=${out}`,
      ...flags,
    ],
    folder,
  );
  writeFileSync(join(out, "package.json"), JSON.stringify({ type: flags.includes("--format=esm") ? "module" : "commonjs" }));
  return [NODE, join(out, "app.js")];
}

const NO_PSK = { secret: /secret needs TLS with pre-shared keys/ };
const WORKER = "quorate-worker=node_modules/quorate/dist/embedded/quorate-worker.js";

/**
 * `command` prepares a target and returns the command that runs the application. `refuses` lists the scenarios that the target
 * does not support, with the error that they must produce.
 * @type {Record<string, { command: (folder: string) => string[], refuses?: Record<string, RegExp> }>}
 */
const TARGETS = {
  pnpm: { command: () => [NODE, "app.mjs"] },
  pnpm10: { command: (folder) => install(join(folder, "../pnpm10"), tool("pnpm", "10.34.10", "../.bin/pnpm")) },
  esm: { command: (folder) => bundle(folder, "esm", "--format=esm", "--minify", WORKER) },
  cjs: { command: (folder) => bundle(folder, "cjs", "--format=cjs"), refuses: { thread: /mark "quorate" as external/ } },
  windows: { command: () => ["env", "NODE_OPTIONS=--import=./like-windows.mjs", NODE, "app.mjs"] },
  bun: { command: () => [tool("@oven/bun-linux-x64", "1.5.0", "bin/bun"), "--no-install", "app.mjs"], refuses: NO_PSK },
  deno: { command: () => [tool("@deno/linux-x64-glibc", "2.9.11", "deno"), "run", "--allow-all", "app.mjs"], refuses: NO_PSK },
};

const { values } = parseArgs({ options: { only: { type: "string" }, scenarios: { type: "string" } } });
const targets = chosen("--only", values.only, Object.keys(TARGETS));
const scenarios = chosen("--scenarios", values.scenarios, SCENARIOS);
if (process.platform !== "linux" || process.arch !== "x64") {
  console.log("skipped: this suite installs programs for Linux on x64");
  process.exit(0);
}

const counts = { passed: 0, failed: 0 };
const parent = mkdtempSync(join(tmpdir(), "quorate-portability-"));
try {
  const folder = join(parent, "project");
  install(folder, tool("@pnpm/exe.linux-x64", "12.32.0", "pnpm"));
  for (const [name, { command, refuses = {} }] of Object.entries(TARGETS).filter(([each]) => targets.includes(each))) {
    const words = command(folder);
    for (const scenario of scenarios) {
      const { status, stdout, output } = attempt([...words, scenario], folder);
      const refusal = refuses[scenario];
      const passed = refusal === undefined ? status === 0 && stdout === "ok\n" : status === 1 && refusal.test(output);
      counts[passed ? "passed" : "failed"] += 1;
      const label = `${name}: ${scenario}${refusal === undefined ? "" : " is refused with a clear error"}`;
      console.log(passed ? `ok      ${label}` : `FAILED  ${label}\n${output.slice(-2000)}`);
    }
  }
} finally {
  rmSync(parent, { recursive: true, force: true });
}
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exitCode = counts.failed === 0 ? 0 : 1;
