/**
 * Moves the groups that this host leads to their computed voters, by the steps of move-rules.ts. It reads group 0 linearizably before
 * each batch of steps, because a stale list would move groups back, or onto a host that is retiring.
 *
 * A move that makes no progress is cancelled, and its target is backed off: briefly for all groups, and for longer for that group, so
 * that one group's problem does not hold up the others.
 */

import type { Configuration } from "../../../core/membership/configuration.js";
import type { MembershipChange } from "../../../core/membership/membership-change.js";
import { isCaughtUp } from "../../../core/replication/progress.js";
import type { Index, MemberId, Micros } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import type { Group } from "../../group/group.js";
import { memberName } from "../../member-id.js";
import type { ProcessResources } from "../../process/process-resources.js";
import { type Backoff, BackoffPolicy } from "../common/backoff.js";
import { electionTimeouts, type HostView, hostsText, isHostDown, placementOf, revisionOf } from "../common/host-view.js";
import { adviceOnMark, isBeingRemoved } from "../common/marked-hosts.js";
import { TIMEOUTS } from "../common/timeouts.js";
import { type Capacity, MAX_REPLICAS } from "./capacity.js";
import { isSettled, type LeaderView, mayComplete, nextStep, type Step } from "./move-rules.js";
import { isStuckSince, type Unmoved } from "./status.js";

const MAX_MOVES = 8;
const REVIEWS_PER_TICK = 100;
/** After a change of the placement, each leader is compared with its computed voters, which is cheaper than a review. */
const COMPARISONS_PER_TICK = 500;
const MAX_STALL_FACTOR = 64;

interface Failure extends Backoff {
  readonly reason: string;
}

/** A group that this host leads, and that is not settled. */
interface Assignment {
  /** What its last review found that it waits for. */
  obstacle: string | null;
  /** Why its last step could not be taken. */
  refusal: string | null;
  /** Why its last move was cancelled. That remains the reason during the next attempt, so that an alert does not flap. */
  failure: string | null;
  failures: number;
  /** The last review that began with neither an obstacle nor a refusal. */
  unhinderedAt: Micros;
  readonly backoffs: Map<MemberId, Failure>;
}

/** The best that the learners of a change have achieved. Only a new best is progress, so a transfer that keeps restarting stalls. */
interface Move {
  readonly configuration: Configuration;
  lag: number;
  snapshotBytes: number;
  progressAt: Micros;
}

/** See ../departures/marks.ts, which implements this interface. */
export interface MarkReader {
  read(groups: readonly Group[], done: (error: RaftError | null, leaders: readonly Group[]) => void): void;
}

export class Mover {
  readonly #host: HostView;
  readonly #guard: MarkReader;
  readonly #capacity: Capacity;
  readonly #hostPolicy: BackoffPolicy;
  readonly #groupPolicy: BackoffPolicy;
  readonly #hostBackoffs = new Map<MemberId, Failure>();
  /** In the order of their next review. */
  readonly #assignments = new Map<Group, Assignment>();
  /** The assignments with a change in progress. */
  readonly #moves = new Map<Group, Move>();
  /** The configuration with which each group was found settled under `#revision`. */
  #settled = new WeakMap<Group, Configuration>();
  #revision: Index = 0;
  /** The leaders that have yet to be compared under `#revision`. */
  #uncompared: Group[] = [];
  #isReading = false;

  constructor(host: HostView, hostProcess: ProcessResources, capacity: Capacity, guard: MarkReader) {
    this.#guard = guard;
    this.#host = host;
    this.#capacity = capacity;
    this.#hostPolicy = new BackoffPolicy(hostProcess, electionTimeouts(host.root, TIMEOUTS.moveHostBackoff), 8);
    this.#groupPolicy = new BackoffPolicy(hostProcess, electionTimeouts(host.root, TIMEOUTS.moveGroupBackoff), 128);
  }

  /** The revision of the placement for which `unmoved` is complete, or 0. */
  get revision(): Index {
    return this.#uncompared.length === 0 ? this.#revision : 0;
  }

