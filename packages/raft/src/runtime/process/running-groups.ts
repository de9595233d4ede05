/**
 * The groups of a process that are running or waiting for bootstrap, and the news of peers, which concerns all of them.
 *
 * Telling thousands of groups takes too long for one turn, so news is delivered in slices. Its order relative to other inputs matters:
 * the news of a restart voids a lease, and must not void one that was promised afterwards. A group therefore gets its pending news
 * before it handles a payload or takes a turn.
 */
import type { Raft } from "../../core/raft.js";
import type { MemberId, Micros } from "../../core/types.js";
import type { Group } from "../group/group.js";
import { GROUP } from "../log/group-log.js";
import type { Clock } from "../ports.js";
import { SLICE_MICROS, type Timer, Timers } from "../timers.js";

/** Beyond this, a group gets its news at once, so that a peer that keeps reconnecting cannot grow the queues. */
const MAX_PENDING_NEWS = 16;

type News = (group: Group) => void;

export class RunningGroups {
  /** By number, starting with the first group. */
  readonly #groups = new Map<number, Group>();
  /** The news that each group has yet to get, oldest first. */
  readonly #pending = new Map<number, News[]>();
  readonly #clock: Clock;
  readonly #nextSlice: Timer;
  readonly #flush: () => void;

  constructor(clock: Clock, flush: () => void) {
    this.#clock = clock;
    this.#nextSlice = new Timers(clock).create();
    this.#flush = flush;
  }

  /** The first group. */
  get root(): Group | null {
    return this.#groups.get(GROUP) ?? null;
  }

  /** Returns a copy, because groups may be added or removed while they are being notified. */
  get all(): readonly Group[] {
    return [...this.#groups.values()];
  }

  get(number: number): Group | undefined {
    return this.#groups.get(number);
  }

  add(group: Group): void {
    this.#groups.set(group.number, group);
  }

  /** Returns false if the group was not running. */
  delete(number: number): boolean {
    this.#pending.delete(number);
    return this.#groups.delete(number);
  }

  /** Calls `news` for each current group. The first group, and those that fit into one slice, get it at once. */
  tell(news: News): void {
    for (const number of this.#groups.keys()) {
      const pending = this.#pending.get(number);
      if (pending === undefined) this.#pending.set(number, [news]);
      else if (pending.push(news) > MAX_PENDING_NEWS) this.deliverNews(number);
    }
    this.deliverNews(GROUP);
    this.#deliverSlice();
  }

  deliverNews(number: number): void {
    const pending = this.#pending.size === 0 ? undefined : this.#pending.get(number);
    if (pending === undefined) return;
    this.#pending.delete(number);
    const group = this.#groups.get(number);
    if (group !== undefined) for (const news of pending) news(group);
  }

  #deliverSlice(): void {
    const end = this.#clock.now() + SLICE_MICROS;
    for (const number of this.#pending.keys()) {
      this.deliverNews(number);
      if (this.#clock.now() >= end) break;
    }
    if (this.#pending.size === 0) return;
    this.#nextSlice.nextTurnIfIdle(() => {
      this.#deliverSlice();
      this.#flush();
    });
  }

  notifyCores(peer: MemberId, input: (raft: Raft, now: Micros) => void): void {
    this.tell(({ running }) => running?.driver.notify(input, peer));
  }

  /** This member's previous process has exited. Each of its replicas sends a greeting once it is open. */
  restarted(member: MemberId): void {
    this.tell(({ running }) => {
      if (running?.raft.progress.has(member) === true) running.hosts?.noteTrouble(member, "notRunning");
      running?.driver.notify((raft, now) => raft.peerRestarted(now, member), member);
    });
  }

  /** Messages in flight to this member were lost. */
  lost(member: MemberId): void {
    this.tell(({ running }) => running?.driver.disconnected(member));
    this.root?.hazards.update();
  }

  /** Work for this member can resume. */
  regained(member: MemberId): void {
    this.tell(({ running }) => running?.driver.connected(member));
  }

  /** Data is moving between this process and a member's. For `dueSince`, see `PeerWatch.heartbeatsDueSince`. */
  signOfLife(member: MemberId, direction: "inbound" | "outbound", bytes: number | undefined, dueSince: Micros): void {
    for (const { running, proposals } of this.#groups.values()) {
      if (running === null || (running.raft.quiescent && proposals.count === 0)) continue;
      const { raft, driver } = running;
      // The traffic of other groups must not delay the election in a group whose leader has stopped.
      if (raft.leaderId !== member || raft.quiescent || (raft.leaderHeardAt ?? 0) >= dueSince)
        driver.signOfLife(member, direction, bytes);
    }
  }

  fail(reason: string): void {
    for (const group of this.all) group.fail(reason);
  }
}
