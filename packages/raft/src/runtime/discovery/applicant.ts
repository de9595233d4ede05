/**
 * A replica that belongs to no cluster yet. It joins the cluster that it discovers, or helps to bootstrap one if it can establish
 * that none exists. Silence is never taken for emptiness: a failed lookup or an unreachable address means waiting.
 */
import type { Micros } from "../../core/types.js";
import type { Clock, Random } from "../ports.js";
import { runTask } from "../task.js";
import { distinct, Proposer } from "./bootstrap.js";
import type { Neighbors } from "./neighbors.js";
import type { ReplicaSettings } from "./options.js";
import { type ClusterSeed, haveCollidingIds, idOf, type Report } from "./probe.js";
import type { ReplicaState } from "./replica-file.js";

export const SCALE_ADVICE =
  "If a scale-down stopped the missing voters, scale up until they run with their disks again, and then scale down by one replica at a time";

const QUORUM_LOST = `Discovery lists new replicas, but too few voters for a quorum. ${SCALE_ADVICE}. If their disks are permanently lost`;
export const RECOVERY_ADVICE = `${QUORUM_LOST}, run \`quorate recover --in-place\` on the replica with the latest data, before you stop it (docs/guides/discovery.md)`;
/** The command cannot read an on-disk state machine's storage. */
export const ON_DISK_RECOVERY_ADVICE = `${QUORUM_LOST}, run quorate backup --local or save node.backup({ local: true }) on the replica with the latest data, before you stop it, and restore that backup (docs/guides/disaster.md)`;

/** The replica with the lowest name proposes at once. The others wait this many election timeouts or more, to avoid duels. */
const DEFERENCE_TIMEOUTS = 2;

export interface ApplicantParts {
  readonly settings: ReplicaSettings;
  readonly state: ReplicaState;
  readonly neighbors: Neighbors;
  readonly clock: Clock;
  readonly random: Random;
  /** Commits the replica to a cluster. */
  readonly decide: (cluster: ClusterSeed) => void;
}

export class Applicant {
  readonly #parts: ApplicantParts;
  readonly #electionMicros: Micros;
  readonly #proposer: Proposer;
  #isProposing = false;
  #hasDecided = false;
  /** When this replica may propose next. Null while a bootstrap is not possible. */
  #proposeAt: Micros | null = null;
  /** A replica that is known to belong to a cluster. It rules out a bootstrap, even if it disappears from discovery. */
  #witness: Report | null = null;
  /** What the replica is waiting for. */
  reason = "looking for other replicas";

  constructor(parts: ApplicantParts) {
    const { settings, state, neighbors, random } = parts;
    this.#parts = parts;
    this.#electionMicros = settings.node.electionTimeoutMs * 1000;
    const { expect, policy } = settings;
    const ask = neighbors.ask.bind(neighbors);
    this.#proposer = new Proposer({ name: state.name, expect, voters: policy.voters, random, ask }, state.acceptor.promised);
  }

  /** Whether this replica may promise or accept a ballot. */
  get isAcceptor(): boolean {
    return this.#parts.settings.mayBootstrap && this.#witness === null;
  }

  /** Notes the report of a replica that has probed this one. */
  handleReport(report: Report): void {
    if (report.cluster !== null) this.#witness ??= report;
    this.#parts.neighbors.mention(report.address);
    // A replica that has just bootstrapped or become leader announces it this way.
    if (report.cluster !== null) this.#parts.neighbors.refresh(report.address, this.#electionMicros / 10);
  }

