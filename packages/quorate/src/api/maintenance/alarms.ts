/**
 * etcdserverpb.Maintenance/Alarm: lists, activates and deactivates alarms.
 *
 * Source: etcd's server/etcdserver/apply, for the responses.
 */
import type { MessageInitShape } from "@bufbuild/protobuf";
import {
  AlarmRequest_AlarmAction as AlarmAction,
  type AlarmRequest,
  type AlarmResponseSchema,
} from "../../protocol/gen/maintenance_pb.js";
import { type Alarm, AlarmType, alarmCommand } from "../../store/index.js";
import type { CallContext } from "../../transport/context.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { Backend } from "../backend.js";
import { headerAt } from "../header.js";
import { Lane } from "../lanes.js";
import { timeoutOf } from "../store-access.js";

type AlarmResponse = MessageInitShape<typeof AlarmResponseSchema>;

/** GET is linearizable too, as in etcd, where it goes through the log. Alarm type 0 matches all types in GET, and none otherwise. */
export async function alarm(backend: Backend, request: AlarmRequest, context: CallContext): Promise<AlarmResponse> {
  const options = { timeoutMs: timeoutOf(context) };
  const active = await backend.node.read((machine) => machine.alarms, options);
  if (request.action === AlarmAction.GET)
    return respond(
      backend,
      active.filter((each) => request.alarm === 0 || isOfType(each, request.alarm)),
    );
  const alarms = changed(backend, request, active);
  for (const each of alarms)
    await backend.node.propose(alarmCommand(each, request.action === AlarmAction.ACTIVATE), { ...options, caller: Lane.system });
  return respond(backend, alarms);
}

/** The alarms that the request activates or deactivates. */
function changed(
  backend: Backend,
  { action, memberID: memberId, alarm: type }: AlarmRequest,
  active: readonly Alarm[],
): readonly Alarm[] {
  const known = active.filter((each) => each.memberId === memberId && isOfType(each, type));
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

async function respond(backend: Backend, alarms: readonly Alarm[]): Promise<AlarmResponse> {
  const revision = await backend.node.read((machine) => machine.currentRevision, { consistency: "stale" });
  return {
    header: headerAt(backend, revision),
    alarms: alarms.map(({ memberId, type }) => ({ memberID: memberId, alarm: AlarmType[type] })),
  };
}

/** An AlarmMember as Go prints it, which is how etcd's Status shows it. */
export function alarmText({ memberId, type }: Alarm): string {
  return memberId === 0n ? `alarm:${type}` : `memberID:${memberId} alarm:${type}`;
}
