/**
 * Alarms are part of the replicated state. NOSPACE means that a member has exceeded its quota, and CORRUPT that a member's data
 * differs from the others'.
 *
 * Applying the log never depends on an alarm, so alarms need no feature version: a member that does not know them cannot
 * diverge. Instead, the member that receives a write rejects it while NOSPACE is active.
 */

/** The numbers are those of etcdserverpb.AlarmType. */
export const AlarmType = { NOSPACE: 1, CORRUPT: 2 } as const;
export type AlarmName = keyof typeof AlarmType;

export interface Alarm {
  readonly memberId: bigint;
  readonly type: AlarmName;
}