  tick(): void {
    const { neighbors } = this.#parts;
    neighbors.lookUp(this.#electionMicros);
    this.consider();
  }

  consider(): void {
    const { neighbors } = this.#parts;
    const members = [...neighbors.reports.values()].filter(({ cluster }) => cluster !== null);
    this.#witness ??= members[0] ?? null;
    this.reason = this.#witness === null ? this.#considerBootstrap() : this.#considerJoining(members, this.#witness);
    if (!this.#hasDecided) neighbors.sweep();
  }

  #considerJoining(members: readonly Report[], witness: Report): string {
    const { state, decide } = this.#parts;
    const isOwn = ({ cluster }: Report): boolean => cluster?.initialVoters.some((voter) => idOf(voter) === idOf(state)) === true;
    // An initial voter is needed for the first election. Any other replica commits only to a cluster that works, so that it
    // remains free to join the result of a recovery.
    const working = members.filter(({ leader }) => leader !== null);
    const hasIdCollision = ({ cluster }: Report): boolean => working.some((other) => haveCollidingIds(cluster, other.cluster));
    const clusterIds = new Set(
      working.map((report) => (hasIdCollision(report) ? report.cluster?.soleInitialMember : report.cluster?.id)),
    );
    const chosen = members.find(isOwn) ?? (clusterIds.size === 1 ? working[0] : undefined);
    if (chosen?.cluster != null) {
      this.#hasDecided = true;
      decide(chosen.cluster);
      return `joining the cluster of ${chosen.name}`;
    }
    if (clusterIds.size > 1)
      return `discovery shows ${clusterIds.size} separate clusters (${listOf(working)}): stop the replicas of all but one, and move their data aside`;
    // This replica has no state machine yet, so it does not know which procedure applies.
    const advice = members.some(({ details }) => details?.needsRecovery === true)
      ? `. ${RECOVERY_ADVICE}. For an on-disk state machine, follow that replica's own status instead`
      : "";
    if (members.length > 0) return `waiting for the cluster of ${listOf(members)} to elect a leader${advice}`;
    return `waiting for ${listOf([witness])}, which belongs to a cluster but no longer responds. To abandon that cluster and its data, restart all replicas`;
  }

  #considerBootstrap(): string {
    const obstacle = this.#bootstrapObstacle();
    if (obstacle !== null) {
      this.#proposeAt = null;
      return obstacle;
    }
    const { neighbors, clock, state, decide } = this.#parts;
    this.#proposeAt ??= clock.now() + (this.#discoveredReplicas[0]?.name === state.name ? 0 : this.#backoff(DEFERENCE_TIMEOUTS));
    if (!this.#isProposing && clock.now() >= this.#proposeAt) {
      this.#isProposing = true;
      runTask(
        () => this.#proposer.propose(neighbors.discovered),
        (_error, cluster) => {
          this.#isProposing = false;
          this.#proposeAt = clock.now() + this.#backoff(1);
          if (cluster !== null) decide(cluster);
        },
      );
    }
    return "waiting for the discovered replicas to agree on a new cluster; none of them may have bootstrap disabled";
  }

  #bootstrapObstacle(): string | null {
    const { settings, neighbors, state } = this.#parts;
    const { discovered, lookupFailure, silent } = neighbors;
    if (lookupFailure !== null) return `discovery failed: ${lookupFailure}`;
    if (silent.length > 0) {
      const shown = silent.slice(0, 5);
      const failures = new Set(shown.map((address) => neighbors.failureAt(address)));
      const details = [...failures].map(
        (failure) => `${shown.filter((address) => neighbors.failureAt(address) === failure).join(", ")}: ${failure}`,
      );
      return `waiting for ${silent.length} of the ${discovered.length} discovered addresses, which may hold data (${details.join("; ")})`;
    }
    if (!settings.mayBootstrap) return "no discovered replica belongs to a cluster, and bootstrap is disabled";
    const replicas = this.#discoveredReplicas;
    if (!replicas.some(({ name }) => name === state.name))
      return `discovery does not list this replica yet (it lists ${discovered.slice(0, 5).join(", ") || "nothing"})`;
    if (replicas.length >= settings.expect) return null;
    const foreign = discovered.filter((address) => neighbors.outcomeAt(address) === "foreign").length;
    const ignored = foreign === 0 ? "" : `, and ignored ${foreign} with another cluster token`;
    return `discovered ${replicas.length} of the ${settings.expect} replicas that a new cluster needs (expect)${ignored}`;
  }

  get #discoveredReplicas() {
    const { discovered, reports } = this.#parts.neighbors;
    return distinct(discovered.flatMap((address) => reports.get(address) ?? []));
  }

  /** A random time between one and two times the given number of election timeouts. */
  #backoff(timeouts: number): Micros {
    const base = timeouts * this.#electionMicros;
    return base + (this.#parts.random.nextUint32() % base);
  }
}

export function listOf(replicas: readonly Report[]): string {
  const listed = distinct(replicas).map(({ name, address }) => `${name} at ${address}`);
  return listed.length > 5 ? `${listed.slice(0, 5).join(", ")} and ${listed.length - 5} more` : listed.join(", ");
}
