/** The records that describe the cluster itself, as opposed to its keys and leases. */
import type { MemberAttributes } from "../commands.js";
import type { LeaseCheckpoint } from "../leases/checkpoint.js";
import type { Alarm } from "./alarms.js";
import type { Announcement } from "./feature-version.js";

export type ClusterRecord =
  | { readonly kind: "member"; readonly member: MemberAttributes }
  | { readonly kind: "alarm"; readonly alarm: Alarm }
  | { readonly kind: "clearedAlarm" }
  | { readonly kind: "announcement"; readonly announcement: Announcement }
  | { readonly kind: "leaseCheckpoint"; readonly checkpoint: LeaseCheckpoint };

/** The current records by type. A change replaces the whole object. */
export interface ClusterView {
  readonly members: ReadonlyMap<bigint, MemberAttributes>;
  readonly alarms: readonly Alarm[];
  readonly announcements: ReadonlyMap<bigint, Announcement>;
}

export function viewOf(records: Iterable<ClusterRecord>): ClusterView {
  const members = new Map<bigint, MemberAttributes>();
  const alarms: Alarm[] = [];
  const announcements = new Map<bigint, Announcement>();
  for (const record of records) {
    if (record.kind === "member") members.set(record.member.memberId, record.member);
    else if (record.kind === "alarm") alarms.push(record.alarm);
    else if (record.kind === "announcement") announcements.set(record.announcement.memberId, record.announcement);
  }
  return { members, alarms, announcements };
}
