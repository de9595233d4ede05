/**
 * The messages of etcdserverpb.Maintenance/Alarm.
 *
 * Source: etcd's rpc.proto, for the field numbers.
 */
import { LENGTH_DELIMITED, VARINT, WireReader, WireWriter } from "../../protocol/index.js";

export const AlarmAction = { GET: 0, DEACTIVATE: 2 } as const;

export interface Alarm {
  readonly memberId: bigint;
  /** The number that etcd uses. */
  readonly type: number;
}

const NAMES: readonly string[] = ["NONE", "NOSPACE", "CORRUPT"];

export function alarmName(type: number): string {
  return NAMES[type] ?? String(type);
}

export function encodeAlarmRequest(action: number, alarm: Alarm | null): Uint8Array {
  const writer = new WireWriter();
  writer.int64Field(1, action);
  if (alarm !== null) {
    writer.int64ExactField(2, alarm.memberId);
    writer.int64Field(3, alarm.type);
  }
  return writer.finish();
}

/** The alarms in an answer. */
export function decodeAlarms(message: Uint8Array): readonly Alarm[] {
  const alarms: Alarm[] = [];
  const reader = new WireReader(message);
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 2 * 8 + LENGTH_DELIMITED) alarms.push(decodeAlarm(reader.view()));
    else reader.skip(tag);
  }
  return alarms;
}

function decodeAlarm(message: Uint8Array): Alarm {
  const alarm = { memberId: 0n, type: 0 };
  const reader = new WireReader(message);
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 8 + VARINT) alarm.memberId = reader.uint64Exact();
    else if (tag === 2 * 8 + VARINT) alarm.type = reader.int32();
    else reader.skip(tag);
  }
  return alarm;
}
