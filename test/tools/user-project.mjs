// Helpers for the suites that install the packages as a user does, in a project outside this checkout.
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, delimiter, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** Only catches hangs: a busy machine may be slow. */
export const LIMIT_MS = 600_000;

// `npm run` exports this checkout's .npmrc and its own flags, which a user's project would not have. For example,
// `--silent` hides npm's warnings and errors.
for (const setting of ["save_exact", "loglevel"]) delete process.env[`npm_config_${setting}`];

/**
 * Runs a program and returns its output. If it fails, throws with everything that it printed.
 * @param {readonly string[]} words @param {string} cwd
 */
export function run([command = "", ...words], cwd) {
  const { status, stdout, stderr, error } = spawnSync(command, words, { cwd, encoding: "utf8", timeout: LIMIT_MS });
  if (status !== 0)
    throw new Error(`"${[command, ...words].join(" ")}" exited with ${status}\n${stdout}${stderr}${error?.message ?? ""}`);
  return stdout;
}

/**
 * Installs a package on first use, so that `npm ci` does not have to. Returns the path of a file in it.
 * @param {string} name @param {string} version @param {string} file
 */
export function tool(name, version, file) {
  const cache = join(ROOT, "node_modules", ".cache", `${name.replace("/", "-")}-${version}`);
  const path = join(cache, "node_modules", name, file);
  if (existsSync(path)) return path;
  mkdirSync(cache, { recursive: true });
  writeFileSync(join(cache, "package.json"), '{"private":true}\n');
  run(["npm", "install", "--ignore-scripts", "--no-audit", "--no-package-lock", "--prefix", cache, `${name}@${version}`], cache);
  return path;
}

/**
 * Each function installs a runtime on first use, and returns the command that runs a script on it.
 * @type {Record<string, () => string[]>}
 */
export const RUNTIMES = {
  node: () => [process.execPath],
  bun: () => [tool("@oven/bun-linux-x64", "1.5.0", "bin/bun"), "--no-install"],
  deno: () => [tool("@deno/linux-x64-glibc", "2.9.11", "deno"), "run", "--allow-all"],
};

/**
 * Packs the current build, and returns the paths of the tarballs: `@quorate/raft`, then `quorate`. The release command sets
 * PACKED_TARBALLS, so that the suites test the very files that will be published.
 * @param {string} folder
 */
export function pack(folder) {
  return (process.env["PACKED_TARBALLS"] ?? run([process.execPath, "scripts/pack.mjs", folder], ROOT)).trim().split("\n");
}

/**
 * Reads an option that selects from a list, and exits if it names something else. Without the option, everything is selected.
 * @param {string} flag @param {string | undefined} list @param {readonly string[]} known
 */
export function chosen(flag, list, known) {
  const names = list?.split(",") ?? known;
  if (names.every((name) => known.includes(name))) return names;
  console.error(`${flag} is "${list}": choose from ${known.join(", ")}`);
  return process.exit(2);
}

export const SOURCES = ["tarballs", "git"];

/** Puts a program on the PATH of all later commands. @param {string} path */
export function useProgram(path) {
  process.env["PATH"] = dirname(path) + delimiter + process.env["PATH"];
}

/**
 * Returns the command line of a page that starts with `start`, so that a suite runs what a reader would type.
 * @param {string} page relative to docs @param {string} start
 */
export function documented(page, start) {
  const lines = readFileSync(join(ROOT, "docs", page), "utf8").split("\n");
  const line = lines.find((each) => each.startsWith(start));
  if (line === undefined) throw new Error(`docs/${page} has no command that starts with "${start}"`);
  return line;
}

/** Runs a command of the installation guide. @param {string} start @param {string} project @param {string} [cwd] */
export function followGuide(start, project, cwd = project) {
  const line = documented("guides/installing.md", start).replace("/path/to/clone", '"$1"').replace("/path/to/project", '"$2"');
  run(["sh", "-c", line, "sh", ROOT, project], cwd);
}

/**
 * From git, this installs the latest commit.
 * @param {string} source @param {string} folder @param {"npm install" | "pnpm add"} [command] for the tarballs
 */
export function installFrom(source, folder, command = "npm install") {
  if (source === "git") return followGuide("npm install --allow-git", folder);
  const vendor = join(folder, "vendor");
  for (const tarball of pack(vendor)) if (dirname(tarball) !== vendor) cpSync(tarball, join(vendor, basename(tarball)));
  followGuide(`${command} ./vendor/`, folder);
}

const totals = { passed: 0, failed: 0 };

/** Prints the result of one check, and resolves with whether it passed. @param {string} name @param {() => unknown} body */
export async function check(name, body) {
  const began = Date.now();
  try {
    await body();
    totals.passed += 1;
    console.log(`ok      ${name} (${((Date.now() - began) / 1000).toFixed(1)} s)`);
    return true;
  } catch (error) {
    totals.failed += 1;
    console.log(`FAILED  ${name}: ${error instanceof Error ? error.message : String(error)}`);
    return false;
  }
}

/** Also sets the exit code. */
export function printTotals() {
  console.log(`${totals.passed} passed, ${totals.failed} failed`);
  process.exitCode = totals.failed === 0 ? 0 : 1;
}
