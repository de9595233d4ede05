/** The client side of the control protocol. It follows the member across takeovers, and keeps its latest report. */
import { setTimeout } from "node:timers/promises";
import type { AbortSignalLike, NodeStatus } from "@quorate/raft";
import { RaftError } from "@quorate/raft/internal";
import { CallError, StoreError } from "../../client/index.js";
import type { Readiness } from "../../server/index.js";
import { SocketChannel } from "../socket-channel.js";
import {
  CONTROL_PATH,
  type ControlReply,
  type ControlRequest,
  decodeJson,
  encodeJson,
  errorFromData,
  type Report,
  type StoreMethods,
} from "./protocol.js";

export const RECONNECT_MS = 20;
/** The number of unread replies at which a call is paused. */
const MAX_UNREAD = 16;

export class ControlClient {
  /** The latest known values. They are kept while no process runs the member. */
  status: NodeStatus | null = null;
  clientAddress: string | null = null;
  ownerOptions: Report["options"] | undefined;
  readiness: Readiness;
  readonly #started = Promise.withResolvers<NodeStatus>();
  readonly started = this.#started.promise;
  readonly #ready = Promise.withResolvers<void>();
  readonly ready = this.#ready.promise;
  readonly #failed = Promise.withResolvers<string>();
  readonly failed = this.#failed.promise;

  readonly #channel: SocketChannel;
  readonly #disconnected: Readiness;
  readonly #closed = new AbortController();
  /** Of the latest report from the current owner. Null while there is no connection. */
  #sequence: number | null = null;

  constructor(directory: string) {
    this.#channel = new SocketChannel(directory, "control");
    this.#disconnected = { ready: false, reason: `the process that owns ${directory} is starting, stopping or not responding` };
    this.readiness = this.#disconnected;
    void this.#follow();
  }

  get isClosed(): boolean {
    return this.#closed.signal.aborted;
  }

  close(): void {
    this.#closed.abort();
    this.#channel.close();
    if (this.status !== null) this.status = { ...this.status, state: "closed" };
  }

  async metrics(): Promise<string> {
    try {
      return await this.call({ method: "metrics" });
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      throw new StoreError(this.isClosed ? "closed" : "unavailable", error.message, { retry: error.retry, cause: error });
    }
  }

  /** Resolves with the result of the call. */
  async call<Method extends keyof StoreMethods>(
    request: ControlRequest<Method>,
    signal?: AbortSignalLike,
    onItem?: (item: never) => void,
  ): Promise<StoreMethods[Method]> {
    for await (const { item, result } of this.replies(request, signal)) {
      if (item === undefined) return result as StoreMethods[Method];
      onItem?.(item as never);
    }
    return undefined as StoreMethods[Method];
  }

  /** Sends the request when the first reply is requested. Throws the member's error, or a RaftError if the connection fails. */
  async *replies(request: ControlRequest, signal?: AbortSignalLike): AsyncGenerator<ControlReply, void> {
    if (signal?.aborted === true) throw abortedError(signal, "not-executed");
    const unread: ControlReply[] = [];
    let end: CallError | null | undefined;
    let wake = (): void => undefined;
    const stream = this.#channel.stream(CONTROL_PATH, {
      message: (bytes) => {
        const reply = decodeJson(bytes) as ControlReply;
        if (reply.report !== undefined) this.#receive(reply.report, request.method === "follow");
        if (unread.push(reply) === MAX_UNREAD) stream.pause();
        wake();
      },
      ended: (error) => {
        end = error;
        wake();
      },
    });
    const onAbort = (): void => wake();
    signal?.addEventListener("abort", onAbort);
    try {
      stream.send(encodeJson(request));
      for (;;) {
        if (signal?.aborted) throw abortedError(signal, "unknown");
        const reply = unread.shift();
        if (reply?.error !== undefined) throw errorFromData(reply.error);
        if (reply !== undefined) yield reply;
        else if (end instanceof CallError) throw this.#connectionError(end);
        else if (end === null) return;
        else {
          stream.resume();
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
        }
      }
    } finally {
      signal?.removeEventListener("abort", onAbort);
      stream.cancel();
    }
  }

  #connectionError(cause: CallError): RaftError {
    const outcome = cause.reachedServer ? "unknown" : "not-executed";
    if (this.isClosed) return new RaftError("closed", "the store is closed", { outcome, retry: "never" });
    return new RaftError("closed", this.#disconnected.reason ?? "", { outcome, retry: "now", cause });
  }

  async #follow(): Promise<void> {
    while (!this.isClosed) {
      // The call has no result. It ends with an error when the owner stops.
      await this.#drain({ method: "follow" }).catch(() => undefined);
      this.#sequence = null;
      this.readiness = this.#disconnected;
      if (!this.isClosed) await setTimeout(RECONNECT_MS);
    }
  }

  async #drain(request: ControlRequest): Promise<void> {
    const replies = this.replies(request);
    while ((await replies.next()).done !== true);
  }

  #receive(report: Report, isFollowed: boolean): void {
    // Only the `follow` call can start a sequence, because only its end shows that the next report may come from a new owner.
    if (this.isClosed || (this.#sequence === null ? !isFollowed : report.sequence <= this.#sequence)) return;
    this.#sequence = report.sequence;
    this.status = report.status ?? this.status;
    this.clientAddress = report.clientAddress;
    this.readiness = report.readiness;
    this.ownerOptions = report.options;
    if (report.status !== null) this.#started.resolve(report.status);
    if (report.failure !== null) this.#failed.resolve(report.failure);
    if (report.readiness.ready || report.isOnlyPortClosed === true) this.#ready.resolve();
  }
}

function abortedError(signal: AbortSignalLike, outcome: "not-executed" | "unknown"): RaftError {
  return new RaftError("aborted", "the call was aborted by its signal", { outcome, retry: "never", cause: signal.reason });
}
