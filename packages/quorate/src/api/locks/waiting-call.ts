/**
 * Unary calls that may wait for as long as somebody holds a lock. They are served as streams, which look the same on the wire,
 * because a UnaryHandler is not told when the client cancels or the server stops.
 */
import type { DescMethod, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { encode } from "../../protocol/rpc.js";
import type { CallContext } from "../../transport/context.js";
import type { Method } from "../../transport/grpc/router.js";
import { decodeRequest } from "../pipeline/decode-request.js";
import { singleRequest } from "../pipeline/service.js";

/** `signal` is aborted when either side ends the call. */
export type WaitingHandler<M extends DescMethod> = (
  request: MessageShape<M["input"]>,
  signal: AbortSignal,
  context: CallContext,
) => Promise<MessageInitShape<M["output"]>>;

export function waitingCall<M extends DescMethod>({ input, output }: M, handle: WaitingHandler<M>): Method {
  return {
    kind: "stream",
    open(call) {
      const over = new AbortController();
      const respond = async (request: Uint8Array): Promise<void> => {
        const response = await handle(decodeRequest<M["input"]>(input, request), over.signal, call.context);
        call.send(encode<M["output"]>(output, response));
        call.end();
      };
      return singleRequest(call, {
        message: (request) => void respond(request).catch((error: unknown) => call.fail(error)),
        drained() {},
        ended: () => over.abort(),
      });
    },
  };
}
