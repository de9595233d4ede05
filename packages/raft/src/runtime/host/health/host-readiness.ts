/**
 * Decides when a rolling deploy may continue: group 0 serves, and each local replica has caught up once. Groups that arrive or lose
 * their leader afterwards do not count, because one tenant must not take its hosts out of service. An unfit replica
 * keeps a host from becoming ready, because its likely cause is the release. Afterwards it counts like any other broken replica.
 *
 * A replica quiesces only if it has its leader's whole log, so an idle group needs no check. An awake one proves the same with a read.
 */

import type { Index, Micros } from "../../../core/types.js";
import type { Group } from "../../group/group.js";
import { submitRead } from "../../group/requests.js";
import { describeUnfit } from "../common/group-census.js";
import { cannotStartText, electionTimeouts, groupsText, type HostView, hostsOf } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import { groupsLackingDescriptors, LACKS_DESCRIPTORS } from "../lifecycle/descriptor-reserve.js";

const MAX_READS = 128;
const POLL_MICROS = 10_000;

interface Subject extends HostView {
  /** Whether groups that existed at this index of the group list have yet to be opened here. */
  isOpening(through: number): boolean;
  readonly lameDuck: { readonly isLeaving: boolean };
}

/** The check goes through these stages once. After the last replica has caught up, only group 0 and broken replicas matter. */
type Stage =
  | { readonly is: "waitingForList" }
  /** `through` is the index of the list when group 0 first served. Later groups do not count. */
  | { readonly is: "opening"; readonly through: Index }
  /** `pending` has the replicas that have yet to catch up. */
  | { readonly is: "catchingUp"; readonly pending: Set<Group> };

export class HostReadiness {
  readonly #host: Subject;
  readonly #startedAt: Micros;
  #stage: Stage = { is: "waitingForList" };
  /** The pending replicas that have a read in flight. */
  readonly #reading = new Set<Group>();
  /** When a pending replica last had a leader or caught up. Time in which group 0 does not serve counts as progress. */
  #progressAt: Micros = 0;
  #hasBeenReady = false;

  constructor(host: Subject) {
    this.#host = host;
    this.#startedAt = host.root.clock.now();
  }

  /** Why the host is not ready, or null if it is. */
  get obstacle(): string | null {
    const { root } = this.#host;
    if (root.isUp && this.#host.lameDuck.isLeaving) return "the host is being removed from the cluster";
    if (!root.readiness.isReady) return root.readiness.obstacle;
    const { rename } = this.#host.census;
    if (rename !== null) return `the host cannot serve, because ${rename.reason}`;
    const [unfit] = this.#host.census.unfit;
    if (unfit !== undefined && !this.#hasBeenReady) return `the host cannot serve, because ${describeUnfit(unfit)}`;
    if (this.#isMostlyBroken) return this.#describeBroken();
    if (this.#stage.is !== "catchingUp") return "the host is opening its groups";
    const { pending } = this.#stage;
    if (pending.size > 0) return `waiting for ${namesOf(pending)} to find a leader and catch up`;
    this.#hasBeenReady = true;
    return null;
  }

  /** If most replicas are broken or lack descriptors, and more than one, the cause is the release or the host, not a tenant. */
  get #isMostlyBroken(): boolean {
    const { broken, replicas } = this.#host.census;
    const waiting = groupsLackingDescriptors(this.#host).length;
    return broken.size + waiting > Math.max(1, (replicas.size + waiting) / 2);
  }

  #describeBroken(): string {
    const { broken } = this.#host.census;
    const waiting = groupsLackingDescriptors(this.#host);
    if (waiting.length > broken.size)
      return `most replicas on this host are not running: ${cannotStartText(waiting, LACKS_DESCRIPTORS)}`;
    return `most replicas on this host have stopped or run outdated code (${namesOf(broken)}): find the cause with quorate status, fix it, and restart this host`;
  }

  /**
   * A check that has just started reports not ready, even on a healthy host. This calls back once the host is ready or clearly
   * faulty, or the check has run for `timeoutMs`.
   */
  whenDecided(timeoutMs: number, done: () => void): void {
    const { clock, health, hasStopped, readiness } = this.#host.root;
    const { rename, unfit } = this.#host.census;
    const hasWrongCode = this.#isMostlyBroken || unfit.size > 0 || rename !== null;
    const isFaulty = hasStopped || health.stall !== null || (readiness.isReady && hasWrongCode);
    const hasTimeLeft = clock.now() < this.#startedAt + timeoutMs * 1000;
    if (this.obstacle === null || isFaulty || !hasTimeLeft) return done();
    clock.setTimer(clock.now() + POLL_MICROS, () => this.whenDecided(timeoutMs, done));
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    const { root, census } = this.#host;
    if (this.#stage.is === "catchingUp" && this.#stage.pending.size === 0) {
      this.#hasBeenReady ||= this.obstacle === null;
      return;
    }
    if (this.#stage.is !== "catchingUp" || !root.readiness.isReady) this.#progressAt = root.clock.now();
    if (!root.readiness.isReady || root.running === null) return;
    if (this.#stage.is === "waitingForList") this.#stage = { is: "opening", through: root.running.raft.lastApplied };
    if (this.#stage.is === "opening") {
      if (this.#host.isOpening(this.#stage.through)) return;
      this.#stage = { is: "catchingUp", pending: new Set(census.replicas) };
    }
    const { pending } = this.#stage;
    for (const group of pending) {
      // Fitness is known only once the log has been applied.
      const isIdle = !census.awake.has(group) && group.running?.raft.lastApplied === group.running?.raft.commitIndex;
      if (isIdle || census.broken.has(group)) this.#finish(group, pending);
      else if (!census.leaderless.has(group)) this.#read(group, pending);
    }
    this.#skipLeaderless(pending);
  }

  /** A group without a quorum must not hold up a deploy for good. */
  #skipLeaderless(pending: Set<Group>): void {
    const { root } = this.#host;
    const waited = root.clock.now() - this.#progressAt;
    if (waited <= electionTimeouts(root, TIMEOUTS.readyWithoutLeader)) return;
    const skipsAll = waited > electionTimeouts(root, TIMEOUTS.readyWithoutHost);
    for (const group of pending) if (skipsAll || !this.#mayMissLeader(group)) pending.delete(group);
  }

  /** If a connected quorum elects no leader, the other members may follow one that only this host cannot reach. */
  #mayMissLeader({ running, hostProcess }: Group): boolean {
    if (running === null || running.search.lacksQuorum) return false;
    const { id: own, configuration } = running.raft;
    return hostsOf(this.#host.root).some((id) => id !== own && configuration.voters.includes(id) && hostProcess.isDown(id));
  }

  #read(group: Group, pending: Set<Group>): void {
    this.#progressAt = group.clock.now();
    if (this.#reading.has(group) || this.#reading.size >= MAX_READS) return;
    this.#reading.add(group);
    submitRead(group, "linearizable", undefined, (error) => {
      this.#reading.delete(group);
      if (error === null && group.running?.raft.recovering === null) this.#finish(group, pending);
    });
  }

  #finish(group: Group, pending: Set<Group>): void {
    pending.delete(group);
    this.#progressAt = group.clock.now();
  }
}

function namesOf(groups: ReadonlySet<Group>): string {
  return groupsText(Array.from(groups, ({ name }) => name));
}
