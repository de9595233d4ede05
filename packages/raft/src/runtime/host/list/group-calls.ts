/** The calls that change the group list: creating and removing a group. Each proposes a command to group 0, and awaits its effect. */
import { type Configuration, isPlaceholder, NO_CONFIGURATION } from "../../../core/membership/configuration.js";
import type { Index, MemberId, Micros } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import { invalid } from "../../api/given-options.js";
import { checkGroupName } from "../../api/options.js";
import type { StateMachine } from "../../api/state-machine.js";
import { type GiveUp, notExecuted, type Settle, settleNow } from "../../group/outcomes.js";
import { deadline, submitProposal, submitRead } from "../../group/requests.js";
import { asUnknown } from "../../group/sessions/retry-until-known.js";
import { isBeingRemoved } from "../departures/marks.js";
import { listOf, msUntil, type Root, started } from "../host-view.js";
import type { GroupName, GroupRecord } from "../lifecycle/group-files.js";
import type { HostedGroup, LocalGroups } from "../lifecycle/local-groups.js";
import { nameTaken } from "../objects/names.js";
import type { Placer } from "../placement/placer.js";
import { type Capacity, clusterFull } from "./capacity.js";
import { decodeOutcome, encodeBeginRemoval, encodeCreate, encodeFree, type ListOutcome } from "./group-list.js";
import type { Removal, RemovalConfirmations } from "./removal-confirmations.js";
import type { Interruption, Removals } from "./removals.js";
import { awaitRestore } from "./restore-waits.js";

