// Builds etcd's tests/common, and the programs that it drives, in the user's cache directory.
import { spawnSync } from "node:child_process";
import { chmodSync, cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { z } from "zod";
import { QUORATE_ETCD, writeWrapper } from "../../tools/etcd-programs.mjs";
import { buildGoProgramOrSkip } from "../../tools/go-program.mjs";

export const ETCD_VERSION = "3.7.5";
export const TESTS_VERSION = "3.7.4";
export const HOME = join(
  process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"),
  "quorate",
  `etcd-tests-${TESTS_VERSION}-${ETCD_VERSION}`,
);
/** The tests find their certificates relative to this working directory. */
export const TESTS_DIRECTORY = join(HOME, "source", "common");
export const TESTS_PROGRAM = join(HOME, "common.test");

/** @param {string} name @param {string} path */
function etcdProgram(name, path) {
  const module = `go.etcd.io/etcd/${path}/v3`;
  return buildGoProgramOrSkip({ name, package: module, module, version: ETCD_VERSION });
}

/** @param {string} cwd @param {string[]} args */
function go(cwd, ...args) {
  const env = { ...process.env, CGO_ENABLED: "0", GOTOOLCHAIN: "local", GOFLAGS: "-mod=mod" };
  const { status, stdout, stderr, error } = spawnSync("go", args, { cwd, env, encoding: "utf8" });
  if (status !== 0) throw new Error(`go ${args.join(" ")} failed: ${error?.message ?? (stderr || stdout).trim().slice(-500)}`);
  return stdout;
}

/** The published module refers to its neighbors in etcd's repository, so a copy is pointed at their releases instead. */
export function buildTests() {
  if (existsSync(TESTS_PROGRAM)) return;
  console.error(`builds etcd's tests ${TESTS_VERSION}`);
  const source = join(HOME, "source");
  rmSync(source, { recursive: true, force: true });
  mkdirSync(HOME, { recursive: true });
  const downloaded = go(HOME, "mod", "download", "-json", `go.etcd.io/etcd/tests/v3@v${TESTS_VERSION}`);
  cpSync(z.object({ Dir: z.string() }).parse(JSON.parse(downloaded)).Dir, source, { recursive: true });
  // Go's module cache is read-only.
  for (const path of ["", ...readdirSync(source, { recursive: true, encoding: "utf8" })]) chmodSync(join(source, path), 0o755);
  const manifest = readFileSync(join(source, "go.mod"), "utf8");
  const neighbors = Array.from(manifest.matchAll(/(\S+) => /g), ([, path = ""]) => path);
  const edits = neighbors.flatMap((path) => [
    `-dropreplace=${path}`,
    // tests/common does not use the cache module.
    path.includes("/cache/") ? `-droprequire=${path}` : `-require=${path}@v${ETCD_VERSION}`,
  ]);
  go(source, "mod", "edit", "-toolchain=none", ...edits);
  go(source, "test", "-vet=off", "-c", "-tags", "e2e", "-o", `${TESTS_PROGRAM}.new`, "./common");
  renameSync(`${TESTS_PROGRAM}.new`, TESTS_PROGRAM);
}

/**
 * Fills a directory with the `etcd`, `etcdctl` and `etcdutl` that the tests run.
 * @param {string} directory @param {"quorate" | "etcd"} server
 */
export function installPrograms(directory, server) {
  mkdirSync(directory, { recursive: true });
  for (const name of ["etcdctl", "etcdutl"]) symlinkSync(etcdProgram(name, name), join(directory, name));
  if (server === "etcd") return symlinkSync(etcdProgram("etcd", "server"), join(directory, "etcd"));
  writeWrapper(join(directory, "etcd"), QUORATE_ETCD);
}
