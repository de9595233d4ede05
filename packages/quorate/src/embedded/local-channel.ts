/**
 * A channel to a member in this process. It calls the same services as the client port, without a socket. Messages are delivered
 * asynchronously (in a later microtask), so neither side is ever reentered.
 */
import { detached } from "@quorate/raft/internal";
import { joined } from "../api/pipeline/store-calls.js";
import { messageOf } from "../client/basics/errors.js";
import {
  CallCode,
  CallError,
  type CallOptions,
  type Channel,
  type ClientStream,
  MAX_TIMER_MS,
  RefusedCall,
  type StreamListener,
} from "../client/index.js";
import { PRIORITY_METADATA } from "../protocol/priority.js";
import { MEMBER_STARTING_TEXT } from "../protocol/status-texts.js";
import {
  type CallContext,
  countsOf,
  GrpcCode,
  GrpcError,
  IN_PROCESS,
  type Method,
  mappedError,
  type Reply,
  type Routes,
} from "../server/index.js";

/**
 * The services enforce the timeout themselves, because they know the call's outcome. The channel's own timer is only a fallback,
 * and fires this much later.
 */
const GRACE_MS = 500;
/** The number of queued messages at which the sender gets backpressure. */
const MAX_WAITING = 16;

export class LocalChannel implements Channel {
  readonly #routes: Routes;
  readonly #streams = new Set<LocalStream>();
  #isStarting: boolean;
  #isClosed = false;

  /** Calls are rejected, and therefore retried, until `replayed` resolves. */
  constructor(routes: Routes, replayed?: Promise<void>) {
    this.#routes = routes;
    this.#isStarting = replayed !== undefined;
    void replayed?.then(() => {
      this.#isStarting = false;
    });
  }

  unary(path: string, request: Uint8Array, { timeoutMs, signal, hasPriority }: CallOptions): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const method = this.#method(path, "unary");
      const give = (settle: () => void): void => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", abort);
        settle();
      };
      const abort = (): void => give(() => reject(new CallError(CallCode.CANCELLED, "the call was aborted")));
      const expire = (): void =>
        give(() => reject(new CallError(CallCode.DEADLINE_EXCEEDED, `no response within ${timeoutMs} ms`)));
      const timer = setTimeout(expire, Math.min(timeoutMs + GRACE_MS, MAX_TIMER_MS));
      signal?.addEventListener("abort", abort, { once: true });
      const context = this.#contextOf(path, timeoutMs, hasPriority === true ? PRIORITY_METADATA : {});
      const respond = async (): Promise<Reply> => method.handle(request, context);
      const counts = countsOf(method);
      const startedAt = performance.now();
      counts.begin(request.length);
      respond().then(
        (reply) => {
          counts.end(GrpcCode.OK, startedAt);
          give(() => resolve(joined(reply)));
        },
        (error: unknown) => {
          const failure = asCallError(mappedError(method, error, context));
          counts.end(failure.code, startedAt);
          give(() => reject(failure));
        },
      );
    });
  }

  stream(path: string, listener: StreamListener): ClientStream {
    const stream = openStream(() => this.#method(path, "stream"), this.#contextOf(path, null), {
      message: (bytes) => listener.message(bytes),
      ended: (error) => {
        this.#streams.delete(stream);
        listener.ended(error);
      },
    });
    this.#streams.add(stream);
    const cancel = (): void => {
      this.#streams.delete(stream);
      stream.cancel();
    };
    return { ...stream, cancel };
  }

  close(): void {
    this.#isClosed = true;
    for (const stream of this.#streams) stream.fail(new CallError(CallCode.CANCELLED, "the store is closed"));
  }

  #method<Kind extends Method["kind"]>(path: string, kind: Kind): Extract<Method, { readonly kind: Kind }> {
    if (this.#isClosed) throw new CallError(CallCode.CANCELLED, "the store is closed", false);
    if (this.#isStarting) throw new RefusedCall(CallCode.UNAVAILABLE, MEMBER_STARTING_TEXT);
    const method = this.#routes.get(path);
    if (method?.kind !== kind) throw new RefusedCall(CallCode.UNIMPLEMENTED, `the server has no method ${path}`);
    return method as Extract<Method, { readonly kind: Kind }>;
  }

  #contextOf(path: string, timeoutMs: number | null, metadata: CallContext["metadata"] = {}): CallContext {
    return { path, caller: IN_PROCESS, metadata, timeoutMs, countsOf: this.#countsOf };
  }

  readonly #countsOf: NonNullable<CallContext["countsOf"]> = (path) => {
    const method = this.#routes.get(path);
    return method === undefined ? undefined : countsOf(method);
  };
}

