/**
 * Progress requests keep an idle watch's position current. Without them, the watch would resume from its last event after a
 * reconnect, and would fail if that revision had been compacted, even though it missed nothing.
 */
import { Maintenance } from "../../../protocol/gen/maintenance_pb.js";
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

/**
 * Before 3.4.31 and 3.5.13, etcd could report progress ahead of events that it had not sent yet (etcd-io/etcd#15220 and #17507).
 * A watch that resumed from there would lose them. Kubernetes requires the same versions.
 */
export function hasOrderedProgress(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split(".").map((part) => Number.parseInt(part, 10));
  if (major !== 3) return major > 3;
  return minor > 5 || (minor === 5 && patch >= 13) || (minor === 4 && patch >= 31);
}
