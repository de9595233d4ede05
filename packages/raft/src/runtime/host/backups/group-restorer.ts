/**
 * Restores one group by the rules of ../list/reservations.ts: it reserves the group, sends the backup to all its voters at once, and
 * publishes it. An attempt that fails before that has changed nothing, and its reservation is dropped.
 */

import { ByteReader } from "../../../core/bytes.js";
import type { MemberId, Micros } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import { shown } from "../../api/given-options.js";
import { checkGroupName } from "../../api/options.js";
import { Refusal } from "../../api/refusal.js";
import type { StateMachine } from "../../api/state-machine.js";
import { notExecuted, unknownOutcome } from "../../group/outcomes.js";
import { submitProposal } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import type { Disk } from "../../ports.js";
import { throwIfStopped } from "../../process/abortable-call.js";
import { type Fill, forEachChunk } from "../../process/backup-io.js";
import { asError, type Task, together } from "../../task.js";
import { supports } from "../../wire/features.js";
import { awaitRelease } from "../common/hold-waits.js";
import {
  electionTimeouts,
  type HostView,
  hostsOf,
  hostsText,
  isHostDown,
  listOf,
  ownIdOf,
  type Root,
  readList,
  started,
} from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { GroupCalls } from "../groups/group-calls.js";
import { decodeOutcome, type GroupList } from "../list/group-list.js";
import type { GroupName, GroupRecord } from "../list/group-record.js";
import { type Claim, encodeDrop, encodePublish, encodeReserve } from "../list/reservations.js";
import { parseShardName } from "../list/shards.js";
import type { GroupLocator } from "../locating/group-locator.js";
import type { GroupLocation } from "../locating/location.js";
import type { Capacity } from "../placement/capacity.js";
import type { Placer } from "../placement/placer.js";
import type { CallParts } from "../routing/call.js";
import { tryBackup } from "./fill-group.js";
import type { SavedGroup } from "./manifest.js";
import type { Run } from "./run.js";
import { CHUNK_BYTES, type Transfers } from "./transfers.js";

/** A command is repeated if group 0 changes its leader. */
const MAX_PROPOSALS = 3;

/** No group that a program sees has this ID. */
const TRIAL_ID = 0;

export interface RestorerParts extends Pick<CallParts, "findObject"> {
  readonly root: Root;
  readonly host: Pick<HostView, "kinds"> & {
    readonly locator: GroupLocator;
    readonly hasStateMachine: boolean;
    find(name: string): object | null;
    newMachine(group: GroupName, id: number): StateMachine;
  };
  readonly protocol: { readonly isRecordDue: boolean };
  readonly calls: Pick<GroupCalls<StateMachine>, "finishRemoval" | "initialConfigurationOf">;
  readonly capacity: Capacity;
  readonly placer: Placer;
  readonly transfers: Transfers;
}

/** A verified backup of one group. */
export interface GroupBackup extends GroupName {
  readonly read: Fill;
  readonly checksum: number;
}

export interface Wanted extends Omit<Claim, "owner"> {
  /** The names of the voters, or null for the default. Placement ignores them. */
  readonly members: readonly string[] | null;
  /** Frees a group that has the name without waiting for it to stop. */
  readonly force: boolean;
}

export class GroupRestorer {
  readonly #parts: RestorerParts;
  /** The names for which this host has an attempt in progress. */
  readonly #active = new Set<string>();
  /** When each other host was last seen running, or without a reservation. */
  readonly #seenAt = new Map<MemberId, Micros>();
  #isDropping = false;

  constructor(parts: RestorerParts) {
    this.#parts = parts;
  }

  /** Brings the hosts and the list up to date. Throws if this host cannot restore groups. */
  *prepare(run: Run): Task<GroupList> {
    const { root, placer } = this.#parts;
    yield* readList(run, root);
    const own = started(root).running.raft.id;
    if (!hostsOf(root).includes(own)) throw notExecuted("unknownMember", "this host is not a member: add it first");
    if (placer.isOn) yield* placer.recorded(run, own);
    return listOf(started(root));
  }

