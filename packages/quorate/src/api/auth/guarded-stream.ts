/** Holds back a stream, or each of its requests, until it has been admitted. */
import type { CallContext } from "../../transport/context.js";
import type { Reply } from "../../transport/grpc/frame.js";
import type { StreamCall, StreamHandler, StreamListener } from "../../transport/grpc/router.js";
import type { Admission, Decision } from "./admission.js";

const NO_REQUEST = new Uint8Array(0);

export interface StreamGuard {
  readonly admission: Admission;
  readonly open: StreamHandler;
  /** Each request is admitted separately. Otherwise the stream is admitted once, before it opens. */
  readonly checksRequests: boolean;
  /** Passes a refused request to the handler anyway. */
  readonly refusesInStream: boolean;
}

/** Stands between the transport and the handler: it is the call for the one, and the listener for the other. */
export class GuardedStream implements StreamCall, StreamListener {
  /** Has the identity with which the current request was admitted. */
  context: CallContext;
  readonly #call: StreamCall;
  readonly #guard: StreamGuard;
  #stopFollowing: (() => void) | null = null;
  #listener: StreamListener | null = null;
  /** What arrived while a decision was pending. The stream is paused then, so this holds little more than one frame. */
  #backlog: (() => void)[] = [];
  #isDeciding = false;
  #isPaused = false;
  #isOver = false;

  constructor(call: StreamCall, guard: StreamGuard) {
    this.context = call.context;
    this.#call = call;
    this.#guard = guard;
    const open = (): void => {
      this.#listener = guard.open(this);
    };
    if (guard.checksRequests) open();
    else this.#admit(NO_REQUEST, open);
  }

  message(request: Uint8Array): void {
    if (this.#isDeciding) this.#backlog.push(() => this.message(request));
    else if (this.#guard.checksRequests) this.#admit(request, () => this.#listener?.message(request));
    else this.#listener?.message(request);
  }

  halfClosed(): void {
    if (this.#isDeciding) this.#backlog.push(() => this.halfClosed());
    else this.#listener?.halfClosed();
  }

  drained(): void {
    this.#listener?.drained();
  }

  ended(): void {
    this.#isOver = true;
    this.#backlog = [];
    this.#stopFollowing?.();
    this.#listener?.ended();
  }

  send(message: Reply): boolean {
    return this.#call.send(message);
  }

  end(): void {
    this.#isOver = true;
    this.#call.end();
  }

  fail(error: unknown): void {
    this.#isOver = true;
    this.#call.fail(error);
  }

  pause(): void {
    this.#isPaused = true;
    this.#call.pause();
  }

  resume(): void {
    this.#isPaused = false;
    if (!this.#isDeciding) this.#call.resume();
  }

  #admit(request: Uint8Array, proceed: () => void): void {
    const { admission } = this.#guard;
    if (admission.isUnneeded(this.#call.context)) return proceed();
    const decision = admission.decide(request, this.#call.context);
    if (!(decision instanceof Promise)) return this.#follow(decision, proceed);
    this.#isDeciding = true;
    this.#call.pause();
    decision
      .then((decided) => {
        this.#isDeciding = false;
        if (!this.#isOver) this.#follow(decided, proceed);
        this.#workOffBacklog();
      })
      .catch((error: unknown) => this.fail(error));
  }

  #follow({ context, refusal }: Decision, proceed: () => void): void {
    const { admission, refusesInStream } = this.#guard;
    // Without authentication, the handler would find no reason to refuse the request.
    if (refusal !== null && (!refusesInStream || admission.isClosedTo(context))) throw refusal;
    this.context = context;
    proceed();
    if (!this.#isOver) this.#stopFollowing ??= admission.onClosed(context, (error) => this.fail(error));
  }

  #workOffBacklog(): void {
    while (this.#backlog.length > 0 && !this.#isDeciding && !this.#isOver) this.#backlog.shift()?.();
    if (!this.#isDeciding && !this.#isPaused && !this.#isOver) this.#call.resume();
  }
}
