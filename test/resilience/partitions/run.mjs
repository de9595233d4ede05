// Partitions the network between real servers:
// `npm run suite -- partitions [--short] [--shapes follower,all] [--seconds 3,13] [--kinds quorate,etcd]`.
// Runs packages/quorate/test/partitions in its own network, mount and PID namespaces. It therefore needs no privileges on the machine's
// network, and the kernel cleans up when the first process in the namespaces exits, for whatever reason.
import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";

const SHAPES = ["follower", "leader", "deaf", "mute", "link", "all", "bridge"];
const KINDS = ["quorate", "etcd"];
const SHORT = [
  { shape: "follower", seconds: 13 },
  { shape: "deaf", seconds: 3 },
  { shape: "all", seconds: 9 },
  { shape: "bridge", seconds: 7 },
];

/** @param {string} program */
const isInstalled = (program) => spawnSync(program, ["--version"], { stdio: "ignore" }).error === undefined;

/** @param {string} option @param {string} given @param {readonly string[]} known */
function listOf(option, given, known) {
  const names = given.split(",");
  for (const name of names)
    if (!known.includes(name)) throw new Error(`--${option} has "${name}": it can be ${known.join(", ")}`);
  return names;
}

/** @type {{ kinds: string[], cuts: { shape: string, seconds: number }[] }} */
let plan;
try {
  const [text, flag] = /** @type {const} */ ([{ type: "string" }, { type: "boolean" }]);
  const { values } = parseArgs({
    options: { short: flag, shapes: text, seconds: text, kinds: text },
  });
  const shapes = listOf("shapes", values.shapes ?? SHAPES.join(","), SHAPES);
  const lengths = (values.seconds ?? "3,8,20").split(",").map(Number);
  if (!lengths.every((each) => each > 0 && each <= 600))
    throw new Error(`--seconds is "${values.seconds}": give numbers up to 600`);
  const kinds = values.short ? ["quorate"] : KINDS.filter((kind) => kind !== "etcd" || isInstalled("etcd"));
  plan = {
    kinds: values.kinds === undefined ? kinds : listOf("kinds", values.kinds, KINDS),
    cuts: values.short ? SHORT : shapes.flatMap((shape) => lengths.map((seconds) => ({ shape, seconds }))),
  };
} catch (error) {
  console.error(`cuts: ${error instanceof Error ? error.message : String(error)}`);
  process.exit(2);
}

const OWN_SPACES = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];
const AS_ROOT = process.getuid?.() === 0 ? [] : ["--user", "--map-root-user"];
// `ip netns` keeps its names in /run/netns: a folder of memory that only we see.
const PREPARE = "mount -t tmpfs tmpfs /run && mkdir /run/netns";

/** What is missing, or null. */
function missingRequirement() {
  for (const [program, debian] of /** @type {const} */ ([
    ["unshare", "util-linux"],
    ["ip", "iproute2"],
    ["nft", "nftables"],
  ]))
    if (spawnSync(program, ["-V"], { stdio: "ignore" }).error !== undefined)
      return `${program} is not installed (Debian: ${debian})`;
  const tried = spawnSync(
    "unshare",
    [...AS_ROOT, ...OWN_SPACES, "sh", "-c", `${PREPARE} && ip netns add try && ip netns exec try nft add table inet try`],
    {
      encoding: "utf8",
    },
  );
  return tried.status === 0 ? null : `this user can't make network namespaces here, try it as root: ${tried.stderr.trim()}`;
}

const missing = missingRequirement();
if (missing !== null) {
  console.log(`skipped: ${missing}`);
  console.log("0 passed, 0 failed");
  process.exit(0);
}
const vitest = [
  process.execPath,
  "node_modules/vitest/vitest.mjs",
  "run",
  "packages/quorate/test/partitions/partitions.suite.test.ts",
];
// Everything that is written goes in here, the data of the servers too.
const folder = mkdtempSync(join(tmpdir(), "quorate-cuts-"));
const results = join(folder, "results");
try {
  const child = spawn("unshare", [...AS_ROOT, ...OWN_SPACES, "sh", "-c", `${PREPARE} && exec "$@"`, "cuts", ...vitest], {
    stdio: "inherit",
    env: { ...process.env, TMPDIR: folder, CUTS: JSON.stringify(plan), CUTS_RESULTS: results },
  });
  // With it ends everything inside.
  for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"])) process.on(signal, () => child.kill("SIGKILL"));
  /** @type {number | null} */
  const status = await new Promise((resolve) => {
    child.once("exit", resolve);
  });
  process.exitCode = status ?? 1;
  if (status !== null && existsSync(results)) {
    const { reportCuts } = await import("../../../bench/dist/partitions-report.js");
    // Not on standard output, whose last line is the count of the tests.
    process.stderr.write(`\n${reportCuts(readFileSync(results, "utf8").trim().split("\n"))}`);
  }
} finally {
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
}
