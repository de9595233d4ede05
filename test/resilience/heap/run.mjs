// Installs snapshots, migrates and grows a state in a process with a small heap: `npm run suite -- heap [--only node,bun]`.
// docs/guides/memory.md states what it checks.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { openRaftNode } from "@quorate/raft";
import { freePorts, until } from "@quorate/test-support";
import { chosen, ROOT, RUNTIMES } from "../../tools/user-project.mjs";
import { machineOf } from "./machines.mjs";

/**
 * @typedef {object} Scenario
 * @property {"install" | "migrate" | "grow"} work
 * @property {import("./machines.mjs").Kind} kind
 * @property {number} stateMib
 * @property {number} [applicationMib]
 * @property {boolean} [makesGarbage]
 * @property {boolean} [blocks] whether the migration blocks the thread for seconds, so that collections are reported late
 * @property {boolean} [inWorker]
 * @property {string} [must] what the member must observe
 * @property {string[]} [never] what it must not observe. Only these scenarios run where there is no reading of the heap
 * @typedef {Scenario & { heapMib: number, index: number, options: ReturnType<typeof optionsOf> }} Job
 */

const HEAP_MIB = 96;
const PATIENCE = { timeoutMs: 180_000 };
const GUARDS = ["dropped", "warned", "abandoned"];

/** @type {Record<string, Scenario>} */
const SCENARIOS = {
  install: { work: "install", kind: "versioned", stateMib: 50, must: "dropped" },
  "install-small-records": { work: "install", kind: "small records", stateMib: 50, must: "dropped" },
  "install-hand-written": { work: "install", kind: "hand-written", stateMib: 50 },
  "install-in-worker": { work: "install", kind: "versioned", stateMib: 50, inWorker: true, must: "dropped" },
  "install-that-fits": { work: "install", kind: "versioned", stateMib: 20, never: GUARDS },
  "install-with-garbage": { work: "install", kind: "versioned", stateMib: 10, makesGarbage: true, never: GUARDS },
  "install-in-large-application": { work: "install", kind: "versioned", stateMib: 1, applicationMib: 55, never: GUARDS },
  migrate: { work: "migrate", kind: "versioned", stateMib: 50, must: "abandoned" },
  "migrate-small-records": { work: "migrate", kind: "small records", stateMib: 30, must: "abandoned" },
  "migrate-beside-application": { work: "migrate", kind: "versioned", stateMib: 30, applicationMib: 30, must: "abandoned" },
  "migrate-that-fits": { work: "migrate", kind: "versioned", stateMib: 33, never: ["abandoned"] },
  "migrate-with-garbage": { work: "migrate", kind: "versioned", stateMib: 20, makesGarbage: true, never: ["abandoned"] },
  "migrate-that-blocks": { work: "migrate", kind: "versioned", stateMib: 25, blocks: true, never: ["abandoned"] },
  "migrate-in-large-application": { work: "migrate", kind: "versioned", stateMib: 1, applicationMib: 66, never: ["abandoned"] },
  "migrate-in-worker": { work: "migrate", kind: "versioned", stateMib: 20, inWorker: true, never: GUARDS },
  grow: { work: "grow", kind: "versioned", stateMib: 50, must: "warned" },
  "grow-in-worker": { work: "grow", kind: "hand-written", stateMib: 50, inWorker: true, must: "warned" },
};

const { values } = parseArgs({ options: { only: { type: "string" }, scenarios: { type: "string" } } });
const runtimes = chosen("--only", values.only, Object.keys(RUNTIMES));
const scenarios = chosen("--scenarios", values.scenarios, Object.keys(SCENARIOS));
if (values.only !== "node" && (process.platform !== "linux" || process.arch !== "x64")) {
  console.log("skipped: this suite installs programs for Linux on x64, unless you pass --only node");
  process.exit(0);
}
const root = mkdtempSync(join(tmpdir(), "quorate-heap-"));
process.on("exit", () => rmSync(root, { recursive: true, force: true }));
const [leaderAddress = "", learnerAddress = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);

/** @param {string} folder @param {"leader" | "learner"} id */
function optionsOf(folder, id) {
  const cluster = [{ name: "leader", address: leaderAddress }];
  const joining = id === "learner" && { join: true, address: learnerAddress };
  return { id, cluster, directory: join(folder, id), trailingEntries: 0, ...joining };
}

