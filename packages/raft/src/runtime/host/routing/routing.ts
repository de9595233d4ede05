/**
 * Lets any host serve any group. The promise: a routed call behaves the same on every host, and its outcome is true.
 *
 * A call (call.ts) chooses a voter (candidates.ts, rules.ts), and sends it an attempt over the peer connections (attempts.ts,
 * outbox.ts). That host (incoming-calls.ts) runs the request on its replica (local-replicas.ts), as the caller's own host would.
 * This file admits and counts the calls, connects those parts, and lets the calls in flight finish when the host closes.
 */
import { invariant } from "../../../core/invariants.js";
import type { MemberId, Micros } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import type { ProposeResult } from "../../api/node.js";
import type { Group } from "../../group/group.js";
import { notExecuted } from "../../group/outcomes.js";
import { micros, refuseIfStopped, refuseSize } from "../../group/requests.js";
import { LinkedList } from "../../linked-list.js";
import { memberOf } from "../../member-id.js";
import type { Hello } from "../../ports.js";
import { Timers } from "../../timers.js";
import type { RoutedNote } from "../../wire/routed-notes.js";
import { electionTimeouts, hostsOf, ownIdOf, type Root } from "../common/host-view.js";
import { Attempts } from "./attempts.js";
import { Call, type CallParts, type CallRequest } from "./call.js";
import { Candidates } from "./candidates.js";
import { IncomingCalls } from "./incoming-calls.js";
import { LocalReplicas, type ReplicaView } from "./local-replicas.js";
import { Outbox } from "./outbox.js";
import { Quotas } from "./quotas.js";
import { type Abortable, SharedWatches } from "./shared-watches.js";

/** A closing host waits for calls for an election timeout, but never longer than this, so that it exits promptly. */
const MAX_DRAIN_MICROS = 2_000_000;
const NEVER: Micros = Number.MAX_SAFE_INTEGER;

export class Routing {
  /** How this host's commands and queries have ended. Of a watch, only the first query counts. */
  readonly outcomes = { executed: 0, "not-executed": 0, unknown: 0 };
  /** When this host's program last made a call. A watch that continues does not count. */
  lastCallAt: Micros | null = null;
  readonly #root: Root;
  readonly #outbox: Outbox;
  readonly #incoming: IncomingCalls;
  readonly #parts: CallParts;
  readonly #quotas: Quotas<string>;
  readonly #calls = new LinkedList<Call>();
  readonly #watches = new SharedWatches((request, settle) => this.#start(request, settle));
  /** The hosts that have not acknowledged that this one is closing. Null until it does. */
  #unacknowledged: Set<MemberId> | null = null;
  #onDrained: (() => void) | null = null;

