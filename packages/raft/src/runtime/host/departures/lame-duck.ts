/**
 * Takes a departing host out of service before it is removed, so that no call fails. Once its groups have released it, it is asked to
 * report not ready, and keeps serving until its load balancer has stopped sending it calls. After the removal, it stops as in `close`.
 *
 * The request is repeated, and expires, so a host whose removal is given up becomes ready again by itself.
 */

import type { MemberId, Micros } from "../../../core/types.js";
import type { AbortableCall } from "../../process/abortable-call.js";
import type { Exchange } from "../../process/exchange.js";
import type { Task } from "../../task.js";
import { electionTimeouts, hostsOf, isHostDown, type Root } from "../common/host-view.js";
import { removedBy } from "../common/marked-hosts.js";
import { TIMEOUTS } from "../common/timeouts.js";

export class LameDuck {
  readonly #root: Root;
  readonly #exchange: Exchange;
  readonly #lastCallAt: () => Micros | null;
  #askedUntil: Micros = 0;
  /** Set once this host knows of its removal. Group 0 then stays up until the other groups have stopped. */
  isRemoved = false;
  /** When each host that was asked has last reported that it is idle. */
  readonly #idleAt = new Map<MemberId, Micros>();

  constructor(root: Root, exchange: Exchange, lastCallAt: () => Micros | null) {
    this.#root = root;
    this.#exchange = exchange;
    this.#lastCallAt = lastCallAt;
    exchange.on("leave", (_, from) => this.#askedBy(from));
    exchange.on("idle", (_, from) => this.#idleAt.set(from, root.clock.now()));
  }

  /** Whether this host is about to be removed, or has been. */
  get isLeaving(): boolean {
    if (this.isRemoved) return true;
    const { clock, running } = this.#root;
    return (
      clock.now() < this.#askedUntil || (running !== null && removedBy(running.raft.configuration).includes(running.raft.id))
    );
  }

  /** Waits until these hosts are idle or unreachable, while `continues` holds. Returns whether one was busy for an election timeout. */
  *awaitIdle(call: AbortableCall, hosts: readonly MemberId[], continues: () => boolean): Task<boolean> {
    const root = this.#root;
    const startedAt = root.clock.now();
    for (const id of this.#idleAt.keys()) if (!hostsOf(root).includes(id)) this.#idleAt.delete(id);
    const isBusy = (id: MemberId): boolean => this.#send(id, "leave") && (this.#idleAt.get(id) ?? -1) < startedAt;
    const waited = (): Micros => root.clock.now() - startedAt;
    // Every host is asked in every round, because its request would otherwise expire.
    while (
      root.isUp &&
      hosts.filter(isBusy).length > 0 &&
      continues() &&
      waited() < electionTimeouts(root, TIMEOUTS.lameDuckLimit)
    )
      yield* call.pause();
    return waited() >= electionTimeouts(root, 1);
  }

  #askedBy(from: MemberId): void {
    const root = this.#root;
    const now = root.clock.now();
    this.#askedUntil = now + electionTimeouts(root, TIMEOUTS.lameDuckRequest);
    const lastCallAt = this.#lastCallAt();
    if (lastCallAt === null || now - lastCallAt >= electionTimeouts(root, TIMEOUTS.lameDuckIdle)) this.#send(from, "idle");
  }

  /** Returns false if the host cannot respond. */
  #send(to: MemberId, kind: "leave" | "idle"): boolean {
    const isReachable = !isHostDown(this.#root, to) && this.#exchange.reaches(to);
    if (isReachable) this.#exchange.send(to, { kind });
    return isReachable;
  }
}
