/**
 * The invariants of a self-managing cluster, checked after every event, in addition to Raft's rules and the reference model
 * (docs/internals/invariants.md):
 *
 * - One Cluster: all replicas that commit to a cluster commit to the same one.
 * - Stable Promotion: a member is promoted only after it has been a standby for the stabilization period, and has caught up.
 * - No Silent Shrink: the voter set shrinks only when a voter is shutting down, and never below `minVoters`.
 * - Honest Readiness: a replica is ready only after it has applied everything that was committed when it started.
 * - No Displacement: no member receives a message from a copy, and no configuration records a copy's address.
 * - Owned Directory: once a directory is deleted or renamed, no further entry counts as durable in it.
 */
import type { Configuration } from "../../../src/core/membership/configuration.js";
import { joint } from "../../../src/core/membership/membership-change.js";
import { hasQuorum, isJoint } from "../../../src/core/membership/quorum.js";
import type { Raft } from "../../../src/core/raft.js";
import type { ConfigurationAt } from "../../../src/core/state.js";
import type { Index, MemberId, Micros } from "../../../src/core/types.js";
import type { MembershipPolicy } from "../../../src/runtime/discovery/policy.js";
import type { Hello, NodeEvent } from "../../../src/runtime/index.js";
import { memberName } from "../../../src/runtime/member-id.js";
import { RaftRules } from "../../../src/sim/checks/raft-rules.js";
import type { Scheduler } from "../../../src/sim/ports/scheduler.js";
import { Reference, type TraceRecord } from "../../../src/sim/reference/index.js";
import { type FleetObserver, type Pod, SECOND } from "./fleet.js";

/** How long after SIGTERM a leader may still act on the departure: the wait to leave, a process pause, and the notice's validity. */
const DEPARTURE_MICROS = 20 * SECOND;

export class DeploymentChecks implements FleetObserver {
  readonly complain: (text: string) => never;
  readonly #scheduler: Scheduler;
  readonly #policy: MembershipPolicy;
  readonly #rules: RaftRules;
  readonly #reference = new Reference();
  readonly #pods = new Map<MemberId, Pod>();
  readonly #committedAtStart = new Map<Pod, Index>();
  readonly #terminatedAt = new Map<Pod, Micros>();
  /** When each member was first added, and what had been committed by then. */
  readonly #added = new Map<MemberId, { readonly at: Micros; readonly committed: Index }>();
  /** The addresses of all copies that have ever existed. */
  readonly copyAddresses = new Set<string>();
  /** The durable index of each running core while its directory was last in place. */
  readonly #durable = new WeakMap<Raft, Index>();
  clusterId: string | null = null;
  committed: ConfigurationAt | null = null;
  changes = 0;

  constructor(scheduler: Scheduler, policy: MembershipPolicy, complain: (text: string) => never) {
    this.#scheduler = scheduler;
    this.#policy = policy;
    this.complain = complain;
    this.#rules = new RaftRules(complain);
  }

  processStarted(pod: Pod): void {
    this.#committedAtStart.set(pod, this.#rules.highestCommitted);
  }

  terminating(pod: Pod): void {
    this.#terminatedAt.set(pod, this.#scheduler.now());
  }

  nodeCreated(pod: Pod, clusterId: string): void {
    this.clusterId ??= clusterId;
    if (clusterId !== this.clusterId) this.complain(`pod ${pod.number} has committed to a second cluster`);
  }

