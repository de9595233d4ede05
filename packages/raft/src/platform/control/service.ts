/** The calls of the control protocol that every member serves, on any framing. */
import type { RaftNode } from "../../runtime/api/node.js";
import { type ControlReply, type ControlRequest, MEMBERSHIP_METHODS } from "./protocol.js";

/** The replies of one call, with backpressure. The framing calls `drained` and `ended`. */
export class ControlCall<Reply extends ControlReply = ControlReply> {
  readonly #write: (json: string) => boolean;
  readonly #ended = new AbortController();
  /** Null unless the send buffer is full. */
  #drained: Promise<void> | null = null;
  #resolveDrained = (): void => undefined;

  /** `write` returns false if the send buffer is full. */
  constructor(write: (json: string) => boolean) {
    this.#write = write;
  }

  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /** Resolves when there is space for the next reply. */
  async send(reply: Reply): Promise<void> {
    if (this.signal.aborted || this.#write(JSON.stringify(reply))) return;
    this.#drained ??= new Promise((resolve) => {
      this.#resolveDrained = resolve;
    });
    await this.#drained;
  }

  /** For replies that the next one supersedes. They are dropped while the client is not reading. */
  offer(reply: Reply): void {
    if (this.#drained === null) void this.send(reply);
  }

  async sendAll<Item>(items: AsyncIterableIterator<Item>, replyOf: (item: Item) => Reply): Promise<void> {
    const stop = (): void => void items.return?.().catch(() => undefined);
    if (this.signal.aborted) return stop();
    this.signal.addEventListener("abort", stop);
    for await (const item of items) await this.send(replyOf(item));
  }

  drained(): void {
    this.#drained = null;
    this.#resolveDrained();
  }

  ended(): void {
    this.#ended.abort();
    this.drained();
  }
}

export type ControlledNode = Pick<RaftNode, "status" | "membership" | "backup" | "purge" | "stepDown" | "transferLeadership">;

/** Resolves with the result of the call. `unsupported` creates the error for a method of a later release. */
export async function callNode(
  node: ControlledNode,
  { method, args = [], options }: ControlRequest<string>,
  call: ControlCall,
  unsupported: () => Error,
): Promise<unknown> {
  const { signal } = call;
  if (method === "backup")
    return call.sendAll(node.backup(...(args as Parameters<typeof node.backup>)), (chunk) => ({
      item: Buffer.from(chunk).toString("base64"),
    }));
  if (method === "purge") return node.purge({ ...options, signal });
  if (method === "stepDown") return node.stepDown();
  if (method === "transferLeadership") return node.transferLeadership({ ...options, signal });
  const change = MEMBERSHIP_METHODS.find((each) => each === method);
  if (change === undefined) throw unsupported();
  const onProgress = (item: unknown): void => call.offer({ item, peers: node.status().peers });
  return (node.membership[change] as (...args: readonly unknown[]) => Promise<unknown>)(...args, {
    ...options,
    signal,
    onProgress,
  });
}
