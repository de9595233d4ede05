/**
 * Notices that the data directory is gone while nothing is written to it. The lock goes with the directory, so a second owner can
 * start, and this process must stop serving reads and renewing leases. The log makes the same check before it acknowledges a write.
 */

import type { Micros } from "../../core/types.js";
import type { DiskError, Ports } from "../ports.js";
import { Timers } from "../timers.js";

export const LOCK_CHECK_MICROS: Micros = 500_000;

/** Calls `lost` at most once. Returns a function that ends the watch. */
export function watchLock({ clock, disk }: Pick<Ports, "clock" | "disk">, lost: (error: DiskError) => void): () => void {
  if (disk.checkLock === undefined) return () => undefined;
  const timers = new Timers(clock);
  const check = (): void => {
    const error = disk.checkLock?.() ?? null;
    if (error === null) timers.after(LOCK_CHECK_MICROS, check);
    else lost(error);
  };
  timers.after(LOCK_CHECK_MICROS, check);
  return () => timers.stop();
}
