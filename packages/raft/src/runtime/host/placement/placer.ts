/**
 * Implements `placement`: it connects the parts in this folder, and answers the questions that the rest of the host has for them. Once
 * the list records a number of replicas, a host follows it, whatever its own option says.
 */

import { isPlaceholder } from "../../../core/membership/configuration.js";
import type { MemberId } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import { invalid } from "../../api/given-options.js";
import type { Group } from "../../group/group.js";
import type { WantedChange } from "../../group/membership/membership.js";
import { notExecuted } from "../../group/outcomes.js";
import { memberName } from "../../member-id.js";
import type { AbortableCall } from "../../process/abortable-call.js";
import { throwIfStopped } from "../../process/abortable-call.js";
import type { ProcessResources } from "../../process/process-resources.js";
import type { Task } from "../../task.js";
import type { PlacementNote } from "../../wire/host-notes.js";
import { electionTimeouts, type HostView, hostsOf, isHostDown, placementOf, type Root, revisionOf } from "../common/host-view.js";
import { isBeingRemoved } from "../common/marked-hosts.js";
import { TIMEOUTS } from "../common/timeouts.js";
import { failedReplicasOf, stuckReasonOf } from "../health/failed-replicas.js";
import { hostIn, type Placement, retiringIn, votersOf } from "../list/placement.js";
import { Announcements } from "./announcements.js";
import type { Capacity } from "./capacity.js";
import type { MarkReader } from "./mover.js";
import { Mover } from "./mover.js";
import type { PlacementOptions } from "./options.js";
import { provisionalPlacement } from "./record-rules.js";
import { Registrar } from "./registrar.js";
import { backlogOf, type PlacementStatus, placementStatusOf, type Unmoved } from "./status.js";

interface Subject extends HostView {
  /** The groups that hold up a retirement, and that no leader reports. */
  readonly retirementObstacles: readonly Unmoved[];
  readonly guard: MarkReader;
  readonly replicaCount: number;
}

export class Placer {
  readonly announcements: Announcements;
  readonly mover: Mover;
  readonly #host: Subject;
  readonly #root: Root;
  readonly #capacity: Capacity;
  readonly #options: PlacementOptions | null;
  readonly #registrar: Registrar;