/** Stores a state. For an install, a learner has it too, but lacks the last entry. @param {Scenario} scenario */
async function prepare({ work, kind, stateMib }) {
  const folder = mkdtempSync(join(root, "stored-"));
  const { stateMachine, command } = machineOf(kind);
  const leader = await openRaftNode({ ...optionsOf(folder, "leader"), stateMachine });
  for (let mib = 0; mib < stateMib; mib += 1) await leader.propose(command(1), PATIENCE);
  for await (const _ of leader.backup());
  if (work === "install") {
    const learner = await openRaftNode({ ...optionsOf(folder, "learner"), stateMachine });
    await leader.membership.add({ name: "learner", address: learnerAddress }, { learner: true, ...PATIENCE });
    await learner.read(() => null, PATIENCE);
    await learner.close();
    await leader.propose(command(0), PATIENCE);
  }
  const records = await leader.read(({ state }) => state.size, PATIENCE);
  const index = leader.status().lastApplied;
  await leader.close();
  return { folder, records, index };
}

/** @param {string} folder @param {Scenario["kind"]} kind */
async function recordsAfterRollback(folder, kind) {
  const leader = await openRaftNode({ ...optionsOf(folder, "leader"), stateMachine: machineOf(kind).stateMachine });
  try {
    return await leader.read(({ state }) => state.size, PATIENCE);
  } finally {
    await leader.close();
  }
}

/** @param {string} runtime @param {Scenario} scenario @param {Awaited<ReturnType<typeof prepare>>} stored */
async function check(runtime, scenario, stored) {
  const folder = join(root, "running");
  rmSync(folder, { recursive: true, force: true });
  cpSync(stored.folder, folder, { recursive: true });
  const { work, kind, must, never = [], inWorker } = scenario;
  const [program = "", ...args] = RUNTIMES[runtime]?.() ?? [];
  if (runtime === "node" && !inWorker) args.push(`--max-old-space-size=${HEAP_MIB}`);
  const { stateMachine, command } = machineOf(kind);
  const leader = work === "install" ? await openRaftNode({ ...optionsOf(folder, "leader"), stateMachine }) : null;
  try {
    if (leader !== null) {
      // A backup takes a snapshot, which compacts the entry that the learner lacks.
      await leader.propose(command(0), PATIENCE);
      for await (const _ of leader.backup());
      await until(
        () => leader.status().firstLogIndex > stored.index,
        () => "the leader has compacted its log",
      );
    }
    const job = {
      ...scenario,
      heapMib: HEAP_MIB,
      index: stored.index,
      options: optionsOf(folder, leader ? "learner" : "leader"),
    };
    const { stdout } = await promisify(execFile)(
      program,
      [...args, join(ROOT, "test/resilience/heap/member.mjs"), JSON.stringify(job)],
      {
        cwd: root,
        env: { ...process.env, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" },
        timeout: PATIENCE.timeoutMs,
      },
    );
    /** @type {{ seen: string[], records: number | null }} */
    const { seen, records } = JSON.parse(stdout);
    if (work !== "grow") assert.equal(records ?? (await recordsAfterRollback(folder, kind)), stored.records);
    assert((must === undefined || seen.includes(must)) && !never.some((each) => seen.includes(each)), `it printed ${stdout}`);
  } finally {
    await leader?.close();
  }
}

const counts = { passed: 0, failed: 0 };
/** @type {Map<string, Awaited<ReturnType<typeof prepare>>>} */
const prepared = new Map();
for (const [name, scenario] of Object.entries(SCENARIOS).filter(([each]) => scenarios.includes(each))) {
  const key = [scenario.work === "install", scenario.kind, scenario.stateMib].join();
  for (const runtime of runtimes.filter((each) => each === "node" || scenario.never !== undefined)) {
    const stored = prepared.get(key) ?? (await prepare(scenario));
    prepared.set(key, stored);
    const failure = await check(runtime, scenario, stored).catch(String);
    counts[failure === undefined ? "passed" : "failed"] += 1;
    console.log(failure === undefined ? `ok      ${runtime}: ${name}` : `FAILED  ${runtime}: ${name}\n${failure.slice(0, 1500)}`);
  }
}
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exitCode = counts.failed === 0 ? 0 : 1;
