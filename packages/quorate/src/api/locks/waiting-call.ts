/**
 * Calls with one request and one answer that may wait as long as somebody holds a lock. A UnaryHandler would not learn that the
 * client has cancelled or that the server stops, but a stream does, and both look the same on the wire.
 */
import type { Reply } from "../../transport/grpc/frame.js";
import type { CallContext, Method } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";

/** `signal` is aborted when the call ends, on either side. */
export type WaitingHandler = (request: Uint8Array, signal: AbortSignal, context: CallContext) => Promise<Reply>;

export function waitingCall(handle: WaitingHandler): Method {
  return {
    kind: "stream",
    open(call) {
      const over = new AbortController();
      let hasRequest = false;
      return {
        message(request) {
          // Anything after the client's first message is ignored.
          if (hasRequest) return;
          hasRequest = true;
          handle(request, over.signal, call.context).then(
            (reply) => {
              call.send(reply);
              call.end();
            },
            (error: unknown) =>
              call.fail(error instanceof GrpcError ? error : new GrpcError(GrpcCode.INTERNAL, "internal error of the server")),
          );
        },
        halfClosed() {
          if (!hasRequest) call.fail(new GrpcError(GrpcCode.INTERNAL, "the request has no message"));
        },
        drained() {},
        ended: () => over.abort(),
      };
    },
  };
}
