/** etcdserverpb.Maintenance. As in etcd, the responses of Defragment and MoveLeader have no header. */
import { reclaimSpace } from "@quorate/raft/internal/node";
import { Maintenance, MoveLeaderRequestSchema } from "../../protocol/gen/maintenance_pb.js";
import type { CallContext } from "../../transport/context.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { Backend } from "../backend.js";
import { decodeRequest } from "../pipeline/decode-request.js";
import type { RpcEndpoint } from "../pipeline/pipeline.js";
import { implement } from "../pipeline/service.js";
import { freeCompacted } from "../space/free-compacted.js";
import { timeoutOf } from "../store-access.js";
import { alarm } from "./alarms.js";
import { hash, hashKv } from "./hash.js";
import { type SnapshotFormat, SnapshotService } from "./snapshot.js";
import { status } from "./status.js";

export function maintenanceRoutes(backendNow: () => Backend, snapshotFormat: SnapshotFormat = "quorate"): RpcEndpoint[] {
  const snapshots = new SnapshotService(snapshotFormat);
  return implement(Maintenance, {
    alarm: (request, context) => alarm(backendNow(), request, context),
    status: (request) => status(backendNow(), request),
    // Compacted memory is freed automatically. Scheduled jobs call this with short timeouts, so it does not wait for the disk.
    async defragment() {
      const { node } = backendNow();
      await freeCompacted(node);
      reclaimSpace(node, await node.read((machine) => machine.sizeInUseInBytes, { consistency: "stale" }));
      return {};
    },
    hash: (_request, context) => hash(backendNow(), context),
    hashKV: (request, context) => hashKv(backendNow(), request, context),
    snapshot: { kind: "stream", open: (call) => snapshots.open(call, backendNow()) },
    moveLeader: { kind: "unary", handle: (request, context) => moveLeader(backendNow(), request, context) },
    // See unsupported.ts.
    downgrade: null,
  });
}

/** Responds once the target is the leader. As in etcd, a follower rejects the request, whatever it contains. */
async function moveLeader(backend: Backend, request: Uint8Array, context: CallContext): Promise<Uint8Array> {
  const node = backend.status();
  if (node.role !== "leader") throw new GrpcError(GrpcCode.FAILED_PRECONDITION, "etcdserver: not leader");
  const { targetID } = decodeRequest(MoveLeaderRequestSchema, request);
  const member = node.members.find(({ incarnation }) => BigInt(`0x${incarnation}`) === targetID);
  if (member === undefined) throw new GrpcError(GrpcCode.FAILED_PRECONDITION, "etcdserver: bad leader transferee");
  await backend.node.transferLeadership({ to: member.name, timeoutMs: timeoutOf(context) });
  return new Uint8Array(0);
}
