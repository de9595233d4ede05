// Prepares a release and checks its tarballs: `npm run release -- VERSION [--strict]`. It does not commit, tag or publish.
import { spawnSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { parseArgs } from "node:util";
import { pack, ROOT, run } from "../test/tools/user-project.mjs";
import { readManifest } from "./package/files.mjs";
import { dryRun } from "./release/dry-run.mjs";
import { missingDetails } from "./release/missing-details.mjs";
import { changelogFor, checkVersion, setVersion } from "./release/version.mjs";

const CHANGELOG = join(ROOT, "CHANGELOG.md");
const TARBALLS = join(ROOT, "dist/release");

function requireCleanTree() {
  const changes = run(["git", "status", "--porcelain"], ROOT).trimEnd();
  if (changes !== "") throw new Error(`the working tree has uncommitted changes: commit or stash them first\n${changes}`);
}

/** @param {string} title @param {readonly string[]} args of Node.js @param {readonly string[]} [tarballs] to test */
function step(title, args, tarballs) {
  console.log(`\n${title}`);
  const env = { ...process.env, PACKED_TARBALLS: tarballs?.join("\n") };
  if (spawnSync(process.execPath, args, { cwd: ROOT, env, stdio: "inherit" }).status !== 0)
    throw new Error(`the step "${title}" failed, so the release is not ready`);
}

/** @param {string} version @param {readonly string[]} installOptions */
function buildAndCheck(version, installOptions) {
  step("Build", ["scripts/prepare.mjs"]);
  const tarballs = pack(TARBALLS);
  step("Check the packages", ["test/environments/package/run.mjs"], tarballs);
  step(
    "Install them and run the examples",
    ["test/environments/install/run.mjs", "--from", "tarballs", ...installOptions],
    tarballs,
  );
  console.log("\nDry run of npm publish");
  for (const tarball of tarballs) console.log(`ok      ${basename(tarball)}: ${dryRun(tarball, version)}`);
}

function main() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { strict: { type: "boolean" }, "port-shift": { type: "string", default: "0" } },
  });
  const current = readManifest(ROOT).version;
  const [version] = positionals;
  if (version === undefined || positionals.length > 1) throw new Error(`give one version, as in "npm run release -- ${current}"`);
  checkVersion(version, current);
  requireCleanTree();
  const changelog = changelogFor(readFileSync(CHANGELOG, "utf8"), version);
  const missing = missingDetails(ROOT).map((detail) => `\n- ${detail}`);
  if (values.strict === true && missing.length > 0) throw new Error(`these must be done before publishing:${missing.join("")}`);

  setVersion(ROOT, version);
  writeFileSync(CHANGELOG, changelog);
  rmSync(TARBALLS, { recursive: true, force: true });
  try {
    buildAndCheck(version, ["--port-shift", values["port-shift"]]);
  } catch (error) {
    // Nobody should find tarballs that failed a check.
    rmSync(TARBALLS, { recursive: true, force: true });
    if (version !== current) console.error(`The version is now ${version}. To try again, first run "git restore .".`);
    throw error;
  }
  console.log(
    `\nThe tarballs of ${version} are in ${TARBALLS}. Nothing was published: continue with docs/internals/releasing.md.`,
  );
  if (missing.length > 0) console.log(`\nStill to do before publishing:${missing.join("")}`);
}

try {
  main();
} catch (error) {
  console.error(`release: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = 1;
}
