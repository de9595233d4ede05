// The member whose heap is small. It prints what it has observed.
import { setTimeout as sleep } from "node:timers/promises";
import { isMainThread, Worker } from "node:worker_threads";
import { openRaftNode } from "@quorate/raft";
import { machineOf } from "./machines.mjs";

/** @type {import("./run.mjs").Job} */
const job = JSON.parse(process.argv[2] ?? "");
const PATIENCE = { timeoutMs: 120_000 };
const KIB = Array.from({ length: 122 }, () => 0);

/** @param {number} mib */
const allocate = (mib) => Array.from({ length: mib * 1024 }, () => KIB.slice());

/** The rest of the application: data that stays, and data that lives just long enough to reach the old generation. */
function runApplication() {
  const held = [allocate(job.applicationMib ?? 0)];
  let round = 0;
  return setInterval(() => held.splice(1 + (round++ % 4), 1, allocate(job.makesGarbage ? 1 : 0)), 2);
}

async function observe() {
  const application = runApplication();
  const { stateMachine, command } = machineOf(job.kind, job.work === "migrate" ? 2 : 1, job.blocks);
  const node = await openRaftNode({ ...job.options, stateMachine });
  const seen = new Set();
  /** @param {(status: import("@quorate/raft").NodeStatus) => boolean} isDone @param {() => Promise<unknown>} step */
  const until = async (isDone, step = () => sleep(1)) => {
    for (; ; await step()) {
      const status = node.status();
      if (status.failure !== null) throw new Error(status.failure);
      if (status.lastApplied < status.snapshotIndex) seen.add("dropped");
      if (status.warnings.some((text) => text.includes(`of ${job.heapMib} MiB were in use`))) seen.add("warned");
      if (status.warnings.some((text) => /migration.+max-old-space-size/.test(text))) seen.add("abandoned");
      if (status.machine?.stateVersion === 2) seen.add("migrated");
      if (isDone(status)) return;
    }
  };
  if (job.work === "install") await until(({ lastApplied }) => lastApplied >= job.index);
  if (job.work === "migrate") await until(() => seen.has("migrated") || seen.has("abandoned"));
  if (job.work === "grow")
    await until(
      () => seen.has("warned"),
      () => node.propose(command(1), PATIENCE),
    );
  // A restore can block the thread until the leader drops its connection. A session retries if that loses the response.
  await (await node.openSession(PATIENCE)).propose(command(0), PATIENCE);
  // After an abandoned migration, only a rollback can read the state.
  const records = seen.has("abandoned") ? null : await node.read(({ state }) => state.size, PATIENCE);
  clearInterval(application);
  await node.close();
  console.log(JSON.stringify({ seen: [...seen], records }));
}

if (job.inWorker && isMainThread)
  new Worker(new URL(import.meta.url), { argv: process.argv.slice(2), resourceLimits: { maxOldGenerationSizeMb: job.heapMib } });
else await observe();
