/**
 * quoratepb.Session: exactly-once writes. The client numbers its writes and retries them on any member, and the Raft library's
 * session table filters duplicates. Members keep no state of their own for this. Every released build applies session entries, so
 * the service needs no feature version. While authentication is enabled, a session belongs to the user who opened it.
 */
import { RaftError } from "@quorate/raft/runtime";
import { Session } from "../protocol/gen/session_pb.js";
import { RESPONSE_TOO_LARGE } from "../protocol/index.js";
import {
  type CallResult,
  decodeSessionWrite,
  encodeCallResults,
  type FailedCall,
  SESSION_METHODS,
  type SessionCall,
  type SessionWrite,
} from "../protocol/session.js";
import { authCommand, commandOnBehalfOf, SYSTEM } from "../store/index.js";
import { type CallContext, type CallInSession, mappedError } from "../transport/context.js";
import { bytesOf, type Reply } from "../transport/grpc/frame.js";
import type { Routes, UnaryMethod } from "../transport/grpc/router.js";
import { GrpcCode, GrpcError, statusFor } from "../transport/grpc/status.js";
import type { Backend } from "./backend.js";
import { Lane } from "./lanes.js";
import { clampedNumber, decodeWith } from "./pipeline/decode-request.js";
import type { RpcEndpoint } from "./pipeline/pipeline.js";
import { implement } from "./pipeline/service.js";
import { timeoutOf } from "./store-access.js";

const SESSION_TTL_MS = 300_000;
/** The limit of a single response also applies to all responses of one write. */
const MAX_RESPONSE_BYTES = 2 ** 30;

export function sessionRoutes(backendNow: () => Backend, methods: Routes): RpcEndpoint[] {
  return implement(Session, {
    open: (_request, context) => open(backendNow(), context),
    write: { kind: "unary", handle: (request, context) => write(decodeWith(decodeSessionWrite, request), context, methods) },
    close: ({ session }, context) => close(backendNow(), clampedNumber(session), context),
  });
}

async function open({ node }: Backend, context: CallContext): Promise<{ session?: bigint; window?: number; ttlMs?: number }> {
  try {
    const session = await node.openSession({ expireAfterMs: SESSION_TTL_MS, keepAlive: false, timeoutMs: timeoutOf(context) });
    const name = context.identity?.user ?? "";
    if (name !== "") {
      const ownership = authCommand({ kind: "sessionOwner", name, number: session.id });
      await node.propose(commandOnBehalfOf(SYSTEM, ownership), { caller: Lane.auth, timeoutMs: timeoutOf(context) });
    }
    return { session: BigInt(session.id), window: session.maxRequests, ttlMs: SESSION_TTL_MS };
  } catch (error) {
    if (error instanceof RaftError && error.code === "overloaded") return {};
    throw error;
  }
}

async function close({ node }: Backend, id: number, context: CallContext): Promise<Record<string, never>> {
  const timeoutMs = timeoutOf(context);
  const session = await node.openSession({ resume: { id, nextSequence: 1 }, keepAlive: false, timeoutMs });
  await session.close({ timeoutMs });
  return {};
}

/** Passes each call through the pipeline as a request of its own, and responds when all have finished. */
function write({ session, lowestWaiting, calls }: SessionWrite, outer: CallContext, methods: Routes): Promise<Uint8Array> {
  const { caller, metadata, timeoutMs, identity } = outer;
  const startedAt = performance.now();
  const results = calls.map((): CallResult => PENDING);
  let pending = calls.length;
  let responseBytes = 0;
  return new Promise((resolve, reject) => {
    if (pending === 0) throw new GrpcError(GrpcCode.INVALID_ARGUMENT, "quorate: a write must have at least one call");
    const finish = (index: number, result: CallResult): void => {
      results[index] = result;
      pending -= 1;
      if (pending > 0) return;
      const failure = commonFailure(results);
      if (failure === null) resolve(encodeCallResults(results));
      else reject(new GrpcError(failure.code, failure.message));
    };
    const start = ({ sequence, method: number, request }: SessionCall, index: number): void => {
      const path = SESSION_METHODS[number];
      if (path === undefined) return finish(index, unknownMethod(number));
      const method = methods.get(path) as UnaryMethod;
      const inSession: CallInSession = { id: session, sequence, lowestWaiting, isRecorded: false };
      const context: CallContext = { path, caller, metadata, timeoutMs, identity, session: inSession };
      const counts = outer.countsOf?.(path);
      counts?.begin(request.length);
      const succeeded = (reply: Reply): void => {
        const bytes = bytesOf(reply);
        counts?.sent(bytes);
        counts?.end(GrpcCode.OK, startedAt);
        responseBytes += bytes;
        if (responseBytes > MAX_RESPONSE_BYTES) finish(index, TOO_LARGE);
        else finish(index, reply instanceof Uint8Array ? reply : Buffer.concat(reply));
      };
      const failed = (error: unknown): void => {
        const { code, message } = statusFor(mappedError(method, error, context));
        counts?.end(code, startedAt);
        // The prefix is for etcd's clients. It would confuse a program that embeds the store.
        const text = caller.transport === "in-process" ? message.replace(/^etcdserver: /, "") : message;
        finish(index, { code, message: text, isRecorded: inSession.isRecorded });
      };
      try {
        Promise.resolve(method.handle(request, context)).then(succeeded, failed).catch(reject);
      } catch (error) {
        failed(error);
      }
    };
    calls.forEach(start);
  });
}

const PENDING = new Uint8Array(0);
const TOO_LARGE: FailedCall = { code: GrpcCode.RESOURCE_EXHAUSTED, message: RESPONSE_TOO_LARGE.message, isRecorded: false };

function unknownMethod(number: number): FailedCall {
  return { code: GrpcCode.UNIMPLEMENTED, message: `quorate: a session cannot carry method ${number}`, isRecorded: false };
}

/** A failure of all calls becomes the status of the RPC, so that clients and proxies can tell that this member is unhealthy. */
function commonFailure(results: readonly CallResult[]): FailedCall | null {
  const [first] = results;
  if (first === undefined || first instanceof Uint8Array) return null;
  const isSame = (each: CallResult): boolean =>
    !(each instanceof Uint8Array || each.isRecorded) && each.message === first.message;
  return results.every(isSame) ? first : null;
}