  /** Returns whether the list allows shards and holds. A cluster that has just started, or been upgraded, is about to record that. */
  *awaitProtocol(run: Run, isExpected = (): boolean => this.#parts.protocol.isRecordDue): Task<boolean> {
    const { root } = this.#parts;
    const isRecorded = (): boolean => supports({ version: listOf(started(root)).protocol }, "shards");
    const until = root.clock.now() + electionTimeouts(root, TIMEOUTS.placementRecord);
    while (!isRecorded() && isExpected() && root.clock.now() < until) {
      yield* run.pause();
      throwIfStopped(root);
    }
    return isRecorded();
  }

  *awaitShardSupport(run: Run): Task<void> {
    if (yield* this.awaitProtocol(run, () => true)) return;
    const message =
      "the backup has shards, which need every host to run this release: start or upgrade all hosts. Nothing was changed";
    throw notExecuted("votersNotReady", message, { retry: "now", reason: "upgradePending" });
  }

  /** Loads a backup into a state machine that belongs to no group. Returns null for a byte-level one, which is not tried. */
  load(run: Run, disk: Disk, file: string, group: GroupName): Task<StateMachine | null> {
    const { root, host } = this.#parts;
    return tryBackup(root.clock, disk, file, () => host.newMachine(group, TRIAL_ID), run);
  }

