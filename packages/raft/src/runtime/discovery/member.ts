/**
 * A replica whose node is running. It finds peers that have moved, asks to be admitted, tracks its readiness, and gives up its
 * vote before it stops. While it leads, it also runs the autopilot. A follower that is ready makes no routine probes or lookups.
 *
 * Each probe costs a TLS handshake, so such a follower probes only when an unknown or moved peer connects, and the leader
 * probes only addresses without a connected member. A replica is ready after a linearizable read, either as a voter or with the
 * leader's confirmation that its vote is not needed.
 */
import type { MemberRecord } from "../../core/membership/configuration.js";
import { MAX_MEMBERS } from "../../core/membership/configuration-codec.js";
import { hasQuorum, isJoint, isVoter, majority } from "../../core/membership/quorum.js";
import type { Micros } from "../../core/types.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Group } from "../group/group.js";
import { updatePeers } from "../group/peers/needed-peers.js";
import type { StartedGroup } from "../group/start-group.js";
import type { Readiness } from "../group/status/readiness.js";
import type { DiscoveryAddressCheck } from "./address-check.js";
import { listOf, ON_DISK_RECOVERY_ADVICE, RECOVERY_ADVICE, SCALE_ADVICE } from "./applicant.js";
import { Autopilot } from "./autopilot.js";
import type { Neighbors } from "./neighbors.js";
import type { MembershipPolicy } from "./policy.js";
import { type ClusterSeed, haveCollidingIds, idOf, type Report, type Verdict } from "./probe.js";
import { isTwin } from "./relocation.js";

/** The following durations are in election timeouts. A leader that has been silent for this long counts as gone. */
const LEADER_TIMEOUTS = 2;
/** The interval between a leader's lookups. New replicas announce themselves, so these only detect strays and other clusters. */
const LEADER_LOOKUP_TIMEOUTS = 5;
/** The longest time that a shutdown waits for the member to be relieved of its vote. */
const LEAVE_TIMEOUTS = 5;

/** About how many probes a leader receives per election timeout from the replicas that are not ready. */
const LEADER_PROBES_PER_TIMEOUT = 16;

export interface MemberParts {
  readonly group: Group;
  readonly running: StartedGroup<StateMachine>;
  readonly cluster: ClusterSeed;
  readonly policy: MembershipPolicy;
  readonly neighbors: Neighbors;
  readonly addressCheck: DiscoveryAddressCheck;
  readonly ownReport: () => Report;
  readonly info: (message: string) => void;
}

export class Member {
  readonly #parts: MemberParts;
  readonly #electionMicros: Micros;
  readonly #autopilot: Autopilot;
  readonly #readiness: Readiness;
  /** True from the first moment at which a rollout could continue past this member. */
  #isAdmitted = false;
  #departure: { readonly deadline: Micros; isReleased: boolean } | null = null;
  /** The addresses that the node was last given, to detect changes. */
  #seedAddresses = "";

