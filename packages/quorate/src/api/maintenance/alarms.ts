/**
 * etcdserverpb.Maintenance/Alarm: lists alarms, raises one, or ends it.
 *
 * Source: etcd's rpc.proto, for the field numbers; server/etcdserver/apply, for the answers.
 */
import { VARINT, WireWriter } from "../../protocol/index.js";
import { type Alarm, AlarmType, alarmCommand } from "../../store/index.js";
import type { CallContext, Method } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { type Backend, nodeError, timeoutOf } from "../backend.js";
import { readFields } from "../cluster/messages.js";
import { writeHeader } from "../header.js";

const AlarmAction = { GET: 0, ACTIVATE: 1, DEACTIVATE: 2 } as const;

/** `type` 0 means all types in a query, and none otherwise. */
interface AlarmRequest {
  readonly action: number;
  readonly memberId: bigint;
  readonly type: number;
}

export function alarmRoutes(backendNow: () => Backend): readonly (readonly [string, Method])[] {
  return [
    ["/etcdserverpb.Maintenance/Alarm", { kind: "unary", handle: (request, context) => alarm(backendNow(), request, context) }],
  ];
}

/** GET is linearizable too, as in etcd, where the request goes through the log. */
async function alarm(backend: Backend, bytes: Uint8Array, context: CallContext): Promise<Uint8Array> {
  const request = decodeAlarmRequest(bytes);
  const options = { timeoutMs: timeoutOf(context) };
  try {
    const standing = await backend.node.read((machine) => machine.alarms, options);
    if (request.action === AlarmAction.GET)
      return answer(
        backend,
        standing.filter((each) => request.type === 0 || isOfType(each, request.type)),
      );
    const alarms = changed(backend, request, standing);
    for (const each of alarms) await backend.node.propose(alarmCommand(each, request.action === AlarmAction.ACTIVATE), options);
    return answer(backend, alarms);
  } catch (error) {
    throw nodeError(error);
  }
}

/** The alarms that the request raises or ends. */
function changed(backend: Backend, { action, memberId, type }: AlarmRequest, standing: readonly Alarm[]): readonly Alarm[] {
  const known = standing.filter((each) => each.memberId === memberId && isOfType(each, type));
  if (action === AlarmAction.DEACTIVATE || known.length > 0) return known;
  const name = type === AlarmType.NOSPACE ? "NOSPACE" : type === AlarmType.CORRUPT ? "CORRUPT" : null;
  if (action !== AlarmAction.ACTIVATE || name === null) return [];
  // The number of cluster records is limited, so alarms with arbitrary ids could evict other records.
  const isMember = backend.status().members.some(({ incarnation }) => BigInt(`0x${incarnation}`) === memberId);
  if (memberId !== 0n && !isMember) throw new GrpcError(GrpcCode.NOT_FOUND, "etcdserver: member not found");
  return [{ memberId, type: name }];
}

function isOfType(each: Alarm, type: number): boolean {
  return AlarmType[each.type] === type;
}

function decodeAlarmRequest(bytes: Uint8Array): AlarmRequest {
  const request = { action: AlarmAction.GET as number, memberId: 0n, type: 0 };
  readFields(bytes, (tag, reader) => {
    if (tag === 8 + VARINT) request.action = reader.int64();
    else if (tag === 16 + VARINT) request.memberId = reader.uint64Exact();
    else if (tag === 24 + VARINT) request.type = reader.int64();
    else return false;
    return true;
  });
  return request;
}

async function answer(backend: Backend, alarms: readonly Alarm[]): Promise<Uint8Array> {
  const revision = await backend.node.read((machine) => machine.currentRevision, { consistency: "stale" });
  const writer = new WireWriter(64);
  writeHeader(writer, backend, revision, backend.term);
  for (const { memberId, type } of alarms) {
    const start = writer.beginMessage(2);
    writer.int64ExactField(1, memberId);
    writer.int64Field(2, AlarmType[type]);
    writer.endMessage(start);
  }
  return writer.finish();
}

/** An AlarmMember as Go prints it, which is how etcd's Status shows it. */
export function alarmText({ memberId, type }: Alarm): string {
  return memberId === 0n ? `alarm:${type}` : `memberID:${memberId} alarm:${type}`;
}
