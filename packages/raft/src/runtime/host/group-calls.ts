/** The calls that go through the group list: creating, removing and locating a group. */
import { type Configuration, isPlaceholder, NO_CONFIGURATION } from "../../core/membership/configuration.js";
import type { Index, MemberId, Micros } from "../../core/types.js";
import { RaftError } from "../api/errors.js";
import { invalid } from "../api/given-options.js";
import { checkName } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Group } from "../group/group.js";
import { type GiveUp, notExecuted, type Settle, settleNow, WHO_IS_UP } from "../group/outcomes.js";
import { checkTimeout, deadline, submitProposal, submitRead } from "../group/requests.js";
import type { TimerHandle } from "../ports.js";
import { call, runTask, type Task } from "../task.js";
import type { Capacity } from "./capacity.js";
import type { GroupRecord } from "./group-files.js";
import { decodeOutcome, encodeCreate, encodeRemove, type GroupList, type ListOutcome } from "./group-list.js";
import type { GroupLocation, GroupLocator } from "./group-locator.js";
import type { LocalGroups, SettleGroup } from "./local-groups.js";
import type { RemovalConfirmations } from "./removal-confirmations.js";

interface Parts<Machine extends StateMachine> {
  readonly root: Group<GroupList>;
  readonly local: LocalGroups<Machine>;
  readonly locator: GroupLocator;
  readonly confirmations: RemovalConfirmations;
  readonly capacity: Capacity;
}

export interface Listed {
  readonly group: number;
  readonly isNew: boolean;
}

type SettleRemoval = (
  error: RaftError | null,
  result: true | null,
  removed?: { readonly group: number; readonly unconfirmed: readonly MemberId[] },
) => void;

export class GroupCalls<Machine extends StateMachine> {
  readonly #root: Group<GroupList>;
  readonly #parts: Parts<Machine>;

  constructor(parts: Parts<Machine>) {
    this.#root = parts.root;
    this.#parts = parts;
  }