  checkRunnable({ name, kind }: GroupName): void {
    checkGroupName(name);
    if (kind !== undefined && !name.startsWith(`${kind}/`) && parseShardName(name)?.kind !== kind)
      throw new Refusal(
        `the backup holds an object of the kind ${shown(kind)}, so the name must start with ${shown(`${kind}/`)}, unlike ${shown(name)}`,
      );
    if (kind === undefined ? this.#parts.host.hasStateMachine : this.#parts.host.kinds.has(kind)) return;
    const needed = kind === undefined ? "the option stateMachine" : `the kind ${shown(kind)} in the option objects`;
    throw new Refusal(
      `the backup of ${shown(name)} needs ${needed}, which this host lacks: check the backup, or deploy that code`,
    );
  }

  ifAllAreHosts(members: readonly string[] | null): readonly string[] | null {
    const hosts = hostsOf(this.#parts.root).map(memberName);
    return members?.every((name) => hosts.includes(name)) === true && members.length > 0 ? members : null;
  }

  *currentVotersOf(run: Run, record: GroupRecord): Task<readonly MemberId[]> {
    const { root, host } = this.#parts;
    const { voters } = yield* run.wait<GroupLocation>((done) => host.locator.locate(record, true, done));
    return hostsOf(root).filter((id) => voters.includes(memberName(id)));
  }

  /** Every command of a restore can be repeated. */
  *propose(run: Run, command: Uint8Array): Task<ReturnType<typeof decodeOutcome>> {
    for (let count = 1; ; count += 1)
      try {
        const { result } = yield* run.wait<{ readonly result: Uint8Array }>((done) =>
          submitProposal(this.#parts.root, command, undefined, done),
        );
        return decodeOutcome(result);
      } catch (error) {
        if (count === MAX_PROPOSALS || !(error instanceof RaftError) || error.retry !== "now") throw error;
      }
  }

  /** Returns the group once it has its name, or null if it is a part of a whole backup that was published earlier. */
  *restore(run: Run, backup: GroupBackup, wanted: Wanted): Task<GroupRecord | null> {
    const { root, capacity } = this.#parts;
    const { name } = backup;
    if (this.#active.has(name))
      throw notExecuted("invalidArgument", `the group ${shown(name)} is already being restored: await that call`);
    const founding = this.#votersOf(name, wanted.members);
    const isTaken = listOf(started(root)).isTaken(name);
    const endCreation = isTaken ? capacity.reserveExisting(name) : capacity.reserve(name, founding.voters);
    if (endCreation instanceof RaftError) throw endCreation;
    this.#active.add(name);
    try {
      const record = yield* this.#reserveAndFill(run, backup, founding, wanted);
      if (record !== null) yield* this.#publish(run, record, wanted.force);
      return record;
    } finally {
      endCreation(null);
      this.#active.delete(name);
    }
  }

  #votersOf(name: string, members: Wanted["members"]): GroupRecord["founding"] {
    const { root, calls, placer } = this.#parts;
    const founding = calls.initialConfigurationOf(name, placer.isOn ? null : members);
    const down = founding.voters.filter((id) => isHostDown(root, id));
    if (down.length === 0) return founding;
    throw notExecuted(
      "votersNotReady",
      `the group ${shown(name)} needs all its voters, which include ${hostsText(down)}: start those hosts, or remove them from the cluster`,
    );
  }

  *#reserveAndFill(run: Run, backup: GroupBackup, founding: GroupRecord["founding"], wanted: Wanted): Task<GroupRecord | null> {
    const { name, kind } = backup;
    const owner = started(this.#parts.root).running.raft.id;
    try {
      for (;;) {
        const { outcome, group } = yield* this.propose(run, encodeReserve({ name, kind, founding }, { ...wanted, owner }));
        if (outcome === "recorded") return null;
        if (outcome === "made") return yield* this.#fill(run, { group, name, kind, founding }, backup);
        if (outcome === "removing") yield* this.#awaitStop(run, name, group, wanted.force);
        else if (outcome === "superseded") run.abort(takenOver());
        else if (outcome === "exists") throw groupExists(name, wanted);
        else if (outcome === "sharded") throw conflictsWithShards(name);
        else if (outcome === "restoring") throw restoreIsOpen();
        else throw notExecuted("failed", `the list of groups has refused it (${outcome}): try again`, { retry: "now" });
      }
    } catch (thrown) {
      run.check();
      if (thrown instanceof RaftError && thrown.outcome === "not-executed") throw thrown;
      const message = `the group ${shown(name)} was not restored: ${asError(thrown).message}`;
      throw notExecuted("failed", message, { retry: "now", cause: thrown });
    }
  }

  *#fill(run: Run, record: GroupRecord, { read, checksum }: GroupBackup): Task<GroupRecord> {
    const { voters } = record.founding;
    // A trial needs memory for a whole state, so only one voter makes it.
    const transfers = voters.map((id, at) =>
      this.#parts.transfers.open(id, at === record.group % voters.length ? "fillAndLoad" : "fill", record.group, run),
    );
    const send = (data?: Uint8Array) =>
      together(
        transfers.map((transfer) => () => transfer.roundTrip(data)),
        voters.length,
      );
    try {
      yield* read(function* (bytes) {
        yield* send(bytes);
        run.advance({ bytes: bytes.length });
      });
      const replies = yield* send();
      if (replies.every(({ data, isLast }) => isLast && new ByteReader(data).u32() === checksum)) return record;
      throw new Error("the backup was replaced while it was being read");
    } finally {
      for (const transfer of transfers) transfer.close();
    }
  }

  *#publish(run: Run, { group, name }: GroupRecord, force: boolean): Task<void> {
    let replaced: number;
    try {
      let result = yield* this.propose(run, encodePublish(group));
      for (; result.outcome === "held"; result = yield* this.propose(run, encodePublish(group)))
        yield* awaitRelease(run, this.#parts.root);
      if (result.outcome !== "made") throw new Error("the hosts have changed, or another call has taken its name: try again");
      replaced = result.group;
    } catch (thrown) {
      const code = thrown instanceof RaftError && thrown.code === "closed" ? "closed" : "failed";
      const message = `the group ${shown(name)} may not have been restored: ${asError(thrown).message}`;
      throw unknownOutcome(code, message, { retry: "now", cause: thrown });
    }
    try {
      if (replaced !== 0) yield* this.#awaitStop(run, name, replaced, force);
    } catch (thrown) {
      const message = `the replacement is stored, and gets its name once the old group has stopped. So far, ${asError(thrown).message}`;
      throw new RaftError(thrown instanceof RaftError ? thrown.code : "failed", message, { outcome: "executed", retry: "never" });
    }
  }

  #awaitStop(run: Run, name: string, group: number, force: boolean): Task<unknown> {
    const { root, calls } = this.#parts;
    const expiresAt = root.clock.now() + electionTimeouts(root, TIMEOUTS.restoreStop);
    return run.detached((call) => calls.finishRemoval(call, { name, group }, force), { expiresAt });
  }

  /** Returns once one of the voters has served a read, or the group has been removed. */
  *awaitService(run: Run, { group, name, founding }: GroupRecord, voters = founding.voters): Task<void> {
    let failure: Error | null = null;
    const own = ownIdOf(this.#parts.root);
    for (const id of voters.toSorted((a, b) => Number(b === own) - Number(a === own))) {
      const transfer = this.#parts.transfers.open(id, "serve", group, run);
      try {
        yield* transfer.roundTrip();
        return;
      } catch (error) {
        failure ??= asError(error);
      } finally {
        transfer.close();
      }
    }
    const message = `the group ${shown(name)} was restored, but does not serve yet: ${failure?.message ?? "none of its voters can serve"}`;
    throw new RaftError("votersNotReady", message, { outcome: "executed", retry: "never" });
  }

  /** Called once per heartbeat interval. Drops the reservations that nobody is filling, because they keep their names. */
  tick(): void {
    const root = started(this.#parts.root);
    const { id: own, role } = root.running.raft;
    const now = root.clock.now();
    const unfilled = [...listOf(root).reservations.all].filter(({ isFilled }) => !isFilled);
    for (const id of this.#seenAt.keys()) if (!unfilled.some(({ owner }) => owner === id)) this.#seenAt.delete(id);
    for (const { owner } of unfilled) if (!this.#seenAt.has(owner) || !isHostDown(root, owner)) this.#seenAt.set(owner, now);
    const isLost = (id: MemberId): boolean =>
      (this.#seenAt.get(id) ?? now) < now - electionTimeouts(root, TIMEOUTS.orphanedReservation);
    const orphans = unfilled.filter(({ owner, record }) =>
      owner === own ? !this.#active.has(record.name) : role === "leader" && isLost(owner),
    );
    if (this.#isDropping || orphans.length === 0) return;
    this.#isDropping = true;
    submitProposal(root, encodeDrop(orphans.map(({ record }) => record.group)), undefined, () => {
      this.#isDropping = false;
    });
  }
}

export function backupIn(disk: Disk, { name, kind, file, checksum }: SavedGroup): GroupBackup {
  return { name, kind: kind ?? undefined, checksum, read: (put) => forEachChunk(disk, file, put, CHUNK_BYTES) };
}

function conflictsWithShards(name: string): RaftError {
  const message =
    parseShardName(name) === null
      ? `the object ${shown(name)} cannot get a group of its own, because its kind has shards: restore it with restoreGroup, which stores it in its shard`
      : `the shard ${shown(name)} cannot be restored, because the cluster has another number of shards for its kind: restore its objects one by one, or use new hosts`;
  return notExecuted("invalidArgument", message, { reason: "groupExists", value: name });
}

export function groupExists(name: string, { mayReplace, part }: Pick<Wanted, "mayReplace" | "part">): RaftError {
  const remedy = part === null ? "choose another name, or pass replace (--replace)" : "remove that group, and repeat the restore";
  const message = mayReplace
    ? `the group ${shown(name)} is not of the same kind as the backup: check the name and the backup`
    : `the group ${shown(name)} exists, and a restore never overwrites data by default: ${remedy}`;
  return notExecuted("invalidArgument", message, { reason: "groupExists", value: name });
}

export function restoreIsOpen(): RaftError {
  const message =
    "the restore of another backup has not finished: repeat it, or cancel it with host.cancelRestore (quorate restore --cancel)";
  return notExecuted("changePending", message, { retry: "never" });
}

export function takenOver(): RaftError {
  const message = "the restore was cancelled, or another host has taken it over";
  return new RaftError("changeCancelled", message, { outcome: "unknown", retry: "never" });
}
