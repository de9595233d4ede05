/**
 * Each member announces that it supports the commands for leases. They are proposed only once every member does: a member that
 * does not know a command ignores it, and its data would differ from then on.
 *
 * Like an alarm, an announcement is the `attributes` of a member that does not exist. Older versions keep it and pass it on.
 */
import { encodeAttributes, type MemberAttributes } from "../commands.js";

/** Keeps these records apart from real members and from alarms. */
const RECORD_MARK = 0x4b4e_4f57_5300_0000n;
const ADDRESS = /^knows:leases:([0-9]{1,16})$/;

const recordId = (memberId: bigint): bigint => memberId ^ RECORD_MARK;

/**
 * The body of the `attributes` command by which a member announces that it supports leases. `boot`: the member's boot number,
 * because its next start may be with an older version.
 */
export function encodeKnowsLeases(memberId: bigint, boot: number): Uint8Array {
  return encodeAttributes({ memberId: recordId(memberId), name: "", clientUrls: [`knows:leases:${boot}`] });
}

/** The boot number in an announcement. Null: other attributes. */
export function startThatKnowsLeases(record: MemberAttributes | undefined): number | null {
  const boot = ADDRESS.exec(record?.clientUrls[0] ?? "")?.[1];
  return boot === undefined ? null : Number(boot);
}

/** `boot` null: an announcement with any boot number counts. */
export function knowsLeases(members: ReadonlyMap<bigint, MemberAttributes>, memberId: bigint, boot: number | null): boolean {
  const said = startThatKnowsLeases(members.get(recordId(memberId)));
  return said !== null && (boot === null || said === boot);
}
