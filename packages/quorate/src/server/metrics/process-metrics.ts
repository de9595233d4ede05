/** Memory, CPU time, open files and garbage collection of the process, which may contain several servers. */
import { collectDefaultMetrics, Registry } from "prom-client";

let registry: Registry | null = null;

/** Starts to observe the event loop and the garbage collector at the first call. */
export function processMetrics(): Promise<string> {
  if (registry === null) {
    registry = new Registry();
    collectDefaultMetrics({ register: registry });
  }
  return registry.metrics();
}
