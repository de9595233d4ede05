/** Serves the routed calls of other hosts, within limits for each of them. */

import type { MemberId, Micros } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import type { ProposeResult } from "../../api/node.js";
import { notExecuted } from "../../group/outcomes.js";
import { memberName } from "../../member-id.js";
import type { Hello } from "../../ports.js";
import type { RoutedCall, RoutedError, RoutedRequest } from "../../wire/routed-notes.js";
import { electionTimeouts, type HostView } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import { type LocalReplicas, Serving } from "./local-replicas.js";
import type { Outbox } from "./outbox.js";
import { Quotas } from "./quotas.js";

/** A caller enforces its own limits. These are higher, because a call that it has abandoned stays here until its timeout. */
const QUOTA_FACTOR = 2;
/** For each peer. It is also the largest result that fits into a frame with any `maxEntryBytes`. */
const MAX_UNSENT_BYTES = 64 * 1024 * 1024;
/** The space beyond that limit for replies without a result. */
const ERROR_BYTES = 16 * 1024 * 1024;

export class IncomingCalls {
  readonly #host: HostView;
  readonly #replicas: LocalReplicas;
  readonly #outbox: Outbox;
  readonly #quotas: Quotas<MemberId>;

  constructor(host: HostView, replicas: LocalReplicas, outbox: Outbox) {
    this.#host = host;
    this.#replicas = replicas;
    this.#outbox = outbox;
    this.#quotas = new Quotas(host.root.options, QUOTA_FACTOR);
  }

  received(from: MemberId, hello: Hello, { requestId, timeout, request: given }: RoutedCall): void {
    const { root } = this.#host;
    const now = root.clock.now();
    // A held query must not keep the buffer of a whole network read alive.
    const request = given.seen === null ? given : { ...given, message: given.message.slice() };
    const what = request.seen === null ? "calls" : "watches";
    const asker = new Asker(from, hello, requestId, request, now + timeout + electionTimeouts(root, TIMEOUTS.routePatience));
    const bytes = request.message.length;
    const refusal = this.#quotas.refusal(from, what) ?? (this.#outbox.unsentBytes(from) < MAX_UNSENT_BYTES ? null : unsent());
    if (refusal !== null) return this.#reply(asker, refusal, null);
    this.#quotas.count(from, what, bytes, 1);
    const serving = new Serving(request, now, timeout, (error, result) => {
      this.#quotas.count(from, what, bytes, -1);
      this.#reply(asker, error, result);
    });
    this.#replicas.serve(serving, now);
  }

  #reply(
    { from, hello, requestId, group, operation, expiresAt }: Asker,
    given: RaftError | null,
    result: ProposeResult | null,
  ): void {
    const waiting = this.#outbox.unsentBytes(from);
    // The caller times out, which is true whatever has happened here.
    if (waiting >= MAX_UNSENT_BYTES + ERROR_BYTES) return;
    const fits = result === null || waiting + result.result.length <= MAX_UNSENT_BYTES;
    const error = fits ? given : operation === "command" ? undelivered(result) : unsent();
    const leader = this.#host.nodeOf(group)?.running?.raft.leaderId ?? null;
    const reply = {
      kind: "routedReply",
      requestId,
      leader: leader === null ? "" : memberName(leader),
      error: error && routedErrorOf(error),
      result: fits ? result : null,
    } as const;
    this.#outbox.send(from, hello, reply, expiresAt);
  }
}

/** Where to send a reply, and when the caller stops waiting for it. This is a class to avoid pretenuring (see `Proposal`). */
class Asker {
  readonly from: MemberId;
  readonly hello: Hello;
  readonly requestId: number;
  readonly group: number;
  readonly operation: RoutedRequest["operation"];
  readonly expiresAt: Micros;

  constructor(from: MemberId, hello: Hello, requestId: number, { group, operation }: RoutedRequest, expiresAt: Micros) {
    this.from = from;
    this.hello = hello;
    this.requestId = requestId;
    this.group = group;
    this.operation = operation;
    this.expiresAt = expiresAt;
  }
}

export function routedErrorOf({ code, reason, message, outcome, retry }: RaftError): RoutedError {
  return { code, reason: reason ?? "", message, outcome, retry };
}

function unsent(): RaftError {
  const message = `the serving host already has ${MAX_UNSENT_BYTES} bytes of results queued for this host: request less data at a time`;
  return notExecuted("overloaded", message);
}

function undelivered({ result }: ProposeResult): RaftError {
  const message = `the command was executed, but its result of ${result.length} bytes was dropped, because at most ${MAX_UNSENT_BYTES} bytes of results can be queued for this host`;
  return new RaftError("resultUnavailable", message, { outcome: "executed", retry: "never" });
}