  coreStarted(pod: Pod, raft: Raft): void {
    if ((this.#pods.get(raft.id) ?? pod) !== pod) this.complain(`pod ${pod.number} has inherited the identity ${raft.id}`);
    this.#pods.set(raft.id, pod);
    this.#rules.started(memberName(raft.id), raft);
    if (raft.configuration.voters.length > 0) this.committed ??= raft.configurationAt(0);
  }

  stepped(raft: Raft): void {
    this.#rules.stepped(memberName(raft.id));
    const pod = this.#pods.get(raft.id);
    if (pod?.disk.isDetached !== true) this.#durable.set(raft, raft.durableIndex);
    else if (raft.durableIndex > (this.#durable.get(raft) ?? raft.durableIndex))
      this.complain(`pod ${pod.number} counts entry ${raft.durableIndex} as durable in a directory that is gone`);
  }

  received(pod: Pod, { name, address = "" }: Hello): void {
    if (this.copyAddresses.has(address)) this.complain(`pod ${pod.number} has received a message from a copy of ${name}`);
  }

  trace(record: TraceRecord): void {
    const refusal = this.#reference.accept(record);
    if (refusal !== null) this.complain(`the reference model rejects a step: ${refusal}`);
  }

  ready(pod: Pod): void {
    const required = this.#committedAtStart.get(pod) ?? 0;
    const applied = pod.raft?.lastApplied ?? 0;
    if (applied < required)
      this.complain(`pod ${pod.number} is ready at index ${applied}, but ${required} was committed when it started`);
  }

  event(_pod: Pod, raft: Raft, event: NodeEvent): void {
    const name = memberName(raft.id);
    if (event.type === "peerConnected")
      for (const { id } of raft.configuration.members) this.#rules.peerRestarted(name, memberName(id));
    this.#rules.event(name, event);
    if (event.type === "configurationCommitted" && event.index > (this.committed?.index ?? 0)) {
      this.committed = raft.configurationAt(event.index);
      this.changes += 1;
    }
    if (event.type === "configurationChanged" && raft.role === "leader" && raft.termAt(event.index) === raft.currentTerm)
      this.#appended(raft.configurationAt(event.index - 1).configuration, raft.configurationAt(event.index).configuration);
  }

  #appended(before: Configuration, after: Configuration): void {
    const now = this.#scheduler.now();
    for (const { name, address } of after.members)
      if (this.copyAddresses.has(address)) this.complain(`the configuration records a copy of ${name} at ${address}`);
    for (const id of after.learners)
      if (!this.#added.has(id) && !before.members.some((member) => member.id === id))
        this.#added.set(id, { at: now, committed: this.#rules.highestCommitted });
    // Only the first step of a change is a decision of the policy.
    if (before.staged !== null || isJoint(before)) return;
    for (const id of after.staged?.promote ?? []) this.#checkPromotion(id, now);
    const { voters } = after.staged === null ? after : joint(after, after.staged);
    if (voters.length >= before.voters.length) return;
    const isDeparting = (id: MemberId): boolean => {
      const pod = this.#pods.get(id);
      const terminatedAt = pod === undefined ? undefined : this.#terminatedAt.get(pod);
      return !voters.includes(id) && terminatedAt !== undefined && now - terminatedAt < DEPARTURE_MICROS;
    };
    if (!before.voters.some(isDeparting))
      this.complain(`the voter set shrinks to ${voters.length}, although no voter is shutting down`);
    if (voters.length < this.#policy.minVoters) this.complain(`the voter set shrinks to ${voters.length}, below minVoters`);
  }

  #checkPromotion(id: MemberId, now: Micros): void {
    const added = this.#added.get(id);
    if (added === undefined) return;
    if (now - added.at < this.#policy.stabilizationMs * 1000)
      this.complain(`${id} is promoted before the stabilization time has elapsed`);
    if ((this.#pods.get(id)?.raft?.lastLogIndex ?? 0) < added.committed)
      this.complain(`${id} is promoted before it has caught up`);
  }

  /** Whether these pods' disks hold a quorum of every configuration that is in force, or can still come into force. */
  holdQuorum(pods: readonly Pod[]): boolean {
    const { committed } = this;
    if (committed === null) return true;
    const ids = new Set(pods.map(({ raft }) => raft?.id));
    const later = pods.flatMap(({ raft }) =>
      raft !== null && raft.configurationIndex > committed.index ? [raft.configuration] : [],
    );
    return [committed.configuration, ...later].every((each) => hasQuorum(each, (id) => ids.has(id)));
  }
}
