/**
 * The calls that change the group list: creating and removing a group. Each proposes a command to group 0, and awaits its effect.
 */

import { type Configuration, isPlaceholder, NO_CONFIGURATION } from "../../../core/membership/configuration.js";
import type { Index, MemberId } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import { invalid } from "../../api/given-options.js";
import type { ProposeResult } from "../../api/node.js";
import { checkGroupName } from "../../api/options.js";
import type { StateMachine } from "../../api/state-machine.js";
import { type GiveUp, notExecuted, type Settle } from "../../group/outcomes.js";
import { deadline, submitProposal } from "../../group/requests.js";
import { asUnknown } from "../../group/sessions/retry-until-known.js";
import type { AbortableCall } from "../../process/abortable-call.js";
import { attempt, startCall } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import type { GroupCensus } from "../common/group-census.js";
import { awaitRelease } from "../common/hold-waits.js";
import { listOf, type Root, requestList, started } from "../common/host-view.js";
import { isBeingRemoved } from "../common/marked-hosts.js";
import { awaitRestore } from "../common/restore-waits.js";
import type { HostedGroup, LocalGroups } from "../lifecycle/local-groups.js";
import { decodeOutcome, encodeBeginRemoval, encodeCreate, encodeFree, type ListOutcome } from "../list/group-list.js";
import type { GroupName, GroupRecord } from "../list/group-record.js";
import { nameTaken } from "../list/object-names.js";
import { type Capacity, clusterFull } from "../placement/capacity.js";
import type { Placer } from "../placement/placer.js";
import type { RemovalConfirmations } from "./removal-confirmations.js";
import type { Removals } from "./removals.js";

interface Parts<Machine extends StateMachine> {
  readonly root: Root;
  readonly census: Pick<GroupCensus, "obstacleToStart">;
  readonly local: LocalGroups<Machine>;
  readonly removals: Removals;
  readonly confirmations: RemovalConfirmations;
  readonly capacity: Capacity;
  readonly placer: Pick<Placer, "initialVotersOf">;
}

/** The result of a command of the group list, with the index of its entry. */
interface Applied {
  readonly outcome: ListOutcome;
  readonly group: number;
  readonly index: Index;
}

export interface RemoveOptions {
  readonly timeoutMs?: number | undefined;
  /** Frees the group without waiting for it to stop. */
  readonly force?: boolean | undefined;
}

export interface Removed {
  readonly group: number;
  /** The hosts that have not confirmed the removal in time. */
  readonly unconfirmed: readonly MemberId[];
}

export class GroupCalls<Machine extends StateMachine> {
  readonly #root: Root;
  readonly #parts: Parts<Machine>;

  constructor(parts: Parts<Machine>) {
    this.#root = parts.root;
    this.#parts = parts;
  }

