/** The store's side of the control protocol: reports, events and metrics, in addition to the calls of every node. */

import type { NodeEvent } from "@quorate/raft";
import { ControlCall, callNode, WITHOUT_COMMITS } from "@quorate/raft/internal";
import { PORT_CLOSED_REASON } from "../../api/auth/closed-port.js";
import { invalid } from "../../client/index.js";
import type { QuorateServer, Routes, StreamCall, StreamListener } from "../../server/index.js";
import { clientAddressOf, metricsOf, notStartedError } from "../member.js";
import type { OptionDigests } from "../option-digests.js";
import { CONTROL_PATH, type ControlReply, type ControlRequest, decodeJson, errorToData, type Report } from "./protocol.js";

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
  return new Map([[CONTROL_PATH, { kind: "stream", open: (call) => new ControlGrpcCall(call, service) }]]);
}

class ControlGrpcCall extends ControlCall<ControlReply> implements StreamListener {
  readonly #call: StreamCall;
  readonly #service: ControlService;
  #hasRequest = false;

  constructor(call: StreamCall, service: ControlService) {
    super((json) => call.send(Buffer.from(json)));
    this.#call = call;
    this.#service = service;
  }

  message(bytes: Uint8Array): void {
    if (this.#hasRequest) return;
    this.#hasRequest = true;
    void this.#service.respond(decodeJson(bytes) as ControlRequest, this).then(() => this.#call.end());
  }

  halfClosed(): void {}
}

class ControlService {
  readonly #server: QuorateServer;
  readonly #options: OptionDigests;
  readonly #followers = new Set<ControlGrpcCall>();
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

  async respond(request: ControlRequest, call: ControlGrpcCall): Promise<void> {
    const outcome = await this.#execute(request, call).then(
      (result) => ({ result }),
      (error: unknown) => ({ error: errorToData(error) }),
    );
    if (!call.signal.aborted) await call.send({ ...outcome, report: this.#report() });
  }

  async #execute(request: ControlRequest, call: ControlGrpcCall): Promise<unknown> {
    const { method } = request;
    if (method === "follow") return this.#follow(call);
    if (method === "metrics") return metricsOf(this.#server);
    // A client resubscribes during a takeover, possibly before the node has started.
    if (method === "events") await this.#server.started;
    if (!this.#hasStarted) throw notStartedError();
    const { node } = this.#server;
    if (method === "events")
      return call.sendAll(node.events(), (item) => ({ item, ...(CHANGES.has(item.type) && { report: this.#report() }) }));
    return callNode(node, request, call, () =>
      invalid(`the process that runs the member does not support ${method}: upgrade all processes that share the directory`),
    );
  }

  async #follow(call: ControlGrpcCall): Promise<void> {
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
    const readiness = this.#server.readiness();
    return {
      sequence: this.#sequence,
      status: this.#hasStarted ? this.#server.node.status() : null,
      readiness,
      isOnlyPortClosed: readiness.reason === PORT_CLOSED_REASON,
      clientAddress: clientAddressOf(this.#server),
      failure: this.#failure,
      options: this.#options,
    };
  }
}