  constructor(host: Subject, hostProcess: ProcessResources, capacity: Capacity, options: PlacementOptions | null) {
    const { root } = host;
    this.#host = host;
    this.#root = root;
    this.#capacity = capacity;
    this.#options = options;
    const announcements = new Announcements(root, hostProcess.exchange, () => this.#describe());
    this.announcements = announcements;
    this.mover = new Mover(host, hostProcess, capacity, host.guard);
    this.#registrar = new Registrar({ root, announcements, replicas: options?.replicas ?? 0 });
  }

  /** Whether the cluster chooses the voters, or will once all hosts agree. */
  get isOn(): boolean {
    return this.#options !== null || placementOf(this.#root) !== null;
  }

  get warning(): string | null {
    return this.#registrar.warning;
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    if (!this.#root.isUp) return;
    const { revision } = this.mover;
    this.mover.tick();
    if (this.mover.revision !== revision) this.announcements.hasten();
    this.announcements.tick();
    this.#registrar.tick();
  }

  status(): PlacementStatus | null {
    if (!this.isOn) return null;
    return placementStatusOf(this.#root, this.announcements, this.#placement ?? { replicas: 0, hosts: [] });
  }

  /** The recorded placement, or else one with this host's own number. */
  get #placement(): Placement | null {
    const configuration = this.#root.running?.raft.configuration;
    if (this.#options === null || configuration === undefined) return placementOf(this.#root);
    return placementOf(this.#root) ?? provisionalPlacement(this.#options.replicas, configuration, this.announcements.of);
  }

  #describe(): PlacementNote | null {
    if (this.#options === null && revisionOf(this.#root) === 0) return null;
    const own = this.#root.options.id;
    const failed = failedReplicasOf(this.#host).map((each) => ({
      name: each.name,
      members: [],
      reason: stuckReasonOf(own, each),
    }));
    const unmoved = [...this.mover.unmoved(), ...failed, ...this.#host.retirementObstacles];
    const retiring = retiringIn(placementOf(this.#root));
    return {
      kind: "placement",
      boot: this.#root.storage?.boot ?? 0,
      replicas: this.#options?.replicas ?? 0,
      zone: this.#options?.zone ?? "",
      hasCurrentFormat: true,
      revision: this.mover.revision,
      replicaCount: this.#host.replicaCount,
      leaders: this.#host.census.leaders.size,
      backlog: backlogOf(unmoved),
      retiring: retiring.map((id) => ({ id, backlog: backlogOf(unmoved.filter(({ members }) => members.includes(id))) })),
    };
  }

  /** The initial voters of a new group, or null without placement. A host that is down or full is taken only for lack of others. */
  initialVotersOf(name: string): readonly MemberId[] | null {
    const placement = this.#placement;
    if (placement === null) return null;
    const root = this.#root;
    const hosts = placement.hosts.filter(({ id }) => hostsOf(root).includes(id) && !isBeingRemoved(root, id));
    const hasCapacity = (id: MemberId): boolean => !this.#capacity.isFull(id);
    return votersOf({ ...placement, hosts }, name, [(id) => hasCapacity(id) && !isHostDown(root, id), hasCapacity]);
  }

  /** Refuses a change that the mover would undo. Learners are left to the program. */
  refusalOf({ name, running }: Group, wanted: WantedChange): RaftError | null {
    if (!this.isOn || (wanted.kind !== "members" && wanted.kind !== "cancel")) return null;
    const { add, addLearners, promote, demote, remove } = wanted.kind === "members" ? wanted : ({} as Record<string, undefined>);
    const { voters = [], votersOutgoing = [], staged } = running?.raft.configuration ?? {};
    const voting = [...voters, ...votersOutgoing, ...(staged?.promote ?? [])].map(memberName);
    const removesVoter = [remove ?? []].flat().some((member) => voting.includes(member));
    if (wanted.kind === "cancel" || removesVoter || [add, promote, demote].some((list) => (list?.length ?? 0) > 0))
      return invalid(
        `the cluster chooses the voters of "${name}", because it has the option placement: add a host with host.membership.add, or move its groups away with host.retire (quorate member retire)`,
        { reason: "placed" },
      );
    const retiring = retiringIn(placementOf(this.#root)).map(memberName);
    const learner = retiring.find((host) => [addLearners ?? []].flat().some((member) => member?.name === host));
    return learner === undefined
      ? null
      : invalid(`${learner} is retiring: choose another host`, { reason: "hostRetiring", value: learner });
  }

  /** Returns the placement once it includes this host, or throws the reason why it does not. */
  *recorded(call: AbortableCall, host: MemberId): Task<Placement> {
    const root = this.#root;
    if (isPlaceholder(host))
      throw notExecuted(
        "unknownMember",
        `${memberName(host)} has never connected: remove it with host.membership.remove(${JSON.stringify(memberName(host))})`,
      );
    for (const deadline = root.clock.now() + electionTimeouts(root, TIMEOUTS.placementRecord); ; yield* call.pause()) {
      const placement = placementOf(root);
      if (placement !== null && hostIn(placement, host) !== undefined) return placement;
      throwIfStopped(root);
      if (!this.isOn)
        throw invalid("this call requires the placement option on every host, such as placement: { replicas: 3 }", {
          reason: "notPlaced",
        });
      if (root.clock.now() < deadline) continue;
      const cause = placement === null ? this.#registrar.disagreement : null;
      throw invalid(cause ?? `placement has not recorded ${memberName(host)} yet: try again shortly`, { reason: "notPlaced" });
    }
  }
}
