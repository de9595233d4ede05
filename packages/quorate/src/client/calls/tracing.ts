/** Publishes calls on `diagnostics_channel`, so that tracing libraries can observe them without patching the store. */
import { tracingChannel } from "node:diagnostics_channel";

/** The context of a call on the tracing channel `quorate:call`. Node.js adds `result` or `error` when the call has ended. */
export interface CallTrace {
  /** The gRPC service, such as "etcdserverpb.KV". */
  readonly service: string;
  /** The gRPC method, such as "Put". */
  readonly method: string;
  /** The size of the encoded request. */
  readonly requestBytes: number;
}

const calls = tracingChannel<unknown, CallTrace>("quorate:call");

/** One trace covers a call and all of its retries. */
export function traced<Result>(path: string, request: Uint8Array, call: () => Promise<Result>): Promise<Result> {
  if (!calls.hasSubscribers) return call();
  const [, service = "", method = ""] = path.split("/");
  return calls.tracePromise(call, { service, method, requestBytes: request.length });
}