interface Parts<Machine extends StateMachine> {
  readonly root: Root;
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

/** A group that is in the list. `isNew` is false if its name was there already. */
export interface Listed {
  readonly group: number;
  readonly isNew: boolean;
}

export interface RemoveOptions {
  readonly timeoutMs?: number | undefined;
  /** Frees the group without waiting for it to stop. */
  readonly force?: boolean | undefined;
}

type SettleRemoval = (
  error: RaftError | null,
  result: true | null,
  removed?: { readonly group: number; readonly unconfirmed: readonly MemberId[] },
) => void;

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
  ): GiveUp | null {
    try {
      checkGroupName(name);
    } catch (error) {
      return settleNow(settle, error as RaftError);
    }
    const root = this.#root;
    const expiresAt = deadline(root, timeoutMs);
    const steps = new Steps();
    return steps.start(() =>
      this.add({ name }, members, expiresAt, (error, listed) => {
        const record = listed === null ? undefined : listOf(started(root)).get(listed.group);
        if (listed === null) settle(error, null);
        else if (record?.kind !== undefined) settle(nameTaken(record), null);
        else steps.start(() => this.#parts.local.waiters.whenOpen(listed.group, expiresAt, "executed", settle));
      }),
    );
  }

  /** Chooses the initial members of a group, as for `create`, and adds it to the list, even across changes of its leader. */
  add(group: GroupName, members: readonly string[] | null, expiresAt: Micros, settle: Settle<Listed>): GiveUp {
    const root = this.#root;
    const steps = new Steps();
    let isInDoubt = false;
    const finish: Settle<Listed> = (error, listed) => settle(error !== null && isInDoubt ? asUnknown(error) : error, listed);
    const propose = (): GiveUp | null => {
      const initial = this.initialConfigurationOf(group.name, members);
      if (initial instanceof RaftError) return settleNow(finish, initial);
      return this.#addToList(group, initial, this.#msUntil(expiresAt), (error, listed) => {
        isInDoubt ||= error?.outcome === "unknown";
        // This host's list now includes the retirement, so the next choice avoids that host.
        if (error?.reason === "hostRetiring") steps.start(propose);
        // A creation can be repeated, because it finds the group of an earlier attempt. The repetition waits for the next leader.
        else if (error !== null && isChangeOfLeader(error) && root.clock.now() < expiresAt) steps.start(propose);
        else finish(error, listed);
      });
    };
    const knowsHosts = root.running !== null && root.running.raft.configuration.voters.length > 0;
    if (knowsHosts) return steps.start(propose);
    // The cluster is still bootstrapping, or this host has not been admitted yet. Once a read succeeds here, the hosts are known.
    return steps.start(() =>
      submitRead(root, "linearizable", this.#msUntil(expiresAt), (error) => {
        if (error === null) steps.start(propose);
        else settle(new RaftError(error.code, `the members of the cluster are not known yet: ${error.message}`, error), null);
      }),
    );
  }

  /** Adds a group to the list, unless its name is there. A removal or a restore of that name is awaited. */
  #addToList(group: GroupName, initial: Configuration, timeoutMs: number | undefined, settle: Settle<Listed>): GiveUp | null {
    const { name, kind } = group;
    const expiresAt = deadline(this.#root, timeoutMs);
    const steps = new Steps();
    const repeat = (error: RaftError | null): void => {
      if (error !== null) settle(error, null);
      else steps.start(() => this.#addToList(group, initial, this.#msUntil(expiresAt), settle));
    };
    const { capacity, local } = this.#parts;
    const list = listOf(this.#root);
    // After a restart, a group can be open before the list has it.
    const isKnown = (list !== "notStarted" && list.isTaken(name)) || local.find(name) !== null;
    const endCreation = isKnown ? capacity.reserveExisting(name) : capacity.reserve(name, initial.voters);
    if (endCreation instanceof RaftError) return settleNow(settle, endCreation);
    return steps.start(() =>
      this.#propose(encodeCreate(name, initial, kind), timeoutMs, (error, applied) => {
        endCreation(error);
        if (applied?.outcome === "made" || applied?.outcome === "exists")
          settle(null, { group: applied.group, isNew: applied.outcome === "made" });
        else if (applied?.outcome === "removing") steps.start(() => this.awaitRemoval(name, applied.group, expiresAt, repeat));
        else if (applied?.outcome === "restoring") steps.start(() => awaitRestore(this.#root, name, expiresAt, repeat));
        else if (applied?.outcome === "hostRetiring") settle(retiringHost(name), null);
        else settle(error ?? numbersUsedUp(name), null);
      }),
    );
  }

  /** Waits until a group that is being removed has given up its name. */
  awaitRemoval(name: string, group: number, expiresAt: Micros, done: (error: RaftError | null) => void): GiveUp {
    return this.#parts.removals.whenFreed(group, expiresAt, (interruption) => {
      if (interruption === null) return done(null);
      const message = `the group "${name}" cannot be created until its removal has finished: ${this.#explain(interruption, group)}`;
      done(notExecuted(interruption, message));
    });
  }

  initialConfigurationOf(name: string, members: readonly string[] | null): Configuration | RaftError {
    const { running } = this.#root;
    if (running === null) return notExecuted("closed", "the process is closing");
    const { members: known, voters } = running.raft.configuration;
    const placed = this.#parts.placer.initialVotersOf(name);
    if (placed !== null && members !== null)
      return invalid(
        "members cannot be set, because the cluster has the option placement, and chooses each group's hosts: remove members",
        { reason: "placed", option: "members" },
      );
    if (placed?.length === 0) return clusterFull("no host can take a new group: add a host, or cancel a retirement");
    const chosen = known.filter((each) =>
      members === null
        ? (placed ?? voters).includes(each.id) && !isBeingRemoved(this.#root, each.id)
        : members.includes(each.name),
    );
    if (chosen.some(({ id }) => isBeingRemoved(this.#root, id))) return retiringHost(name);
    const missing = members?.find((member) => !known.some((each) => each.name === member));
    if (missing !== undefined || chosen.length === 0)
      return refused(
        "unknownMember",
        `${missing === undefined ? "members is empty" : `${missing} is not a member`}: the members are ${known.map((each) => each.name).join(", ")}`,
      );
    // A placeholder's ID will change when the process connects, so it could never act as a member of the new group.
    const placeholder = chosen.find(({ id }) => isPlaceholder(id));
    if (placeholder !== undefined)
      return refused("unknownMember", `${placeholder.name} has not connected yet: start it, and try again`);
    const sorted = chosen.toSorted((a, b) => (a.id < b.id ? -1 : 1));
    return { ...NO_CONFIGURATION, voters: sorted.map(({ id }) => id), members: sorted, leases: this.#root.options.leases };
  }

  /**
   * Removes a group and its data on all hosts. Settles once the group is free (removals.ts), and the hosts have confirmed that
   * (removal-confirmations.ts).
   */
  remove(name: string, options: RemoveOptions, settle: SettleRemoval): GiveUp | null {
    const expiresAt = deadline(this.#root, options.timeoutMs);
    const steps = new Steps();
    const finish = ({ group, index }: Applied): GiveUp =>
      this.finishRemoval({ name, group }, options.force === true, expiresAt, (error, ...result) => {
        // A group's number is the index that reserved it, so a lower one is a replacement that was waiting for the name.
        // `force` only says that the voters of the old group are lost.
        const successor = error === null ? listOf(started(this.#root)).find(name) : null;
        if (successor === null || successor.group > index) settle(error, ...result);
        else steps.start(() => this.remove(name, { timeoutMs: this.#msUntil(expiresAt) }, settle));
      });
    const begin = (): GiveUp | null =>
      this.#propose(encodeBeginRemoval(name), this.#msUntil(expiresAt), (error, applied) => {
        if (applied?.outcome === "removing") steps.start(() => finish(applied));
        else if (applied !== null && listOf(started(this.#root)).awaitsRestore(name))
          steps.start(() =>
            awaitRestore(this.#root, name, expiresAt, (failure) =>
              failure === null ? steps.start(begin) : settle(failure, null),
            ),
          );
        else settle(error ?? invalid(`there is no group "${name}"`, { reason: "groupNotFound", value: name }), null);
      });
    return steps.start(begin);
  }

  /** The rest of `remove`, for a group whose removal has begun. */
  finishRemoval(
    { name, group }: Pick<GroupRecord, "group" | "name">,
    force: boolean,
    expiresAt: Micros,
    settle: SettleRemoval,
  ): GiveUp {
    const steps = new Steps();
    const confirm = (hasStopped: boolean): void =>
      void steps.start(() => this.#confirm(group, { name, index: this.#lastRemoval, expiresAt, hasStopped }, settle));
    const free = (): GiveUp | null =>
      this.#propose(encodeFree([group]), this.#msUntil(expiresAt), (error, applied) => {
        if (applied !== null) return confirm(false);
        settle(unfinishedRemoval(name, error?.code ?? "failed", `repeat the call (${error?.message})`), null);
      });
    const awaitStop = (): GiveUp =>
      this.#parts.removals.whenFreed(group, expiresAt, (interruption) => {
        if (interruption === null) confirm(true);
        else settle(unfinishedRemoval(name, interruption, this.#explain(interruption, group)), null);
      });
    return steps.start(force ? free : awaitStop);
  }

  #confirm(group: number, removal: Removal, settle: SettleRemoval): GiveUp {
    return this.#parts.confirmations.wait(removal, (unconfirmed) => settle(null, true, { group, unconfirmed }));
  }

  get #lastRemoval(): Index {
    return listOf(started(this.#root)).lastRemoval;
  }

  #explain(interruption: NonNullable<Interruption>, group: number): string {
    if (interruption === "timeout") return this.#parts.removals.obstacleTo(group);
    return `${interruption === "aborted" ? "the signal was aborted" : "this host has stopped"}, but the removal continues`;
  }

  #msUntil(expiresAt: Micros): number {
    return msUntil(this.#root, expiresAt);
  }

  #propose(command: Uint8Array, timeoutMs: number | undefined, settle: Settle<Applied>): GiveUp | null {
    return submitProposal(this.#root, command, timeoutMs, (error, proposed) =>
      settle(error, proposed === null ? null : { ...decodeOutcome(proposed.result), index: proposed.index }),
    );
  }
}

/** Directs the abort of a call to its current step. Each step starts the next one from its callback. */
export class Steps {
  #current: { giveUp: GiveUp | null } | null = null;

  /** Returns the `GiveUp` of the whole call. */
  start(submit: () => GiveUp | null): GiveUp {
    // A step that completes synchronously starts the next one before `submit` returns, so it must become current first.
    const step = { giveUp: null as GiveUp | null };
    this.#current = step;
    step.giveUp = submit();
    return (code) => this.#current?.giveUp?.(code);
  }
}

function isChangeOfLeader({ code, reason }: RaftError): boolean {
  return code === "leadershipLost" || code === "resultUnavailable" || reason === "entryReplaced";
}

export function refused(code: "invalidArgument" | "unknownMember", message: string): RaftError {
  return new RaftError(code, message, { outcome: "not-executed", retry: "never" });
}

function retiringHost(name: string): RaftError {
  const message = `the group "${name}" cannot be created on a host that is retiring or being removed: use another host`;
  return new RaftError("invalidArgument", message, { outcome: "not-executed", retry: "elsewhere", reason: "hostRetiring" });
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
