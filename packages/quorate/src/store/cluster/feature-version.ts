/**
 * The feature version says which commands a member must understand to apply the cluster's log. Each member announces the highest
 * version that it supports. The cluster's own version rises only when a feature is first used, so members can be rolled back
 * until then. Without it, a build that skipped an unknown command would diverge. docs/internals/disk-format.md lists the
 * versions.
 *
 * 1. A member announces at every start, and the announcement holds only for that boot, because the next may run an older build. A
 *    member without a valid announcement counts as version 1.
 * 2. When a client first uses a feature, `FeatureGate.require` waits until every member, including learners and members that have
 *    never started, has announced that version. Otherwise the request fails with `Unavailable`, and names the missing members.
 * 3. The gate then commits `raiseFeatureVersion`. Before that entry, every member rejects the version's commands as unknown.
 *    After it, the version never falls, and a build that lacks it stops at that entry, and refuses later snapshots.
 * 4. So that no build without authentication can replay the log and serve its data, a member that reaches version 4 sets a log
 *    barrier, and announces that it is *sealed* once its log is compacted. `AuthEnable` waits until every member is. A member
 *    that has applied any state but has not seen version 4 therefore knows that authentication is disabled.
 *
 * Version 2 has no log entry of its own, because 0.2.0 grants leases without one. A member infers it from having seen a lease.
 * After restoring a snapshot without leases, the member reports version 1. Applying a command never depends on this difference.
 */
import { WireReader, WireWriter } from "../../protocol/wire-format.js";
import { encodeCommand } from "../commands.js";

/** Each version includes the earlier ones. A snapshot's format number is the version that is needed to read it. */
export const FeatureVersion = {
  /** Keys, transactions and compaction. */
  base: 1,
  /** The first lease grant raises the cluster to this version. */
  leases: 2,
  /** From here on, only a `raiseFeatureVersion` command raises the version, and a member that does not support it stops. */
  explicit: 3,
  /** Users, roles, and write transactions with more than 128 operations. The first of them raises the cluster to this version. */
  auth: 4,
} as const;

/** The highest version that this build supports. */
export const SUPPORTED_FEATURE_VERSION: number = Math.max(...Object.values(FeatureVersion));

/** A member's statement of the highest feature version that it supports. */
export interface Announcement {
  readonly memberId: bigint;
  /** The member's boot number. The statement holds for that boot only, because the next one may run an older build. */
  readonly boot: number;
  readonly version: number;
  /**
   * The member has replaced the start of its log with a snapshot of the `auth` version or later. An older build can then neither
   * start in its directory nor get the state from it.
   */
  readonly isSealed?: boolean;
}

/** The version that a member is known to support. `boot` is its current boot number, or null if that is unknown. */
export function announcedVersion(announcement: Announcement | undefined, boot: number | null): number {
  if (announcement === undefined || (boot !== null && announcement.boot !== boot)) return FeatureVersion.base;
  return announcement.version;
}

/** The body has the version as field 1. */
export function raiseFeatureVersionCommand(version: number): Uint8Array {
  const writer = new WireWriter(8);
  writer.int64Field(1, version);
  return encodeCommand("raiseFeatureVersion", writer.finish());
}

/** Skips unknown fields: whatever later builds add to the command, this build must still see the version and stop. */
export function decodeRaisedVersion(command: Uint8Array): number {
  const reader = new WireReader(command, 1);
  let version = 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) version = reader.int64();
    else reader.skip(tag);
  }
  return version;
}