  /** Finds a group's voters. Only a linearizable read of the group list can show that the group is absent. */
  locate(name: string, refresh: boolean, timeoutMs: number | undefined, settle: Settle<GroupLocation | "absent">): GiveUp | null {
    const refusal = checkTimeout(timeoutMs);
    if (refusal !== null) return settleNow(settle, refusal);
    const { clock } = this.#root;
    const expiresAt = deadline(this.#root, timeoutMs);
    let isSettled = false;
    let timer: TimerHandle | null = null;
    const finish: typeof settle = (error, location) => {
      if (timer !== null) clock.clearTimer(timer);
      if (!isSettled) settle(error, location);
      isSettled = true;
    };
    const giveUp = (code: "timeout" | "aborted"): void =>
      finish(
        notExecuted(
          code,
          `${code === "timeout" ? "timeoutMs elapsed" : "the signal was aborted"} before the group was located. ${this.#root.blocker ?? WHO_IS_UP}`,
        ),
        null,
      );
    runTask(
      () => this.#locate(name, refresh, timeoutMs, expiresAt),
      (error, location) => finish(error as RaftError | null, location),
    );
    if (!isSettled) timer = clock.setTimer(expiresAt, () => giveUp("timeout"));
    return giveUp;
  }

  *#locate(name: string, refresh: boolean, timeoutMs: number | undefined, expiresAt: Micros): Task<GroupLocation | "absent"> {
    const listed = (): GroupRecord | null => this.#root.running?.runner.machine.find(name) ?? null;
    const known = listed();
    const { local, locator } = this.#parts;
    if (known === null || (local.isListStale && local.get(known.group) === undefined))
      yield* call((done) => submitRead(this.#root, "linearizable", timeoutMs, done));
    for (let record = listed(); record !== null; record = listed()) {
      const { group } = record;
      // A group that cannot be opened here may well run elsewhere.
      const error = local.isForeign(record)
        ? null
        : yield* call<RaftError | null>((done) =>
            local.whenOpen(group, expiresAt, "not-executed", (failure) => done(null, failure)),
          );
      const found = record;
      if (error === null || local.get(group) !== undefined) return yield* call((done) => locator.locate(found, refresh, done));
      if (listed() === record) throw error;
    }
    return "absent";
  }

  /**
   * Creates a group with this name, or finds the existing one, and settles once it is open locally. `members` lists process
   * names, and null means all voters. Throws a RaftError if the name is invalid.
   */
  create(
    name: string,
    members: readonly string[] | null,
    timeoutMs: number | undefined,
    settle: SettleGroup<Machine>,
  ): GiveUp | null {
    try {
      checkName("group", name);
    } catch (error) {
      return settleNow(settle, error as RaftError);
    }
    const { clock } = this.#root;
    const expiresAt = deadline(this.#root, timeoutMs);
    const steps = new Steps();
    const propose = (leftMs: number | undefined): GiveUp | null => {
      const founding = this.#foundingOf(members);
      if (founding instanceof RaftError) return settleNow(settle, founding);
      return this.list(name, founding, founding.voters, leftMs, (error, listed) => {
        if (listed === null) settle(error, null);
        else steps.start(() => this.#parts.local.whenOpen(listed.group, expiresAt, "executed", settle));
      });
    };
    if ((this.#root.running?.raft.configuration.voters.length ?? 0) > 0) return steps.start(() => propose(timeoutMs));
    // The cluster is still bootstrapping, or this process has not been admitted yet. Once a read succeeds here, the members are
    // known.
    return steps.start(() =>
      submitRead(this.#root, "linearizable", timeoutMs, (error) => {
        if (error === null) steps.start(() => propose(Math.max(1, (expiresAt - clock.now()) / 1000)));
        else settle(new RaftError(error.code, `the members of the cluster are not known yet: ${error.message}`, error), null);
      }),
    );
  }

  /** Adds a group to the list, unless its name is there. It will need a replica on each of `hosts`. */
  list(
    name: string,
    founding: Configuration,
    hosts: readonly MemberId[],
    timeoutMs: number | undefined,
    settle: Settle<Listed>,
  ): GiveUp | null {
    const { capacity, local } = this.#parts;
    // After a restart, a group can be open before the list has it.
    const isKnown = this.#root.running?.runner.machine.find(name) != null || local.find(name) !== null;
    const release = isKnown ? () => undefined : capacity.reserve(name, hosts);
    if (release instanceof RaftError) return settleNow(settle, release);
    return this.#submit(encodeCreate(name, founding), timeoutMs, (error, outcome, group) => {
      release();
      if (outcome === "made" || outcome === "exists") settle(null, { group, isNew: outcome === "made" });
      else settle(error ?? numbersUsedUp(name), null);
    });
  }

  #foundingOf(members: readonly string[] | null): Configuration | RaftError {
    const { running } = this.#root;
    if (running === null) return notExecuted("closed", "the process is closing");
    const { members: known, voters } = running.raft.configuration;
    const chosen = known.filter((each) => (members === null ? voters.includes(each.id) : members.includes(each.name)));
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

  /** Removes a group and its data on all hosts. Settles once they have confirmed it (removal-confirmations.ts). */
  remove(name: string, timeoutMs: number | undefined, settle: SettleRemoval): GiveUp | null {
    const [calledAt, expiresAt] = [this.#root.clock.now(), deadline(this.#root, timeoutMs)];
    const steps = new Steps();
    return steps.start(() =>
      this.#submit(encodeRemove(name), timeoutMs, (error, outcome, group, index) => {
        if (outcome !== "removed")
          return settle(error ?? invalid(`there is no group "${name}"`, { reason: "groupNotFound", value: name }), null);
        const removal = { name, group, index, calledAt, expiresAt };
        steps.start(() => this.#parts.confirmations.wait(removal, (unconfirmed) => settle(null, true, { group, unconfirmed })));
      }),
    );
  }

  #submit(
    command: Uint8Array,
    timeoutMs: number | undefined,
    settle: (error: RaftError | null, outcome: ListOutcome | null, group: number, index: Index) => void,
  ): GiveUp | null {
    return submitProposal(this.#root, command, timeoutMs, (error, result) => {
      if (result === null) return settle(error, null, 0, 0);
      const { outcome, group } = decodeOutcome(result.result);
      settle(null, outcome, group, result.index);
    });
  }
}

/** The steps of one call, each of which starts the next. Giving up abandons the latest. */
class Steps {
  #current: { giveUp: GiveUp | null } | null = null;

  start(submit: () => GiveUp | null): GiveUp {
    const step = { giveUp: null as GiveUp | null };
    this.#current = step;
    step.giveUp = submit();
    return (code) => this.#current?.giveUp?.(code);
  }
}

export function refused(code: "invalidArgument" | "unknownMember", message: string): RaftError {
  return new RaftError(code, message, { outcome: "not-executed", retry: "never" });
}

function numbersUsedUp(name: string): RaftError {
  return notExecuted("overloaded", `the group "${name}" cannot be created: all group numbers are used up`);
}
