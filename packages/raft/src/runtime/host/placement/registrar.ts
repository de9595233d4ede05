/** Keeps the list's placement current, on the leader of group 0. record-rules.ts has the rules. */

import { isJoint } from "../../../core/membership/quorum.js";
import type { MemberId, Micros, Term } from "../../../core/types.js";
import { submitProposal } from "../../group/requests.js";
import { call, runTask, type Task } from "../../task.js";
import {
  electionTimeouts,
  hostsOf,
  isHostDown,
  listOf,
  placementOf,
  RETRY_MICROS,
  type Root,
  revisionOf,
} from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import { decodeOutcome, encodePlacement } from "../list/group-list.js";
import { hostIn, type PlacedHost, type Placement, takesGroups } from "../list/placement.js";
import type { Announcements } from "./announcements.js";
import { disagreementWith, nextPlacement } from "./record-rules.js";

interface Parts {
  readonly root: Root;
  readonly announcements: Announcements;
  /** This host's option, or 0. */
  readonly replicas: number;
}

export class Registrar {
  readonly #parts: Parts;
  /** Nothing is written before this time. It is infinite while a write is in progress. */
  #nextWriteAt: Micros = 0;
  #writeFailure: string | null = null;
  #problemSince: Micros | null = null;
  warning: string | null = null;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Why this host's option is not in effect, or null if it is. */
  get disagreement(): string | null {
    const { root, announcements, replicas } = this.#parts;
    const recorded = placementOf(root)?.replicas ?? 0;
    if (recorded === replicas) return null;
    const effect =
      recorded === 0 ? "placement has not started, so no group moves" : `placement continues with ${recorded} replicas`;
    const cause = this.#writeFailure ?? disagreementWith(replicas, hostsOf(root), announcements.of, (id) => isHostDown(root, id));
    return `${effect}, because ${cause}`;
  }

  tick(): void {
    const { root } = this.#parts;
    this.#updateWarning();
    const write = root.clock.now() < this.#nextWriteAt ? null : this.#nextWrite();
    if (write === null) return;
    this.#nextWriteAt = Number.POSITIVE_INFINITY;
    runTask(write, (error) => {
      this.#nextWriteAt = error === null ? 0 : root.clock.now() + RETRY_MICROS;
      this.#writeFailure = error === null ? null : `this host cannot record it: ${error.message}`;
      this.#parts.announcements.hasten();
    });
  }

  #nextWrite(): (() => Task<unknown>) | null {
    const { root, announcements } = this.#parts;
    const raft = root.running?.raft;
    if (raft === undefined) return null;
    const { configuration } = raft;
    // A new leader knows which configuration is committed only once it has committed an entry of its own.
    const isCurrent = raft.termAt(raft.lastApplied) === raft.currentTerm && raft.configurationIndex <= raft.commitIndex;
    if (raft.role !== "leader" || !isCurrent || isJoint(configuration)) return null;
    const current = placementOf(root);
    const next = nextPlacement(current, configuration, announcements.of);
    return next === current ? null : () => proposePlacement(root, next, raft.currentTerm);
  }

  #updateWarning(): void {
    const { root } = this.#parts;
    const now = root.clock.now();
    // A host that is not a member does not know the list.
    const isMember = root.state === "running" && listOf(root) !== "notStarted";
    const problem = isMember ? (this.disagreement ?? shortageIn(placementOf(root)) ?? dominantZoneIn(placementOf(root))) : null;
    this.#problemSince = problem === null ? null : (this.#problemSince ?? now);
    const warning = now - (this.#problemSince ?? now) >= electionTimeouts(root, TIMEOUTS.placementGrace) ? problem : null;
    // Without a leader, a warning would be reported as the reason why there is none.
    if (warning !== null && warning !== this.warning && root.leader() !== null) root.warning(warning);
    this.warning = warning;
  }
}

/** Such groups count as settled, because no move can help them. */
function shortageIn(placement: Placement | null): string | null {
  const count = placement?.hosts.filter(takesGroups).length ?? 0;
  if (placement === null || count >= placement.replicas) return null;
  return `placement has only ${count} ${count === 1 ? "host" : "hosts"} for ${placement.replicas} replicas, so the groups have too few voters: add a host, or lower placement.replicas`;
}

/**
 * Every host votes in group 0 whatever its zone, and no host is ready without that group's majority. A cluster in one zone, such as on
 * a developer's machine, has not asked to survive the loss of a zone.
 */
function dominantZoneIn(placement: Placement | null): string | null {
  const zones = placement?.hosts.filter(({ isVoter }) => isVoter).map(({ zone }) => zone) ?? [];
  const countOf = (zone: string): number => zones.filter((each) => each === zone).length;
  const zone = zones.find((each) => countOf(each) > 1 && countOf(each) < zones.length && 2 * countOf(each) >= zones.length);
  if (zone === undefined) return null;
  return `losing the zone ${JSON.stringify(zone)} would leave the hosts without a majority, because it has ${countOf(zone)} of the ${zones.length}: spread them evenly over three or more zones (placement.zone)`;
}

/** Replaces the placement that this host's list has now. Returns false if another change came first. */
export function* proposePlacement(root: Root, next: Placement | null, onlyInTerm: Term = 0): Task<boolean> {
  const command = encodePlacement(revisionOf(root), next);
  const { result } = yield* call<{ readonly result: Uint8Array }>((done) =>
    submitProposal(root, command, undefined, done, "", onlyInTerm),
  );
  return decodeOutcome(result).outcome === "recorded";
}

export function withStage(placement: Placement, id: MemberId, stage: PlacedHost["stage"]): Placement {
  const changed = hostIn(placement, id);
  return { ...placement, hosts: placement.hosts.map((host) => (host === changed ? { ...host, stage } : host)) };
}
