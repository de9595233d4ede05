/**
 * Calls from one service to another. They pass through the interceptors as the caller of the outer request.
 *
 * Inner calls share the outer deadline, except in `Lock` and `Campaign`, where a waiter must still delete its key after the
 * deadline. The console's member status, lease listing and leadership transfer use the node directly, so a rule for those must
 * apply to their routes under /console/api.
 */
import type { DescMethod } from "@bufbuild/protobuf";
import { pathOf } from "../../protocol/rpc.js";
import { admittedIdentity } from "../../store/index.js";
import { type CallContext, type CallInSession, mappedError } from "../../transport/context.js";
import type { Reply } from "../../transport/grpc/frame.js";
import type { Routes, StreamMethod } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";

/** Sends one request, and resolves with the response. A streaming method is canceled after its first response. */
export type InnerCall = (method: DescMethod, request: Uint8Array, session?: CallInSession) => Promise<Reply>;

/** Returns a function that makes calls on behalf of `parent`. All of them together may take `timeoutMs`. */
export function onBehalfOf(parent: CallContext, methods: Routes, timeoutMs = parent.timeoutMs): InnerCall {
  const { caller, metadata } = parent;
  // A waiter for a lock outlives its token. Its permissions are still checked for every call.
  const identity = parent.identity && admittedIdentity(parent.identity);
  const deadline = timeoutMs === null ? null : performance.now() + timeoutMs;
  return async (descriptor, request, session) => {
    const path = pathOf(descriptor);
    const method = methods.get(path);
    if (method === undefined) throw new GrpcError(GrpcCode.UNIMPLEMENTED, `this server has no method ${path}`);
    const remainingMs = deadline === null ? null : Math.max(0, Math.ceil(deadline - performance.now()));
    const context: CallContext = { path, caller, metadata, timeoutMs: remainingMs, parent, identity, session };
    try {
      return await (method.kind === "unary" ? method.handle(request, context) : firstResponse(method, request, context));
    } catch (error) {
      throw mappedError(method, error, context);
    }
  };
}

async function firstResponse(method: StreamMethod, request: Uint8Array, context: CallContext): Promise<Reply> {
  let ended = ignore;
  try {
    return await new Promise<Reply>((resolve, reject) => {
      const send = (response: Reply): boolean => {
        resolve(response);
        return true;
      };
      const end = (): void => reject(new Error(`${context.path} ended without a response`));
      const listener = method.open({ context, send, end, fail: reject, pause: ignore, resume: ignore });
      ended = () => listener.ended();
      listener.message(request);
    });
  } finally {
    ended();
  }
}

function ignore(): void {}
