/**
 * Progress requests keep an idle watch's position current. Without them, the watch would resume from its last event after a
 * reconnect, and would fail if that revision had been compacted, even though it missed nothing.
 */
import { Maintenance } from "../../../protocol/gen/maintenance_pb.js";
import { hasOrderedProgress } from "../../../protocol/watch-client.js";
import type { Calls } from "../../calls/calls.js";

/** Calls are spread over all members, so it takes a few to reach the one that serves the stream. */
const MAX_STATUS_CALLS = 16;

/** Whether this member's responses to progress requests can be trusted, or null if its version could not be determined. */
export async function reportsProgressSafely(calls: Calls, memberId: bigint): Promise<boolean | null> {
  for (let attempt = 0; attempt < MAX_STATUS_CALLS; attempt += 1) {
    const status = await calls.rpc(Maintenance.method.status, {}, "read", { timeoutMs: 1000 }).catch(() => null);
    if (status === null) return null;
    if (status.header?.memberId === memberId) return hasOrderedProgress(status.version);
  }
  return null;
}