  constructor(parts: MemberParts) {
    const { group, running, policy, info } = parts;
    this.#parts = parts;
    this.#electionMicros = group.options.electionTimeoutMs * 1000;
    this.#readiness = group.readiness;
    this.#autopilot = new Autopilot({
      raft: running.raft,
      driver: running.driver,
      clock: group.clock,
      policy,
      electionMicros: this.#electionMicros,
      candidates: () => this.#candidates.filter((candidate) => !this.#mayBeCopy(candidate)),
      zoneOf: (id) => (id === running.raft.id ? group.options.discovered?.zone : group.hostProcess.peers.helloOf(id)?.zone),
      info,
    });
  }

  /** The address of the leader, or null if none has been heard from recently. */
  get leader(): string | null {
    const { group, running, neighbors } = this.#parts;
    const { role, leaderId, leaderHeardAt } = running.raft;
    if (role === "leader") return group.options.address;
    if (leaderId === null || group.clock.now() - (leaderHeardAt ?? 0) > LEADER_TIMEOUTS * this.#electionMicros) return null;
    // The address in this node's log may be outdated, so prefer one that has worked.
    const probed = neighbors.reports.values().find((report) => idOf(report) === leaderId);
    return group.hostProcess.peers.reachedAt(leaderId) ?? probed?.address ?? (group.leader()?.address || null);
  }

  get isLeaving(): boolean {
    return this.#departure !== null;
  }

  /** Handles a probe from another replica. Returns the verdict on it if this node is its leader. */
  handleReport(from: Report): Verdict | null {
    const { neighbors, cluster, running } = this.#parts;
    const id = idOf(from);
    const isListed = running.raft.configuration.members.some((member) => member.id === id && member.address === from.address);
    if (from.cluster !== null && !isListed) {
      neighbors.mention(from.address);
      if (running.raft.role === "leader" && !this.#hasResponded(from)) neighbors.refresh(from.address, this.#electionMicros / 10);
    }
    if (from.cluster?.id !== cluster.id) return null;
    // A copy that shuts down must not cost its original the vote.
    if (from.isLeaving && isListed) {
      this.#autopilot.noteLeaving(id);
      this.#autopilot.reconcile();
    }
    return this.#autopilot.verdictOn(id);
  }

  #hasResponded({ address, name }: Report): boolean {
    return this.#candidates.some((candidate) => candidate.address === address && candidate.name === name);
  }

  tick(): void {
    const { neighbors, running } = this.#parts;
    const { leader } = this;
    if (running.raft.role === "leader") this.#lead();
    else if (leader === null) this.#search();
    else if (this.isLeaving || !this.#isAdmitted) {
      // Only a verdict on a request that announced the departure can release this member.
      const { isLeaving } = this;
      neighbors.refresh(leader, isLeaving ? 0 : this.#leaderProbeInterval, ({ verdict }) => this.#onVerdict(verdict, isLeaving));
    }
    this.#admitVoter();
  }

  /** Reacts to a new lookup result or report. */
  consider(): void {
    const { group, running } = this.#parts;
    const addresses = this.#candidates.map(({ name, address }) => ({ name, address }));
    const text = JSON.stringify(addresses);
    if (text === this.#seedAddresses) return;
    this.#seedAddresses = text;
    group.hostProcess.seeds = addresses;
    updatePeers(group, running);
  }

  /** Looks for a leader. Probing it announces this replica, and the leader then admits it or records its new address. */
  #search(): void {
    const { neighbors } = this.#parts;
    neighbors.lookUp(this.#electionMicros);
    const leader = this.#reportedLeader;
    if (leader !== null) neighbors.refresh(leader, this.#leaderProbeInterval);
    if (leader === null || neighbors.reports.get(leader)?.leader !== leader) neighbors.sweep();
  }

  /** Grows with the cluster, so that the leader's load stays the same if all replicas wait for it at once. */
  get #leaderProbeInterval(): Micros {
    const { neighbors, running } = this.#parts;
    const replicas = Math.max(1, neighbors.discovered.length, running.raft.configuration.members.length);
    return (replicas * this.#electionMicros) / LEADER_PROBES_PER_TIMEOUT;
  }

  /** The address of a leader of this cluster that another replica has reported, preferably that leader itself. */
  get #reportedLeader(): string | null {
    const reports = [...this.#parts.neighbors.reports.values()].filter(
      (report) => report.leader !== null && !this.#isForeign(report),
    );
    return (reports.find(({ address, leader }) => address === leader) ?? reports[0])?.leader ?? null;
  }

  #lead(): void {
    const { neighbors, running, group } = this.#parts;
    const autopilot = this.#autopilot;
    const { id, configuration } = running.raft;
    if (this.isLeaving) autopilot.noteLeaving(id);
    autopilot.reconcile();
    this.#onVerdict(autopilot.verdictOn(id), this.isLeaving);
    neighbors.lookUp(LEADER_LOOKUP_TIMEOUTS * this.#electionMicros);
    const { peers } = group.hostProcess;
    const accountedFor = (address: string): boolean =>
      address === group.options.address ||
      configuration.members.some((member) => member.address === address && peers.reachedAt(member.id) === address);
    neighbors.sweep(neighbors.addresses.filter((address) => !accountedFor(address)));
  }

  #onVerdict(verdict: Verdict | null, knewOfDeparture: boolean): void {
    if (verdict?.isReady === true && this.#readiness.hasServed) this.#isAdmitted = true;
    if (verdict?.mustStay === false && knewOfDeparture && this.#departure !== null) this.#departure.isReleased = true;
  }

  /** A voter needs no verdict, which a leader that runs without discovery could not give. */
  #admitVoter(): void {
    const { id, configuration, configurationIndex, commitIndex } = this.#parts.running.raft;
    const votes = configuration.voters.includes(id) && !isJoint(configuration) && configurationIndex <= commitIndex;
    if (votes && this.#readiness.hasServed) this.#isAdmitted = true;
  }

  /** The replicas of this cluster that have responded at the address that they give for themselves. */
  get #candidates(): readonly MemberRecord[] {
    const { neighbors, cluster } = this.#parts;
    return [...neighbors.reports]
      .filter(([address, report]) => report.address === address && report.cluster?.id === cluster.id && !report.isLeaving)
      .filter(([, report]) => !haveCollidingIds(report.cluster, cluster) && report.details?.isRelocating !== true)
      .map(([address, report]) => ({ id: idOf(report), name: report.name, address }))
      .sort((one, other) => (one.address < other.address ? -1 : 1));
  }

  /** Peers accept whatever address the log records, so the leader must apply the rules of a move before it records one. */
  #mayBeCopy({ id, address }: MemberRecord): boolean {
    const { group, running, addressCheck, neighbors } = this.#parts;
    if (id === running.raft.id) return address !== group.options.address;
    const recorded = running.raft.configuration.members.find((member) => member.id === id)?.address;
    if (address === recorded) return false;
    // A new replica need not be listed yet. One that has a leader of its own belongs to a copy of the whole cluster.
    if (recorded === undefined) return !addressCheck.lists(address) && neighbors.reports.get(address)?.leader !== null;
    const reachedAt = group.hostProcess.peers.reachedAt(id);
    if (reachedAt !== null) return reachedAt !== address;
    return addressCheck.objectionToMove(id, recorded, address) !== null;
  }

  // ---- Leaving ----

  /** Announces the departure. The node must keep running until `mayStop` is true. */
  leave(): void {
    this.#departure ??= { deadline: this.#parts.group.clock.now() + LEAVE_TIMEOUTS * this.#electionMicros, isReleased: false };
  }

  get mayStop(): boolean {
    const { group, running } = this.#parts;
    const { id, configuration } = running.raft;
    if (this.#departure === null) return false;
    if (this.#departure.isReleased || group.clock.now() >= this.#departure.deadline) return true;
    if (!configuration.members.some((member) => member.id === id)) return true;
    // Without a quorum, no change can commit, so waiting would only delay the shutdown.
    const isReached = (voter: string): boolean => voter === id || group.hostProcess.peers.reaches(voter);
    return this.leader === null && !hasQuorum(configuration, isReached);
  }

  // ---- Status ----

  /** Why the member is not ready, or null if it is. */
  get reason(): string | null {
    const { group } = this.#parts;
    if (this.isLeaving) return "the replica is shutting down";
    if (this.#isAdmitted && this.#readiness.isReady) return null;
    if (this.leader !== null)
      return this.#readiness.isReady ? "waiting to be promoted, or confirmed as a standby" : this.#readiness.obstacle;
    const leader = this.#reportedLeader;
    if (leader !== null) {
      const refusal = group.health.fault === null ? "" : ` (${group.health.fault})`;
      return `waiting to be contacted by the leader at ${leader}, which must be able to reach ${group.options.address} and admits at most ${MAX_MEMBERS} members${refusal}`;
    }
    const missing = this.#missingVoters.map(({ name, address }) => `${name} at ${address}`);
    if (missing.length === 0) return group.health.fault ?? "no leader is known";
    return `no leader: waiting for the voters ${missing.join(", ")}. ${this.#adviceOnMissingVoters}`;
  }

  get #adviceOnMissingVoters(): string {
    if (this.needsRecovery) return this.#parts.running.runner.durable === null ? RECOVERY_ADVICE : ON_DISK_RECOVERY_ADVICE;
    if (this.#discoveryLacksQuorum) return `Discovery lists too few voters for a quorum. ${SCALE_ADVICE}`;
    return this.#parts.group.health.fault ?? "Check that they are running with their data, and can be reached";
  }

  get #missingVoters(): readonly MemberRecord[] {
    const { group, running } = this.#parts;
    const { id, configuration } = running.raft;
    const isMissing = (member: MemberRecord): boolean =>
      member.id !== id && isVoter(configuration, member.id) && !group.hostProcess.peers.reaches(member.id);
    return configuration.members.filter(isMissing);
  }

  /**
   * Recovering a cluster that is only partitioned would split it in two. It is suggested only if every discovered replica has
   * responded, some of them are new, and they include no quorum of the voters.
   */
  get needsRecovery(): boolean {
    const { neighbors, running } = this.#parts;
    const isNew = (report: Report): boolean => !running.raft.configuration.members.some((member) => member.id === idOf(report));
    return this.#discoveryLacksQuorum && neighbors.reports.values().some(isNew);
  }

  /** Whether every discovered replica has responded, and they include no quorum of the voters. Waiting does not help then. */
  get #discoveryLacksQuorum(): boolean {
    const { neighbors, running } = this.#parts;
    if (this.leader !== null || neighbors.lookupFailure !== null || neighbors.silent.length > 0) return false;
    const reports = [...neighbors.reports.values()];
    const { id, configuration } = running.raft;
    const exists = (voter: string): boolean => voter === id || reports.some((report) => idOf(report) === voter);
    return !hasQuorum(configuration, exists);
  }

  #isForeign({ cluster }: Report): boolean {
    if (haveCollidingIds(cluster, this.#parts.cluster)) return true;
    return cluster !== null && cluster.id !== this.#parts.cluster.id;
  }

  /** Conditions that need an operator although the cluster may be serving. Mostly the leader knows of them. */
  get alarms(): readonly Alarm[] {
    const { neighbors, policy, ownReport } = this.#parts;
    const alarms: Alarm[] = [];
    const reports = [...neighbors.reports.values()];
    const foreign = reports.filter((report) => this.#isForeign(report));
    if (foreign.length > 0)
      alarms.push({
        type: "secondCluster",
        message: `discovery shows a second cluster: ${listOf(foreign)}. Locks and data are not shared with it, and the clusters never merge. Stop the replicas of one cluster, and move their data aside: it may hold writes that the other cluster lacks`,
      });
    const own = ownReport();
    const copies = reports.filter((report) => isTwin(report, own));
    if (copies.length > 0)
      alarms.push({
        type: "copiedDirectory",
        message: `${listOf(copies)} and this replica run on copies of one data directory. Stop the one that is not the original, and move its data aside`,
      });
    const view = this.#autopilot.view();
    const healthy =
      view?.configuration.voters.filter((voter) => view.health.get(voter)?.silentMs === null).length ?? policy.voters;
    if (view !== null && healthy < policy.voters) {
      const tolerated = Math.max(0, healthy - majority(view.configuration.voters.length));
      alarms.push({
        type: "reducedRedundancy",
        message: `reduced redundancy: ${healthy} of the ${policy.voters} desired voters ${healthy === 1 ? "is" : "are"} available, so the cluster tolerates ${tolerated === 0 ? "no" : tolerated} further failure${tolerated > 1 ? "s" : ""}. Start more replicas, or lower the voters option`,
      });
    }
    return alarms;
  }
}

/** A condition that needs an operator's attention. */
export interface Alarm {
  readonly type: "secondCluster" | "copiedDirectory" | "reducedRedundancy";
  readonly message: string;
}
