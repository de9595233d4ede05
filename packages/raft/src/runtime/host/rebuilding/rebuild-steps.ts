/**
 * What a group's leader, and the host of the replica, do for each step of a rebuild (rebuild-calls.ts). Both decide from their present
 * state alone, so a step can be repeated at any time.
 *
 * 1. A voter is removed only if the other voters have a quorum that is running and caught up. The only voter is never removed.
 * 2. While a rebuild goes on, placement starts no move of its group, or it would add the replica again before its data is deleted. No
 *    other replica of the group is rebuilt either. This hold lapses by itself, in case the calling host has stopped.
 */

import { hasQuorum, isJoint, isVoter } from "../../../core/membership/quorum.js";
import type { Raft } from "../../../core/raft.js";
import { isAbsent, isCaughtUp } from "../../../core/replication/progress.js";
import type { MemberId, Micros } from "../../../core/types.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Group } from "../../group/group.js";
import type { WantedChange } from "../../group/membership/membership.js";
import { submitChange } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import type { Exchange, Respond } from "../../process/exchange.js";
import { asError } from "../../task.js";
import type { NoteOfKind, RebuildStatus } from "../../wire/host-notes.js";
import { MAX_REASON_CHARACTERS } from "../../wire/host-notes.js";
import { electionTimeouts, hostsText, isHostDown, listOf, ownIdOf, placementOf, type Root } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import { type GroupPhases, onDiskIn } from "../lifecycle/group-phases.js";
import { type LocalGroups, STILL_DESTROYING } from "../lifecycle/local-groups.js";
import type { GroupRecord } from "../list/group-record.js";
import { retiringIn } from "../list/placement.js";

export type RebuildQuery = NoteOfKind<"rebuildQuery">;

interface Parts<Machine extends StateMachine> {
  readonly root: Root;
  readonly exchange: Exchange;
  readonly local: LocalGroups<Machine>;
  readonly phases: GroupPhases;
  /** Why a group without a node cannot be started, or its data cannot be deleted. */
  readonly failureOf: (group: number) => string | null;
}

interface Hold {
  readonly member: MemberId;
  until: Micros;
  /** True while this host, as leader, waits for a change. */
  isChanging: boolean;
  /** Why the last change has failed. */
  refusal: string | null;
}

const DONE: RebuildStatus = { is: "done", reason: "", isLearner: false };

function status(is: RebuildStatus["is"], reason: string): RebuildStatus {
  return { is, reason: Array.from(reason).slice(0, MAX_REASON_CHARACTERS).join(""), isLearner: false };
}

export class RebuildSteps<Machine extends StateMachine = StateMachine> {
  readonly #parts: Parts<Machine>;
  readonly #holds = new Map<number, Hold>();

