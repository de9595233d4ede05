/**
 * Alarms, which are part of the replicated state. NOSPACE: a member has no room for more data. CORRUPT: a member's data differs
 * from the others'. Applying the log never depends on alarms, so members of different versions can't diverge because of one.
 * Instead, the member that a client asks refuses writes while NOSPACE is active.
 *
 * In the log and in snapshots, an alarm is stored as the `attributes` of a member that does not exist, with an address that no
 * client could use. Versions without alarms keep these records and pass them on, so a cluster can be upgraded and downgraded
 * while an alarm is active.
 */
import { encodeAttributes, type MemberAttributes } from "../commands.js";

/** The numbers are those of etcdserverpb.AlarmType. */
export const AlarmType = { NOSPACE: 1, CORRUPT: 2 } as const;
export type AlarmName = keyof typeof AlarmType;

export interface Alarm {
  readonly memberId: bigint;
  readonly type: AlarmName;
}

/** Keep the records of alarms apart from each other and from real members, whose ids are 64 random bits. */
const RECORD_MARKS = { NOSPACE: 0x4e4f_5350_4143_4500n, CORRUPT: 0x434f_5252_5550_5400n } as const;
const ADDRESS = /^alarm:(NOSPACE|CORRUPT):([0-9a-f]{1,16})$/;

/** The body of the `attributes` command that raises an alarm, or ends it. */
export function encodeAlarm({ memberId, type }: Alarm, stands: boolean): Uint8Array {
  return encodeAttributes({
    memberId: memberId ^ RECORD_MARKS[type],
    name: "",
    clientUrls: stands ? [`alarm:${type}:${memberId.toString(16)}`] : [],
  });
}

/** Null: the attributes of a member, or an alarm that has ended. */
export function alarmOf({ clientUrls }: MemberAttributes): Alarm | null {
  const [, type, id] = ADDRESS.exec(clientUrls[0] ?? "") ?? [];
  if ((type !== "NOSPACE" && type !== "CORRUPT") || id === undefined) return null;
  return { memberId: BigInt(`0x${id}`), type };
}
