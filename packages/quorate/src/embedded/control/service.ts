/** The server side of the control protocol. */

import type { Membership, MembershipResult, NodeEvent } from "@quorate/raft";
import { WITHOUT_COMMITS } from "@quorate/raft/internal";
import { invalid } from "../../client/index.js";
import type { QuorateServer, Routes, StreamCall, StreamListener } from "../../server/index.js";
import { clientAddressOf, metricsOf, notStartedError } from "../member.js";
import type { OptionDigests } from "../option-digests.js";
import {
  CONTROL_PATH,
  type ControlReply,
  type ControlRequest,
  decodeJson,
  encodeJson,
  errorToData,
  MEMBERSHIP_METHODS,
  type MembershipMethod,
  type Report,
} from "./protocol.js";

const REPORT_EVERY_MS = 250;
/** These events are reported at once. */
const CHANGES: ReadonlySet<NodeEvent["type"]> = new Set([
  "roleChanged",
  "leaderChanged",
  "founded",
  "configurationChanged",
  "configurationCommitted",
  "peerConnected",
  "peerDisconnected",
  "removed",
  "failed",
  "dropped",
]);

export function controlRoutes(server: QuorateServer, options: OptionDigests): Routes {
  const service = new ControlService(server, options);
  return new Map([[CONTROL_PATH, { kind: "stream", open: (call) => new ControlCall(call, service) }]]);
}

class ControlCall implements StreamListener {
  readonly #call: StreamCall;
  readonly #service: ControlService;
  readonly #ended = new AbortController();
  #hasRequest = false;
  /** Null unless the send buffer is full. */
  #drained: Promise<void> | null = null;
  #resolveDrained = (): void => undefined;

  constructor(call: StreamCall, service: ControlService) {
    this.#call = call;
    this.#service = service;
  }

  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /** Resolves when there is space for the next reply. */
  async send(reply: ControlReply): Promise<void> {
    if (this.signal.aborted || this.#call.send(encodeJson(reply))) return;
    this.#drained ??= new Promise((resolve) => {
      this.#resolveDrained = resolve;
    });
    await this.#drained;
  }

  /** For replies that the next one supersedes. They are dropped while the client is not reading. */
  offer(reply: ControlReply): void {
    if (this.#drained === null) void this.send(reply);
  }

  message(bytes: Uint8Array): void {
    if (this.#hasRequest) return;
    this.#hasRequest = true;
    void this.#service.respond(decodeJson(bytes) as ControlRequest, this).then(() => this.#call.end());
  }

  halfClosed(): void {}

  drained(): void {
    this.#drained = null;
    this.#resolveDrained();
  }

  ended(): void {
    this.#ended.abort();
    this.drained();
  }
}

class ControlService {
  readonly #server: QuorateServer;
  readonly #options: OptionDigests;
  readonly #followers = new Set<ControlCall>();
  #hasStarted = false;
  #failure: string | null = null;
  #sequence = 0;

  constructor(server: QuorateServer, options: OptionDigests) {
    this.#server = server;
    this.#options = options;
    void server.ready.then(() => this.#broadcast());
    void server.failed.then((reason) => {
      this.#failure = reason;
      this.#broadcast();
    });
    void server.started.then(async () => {
      this.#hasStarted = true;
      this.#broadcast();
      for await (const { type } of server.node.events(WITHOUT_COMMITS)) if (CHANGES.has(type)) this.#broadcast();
    });
  }

  async respond(request: ControlRequest, call: ControlCall): Promise<void> {
    const outcome = await this.#execute(request, call).then(
      (result) => ({ result }),
      (error: unknown) => ({ error: errorToData(error) }),
    );
    if (!call.signal.aborted) await call.send({ ...outcome, report: this.#report() });
  }

  async #execute({ method, args = [], options }: ControlRequest, call: ControlCall): Promise<unknown> {
    if (method === "follow") return this.#follow(call);
    if (method === "metrics") return metricsOf(this.#server);
    // A client resubscribes during a takeover, possibly before the node has started.
    if (method === "events") await this.#server.started;
    if (!this.#hasStarted) throw notStartedError();
    const { node } = this.#server;
    const { signal } = call;
    const onProgress = (item: unknown): void => call.offer({ item });
    switch (method) {
      case "events":
        return sendAll(node.events(), call, (item) => ({ item, ...(CHANGES.has(item.type) && { report: this.#report() }) }));
      case "backup":
        return sendAll(node.backup(...(args as Parameters<typeof node.backup>)), call, (chunk) => ({
          item: Buffer.from(chunk).toString("base64"),
        }));
      case "stepDown":
        return node.stepDown();
      case "transferLeadership":
        return node.transferLeadership({ ...options, signal });
      default:
        return changeMembership(node.membership, method, [...args, { ...options, signal, onProgress }]);
    }
  }

  async #follow(call: ControlCall): Promise<void> {
    const report = (): void => call.offer({ report: this.#report() });
    const timer = setInterval(report, REPORT_EVERY_MS);
    this.#followers.add(call);
    report();
    await new Promise((resolve) => call.signal.addEventListener("abort", resolve));
    this.#followers.delete(call);
    clearInterval(timer);
  }

  #broadcast(): void {
    if (this.#followers.size === 0) return;
    const report = this.#report();
    for (const follower of this.#followers) follower.offer({ report });
  }

  #report(): Report {
    this.#sequence += 1;
    return {
      sequence: this.#sequence,
      status: this.#hasStarted ? this.#server.node.status() : null,
      readiness: this.#server.readiness(),
      clientAddress: clientAddressOf(this.#server),
      failure: this.#failure,
      options: this.#options,
    };
  }
}

function changeMembership(membership: Membership, method: MembershipMethod, args: readonly unknown[]): Promise<MembershipResult> {
  if (!MEMBERSHIP_METHODS.includes(method))
    throw invalid(`the process that runs the member does not support ${method}: upgrade all processes that share the directory`);
  return (membership[method] as (...args: readonly unknown[]) => Promise<MembershipResult>).call(membership, ...args);
}

async function sendAll<Item>(
  items: AsyncIterableIterator<Item>,
  call: ControlCall,
  replyOf: (item: Item) => ControlReply,
): Promise<void> {
  const stop = (): void => void items.return?.().catch(() => undefined);
  if (call.signal.aborted) return stop();
  call.signal.addEventListener("abort", stop);
  for await (const item of items) await call.send(replyOf(item));
}