  /**
   * Creates a group with this name, or finds the existing one, and settles once it is open locally. `members` lists the names of
   * hosts, and null means all voting hosts, or those that placement chooses.
   */
  create(
    name: string,
    members: readonly string[] | null,
    timeoutMs: number | undefined,
    settle: Settle<HostedGroup<Machine>>,
  ): GiveUp {
    const expiresAt = deadline(this.#root, timeoutMs);
    return startCall(this.#root, { expiresAt }, (call) => this.#create(call, name, members), settle);
  }

  *#create(call: AbortableCall, name: string, members: readonly string[] | null): Task<HostedGroup<Machine>> {
    checkGroupName(name);
    const group = yield* this.add(call, { name }, members);
    const record = listOf(started(this.#root)).get(group);
    if (record?.kind !== undefined) throw nameTaken(record);
    return yield* this.#parts.local.waiters.whenOpen(call, group, "executed");
  }

  /**
   * Adds a group to the list, even across changes of its leader, unless its name is there. Returns the group's number. A removal
   * or a restore of that name is awaited. It returns 0 if the kind's shards rule the name out.
   */
  *add(call: AbortableCall, group: GroupName, members: readonly string[] | null): Task<number> {
    const [root, { name }] = [this.#root, group];
    if ((root.running?.raft.configuration.voters.length ?? 0) === 0) yield* this.#learnHosts(call);
    for (let isInDoubt = false; ;)
      try {
        const { outcome, group: number } = yield* this.#proposeCreation(call, group, members);
        if (outcome === "made" || outcome === "exists" || outcome === "sharded") return number;
        if (outcome === "removing") yield* this.awaitRemoval(call, name, number);
        else if (outcome === "restoring") yield* awaitRestore(call, root, name);
        else if (outcome === "held") yield* awaitRelease(call, root);
        // After `hostRetiring`, this host's list includes the retirement, so the next choice avoids that host.
        else if (outcome !== "hostRetiring") throw numbersUsedUp(name);
      } catch (error) {
        if (!(error instanceof RaftError)) throw error;
        isInDoubt ||= error.outcome === "unknown";
        // A creation is safe to retry, because it finds the group of an earlier attempt. The retry waits for the next leader.
        if (!isChangeOfLeader(error) || root.clock.now() >= call.expiresAt) throw isInDoubt ? asUnknown(error) : error;
      }
  }

  /**
   * The cluster is still bootstrapping, or this host has not been admitted yet. Once a read succeeds here, the hosts are known.
   */
  *#learnHosts(call: AbortableCall): Task<void> {
    const read = yield* attempt(requestList(call, this.#root));
    if (read instanceof RaftError)
      throw new RaftError(read.code, `the members of the cluster are not known yet: ${read.message}`, read);
  }

  *#proposeCreation(call: AbortableCall, { name, kind }: GroupName, members: readonly string[] | null): Task<Applied> {
    const { capacity, local } = this.#parts;
    const initial = this.initialConfigurationOf(name, members);
    // After a restart, a group can be open before the list has it.
    const isKnown = listOf(started(this.#root)).isTaken(name) || local.find(name) !== null;
    const obstacle = isKnown ? null : this.#parts.census.obstacleToStart(kind);
    if (obstacle !== null) throw notExecuted("outdated", obstacle);
    const endCreation = isKnown ? capacity.reserveExisting(name) : capacity.reserve(name, initial.voters);
    if (endCreation instanceof RaftError) throw endCreation;
    const applied = yield* attempt(this.#propose(call, encodeCreate(name, initial, kind)));
    endCreation(applied instanceof RaftError ? applied : null);
    if (applied instanceof RaftError) throw applied;
    return applied;
  }

  /** Waits until a group that is being removed has given up its name. */
  awaitRemoval(call: AbortableCall, name: string, group: number): Task<void> {
    return this.#parts.removals.whenFreed(call, group, (code, why) =>
      notExecuted(code, `the group "${name}" cannot be created until its removal has finished: ${why}`),
    );
  }

  /** Throws a RaftError if the group cannot have these members. */
  initialConfigurationOf(name: string, members: readonly string[] | null): Configuration {
    const { running } = this.#root;
    if (running === null) throw notExecuted("closed", "the process is closing");
    const { members: known, voters } = running.raft.configuration;
    const placed = this.#parts.placer.initialVotersOf(name);
    if (placed !== null && members !== null)
      throw invalid(
        "members cannot be set, because the cluster has the option placement, and chooses each group's hosts: remove members",
        { reason: "placed", option: "members" },
      );
    if (placed?.length === 0) throw clusterFull("no host can take a new group: add a host, or cancel a retirement");
    const chosen = known.filter((each) =>
      members === null
        ? (placed ?? voters).includes(each.id) && !isBeingRemoved(this.#root, each.id)
        : members.includes(each.name),
    );
    if (chosen.some(({ id }) => isBeingRemoved(this.#root, id))) throw retiringHost(name);
    const missing = members?.find((member) => !known.some((each) => each.name === member));
    if (missing !== undefined || chosen.length === 0)
      throw notExecuted(
        "unknownMember",
        `${missing === undefined ? "members is empty" : `${missing} is not a member`}: the members are ${known.map((each) => each.name).join(", ")}`,
      );
    // A placeholder's ID will change when the process connects, so it could never act as a member of the new group.
    const placeholder = chosen.find(({ id }) => isPlaceholder(id));
    if (placeholder !== undefined)
      throw notExecuted("unknownMember", `${placeholder.name} has not connected yet: start it, and try again`);
    const sorted = chosen.toSorted((a, b) => (a.id < b.id ? -1 : 1));
    return { ...NO_CONFIGURATION, voters: sorted.map(({ id }) => id), members: sorted, leases: this.#root.options.leases };
  }

  /**
   * Removes a group and its data on all hosts. Settles once the group is free (removals.ts), and the hosts have confirmed that
   * (removal-confirmations.ts).
   */
  remove(name: string, { timeoutMs, force = false }: RemoveOptions, settle: Settle<Removed>): GiveUp {
    return startCall(
      this.#root,
      { expiresAt: deadline(this.#root, timeoutMs) },
      (call) => this.#remove(call, name, force),
      settle,
    );
  }

  *#remove(call: AbortableCall, name: string, force: boolean): Task<Removed> {
    const root = this.#root;
    for (let isForced = force; ;) {
      const { outcome, group, index } = yield* this.#propose(call, encodeBeginRemoval(name));
      if (outcome === "removing") {
        const unconfirmed = yield* this.finishRemoval(call, { name, group }, isForced);
        // A group's number is the index that reserved it, so a lower one is a replacement that was waiting for the name.
        const successor = listOf(started(root)).find(name);
        if (successor === null || successor.group > index) return { group, unconfirmed };
        // `force` only says that the voters of the old group are lost.
        isForced = false;
      } else if (outcome === "held") yield* awaitRelease(call, root);
      else if (listOf(started(root)).awaitsRestore(name)) yield* awaitRestore(call, root, name);
      else throw invalid(`there is no group "${name}"`, { reason: "groupNotFound", value: name });
    }
  }

  /** The rest of `remove`, for a group whose removal has begun. Returns the hosts that have not confirmed it. */
  *finishRemoval(
    call: AbortableCall,
    { name, group }: Pick<GroupRecord, "group" | "name">,
    force: boolean,
  ): Task<readonly MemberId[]> {
    const { removals, confirmations } = this.#parts;
    if (force) {
      const freed = yield* attempt(this.#propose(call, encodeFree([group])));
      if (freed instanceof RaftError) throw unfinishedRemoval(name, freed.code, `repeat the call (${freed.message})`);
    } else yield* removals.whenFreed(call, group, (code, why) => unfinishedRemoval(name, code, why));
    return yield* confirmations.wait(call, { name, index: listOf(started(this.#root)).lastRemoval, hasStopped: !force });
  }

  *#propose(call: AbortableCall, command: Uint8Array): Task<Applied> {
    const { result, index } = yield* call.request<ProposeResult>((done) =>
      submitProposal(this.#root, command, call.timeoutMs, done),
    );
    return { ...decodeOutcome(result), index };
  }
}

function isChangeOfLeader({ code, reason }: RaftError): boolean {
  return code === "leadershipLost" || code === "resultUnavailable" || reason === "entryReplaced";
}

function retiringHost(name: string): RaftError {
  const message = `the group "${name}" cannot be created on a host that is retiring or being removed: use another host`;
  return notExecuted("invalidArgument", message, { retry: "elsewhere", reason: "hostRetiring" });
}

function unfinishedRemoval(name: string, code: RaftError["code"], why: string): RaftError {
  const message = `the removal of the group "${name}" has begun, but the group may still acknowledge writes: ${why}`;
  return new RaftError(code, message, {
    outcome: "unknown",
    retry: code === "timeout" || code === "aborted" ? "now" : "elsewhere",
  });
}

function numbersUsedUp(name: string): RaftError {
  return clusterFull(`the group "${name}" cannot be created: all group numbers are used up`);
}
