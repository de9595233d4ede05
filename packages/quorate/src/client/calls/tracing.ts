/** Publishes calls on `diagnostics_channel`, so that tracing libraries can observe them without patching the store. */
import { AsyncLocalStorage } from "node:async_hooks";
import { tracingChannel } from "node:diagnostics_channel";

/** The context of a call on the tracing channel `quorate:call`. Node.js adds `result` or `error` when the call has ended. */
export interface CallTrace {
  /** The gRPC service, such as "etcdserverpb.KV". */
  readonly service: string;
  /** The gRPC method, such as "Put". */
  readonly method: string;
  /** The size of the encoded request. */
  readonly requestBytes: number;
  /** The name of the innermost lock, semaphore or election that has made the call, or whose function has. */
  readonly lock?: string;
  /** The name of the innermost `once` that has made the call, or whose function has. */
  readonly once?: string;
  /** The name of the job that the call is about, or whose function has made it. */
  readonly job?: string;
}

export type TraceNames = Pick<CallTrace, "lock" | "once" | "job">;

const calls = tracingChannel<CallTrace>("quorate:call");
const names = new AsyncLocalStorage<TraceNames>();
const NO_NAMES: TraceNames = {};

/** One trace covers a call and all of its retries. */
export function traced<Result>(path: string, request: Uint8Array, call: () => Promise<Result>): Promise<Result> {
  if (!calls.hasSubscribers) return call();
  const [, service = "", method = ""] = path.split("/");
  return calls.tracePromise(call, { service, method, requestBytes: request.length, ...currentNames() });
}

export function currentNames(): TraceNames {
  return names.getStore() ?? NO_NAMES;
}

/** The traces of the calls that `work` starts get exactly these names. */
export function withNames<Result>(all: TraceNames, work: () => Result): Result {
  return calls.hasSubscribers ? names.run(all, work) : work();
}

/** Like `withNames`, but keeps the other names of the enclosing work. */
export function named<Result>(added: TraceNames, work: () => Result): Result {
  return withNames({ ...currentNames(), ...added }, work);
}

/** The names for a request that serves several callers: those on which all of them agree. */
export function commonNames([first = NO_NAMES, ...others]: readonly TraceNames[]): TraceNames {
  return Object.fromEntries(
    Object.entries(first).filter(([kind, name]) => others.every((each) => Reflect.get(each, kind) === name)),
  );
}
