/**
 * Takes a departing host out of service before it is removed, so that no call fails. Once its groups have released it, it is asked to
 * report not ready, and keeps serving until its load balancer has stopped sending it calls. After the removal, it stops as in `close`.
 *
 * The request is repeated, and expires, so a host whose removal is given up becomes ready again by itself.
 */
import type { MemberId, Micros } from "../../../core/types.js";
import type { Task } from "../../task.js";
import type { FarewellNote } from "../../wire/notes.js";
import { encodeNote } from "../../wire/payload.js";
import { electionTimeouts, hostsOf, isHostDown, ownIdOf, pause, type Root } from "../host-view.js";
import { removedBy } from "./marks.js";

/** A host is idle once its program has made no routed call for this many election timeouts. */
const IDLE_TIMEOUTS = 10;
/** A program can also make calls that no load balancer controls, so the wait ends after this many. */
const MAX_WAIT_TIMEOUTS = 30;
/** A request holds for this many, which covers the last check and the start of the removal. */
const REQUEST_TIMEOUTS = 5;

export class Farewell {
  readonly #root: Root;
  readonly #lastCallAt: () => Micros | null;
  #askedUntil: Micros = 0;
  /** Set once this host knows of its removal. Group 0 then stays up until the other groups have stopped. */
  isRemoved = false;
  /** When each host that was asked has last reported that it is idle. */
  readonly #idleAt = new Map<MemberId, Micros>();

  constructor(root: Root, lastCallAt: () => Micros | null) {
    this.#root = root;
    this.#lastCallAt = lastCallAt;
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
  *awaitIdle(hosts: readonly MemberId[], continues: () => boolean): Task<boolean> {
    const root = this.#root;
    const startedAt = root.clock.now();
    for (const id of this.#idleAt.keys()) if (!hostsOf(root).includes(id)) this.#idleAt.delete(id);
    const isBusy = (id: MemberId): boolean => this.#send(id, "leave") && (this.#idleAt.get(id) ?? -1) < startedAt;
    const waited = (): Micros => root.clock.now() - startedAt;
    // Every host is asked in every round, because its request would otherwise expire.
    while (root.isUp && hosts.filter(isBusy).length > 0 && continues() && waited() < electionTimeouts(root, MAX_WAIT_TIMEOUTS))
      yield* pause(root);
    return waited() >= electionTimeouts(root, 1);
  }

  received(from: MemberId, { kind }: FarewellNote): void {
    const root = this.#root;
    const now = root.clock.now();
    if (kind === "idle") return void this.#idleAt.set(from, now);
    this.#askedUntil = now + electionTimeouts(root, REQUEST_TIMEOUTS);
    const lastCallAt = this.#lastCallAt();
    if (lastCallAt === null || now - lastCallAt >= electionTimeouts(root, IDLE_TIMEOUTS)) this.#send(from, "idle");
  }

  /** Returns false if the host cannot respond. */
  #send(to: MemberId, kind: FarewellNote["kind"]): boolean {
    const root = this.#root;
    const { hostProcess } = root;
    if (to === ownIdOf(root)) {
      this.received(to, { kind });
      return true;
    }
    const connection = isHostDown(root, to) ? null : hostProcess.peers.connectionTo(to, "main");
    if (connection === null) return false;
    hostProcess.peers.send(connection, encodeNote(0, { kind }));
    hostProcess.flush();
    return true;
  }
}
