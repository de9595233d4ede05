/**
 * etcdserverpb.KV. A write is checked, put into the log unchanged, and answered with the result from this member's own store. A
 * read is answered from this member's store once that is recent enough. Any member will do, because nodes forward writes.
 *
 * Source: etcd's rpc.proto. The order of checks and the texts of errors are etcd's (server/etcdserver/api/v3rpc/key.go).
 */
import { RaftError } from "@quorate/raft";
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
  mayPut,
  ProtobufError,
  type StoreFault,
} from "../protocol/index.js";
import { CommandKind, decodeResult, encodeResponseWithHeader, type KvMachine } from "../store/index.js";
import type { Reply } from "../transport/grpc/frame.js";
import type { CallContext, Method } from "../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";
import { type Backend, faultError, nodeError, timeoutOf } from "./backend.js";
import { begin } from "./long-reads.js";
import { freeCompacted } from "./space/free-compacted.js";

/** etcd's --max-request-bytes. */
export const MAX_REQUEST_BYTES = 1.5 * 1024 * 1024;

export function kvRoutes(backendNow: () => Backend): readonly (readonly [string, Method])[] {
  const unary = (
    name: string,
    handle: (backend: Backend, request: Uint8Array, context: CallContext) => Promise<Reply>,
  ): readonly [string, Method] => [
    `/etcdserverpb.KV/${name}`,
    { kind: "unary", handle: (request, context) => handle(backendNow(), request, context) },
  ];
  return [
    unary("Range", range),
    unary("Put", (backend, request, context) => write(backend, "put", request, context, checkPut)),
    unary("DeleteRange", (backend, request, context) => write(backend, "deleteRange", request, context, checkDelete, false)),
    unary("Txn", txn),
    unary("Compact", compact),
  ];
}

/** Invalid messages get the same status as from Go's gRPC. */
export function decoding<T>(decode: (bytes: Uint8Array) => T, bytes: Uint8Array): T {
  try {
    return decode(bytes);
  } catch (error) {
    if (error instanceof ProtobufError)
      throw new GrpcError(GrpcCode.INTERNAL, `grpc: error unmarshalling request: ${error.message}`);
    throw error;
  }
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
  const fault = decoding(check, request);
  if (fault !== null) throw faultError(fault);
  if (request.length > MAX_REQUEST_BYTES) throw new GrpcError(GrpcCode.INVALID_ARGUMENT, "etcdserver: request is too large");
  const admitted = takesSpace ? backend.space.admit(request.length, timeoutOf(context)) : null;
  if (admitted === null) return propose(backend, kind, request, context);
  return admitted.then(() => propose(backend, kind, request, context));
}

/** Like `encodeCommand`, but in Node's pool of small buffers. The node copies it. */
function commandOf(kind: CommandKind, body: Uint8Array): Uint8Array {
  const command = Buffer.allocUnsafe(body.length + 1);
  command[0] = CommandKind[kind];
  command.set(body, 1);
  return command;
}

/** Returns the client's answer: the result from this member, with the header before it. */
export async function propose(
  backend: Backend,
  kind: CommandKind,
  request: Uint8Array,
  context: CallContext,
): Promise<Uint8Array> {
  let answer: { readonly result: Uint8Array; readonly term: number };
  try {
    answer = await backend.node.propose(commandOf(kind, request), { timeoutMs: timeoutOf(context) });
  } catch (error) {
    backend.failedProposals += 1;
    throw nodeError(error);
  }
  const result = decodeResult(answer.result);
  if (!result.ok) throw faultError(result.fault);
  return encodeResponseWithHeader(backend.origin(answer.term), result);
}

/** A time of `performance.now()`. */
export function deadlineOf({ timeoutMs }: CallContext): number {
  return timeoutMs === null ? Number.POSITIVE_INFINITY : performance.now() + timeoutMs;
}

async function range(backend: Backend, bytes: Uint8Array, context: CallContext): Promise<Reply> {
  const deadline = deadlineOf(context);
  const request = decoding(decodeRangeRequest, bytes);
  const fault = checkRangeRequest(request);
  if (fault !== null) throw faultError(fault);
  const begun = await read(backend, context, request.serializable, (machine) =>
    begin(machine.answeringRange(request, backend.origin())),
  );
  return answered("answer" in begun ? begun.answer : await backend.longReads.finish(begun.rest, deadline));
}

/** A transaction that can't write is a read, and needs no entry in the log. */
async function txn(backend: Backend, bytes: Uint8Array, context: CallContext): Promise<Reply> {
  const deadline = deadlineOf(context);
  const request = decoding(decodeTxnRequest, bytes);
  if (!isReadOnly(request)) return write(backend, "txn", bytes, context, () => checkTxnRequest(request), mayPut(request));
  const fault = checkTxnRequest(request);
  if (fault !== null) throw faultError(fault);
  const begun = await read(backend, context, isSerializable(request), (machine) =>
    begin(machine.answeringTxn(request, backend.origin())),
  );
  return answered("answer" in begun ? begun.answer : await backend.longReads.finish(begun.rest, deadline));
}

export async function read<T>(
  backend: Backend,
  context: CallContext,
  serializable: boolean,
  query: (machine: KvMachine) => T,
): Promise<T> {
  try {
    // Without a lease, this is an ordinary linearizable read.
    const linearizable = { consistency: "lease", timeoutMs: timeoutOf(context) } as const;
    return await backend.node.read(query, serializable ? { consistency: "stale" } : linearizable);
  } catch (error) {
    throw nodeError(error);
  }
}

function answered(answer: Reply | StoreFault): Reply {
  if ("code" in answer) throw faultError(answer);
  return answer;
}

/** `physical`: answers when this member has freed the memory. */
async function compact(backend: Backend, bytes: Uint8Array, context: CallContext): Promise<Uint8Array> {
  const request = decoding(decodeCompactionRequest, bytes);
  const answer = await propose(backend, "compact", bytes, context);
  if (request.physical) {
    try {
      await freeCompacted(backend.node);
    } catch (error) {
      // The node is closing or has failed. The compaction is committed anyway, and the memory goes with the node.
      if (!(error instanceof RaftError)) throw error;
    }
  }
  return answer;
}
