/**
 * A cluster that was loaded goes on working for a while: it writes a snapshot, or compacts. The next measurement, of another cluster,
 * begins when all are quiet.
 */
import { loadavg } from "node:os";
import { setTimeout as pause } from "node:timers/promises";
import { childrenOf, cpuSecondsOf } from "./process-cpu.js";

const WINDOW_MS = 500;
/** Of one core, by all clusters together: heartbeats take less. */
const QUIET_SHARE = 0.15;
const MAX_WAIT_MS = 30_000;

/** Above this load average, a report says that the machine was not quiet. */
export const QUIET_LOAD = 0.5;
/** Linux updates the load average every five seconds. */
const LOAD_WINDOW_MS = 6000;

/** The load average remembers a build for minutes. Waits while it is high and falls, so hardly at all on a busy machine. */
export async function untilLoadSettles(): Promise<void> {
  for (let before = Number.POSITIVE_INFINITY; ; ) {
    const [load = 0] = loadavg();
    if (load <= QUIET_LOAD || load >= before) return;
    process.stderr.write(`waiting for the load average to settle: ${load.toFixed(2)}\n`);
    before = load;
    await pause(LOAD_WINDOW_MS);
  }
}

export async function untilQuiet(): Promise<void> {
  for (let waited = 0; waited < MAX_WAIT_MS; waited += WINDOW_MS) {
    const pids = childrenOf(process.pid);
    const before = pids.map(cpuSecondsOf);
    await pause(WINDOW_MS);
    const used = pids.reduce((sum, pid, index) => sum + cpuSecondsOf(pid) - (before[index] ?? 0), 0);
    // Where it is not known, there is nothing to wait for.
    if (!(used * 1000 > QUIET_SHARE * WINDOW_MS)) return;
  }
}
