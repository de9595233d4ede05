/**
 * etcdserverpb.KV. A write is validated and appended to the log as it arrived, and its response is the result of applying it on
 * this member. A read is served from this member's store once that has caught up. Every member accepts writes, because followers
 * forward them to the leader.
 *
 * Source: etcd's server/etcdserver/api/v3rpc/key.go, for the order of checks and the error messages.
 */
import { RaftError } from "@quorate/raft/runtime";
import { KV } from "../protocol/gen/kv_pb.js";
import {
  checkDeleteRangeRequest,
  checkPutRequest,
  checkRangeRequest,
  checkTxnRequest,
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
  isReadOnly,
  isSerializable,
  MAX_TXN_OPS,
  mayPut,
  type StoreFault,
} from "../protocol/index.js";
import { type CommandKind, FeatureVersion } from "../store/index.js";
import type { CallContext } from "../transport/context.js";
import type { Reply } from "../transport/grpc/frame.js";
import type { Method, Routes, UnaryHandler } from "../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";
import type { Backend } from "./backend.js";
import { faultError } from "./errors.js";
import { decodeWith } from "./pipeline/decode-request.js";
import type { RpcEndpoint } from "./pipeline/pipeline.js";
import { implement, singleRequest } from "./pipeline/service.js";
import { RangeStream } from "./range-stream.js";
import { freeCompacted } from "./space/free-compacted.js";
import { propose, readInSteps, timeoutOf } from "./store-access.js";

/** These are the hot paths, so they work on bytes with the hand-written codecs. */
export function kvRoutes(backendNow: () => Backend, methods: Routes): RpcEndpoint[] {
  const unary = (handle: UnaryHandler): Method => ({ kind: "unary", handle });
  return implement(KV, {
    range: unary((request, context) => range(backendNow(), request, context)),
    put: unary((request, context) => write(backendNow(), "put", request, context, checkPut)),
    deleteRange: unary((request, context) => write(backendNow(), "deleteRange", request, context, checkDelete, false)),
    txn: unary((request, context) => txn(backendNow(), request, context)),
    compact: unary((request, context) => compact(backendNow(), request, context)),
    rangeStream: { kind: "stream", open: (call) => singleRequest(call, new RangeStream(call, backendNow(), methods)) },
  });
}

const checkPut = (request: Uint8Array): StoreFault | null => checkPutRequest(decodePutRequest(request));
const checkDelete = (request: Uint8Array): StoreFault | null => checkDeleteRangeRequest(decodeDeleteRangeRequest(request));

/** The path of every write, so it avoids promises, closures and copies where possible. */
function write(
  backend: Backend,
  kind: CommandKind,
  request: Uint8Array,
  context: CallContext,
  check: (request: Uint8Array) => StoreFault | null,
  takesSpace = true,
): Promise<Uint8Array> {
  const fault = decodeWith(check, request);
  if (fault !== null) throw faultError(fault);
  if (request.length > backend.behavior.maxRequestBytes)
    throw new GrpcError(GrpcCode.INVALID_ARGUMENT, "etcdserver: request is too large");
  // A write can compare or return a key, so it must not see an overdue one either.
  const barrier = backend.leases.deadlines.barrier(timeoutOf(context));
  const admitted =
    barrier === null
      ? admit(backend, request, context, takesSpace)
      : barrier.then(() => admit(backend, request, context, takesSpace));
  if (admitted === null && !backend.order.isWaiting(context.caller)) return propose(backend, kind, request, context);
  return backend.order.after(context.caller, admitted, timeoutOf(context), (timeoutMs) =>
    propose(backend, kind, request, context, timeoutMs),
  );
}

function admit(backend: Backend, request: Uint8Array, context: CallContext, takesSpace: boolean): Promise<void> | null {
  return takesSpace ? backend.space.admit(request.length, timeoutOf(context)) : null;
}

async function range(backend: Backend, bytes: Uint8Array, context: CallContext): Promise<Reply> {
  const request = decodeWith(decodeRangeRequest, bytes);
  const fault = checkRangeRequest(request);
  if (fault !== null) throw faultError(fault);
  return orThrow(
    await readInSteps(backend, context, request.serializable, (machine) =>
      machine.rangeResponseInSteps(request, backend.origin()),
    ),
  );
}

/** A transaction that can't write is a read, and needs no entry in the log. */
async function txn(backend: Backend, bytes: Uint8Array, context: CallContext): Promise<Reply> {
  const request = decodeWith(decodeTxnRequest, bytes);
  const { maxTxnOps } = backend.behavior;
  const fault = checkTxnRequest(request, maxTxnOps);
  if (fault !== null) throw faultError(fault);
  if (!isReadOnly(request)) {
    if (maxTxnOps > MAX_TXN_OPS && checkTxnRequest(request) !== null)
      await backend.features.require(FeatureVersion.auth, `a transaction of over ${MAX_TXN_OPS} operations`, timeoutOf(context));
    return write(backend, "txn", bytes, context, () => null, mayPut(request));
  }
  return orThrow(
    await readInSteps(backend, context, isSerializable(request), (machine) =>
      machine.txnResponseInSteps(request, backend.origin()),
    ),
  );
}

function orThrow(result: Reply | StoreFault): Reply {
  if ("code" in result) throw faultError(result);
  return result;
}

/** With `physical`, responds only after this member has freed the memory. */
async function compact(backend: Backend, bytes: Uint8Array, context: CallContext): Promise<Uint8Array> {
  const request = decodeWith(decodeCompactionRequest, bytes);
  const response = await propose(backend, "compact", bytes, context);
  if (request.physical) {
    try {
      await freeCompacted(backend.node);
    } catch (error) {
      // The node is closing or has failed. The compaction is committed anyway, and the memory goes with the node.
      if (!(error instanceof RaftError)) throw error;
    }
  }
  return response;
}
