/** The state that the jobs of one store share. */
import type { JobTotals } from "../../protocol/index.js";
import type { Calls } from "../calls/calls.js";
import { createLockContext, type LockContext } from "../coordination/context.js";
import { Alarms } from "./alarms.js";
import type { JobLoop } from "./loop.js";
import { Presence } from "./presence.js";

export interface JobContext extends LockContext {
  /** The newest loop of each scheduled job, by name. */
  readonly jobLoops: Map<string, JobLoop>;
  readonly alarms: Alarms;
  readonly presence: Presence;
  /** The totals in the latest result of `jobMetrics`, by name. */
  readonly reportedTotals: Map<string, JobTotals | null>;
}

export function createJobContext(calls: Calls, replacesByName = false): JobContext {
  const context = createLockContext(calls, replacesByName);
  const presence = new Presence(calls, context.leases);
  return { ...context, presence, jobLoops: new Map(), alarms: new Alarms(calls.clock), reportedTotals: new Map() };
}
