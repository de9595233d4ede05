/** The console's actions. Wherever etcd's API has a method for one, the action calls it, so the same checks apply. */
import { PassThrough } from "node:stream";
import { RaftError } from "@quorate/raft";
import { ChangeRefusal } from "../../api/cluster/changes.js";
import { NO_LEADER } from "../../api/errors.js";
import { type Backend, peerSchemeOf } from "../../api/index.js";
import type { InnerCall } from "../../api/pipeline/inner-call.js";
import { joined, send } from "../../api/pipeline/store-calls.js";
import { Cluster } from "../../protocol/gen/cluster_pb.js";
import { AlarmRequest_AlarmAction, Maintenance, SnapshotResponseSchema } from "../../protocol/gen/maintenance_pb.js";
import { deleteOp, isAtRevision, putOp, type RequestOp, rangeOp } from "../../protocol/index.js";
import { decode, pathOf } from "../../protocol/rpc.js";
import { AlarmType } from "../../store/index.js";
import { type CallContext, mappedError } from "../../transport/context.js";
import type { Routes } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { HttpResponse } from "../../transport/http/route.js";
import type { ProcessControl } from "./options.js";
import { txn } from "./store-calls.js";
import type { Actions } from "./wire.js";

interface Edit {
  readonly key: Uint8Array;
  readonly modRevision: number;
}

/**
 * Gives the error of an action the status and text that the page needs. The page reports a failure only for a status that proves
 * that nothing was done, and otherwise an unknown outcome. etcd's UNAVAILABLE can mean either.
 */
export function actionError(error: unknown): unknown {
  const refused = (why: string): GrpcError => new GrpcError(GrpcCode.FAILED_PRECONDITION, why);
  if (error instanceof ChangeRefusal) return refused(error.explanation);
  if (error instanceof GrpcError && error.message === NO_LEADER.message)
    return refused("the cluster has no leader: check that a majority of the voters is running, and try again");
  if (error instanceof RaftError)
    return error.outcome === "not-executed" ? refused(error.message) : new GrpcError(GrpcCode.UNAVAILABLE, error.message);
  return error;
}

/** An existing key keeps its lease. */
export function putKey(call: InnerCall, edit: Edit & { readonly value: Uint8Array }): Promise<void> {
  return ifUnchanged(call, edit, putOp({ key: edit.key, value: edit.value, ignoreLease: edit.modRevision !== 0 }));
}

export function deleteKey(call: InnerCall, edit: Edit): Promise<void> {
  return ifUnchanged(call, edit, deleteOp({ key: edit.key }));
}

async function ifUnchanged(call: InnerCall, { key, modRevision }: Edit, operation: RequestOp): Promise<void> {
  const failure = [rangeOp({ key, countOnly: true })];
  const { succeeded, responses } = await txn(call, { compare: [isAtRevision(key, modRevision)], success: [operation], failure });
  if (succeeded) return;
  if (responses[0]?.kind === "range" && responses[0].response.count === 0)
    throw new GrpcError(GrpcCode.ABORTED, "the key no longer exists, so nothing was written");
  const cause = modRevision === 0 ? "the key already exists" : "the key has changed since you opened it";
  throw new GrpcError(GrpcCode.ABORTED, `${cause}, so nothing was written: review its current value and try again`);
}

/** etcd's MoveLeader works only on the leader, whereas the node forwards the request. */
export async function transferLeadership({ node }: Backend, { name }: Actions["transfer"]): Promise<void> {
  await node.transferLeadership({ to: name });
}

export async function addMember(
  { peerTls }: Backend,
  call: InnerCall,
  { address, learner }: Actions["add-member"],
): Promise<void> {
  const url = address.includes("://") ? address : `${peerSchemeOf(peerTls)}://${address}`;
  await send(call, Cluster.method.memberAdd, { peerURLs: [url], isLearner: learner });
}

export async function promoteMember(call: InnerCall, id: bigint): Promise<void> {
  await send(call, Cluster.method.memberPromote, { ID: id });
}

export async function removeMember(call: InnerCall, id: bigint): Promise<void> {
  await send(call, Cluster.method.memberRemove, { ID: id });
}

export async function disarm(call: InnerCall, memberID: bigint, type: keyof typeof AlarmType): Promise<void> {
  const request = { action: AlarmRequest_AlarmAction.DEACTIVATE, memberID, alarm: AlarmType[type] };
  await send(call, Maintenance.method.alarm, request);
}

export function controlProcess(control: ProcessControl | undefined, { action, name }: Actions["process"]): void {
  if (control?.list()?.some((each) => each.name === name) !== true)
    throw new GrpcError(GrpcCode.FAILED_PRECONDITION, `${JSON.stringify(name)} is not a node that quorate dev has started`);
  control.request(action, name);
}

/** Relays the Snapshot method's stream. Waits for the first chunk, so that an early failure still gets an HTTP status. */
export function downloadBackup(methods: Routes, parent: CallContext): Promise<HttpResponse> {
  const path = pathOf(Maintenance.method.snapshot);
  const method = methods.get(path);
  if (method?.kind !== "stream") throw new GrpcError(GrpcCode.UNIMPLEMENTED, `this server has no method ${path}`);
  const context: CallContext = { path, caller: parent.caller, metadata: parent.metadata, timeoutMs: null, parent };
  return new Promise((resolve, reject) => {
    const body = new PassThrough();
    const listener = method.open({
      context,
      send(message) {
        resolve({ status: 200, type: "application/octet-stream", body });
        return body.write(decode(SnapshotResponseSchema, joined(message)).blob);
      },
      end: () => void body.end(),
      fail(error) {
        reject(mappedError(method, error, context));
        body.destroy();
      },
      pause: () => undefined,
      resume: () => undefined,
    });
    body.on("drain", () => listener.drained()).once("close", () => listener.ended());
    listener.message(new Uint8Array(0));
  });
}
