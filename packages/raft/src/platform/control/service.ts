/** The calls of the control protocol that every member serves, on any framing. */
import type { MembershipResult, RaftNode } from "../../runtime/api/node.js";
import type { ControlReply, ControlRequest, MembershipMethod, NodeMethods } from "./protocol.js";

/** The replies of one call, with backpressure. The framing calls `drained` and `ended`. */
export class ControlCall<Reply extends ControlReply = ControlReply> {
  readonly #write: (json: string) => boolean;
  readonly #ended = new AbortController();
  /** Null unless the send buffer is full. */
  #drained: PromiseWithResolvers<void> | null = null;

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
    this.#drained ??= Promise.withResolvers();
    await this.#drained.promise;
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
    this.#drained?.resolve();
    this.#drained = null;
  }

  ended(): void {
    this.#ended.abort();
    this.drained();
  }
}

export type ControlledNode = Pick<RaftNode, "status" | "membership" | "backup" | "purge" | "stepDown" | "transferLeadership">;

/** A handler for each of `Methods`, which maps a method to its result. */
export type Handlers<Methods, Target> = {
  readonly [Method in keyof Methods]: (
    target: Target,
    request: ControlRequest,
    call: ControlCall,
  ) => Methods[Method] | Promise<Methods[Method]>;
};

const NODE_HANDLERS: Handlers<NodeMethods, ControlledNode> = {
  backup: (node, { args = [] }, call) =>
    call.sendAll(node.backup(...(args as Parameters<typeof node.backup>)), (chunk) => ({
      item: Buffer.from(chunk).toString("base64"),
    })),
  purge: (node, { options }, { signal }) => node.purge({ ...options, signal }),
  stepDown: (node) => node.stepDown(),
  transferLeadership: (node, { options }, { signal }) => node.transferLeadership({ ...options, signal }),
  add: change,
  remove: change,
  replace: change,
  promote: change,
  demote: change,
  readdress: change,
  cancel: change,
  wait: change,
};

function change(
  node: ControlledNode,
  { method, args = [], options }: ControlRequest,
  call: ControlCall,
): Promise<MembershipResult> {
  const onProgress = (item: unknown): void => call.offer({ item, peers: node.status().peers });
  const all = [...args, { ...options, signal: call.signal, onProgress }];
  return (node.membership[method as MembershipMethod] as (...args: readonly unknown[]) => Promise<MembershipResult>)(...all);
}

/** Resolves with the result of the call. `unsupported` creates the error for a method of a later release. */
export async function callNode(
  node: ControlledNode,
  request: ControlRequest,
  call: ControlCall,
  unsupported: () => Error,
): Promise<unknown> {
  if (!Object.hasOwn(NODE_HANDLERS, request.method)) throw unsupported();
  return NODE_HANDLERS[request.method as keyof NodeMethods](node, request, call);
}
