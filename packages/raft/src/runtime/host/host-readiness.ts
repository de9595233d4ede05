/**
 * Decides when a rolling deploy may continue: group 0 serves, and each local replica has caught up once. Groups that arrive or lose
 * their leader afterwards do not count, because one tenant must not take its hosts out of service.
 *
 * A replica quiesces only if it has its leader's whole log, so an idle group needs no check. An awake one proves the same with a read.
 */
import type { Micros } from "../../core/types.js";
import type { Group } from "../group/group.js";
import { submitRead } from "../group/requests.js";
import { groupsText, type HostView, hostsOf } from "./host-view.js";

/** Replicas that stay without a leader are given up on once no other has caught up for this many election timeouts. */
const PATIENCE_TIMEOUTS = 10;
/** The same limit for a replica whose leader may be on an unreachable host. */
const LONG_PATIENCE_TIMEOUTS = 60;
const MAX_READS = 128;
const POLL_MICROS = 10_000;

interface Subject extends HostView {
  /** Whether groups that existed at this index of the group list have yet to be opened here. */
  isOpening(through: number): boolean;
}

export class HostReadiness {
  readonly #host: Subject;
  /** The index of the group list when group 0 first served. */
  #listedThrough: number | null = null;
  /** The replicas that have yet to catch up. Null until all of them are open. */
  #pending: Set<Group> | null = null;
  readonly #reading = new Set<Group>();
  #progressAt: Micros = 0;
  readonly #startedAt: Micros;

  constructor(host: Subject) {
    this.#host = host;
    this.#startedAt = host.root.clock.now();
  }

  /** Why the host is not ready, or null if it is. */
  get blocker(): string | null {
    const { root, census } = this.#host;
    if (!root.readiness.isReady) return root.readiness.blocker;
    if (this.#isMostlyBroken)
      return `most replicas on this host have stopped or run outdated code (${namesOf(census.broken)}): find the cause with quorate status, fix it, and restart this host`;
    if (this.#pending === null) return "the host is opening its groups";
    return this.#pending.size === 0 ? null : `waiting for ${namesOf(this.#pending)} to find a leader and catch up`;
  }

  /** This is a bad release or a bad host, not a bad tenant. */
  get #isMostlyBroken(): boolean {
    const { broken, replicas } = this.#host.census;
    return broken.size > Math.max(1, replicas.size / 2);
  }

  /** A check that has just started says no. Calls back once that is more than its default, or it has run for `timeoutMs`. */
  whenDecided(timeoutMs: number, done: () => void): void {
    const { clock, health, hasStopped, readiness } = this.#host.root;
    const isFaulty = hasStopped || health.stall !== null || (readiness.isReady && this.#isMostlyBroken);
    if (this.blocker === null || isFaulty || !(clock.now() < this.#startedAt + timeoutMs * 1000)) return done();
    clock.setTimer(clock.now() + POLL_MICROS, () => this.whenDecided(timeoutMs, done));
  }

  /** Called once per heartbeat interval. It has nothing to do once the replicas have caught up. */
  tick(): void {
    const { root, census } = this.#host;
    const now = root.clock.now();
    if (this.#pending?.size === 0) return;
    if (this.#pending === null || !root.readiness.isReady) this.#progressAt = now;
    if (!root.readiness.isReady) return;
    this.#listedThrough ??= root.running?.raft.lastApplied ?? 0;
    if (this.#pending === null && this.#host.isOpening(this.#listedThrough)) return;
    this.#pending ??= new Set(census.replicas);
    for (const group of this.#pending) {
      if (!census.awake.has(group) || census.broken.has(group)) this.#finish(group);
      else if (!census.leaderless.has(group)) this.#read(group);
    }
    const timeouts = (now - this.#progressAt) / (root.options.electionTimeoutMs * 1000);
    if (timeouts <= PATIENCE_TIMEOUTS) return;
    for (const group of this.#pending)
      if (timeouts > LONG_PATIENCE_TIMEOUTS || !this.#mayMissLeader(group)) this.#pending.delete(group);
  }

  /** If a connected quorum elects no leader, the other members may follow one that only this host cannot reach. */
  #mayMissLeader({ running, hostProcess }: Group): boolean {
    if (running === null || running.search.lacksQuorum) return false;
    const { id: own, configuration } = running.raft;
    return hostsOf(this.#host).some((id) => id !== own && configuration.voters.includes(id) && hostProcess.isDown(id));
  }

  #read(group: Group): void {
    this.#progressAt = group.clock.now();
    if (this.#reading.has(group) || this.#reading.size >= MAX_READS) return;
    this.#reading.add(group);
    submitRead(group, "linearizable", undefined, (error) => {
      this.#reading.delete(group);
      if (error === null && group.running?.raft.recovering === null) this.#finish(group);
    });
  }

  #finish(group: Group): void {
    this.#pending?.delete(group);
    this.#progressAt = group.clock.now();
  }
}

function namesOf(groups: ReadonlySet<Group>): string {
  return groupsText(Array.from(groups, ({ name }) => name));
}