/** Like `queueMicrotask`, which Jest's fake timers replace. */
function soon(callback: () => void): void {
  void Promise.resolve().then(callback);
}

/** Removes the prefix that etcd's clients need. It would confuse a program that embeds the store. */
export function embeddedRefusal({ code, message }: GrpcError | RefusedCall): RefusedCall {
  return new RefusedCall(code, message.replace(/^etcdserver: /, ""));
}

function asCallError(error: unknown): CallError {
  if (error instanceof CallError) return error;
  if (error instanceof GrpcError) return embeddedRefusal(error);
  return new RefusedCall(CallCode.INTERNAL, `the server failed: ${messageOf(error)}`);
}

type StreamMethod = Extract<Method, { readonly kind: "stream" }>;

/** Opens a streaming call, with a pipe for each direction. Each side is notified of the end of the call at most once. */
function openStream(findMethod: () => StreamMethod, context: CallContext, client: StreamListener): LocalStream {
  let method: StreamMethod | null = null;
  let server: ReturnType<StreamMethod["open"]> | null = null;
  let isOver = false;
  const startedAt = performance.now();
  /** `error` is undefined if the client canceled the call, in which case the client is not notified. */
  const finish = (error: CallError | null | undefined): void => {
    if (isOver) return;
    isOver = true;
    if (method !== null) countsOf(method).end(error === null ? GrpcCode.OK : (error?.code ?? GrpcCode.CANCELLED), startedAt);
    toClient.clear();
    toServer.clear();
    soon(() => {
      server?.ended();
      if (error !== undefined) client.ended(error);
    });
  };
  const errorOf = (error: unknown): CallError => asCallError(method === null ? error : mappedError(method, error, context));
  const guarded = (action: () => void): void => {
    try {
      action();
    } catch (error) {
      finish(errorOf(error));
    }
  };
  const toClient = new MessagePipe(
    (message) => client.message(message),
    () => guarded(() => server?.drained()),
  );
  const toServer = new MessagePipe(
    // What the server starts for a message, such as a timer, can outlive the request that has sent it.
    (message) => guarded(() => detached(() => server?.message(message))),
    () => undefined,
  );
  guarded(() => {
    method = findMethod();
    countsOf(method).started += 1;
    server = method.open({
      context,
      send: (message) => !isOver && toClient.push(joined(message)),
      end: () => toClient.end(() => finish(null)),
      fail: (error) => toClient.end(() => finish(errorOf(error))),
      pause: () => toServer.pause(),
      resume: () => toServer.resume(),
    });
  });
  return {
    send(message) {
      if (!isOver) toServer.push(message);
    },
    pause: () => toClient.pause(),
    resume: () => toClient.resume(),
    cancel: () => finish(undefined),
    fail: finish,
  };
}

interface LocalStream extends ClientStream {
  fail(error: CallError): void;
}

/** Carries messages in one direction, in order. */
class MessagePipe {
  readonly #deliver: (message: Uint8Array) => void;
  readonly #drained: () => void;
  readonly #waiting: Uint8Array[] = [];
  #end: (() => void) | null = null;
  #isPaused = false;
  #isScheduled = false;
  /** The sender was told to wait. */
  #isFull = false;

  constructor(deliver: (message: Uint8Array) => void, drained: () => void) {
    this.#deliver = deliver;
    this.#drained = drained;
  }

  /** Returns false if the sender should wait for the pipe to drain. */
  push(message: Uint8Array): boolean {
    if (this.#end !== null) return false;
    this.#waiting.push(message);
    this.#schedule();
    if (this.#waiting.length >= MAX_WAITING) this.#isFull = true;
    return !this.#isFull;
  }

  /** No more messages follow. Calls `then` when all are delivered. */
  end(then: () => void): void {
    this.#end ??= then;
    this.#schedule();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#schedule();
  }

  clear(): void {
    this.#waiting.length = 0;
    this.#end = () => undefined;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    soon(() => this.#run());
  }

  #run(): void {
    this.#isScheduled = false;
    for (let message = this.#next(); message !== undefined; message = this.#next()) this.#deliver(message);
    if (this.#waiting.length > 0) return;
    if (this.#end !== null) this.#end();
    else if (this.#isFull) {
      this.#isFull = false;
      this.#drained();
    }
  }

  #next(): Uint8Array | undefined {
    return this.#isPaused ? undefined : this.#waiting.shift();
  }
}
