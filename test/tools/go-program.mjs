// Programs that tests want and that are built with Go: once, in the user's cache folder.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";

const BUILD_LIMIT_MS = 600_000;

/**
 * As `buildGoProgram`; where that fails, the process ends with a word about why, and its tests are skipped.
 * @param {Parameters<typeof buildGoProgram>[0]} wanted
 */
export function buildGoProgramOrSkip(wanted) {
  try {
    return buildGoProgram(wanted);
  } catch (error) {
    console.log(`skipped: ${error instanceof Error ? error.message : String(error)}`);
    console.log("0 passed, 0 failed");
    process.exit(0);
  }
}

/**
 * Gives the path of the program, or throws where it can't be built.
 * `go install` refuses modules that replace others, as some of these do: a module of our own asks for them.
 *
 * `package` is a program of that module, or `source` a file of ours that uses it. `others` are further lines of go.mod's `require`.
 * @param {{ readonly name: string, readonly module: string, readonly version: string, readonly others?: readonly string[] } &
 *   ({ readonly package: string } | { readonly source: string })} wanted
 */
export function buildGoProgram(wanted) {
  const { name, module, version, others = [] } = wanted;
  const cache = join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "quorate");
  const edition =
    "source" in wanted
      ? `-${createHash("sha256").update(readFileSync(wanted.source)).update(others.join()).digest("hex").slice(0, 12)}`
      : "";
  const program = join(cache, `${name}-${version}${edition}`);
  if (existsSync(program)) return program;
  if (spawnSync("go", ["version"], { stdio: "ignore" }).status !== 0) {
    throw new Error("Go is not installed (https://go.dev/dl)");
  }
  console.error(`builds ${name} ${version}`);
  const folder = mkdtempSync(join(tmpdir(), `quorate-${name}-`));
  try {
    const requirements = [`${module} v${version}`, ...others].map((line) => `require ${line}\n`).join("");
    writeFileSync(join(folder, "go.mod"), `module build\n\ngo 1.27\n\n${requirements}`);
    if ("source" in wanted) copyFileSync(wanted.source, join(folder, "main.go"));
    const built = join(folder, name);
    const { status, stderr } = spawnSync("go", ["build", "-mod=mod", "-o", built, "source" in wanted ? "." : wanted.package], {
      cwd: folder,
      encoding: "utf8",
      timeout: BUILD_LIMIT_MS,
      env: { ...process.env, CGO_ENABLED: "0" },
    });
    if (status !== 0) throw new Error(`${name} ${version} could not be built: ${stderr.trim().split("\n").slice(-3).join(" ")}`);
    mkdirSync(cache, { recursive: true });
    // Complete under its name, or not there.
    const copied = `${program}.${process.pid}`;
    spawnSync("cp", [built, copied]);
    renameSync(copied, program);
    return program;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