  constructor(parts: Parts<Machine>) {
    this.#parts = parts;
    parts.exchange.serve("rebuildQuery", (query, respond) => this.#respond(query, respond));
  }

  /** Rule 2. A group must not wait for a host that is down. */
  isHeld(group: number): boolean {
    const { root } = this.#parts;
    const hold = this.#holds.get(group);
    return hold !== undefined && root.clock.now() < hold.until && !isHostDown(root, hold.member);
  }

  /** One response if this host leads the group, and one if it has the replica. */
  #respond(query: RebuildQuery, respond: Respond<"rebuildQuery">): void {
    const { root, local } = this.#parts;
    const { subject, member } = query;
    const list = listOf(root);
    const record = list === "notStarted" ? undefined : list.get(subject);
    if (record === undefined || local.isClosed) return;
    const hold = this.#holdFor(query);
    const node = local.get(subject)?.node;
    const raft = node?.isUp === true ? node.running?.raft : undefined;
    if (node !== undefined && raft?.role === "leader")
      respond({ party: "leader", status: this.#asLeader(node, raft, query, hold) });
    if (member === ownIdOf(root)) respond({ party: "replica", status: this.#asReplica(record, query) });
  }

  /** Null if the group is held for another replica. A check holds nothing. */
  #holdFor({ subject, member, step }: RebuildQuery): Hold | null {
    const { root } = this.#parts;
    const now = root.clock.now();
    for (const [group, { until }] of this.#holds) if (until <= now) this.#holds.delete(group);
    const known = this.#holds.get(subject);
    if (known !== undefined && known.member !== member && this.isHeld(subject)) return null;
    const hold = known?.member === member ? known : { member, until: now, isChanging: false, refusal: null };
    if (step === "check") return hold;
    hold.until = now + electionTimeouts(root, step === "remove" ? TIMEOUTS.rebuildRemovalHold : TIMEOUTS.rebuildAdditionHold);
    this.#holds.set(subject, hold);
    return hold;
  }

  #asLeader(node: Group, raft: Raft, { member, step }: RebuildQuery, hold: Hold | null): RebuildStatus {
    const { root } = this.#parts;
    const name = memberName(member);
    const { configuration } = raft;
    if (hold === null) return status("blocked", "another replica of the group is being rebuilt: wait for that");
    if (
      raft.configurationIndex > raft.commitIndex ||
      raft.termAt(raft.commitIndex) !== raft.currentTerm ||
      isJoint(configuration)
    )
      return status(step === "check" ? "blocked" : "busy", "the group's leader is waiting for a majority of its voters");
    const isListed = configuration.members.some(({ id }) => id === member);
    const isPromoted = configuration.staged?.promote.includes(member) === true;
    if (step === "remove" && !isListed) return DONE;
    if (step === "addLearner" ? isListed : step === "addVoter" && isVoter(configuration, member)) return DONE;
    if (retiringIn(placementOf(root)).includes(member))
      return status("refused", `${name} is retiring, so the group will move away from it: wait for that`);
    if (step === "addVoter" || step === "addLearner") {
      if (isPromoted) return status("busy", `the replica on ${name} is catching up`);
      const added = [{ name, address: root.running?.raft.configuration.members.find(({ id }) => id === member)?.address ?? "" }];
      const change = step === "addLearner" ? { addLearners: added } : isListed ? { promote: [name] } : { add: added };
      return this.#change(node, raft, hold, { kind: "members", ...change });
    }
    if (!isListed)
      return status(
        "refused",
        `the group does not list ${name}. If a rebuild was interrupted, add ${name} to the group again, which placement does by itself`,
      );
    const obstacle = obstacleToRemoval(node, raft, member);
    if (obstacle !== null) return obstacle;
    if (step === "check") return { ...DONE, isLearner: !isVoter(configuration, member) && !isPromoted };
    return this.#change(node, raft, hold, isPromoted ? { kind: "cancel" } : { kind: "members", remove: [name] });
  }

  /** The change applies only to the configuration that was checked. */
  #change(node: Group, raft: Raft, hold: Hold, wanted: WantedChange): RebuildStatus {
    if (!hold.isChanging) {
      hold.isChanging = true;
      const timeoutMs = node.options.electionTimeoutMs;
      const options = { expectedIndex: raft.configurationIndex, timeoutMs, onProgress: null, untilCommitted: true };
      submitChange(node, wanted, options, (error) => {
        hold.isChanging = false;
        hold.refusal = error?.outcome === "not-executed" ? error.message : null;
      });
    }
    return hold.refusal === null
      ? status("busy", "the group's leader is changing its members")
      : status("blocked", `the group's leader refuses the change: ${hold.refusal}`);
  }

  #asReplica(record: GroupRecord, { step }: RebuildQuery): RebuildStatus {
    const { root, local, phases, failureOf } = this.#parts;
    const { group } = record;
    const host = root.options.id;
    if (step === "check") return this.#checkStorage(record);
    const hosted = local.get(group);
    const failure = failureOf(group);
    if (failure === STILL_DESTROYING) return status("busy", `${host} has yet to delete its data: ${failure}`);
    if (step === "remove") {
      const tombstone = local.tombstones.get(group);
      if (tombstone?.data === "deleted" || onDiskIn(phases.of(group)) === "nothing") return DONE;
      return tombstone?.data === "obsolete" && failure !== null
        ? status("blocked", `${host} cannot delete its data: ${failure}`)
        : status("busy", `${host} has yet to delete its data`);
    }
    if (hosted?.node.isUp === true && !hosted.node.isNonMember) return DONE;
    const cause = hosted?.refusal ?? hosted?.node.failure ?? failure;
    return cause === null
      ? status("busy", `the replica on ${host} is catching up`)
      : status("blocked", `the new replica has failed too: ${cause}`);
  }

  /** A state machine that keeps its storage would resume from it, which is what the rebuild must avoid. */
  #checkStorage(record: GroupRecord): RebuildStatus {
    const { root, local, phases } = this.#parts;
    const host = root.options.id;
    const hosted = local.get(record.group);
    if (hosted?.state === "opening" || phases.of(record.group).is === "loading")
      return status("blocked", `the replica on ${host} is being started: wait for that`);
    try {
      const keepsData = hosted?.node.isUp === true ? hosted.node.loader.keepsStorage : local.keepsStoredData(record);
      const remedy = `add that method, or stop ${host}, move the group's database aside, and start it again`;
      return keepsData ? status("refused", `its on-disk state machine has no durable.destroy: ${remedy}`) : DONE;
    } catch (error) {
      return status(
        "refused",
        `its state machine cannot be opened. Fix that, or move its database aside: ${asError(error).message}`,
      );
    }
  }
}

/** Rule 1. */
function obstacleToRemoval({ clock, options, running }: Group, raft: Raft, member: MemberId): RebuildStatus | null {
  const { configuration } = raft;
  if (configuration.staged?.promote.some((id) => id !== member) === true)
    return status("blocked", "the group is waiting for other new voters: wait for that change, or cancel it");
  if (!isVoter(configuration, member)) return null;
  const voters = configuration.voters.filter((id) => id !== member);
  if (voters.length === 0)
    return status("refused", "it is the group's only voter, so no other replica is certain to have its data");
  const isReady = (id: MemberId): boolean => {
    const progress = raft.progress.get(id);
    if (progress === undefined) return id === raft.id;
    const isRecovering = clock.now() - progress.recoveringAt < options.electionTimeoutMs * 1000;
    return running?.hosts?.isDown(id) === false && !isAbsent(progress) && !isRecovering && isCaughtUp(raft, progress);
  };
  if (hasQuorum({ ...configuration, voters }, isReady)) return null;
  const missing = hostsText(voters.filter((id) => !isReady(id)));
  return status("blocked", `the other voters would have no quorum without ${missing}: start or repair those replicas first`);
}
