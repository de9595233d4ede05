/** Sends the attempts of this host's calls to other hosts, matches the replies, and notices the attempts that will get none. */

import { invariant } from "../../../core/invariants.js";
import type { MemberId, Micros } from "../../../core/types.js";
import { isSameProcess } from "../../member-id.js";
import type { Hello } from "../../ports.js";
import type { RoutedCall, RoutedReply, RoutedRequest } from "../../wire/routed-notes.js";
import { electionTimeouts, type Root, started } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { Candidates } from "./candidates.js";
import type { Outbox, Unsent } from "./outbox.js";

const NEVER = Number.MAX_SAFE_INTEGER;

/** The call that an attempt belongs to. */
export interface AttemptOwner {
  replied(attempt: Attempt, reply: RoutedReply): void;
  /** The attempt's host is down or closing, or has restarted. The attempt has been withdrawn. */
  lost(attempt: Attempt, wasSent: boolean): void;
}

/** A request to another host that awaits its reply. This is a class to avoid pretenuring (see `Proposal`). */
export class Attempt {
  /** Null once withdrawn, because V8 keeps the values of a `Map` alive for long after they are deleted (../../linked-list.ts). */
  owner: AttemptOwner | null;
  readonly requestId: number;
  readonly host: MemberId;
  readonly hello: Hello;
  readonly group: number;
  readonly isQuery: boolean;
  /** Null if the request has left at once. */
  readonly unsent: Unsent | null;

  constructor(owner: AttemptOwner, host: MemberId, hello: Hello, { requestId, request }: RoutedCall, unsent: Unsent | null) {
    this.owner = owner;
    this.requestId = requestId;
    this.host = host;
    this.hello = hello;
    this.group = request.group;
    this.isQuery = request.operation === "query";
    this.unsent = unsent;
  }
}

export class Attempts {
  readonly #root: Root;
  readonly #outbox: Outbox;
  readonly #candidates: Candidates;
  /** The attempts that await a reply, by host and request ID, and when that host was last seen up. */
  readonly #byHost = new Map<MemberId, { readonly attempts: Map<number, Attempt>; upAt: Micros }>();
  /** The closing hosts that have not been acknowledged yet. */
  readonly #toAcknowledge = new Set<MemberId>();

  constructor(root: Root, outbox: Outbox, candidates: Candidates) {
    this.#root = root;
    this.#outbox = outbox;
    this.#candidates = candidates;
  }

  /** The host must be up. */
  send(owner: AttemptOwner, host: MemberId, request: RoutedRequest, now: Micros, timeout: Micros): Attempt {
    const hello = this.#root.hostProcess.peers.helloOf(host);
    invariant(hello !== null, "an attempt goes to a connected host", host);
    const requestId = started(this.#root).running.driver.newRequestId();
    const call = { kind: "routedCall", requestId, timeout, request } as const;
    // Only `withdraw` removes a request from the outbox, which thus knows whether it has left.
    const attempt = new Attempt(owner, host, hello, call, this.#outbox.send(host, hello, call, NEVER));
    const pending = this.#byHost.get(host) ?? { attempts: new Map(), upAt: now };
    this.#byHost.set(host, pending);
    invariant(!pending.attempts.has(requestId), "a reply matches one attempt", host);
    pending.attempts.set(requestId, attempt);
    return attempt;
  }

  /** Stops waiting for an attempt's reply. Returns whether its request may have left. */
  withdraw(attempt: Attempt): boolean {
    const { host, requestId, unsent } = attempt;
    attempt.owner = null;
    const wasSent = unsent === null || !this.#outbox.cancel(host, unsent);
    this.#byHost.get(host)?.attempts.delete(requestId);
    if (this.#toAcknowledge.size > 0) this.#acknowledge(host);
    return wasSent;
  }

  replied(from: MemberId, hello: Hello, reply: RoutedReply): void {
    const attempt = this.#byHost.get(from)?.attempts.get(reply.requestId);
    if (attempt === undefined || !isSameProcess(attempt.hello, hello)) return;
    const { owner } = attempt;
    this.withdraw(attempt);
    this.#candidates.noteLeader(attempt.group, reply.leader);
    owner?.replied(attempt, reply);
  }

  /** Queries leave a closing host at once. It is acknowledged when it has replied to the commands. */
  hostIsClosing(host: MemberId, hello: Hello): void {
    this.#candidates.closing.set(host, hello);
    this.#toAcknowledge.add(host);
    this.#lose(host, ({ isQuery }) => isQuery);
    this.#acknowledge(host);
  }

  /** Called once per heartbeat interval. A command cannot move on, so it waits for a host that may only be paused or reconnecting. */
  tick(now: Micros): void {
    const { hostProcess } = this.#root;
    for (const [host, pending] of this.#byHost) {
      const current = hostProcess.peers.helloOf(host);
      const isDown = hostProcess.isDown(host);
      if (!isDown) pending.upAt = now;
      const isGone = now - pending.upAt >= electionTimeouts(this.#root, TIMEOUTS.routePatience);
      this.#lose(host, ({ isQuery, hello, unsent }) => {
        if (isGone || (current !== null && !isSameProcess(hello, current))) return true;
        return isDown && (isQuery || (unsent !== null && this.#outbox.has(host, unsent)));
      });
      if (pending.attempts.size === 0) this.#byHost.delete(host);
    }
  }

  #lose(host: MemberId, isLost: (attempt: Attempt) => boolean): void {
    for (const attempt of this.#byHost.get(host)?.attempts.values() ?? []) {
      const { owner } = attempt;
      if (isLost(attempt)) owner?.lost(attempt, this.withdraw(attempt));
    }
  }

  #acknowledge(host: MemberId): void {
    const hello = this.#candidates.closing.get(host);
    if ((this.#byHost.get(host)?.attempts.size ?? 0) > 0 || !this.#toAcknowledge.delete(host) || hello === undefined) return;
    const expiresAt = this.#root.clock.now() + electionTimeouts(this.#root, TIMEOUTS.routePatience);
    this.#outbox.send(host, hello, { kind: "closingAcknowledged" }, expiresAt);
  }
}
