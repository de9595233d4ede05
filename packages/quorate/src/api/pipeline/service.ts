/** Turns a generated service descriptor and its handlers into endpoints. */
import type { DescMethod, DescService, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { encode, pathOf } from "../../protocol/rpc.js";
import type { CallContext } from "../../transport/context.js";
import type { Method, StreamCall, StreamListener } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { decodeRequest } from "./decode-request.js";
import type { RpcEndpoint } from "./pipeline.js";

/** The usual handler of a unary method: it takes and returns generated messages. */
export type MessageHandler<M extends DescMethod> = (
  request: MessageShape<M["input"]>,
  context: CallContext,
) => MessageInitShape<M["output"]> | Promise<MessageInitShape<M["output"]>>;

/**
 * One entry for each method of the service, so the compiler reports a missing one. A `Method` works on bytes, for streams, hot
 * paths and large responses. Null: the method is not registered here.
 */
export type Handlers<Methods extends DescService["method"]> = {
  readonly [Name in keyof Methods]: MessageHandler<Methods[Name]> | Method | null;
};

export function implement<Methods extends DescService["method"]>(
  service: { readonly method: Methods },
  handlers: NoInfer<Handlers<Methods>>,
): RpcEndpoint[] {
  return Object.entries(service.method).flatMap(([name, descriptor]): RpcEndpoint[] => {
    const handler = handlers[name] as MessageHandler<DescMethod> | Method | null;
    if (handler === null) return [];
    const method = typeof handler === "function" ? withCodec(descriptor, handler) : handler;
    const endpoint = { ...method, path: pathOf(descriptor), descriptor };
    return [
      endpoint.kind === "stream" && descriptor.methodKind === "bidi_streaming" ? { ...endpoint, clientStreams: true } : endpoint,
    ];
  });
}

function withCodec({ input, output }: DescMethod, handler: MessageHandler<DescMethod>): Method {
  return { kind: "unary", handle: async (bytes, context) => encode(output, await handler(decodeRequest(input, bytes), context)) };
}

/** The listener of a stream that takes one request. Anything after the client's first message is ignored. */
export function singleRequest(call: StreamCall, listener: Omit<StreamListener, "halfClosed">): StreamListener {
  let hasRequest = false;
  return {
    message(request) {
      if (hasRequest) return;
      hasRequest = true;
      listener.message(request);
    },
    halfClosed() {
      if (!hasRequest) call.fail(new GrpcError(GrpcCode.INTERNAL, "the request has no message"));
    },
    drained: () => listener.drained(),
    ended: () => listener.ended(),
  };
}
