/**
 * A cluster that was loaded goes on working for a while: it writes a snapshot, or compacts. The next measurement, of another cluster,
 * begins when all are quiet.
 */
import { setTimeout as pause } from "node:timers/promises";
import { childrenOf, cpuSecondsOf } from "./process-cpu.js";

const WINDOW_MS = 500;
/** Of one core, by all clusters together: heartbeats take less. */
const QUIET_SHARE = 0.15;
const MAX_WAIT_MS = 30_000;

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