  constructor(host: ReplicaView, finding: Pick<CallParts, "findObject" | "knownHome" | "locator">) {
    const { root } = host;
    const candidates = new Candidates(host);
    const replicas = new LocalReplicas(host);
    this.#root = root;
    this.#outbox = new Outbox(root);
    this.#incoming = new IncomingCalls(host, replicas, this.#outbox);
    this.#quotas = new Quotas(root.options, 1);
    const attempts = new Attempts(root, this.#outbox, candidates);
    const timers = new Timers(root.clock, root.hostProcess.passes ?? root.clock);
    this.#parts = { root, kinds: host.kinds, timers, candidates, attempts, replicas, ...finding, ended: this.#ended };
    root.whenStopped.add(() => {
      const { state, failure } = root;
      for (const call of this.#calls.remaining())
        call.giveUp(state === "failed" || state === "removed" ? state : "closed", failure);
    });
  }

  /** `settle` can be called before this returns. The message must not change until then. */
  submit(request: CallRequest, settle: Call["settle"]): Abortable | null {
    return request.previous === undefined ? this.#start(request, settle) : this.#watches.hold(request, request.previous, settle);
  }

  #start(request: CallRequest, settle: Call["settle"]): Call | null {
    const record = request.previous?.record ?? this.#parts.knownHome(request);
    const refusal = this.#refusal(request, record?.name ?? request.name);
    if (refusal !== null) {
      this.#count(request, refusal);
      settle(refusal, null, null);
      return null;
    }
    const now = this.#root.clock.now();
    if (request.previous === undefined && request.isInternal !== true) this.lastCallAt = now;
    const call = new Call(
      this.#parts,
      request,
      record,
      request.previous === undefined ? now + micros(request.timeoutMs) : NEVER,
      settle,
    );
    this.#calls.add(call);
    this.#quotas.count(call.holder, quotaOf(request), request.message.length, 1);
    call.start(now);
    return call;
  }

  /** A watch that has been accepted is not refused later. */
  #refusal(request: CallRequest, holder: string): RaftError | null {
    const { operation, message, previous } = request;
    if (this.#unacknowledged !== null && this.#root.state !== "removed") return notExecuted("closed", "this host is closed");
    return (
      refuseIfStopped(this.#root) ??
      (operation === "command" ? refuseSize(this.#root, message) : null) ??
      (previous === undefined ? this.#quotas.refusal(holder, quotaOf(request)) : null)
    );
  }

  readonly #ended = (call: Call, error: RaftError | null, result: ProposeResult | null): void => {
    const { request } = call;
    const wasPending = this.#calls.remove(call);
    invariant(wasPending, "a routed call ends once", request.name);
    this.#quotas.count(call.holder, quotaOf(request), request.message.length, -1);
    this.#count(request, error);
    call.settle(error, result, call.record);
    this.#checkDrained();
  };

  #count({ previous, isInternal }: CallRequest, error: RaftError | null): void {
    if (previous === undefined && isInternal !== true) this.outcomes[error?.outcome ?? "executed"] += 1;
  }

  received(hello: Hello, note: RoutedNote): void {
    const from = memberOf(hello);
    if (note.kind === "routedCall") this.#incoming.received(from, hello, note);
    else if (note.kind === "routedReply") this.#parts.attempts.replied(from, hello, note);
    else if (note.kind === "closing") this.#parts.attempts.hostIsClosing(from, hello);
    else if (this.#unacknowledged?.delete(from) === true) this.#checkDrained();
  }

  /** Called after each turn of a group. */
  review(group: Group): void {
    this.#parts.replicas.review(group);
  }

  /** Called once per heartbeat interval, also while the host closes. */
  tick(): void {
    const { replicas, attempts, candidates } = this.#parts;
    const now = this.#root.clock.now();
    this.#outbox.tick(now);
    replicas.tick(now);
    attempts.tick(now);
    for (const call of this.#calls) call.watchDeadline(now);
    candidates.prune();
  }

  /** Refuses new calls, ends the watches, and tells the other hosts to send no more. Other calls in flight continue. */
  beginClosing(): void {
    if (this.#unacknowledged !== null) return;
    const root = this.#root;
    const { candidates, replicas } = this.#parts;
    // A host that is closing too still needs the replies to its own calls.
    const isListening = (id: MemberId): boolean => ["up", "closing"].includes(candidates.stateOf(id));
    this.#unacknowledged = new Set(root.isUp ? hostsOf(root).filter((id) => id !== ownIdOf(root) && isListening(id)) : []);
    for (const id of this.#unacknowledged)
      this.#outbox.send(id, root.hostProcess.peers.helloOf(id) as Hello, { kind: "closing" }, NEVER);
    replicas.close();
    for (const call of this.#calls.remaining()) if (call.request.previous !== undefined) call.giveUp("closed");
  }

  /** Calls back once this host's own calls have ended and the other hosts have all their replies, or after a bounded time. */
  drain(done: () => void): void {
    const limit = Math.min(electionTimeouts(this.#root, 1), MAX_DRAIN_MICROS);
    const timers = new Timers(this.#root.clock);
    const finish = (): void => {
      timers.stop();
      this.#onDrained = null;
      done();
    };
    timers.after(limit, finish);
    // A call ends in the middle of a turn, in which the host must not close.
    this.#onDrained = () => timers.create().nextTurnIfIdle(finish);
    this.#checkDrained();
  }

  #checkDrained(): void {
    if (this.#onDrained !== null && this.#calls.first === null && this.#unacknowledged?.size === 0) this.#onDrained();
  }
}

function quotaOf({ isOfWatch }: CallRequest): "calls" | "watches" {
  return isOfWatch === true ? "watches" : "calls";
}
