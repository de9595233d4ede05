// Operates examples/deploy on real Docker and Kubernetes: `npm run suite -- containers`. See docs/internals/testing.md.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

const PARTS = ["servers", "app", "compose"];

/** @param {string} problem @returns {never} */
function refuse(problem) {
  console.error(`suite containers: ${problem}`);
  process.exit(2);
}

function readOptions() {
  try {
    return parseArgs({ options: { only: { type: "string" }, directory: { type: "string" } } }).values;
  } catch (error) {
    return refuse(error instanceof Error ? error.message : String(error));
  }
}

/** @param {string} program @param {string[]} args */
const succeeds = (program, ...args) => spawnSync(program, args).status === 0;

function missingRequirements() {
  if (process.platform !== "linux") return ["Linux"];
  /** @type {[string, boolean][]} */
  const requirements = [
    ["root", process.getuid?.() === 0],
    ["mmdebstrap", succeeds("mmdebstrap", "--version")],
    ["micromamba", succeeds("micromamba", "--version")],
    ["cgroup v1", existsSync("/sys/fs/cgroup/memory")],
    ["user namespaces", succeeds("unshare", "--user", "--map-root-user", "--net", "true")],
    ["overlayfs", /\boverlay$/m.test(readFileSync("/proc/filesystems", "utf8"))],
  ];
  return requirements.filter(([, isMet]) => !isMet).map(([name]) => name);
}

const { only = PARTS.join(","), directory = "/var/cache/quorate-lab" } = readOptions();
const parts = [...new Set(only.split(","))];
if (!parts.every((part) => PARTS.includes(part))) refuse(`--only is "${only}": choose from ${PARTS.join(", ")}`);
if (directory === "") refuse("--directory is empty: specify where to keep the downloads and logs");

const missing = missingRequirements();
if (missing.length > 0) {
  console.log(`skipped: the container suite needs ${missing.join(", ")}`);
  console.log("0 passed, 0 failed");
} else {
  const script = fileURLToPath(new URL("lab.sh", import.meta.url));
  const lab = spawn("bash", [script, "all", ...parts], { stdio: "inherit", env: { ...process.env, LAB_DIR: directory } });
  // The script tears the lab down before it exits.
  for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM"])) process.on(signal, () => lab.kill("SIGTERM"));
  await once(lab, "exit");
  process.exitCode = lab.exitCode ?? 1;
}