  *unmoved(): Iterable<Unmoved> {
    for (const [group, { obstacle, refusal, failure, unhinderedAt }] of this.#assignments) {
      const members = group.running?.raft.configuration.members.map(({ id }) => id) ?? [];
      const lasting = isStuckSince(this.#host.root, unhinderedAt) ? (obstacle ?? refusal) : null;
      yield { name: group.name ?? "", members, reason: lasting ?? failure };
    }
  }

  mustMove(group: Group): boolean {
    return this.#assignments.has(group);
  }

  /** Call this after each turn of a group, and when it stops. */
  compare(group: Group): void {
    if (this.#revision === 0) return;
    if (!this.#host.census.leaders.has(group)) return this.#drop(group);
    if (this.#assignments.has(group) || this.#settled.get(group) === group.running?.raft.configuration) return;
    const view = this.#viewOf(group);
    if (view === null) return;
    if (isSettled(view)) this.#settled.set(group, view.configuration);
    else
      this.#assignments.set(group, {
        obstacle: null,
        refusal: null,
        failure: null,
        failures: 0,
        unhinderedAt: group.clock.now(),
        backoffs: new Map(),
      });
  }

  /** The core asks before it promotes the learners of a staged change. */
  mayPromote(group: Group): boolean {
    const view = this.#viewOf(group);
    const staged = view?.configuration.staged ?? null;
    if (view === null || staged === null) return true;
    const isFit = (id: MemberId): boolean => view.isCaughtUp(id) && (group.running?.execution?.canRunOn(id) ?? "yes") === "yes";
    return staged.promote.every(isFit) && mayComplete(view, staged);
  }

  tick(): void {
    const { root, census } = this.#host;
    if (revisionOf(root) !== this.#revision) {
      this.#revision = revisionOf(root);
      this.#settled = new WeakMap();
      this.#uncompared = [...census.leaders];
    }
    for (const group of this.#uncompared.splice(-COMPARISONS_PER_TICK)) this.compare(group);
    for (const id of this.#hostBackoffs.keys()) if (isHostDown(root, id)) this.#hostBackoffs.delete(id);
    if (this.#isReading) return;
    const batch = this.#nextBatch();
    if (batch.length === 0) return;
    this.#isReading = true;
    this.#guard.read(batch, (error, leaders) => {
      this.#isReading = false;
      for (const group of leaders) {
        const assignment = this.#assignments.get(group);
        if (assignment === undefined) continue;
        if (error === null) this.#take(this.#review(group, assignment), group, assignment);
        else assignment.refusal = `its leader cannot read the list of groups: ${error.message}`;
      }
    });
  }

  /** Reviews the moves in progress and the next few assignments. Returns the groups that have a step to take. */
  #nextBatch(): readonly Group[] {
    const batch: Group[] = [];
    const groups = new Set(this.#moves.keys());
    for (const group of this.#assignments.keys()) if (groups.add(group).size >= REVIEWS_PER_TICK) break;
    for (const group of groups) {
      const assignment = this.#assignments.get(group);
      if (assignment === undefined) continue;
      const { kind } = this.#review(group, assignment);
      const hasCapacity = this.#moves.size + batch.length < MAX_MOVES;
      if (kind === "cancel" || (kind === "change" && hasCapacity)) batch.push(group);
      if (this.#assignments.delete(group)) this.#assignments.set(group, assignment);
    }
    return batch;
  }

  #review(group: Group, assignment: Assignment): Step {
    const view = this.#host.census.leaders.has(group) && group.isUp ? this.#viewOf(group) : null;
    const step: Step = view === null ? { kind: "settled" } : nextStep(view);
    if (view !== null) this.#track(group, assignment, view.configuration);
    if (step.kind !== "busy" && step.kind !== "cancel") this.#moves.delete(group);
    if (step.kind === "settled") this.#drop(group);
    if ((assignment.obstacle ?? assignment.refusal) === null) assignment.unhinderedAt = group.clock.now();
    assignment.obstacle = step.kind === "wait" ? step.reason : null;
    return step.kind === "change" && this.#host.isRebuilding(group.number) ? { kind: "busy" } : step;
  }

  #take(step: Step, group: Group, assignment: Assignment): void {
    const { running } = group;
    if (running === null || (step.kind !== "change" && step.kind !== "cancel")) return;
    const { configuration } = running.raft;
    const failure = this.#failureOf(group);
    running.driver.feed((raft, now) => {
      const outcome =
        step.kind === "cancel" ? raft.abandonChange(now) : raft.changeMembership(now, changeFor(step, configuration));
      if ("refusal" in outcome) {
        if (outcome.refusal !== "transferring") assignment.refusal = `its leader refuses the next change (${outcome.refusal})`;
        return;
      }
      if (failure !== null) this.#backOff(assignment, configuration.staged?.promote ?? [], failure);
      assignment.refusal = null;
      this.#track(group, assignment, raft.configuration);
    });
  }

  #backOff(assignment: Assignment, targets: readonly MemberId[], reason: string): void {
    assignment.failures += 1;
    assignment.failure = reason;
    for (const id of assignment.backoffs.keys()) if (isHostDown(this.#host.root, id)) assignment.backoffs.delete(id);
    for (const id of targets) {
      assignment.backoffs.set(id, { ...this.#groupPolicy.extended(assignment.backoffs.get(id), id), reason });
      const backoff = this.#hostBackoffs.get(id);
      // Concurrent moves to one host fail together, and count as one failure.
      if (!this.#hostPolicy.applies(backoff, id))
        this.#hostBackoffs.set(id, { ...this.#hostPolicy.extended(backoff, id), reason });
    }
  }

  #track(group: Group, assignment: Assignment, configuration: Configuration): void {
    const raft = group.running?.raft;
    const now = group.clock.now();
    let move = this.#moves.get(group);
    if (move?.configuration !== configuration) {
      const promoted = move?.configuration.staged?.promote.filter((id) => configuration.voters.includes(id)) ?? [];
      for (const id of promoted) this.#hostBackoffs.delete(id);
      if (promoted.length > 0) Object.assign(assignment, { failure: null, failures: 0 });
      move = { configuration, lag: Number.POSITIVE_INFINITY, snapshotBytes: 0, progressAt: now };
      this.#moves.set(group, move);
    }
    let [lag, snapshotBytes] = [0, 0];
    for (const id of configuration.staged?.promote ?? []) {
      const progress = raft?.progress.get(id);
      lag += (raft?.lastLogIndex ?? 0) - (progress?.matchIndex ?? 0);
      snapshotBytes += progress?.snapshot?.offset ?? 0;
    }
    if (lag < move.lag || snapshotBytes > move.snapshotBytes) move.progressAt = now;
    move.lag = Math.min(move.lag, lag);
    move.snapshotBytes = Math.max(move.snapshotBytes, snapshotBytes);
  }

  /** Why the group's staged change must be given up, or null. */
  #failureOf(group: Group): string | null {
    const { running, clock } = group;
    const move = this.#moves.get(group);
    if (move === undefined || move.configuration !== running?.raft.configuration) return null;
    const targets = move.configuration.staged?.promote ?? [];
    const outdated = targets.filter((id) => running.execution?.canRunOn(id) === "no");
    if (outdated.length > 0)
      return `the code on ${hostsText(outdated)} is older than a group's state: deploy the newer version there`;
    const factor = Math.min(2 ** (this.#assignments.get(group)?.failures ?? 0), MAX_STALL_FACTOR);
    if (targets.length === 0 || clock.now() - move.progressAt < electionTimeouts(this.#host.root, factor * TIMEOUTS.moveStall))
      return null;
    return `a move to ${hostsText(targets)} made no progress, and will be retried: check the status of that host`;
  }

  #drop(group: Group): void {
    this.#assignments.delete(group);
    this.#moves.delete(group);
  }

  /** Null without a placement. */
  #viewOf(group: Group): LeaderView | null {
    const { root } = this.#host;
    const placement = placementOf(root);
    const { running } = group;
    if (placement === null || running === null) return null;
    const { raft } = running;
    const isUp = (id: MemberId): boolean => id === raft.id || running.hosts?.isDown(id) === false;
    return {
      name: group.name ?? "",
      configuration: raft.configuration,
      isCommitted: raft.configurationIndex <= raft.commitIndex,
      placement,
      hosts: root.running?.raft.configuration.members ?? [],
      leader: raft.id,
      isUp,
      isCaughtUp: (id) => {
        const progress = raft.progress.get(id);
        if (progress === undefined) return id === raft.id;
        const isRecovering = group.clock.now() - progress.recoveringAt < electionTimeouts(root, 1);
        return isUp(id) && !isRecovering && isCaughtUp(raft, progress);
      },
      obstacleOf: (id) => this.#obstacleOf(group, id),
      hasFailed: this.#failureOf(group) !== null,
    };
  }

  #obstacleOf(group: Group, id: MemberId): string | null {
    if (isHostDown(this.#host.root, id)) return `${memberName(id)} is down: start it, or retire it`;
    if (isBeingRemoved(this.#host.root, id)) return `${memberName(id)} is being removed${adviceOnMark(this.#host.root, id)}`;
    const objection = group.objectionTo(group.hostProcess.peers.helloOf(id));
    if (objection !== null) return objection;
    if (this.#capacity.isFull(id)) return `${memberName(id)} already has ${MAX_REPLICAS} replicas: add a host`;
    const failures = [this.#assignments.get(group)?.backoffs.get(id), this.#hostBackoffs.get(id)];
    return failures.find((failure) => this.#hostPolicy.applies(failure, id))?.reason ?? null;
  }
}

function changeFor(step: Extract<Step, { readonly kind: "change" }>, { learners }: Configuration): MembershipChange {
  const added = step.add === null ? [] : [step.add];
  return {
    kind: "members",
    add: added.filter(({ id }) => !learners.includes(id)),
    promote: added.map(({ id }) => id).filter((id) => learners.includes(id)),
    remove: step.remove === null ? [] : [step.remove],
    addLearners: [],
    demote: [],
  };
}
