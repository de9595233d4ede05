/**
 * Restores a group's state at startup, by loading the newest intact state into a new state machine. An on-disk state machine is
 * opened first, because the log is validated against its applied index.
 */
import type { Configuration } from "../../core/membership/configuration.js";
import { decodeConfiguration } from "../../core/membership/configuration-codec.js";
import { isBehind } from "../../core/membership/tombstone.js";
import type { SnapshotMetadata } from "../../core/output.js";
import type { RaftStart } from "../../core/start.js";
import { type LogPosition, NO_POSITION } from "../../core/types.js";
import { invalid } from "../api/given-options.js";
import { INSTANCE_IN_USE } from "../api/machine-factory.js";
import type { DurableStorage, StateMachine } from "../api/state-machine.js";
import { GROUP, type RecoveredGroup } from "../log/group-log.js";
import { REMEDY, REMEDY_ALONE, REMEDY_GROUP } from "../log/remedy.js";
import { memberId } from "../member-id.js";
import { asError, perform, type Task } from "../task.js";
import type { Tombstone } from "../wire/notes.js";
import type { GroupContext } from "./context.js";
import { type Checkpoint, type CheckpointOwner, readCheckpoint } from "./machine/durable-machine.js";
import { MachineRunner } from "./machine/machine-runner.js";
import { checkIterable, guard } from "./machine/user-code.js";
import { SessionTable } from "./session-table/table.js";
import { checkReplay } from "./snapshots/replay-check.js";
import { type Restored, restoreFrom, TentativeRestore } from "./snapshots/restore.js";
import { positionOf } from "./snapshots/snapshot-file.js";
import type { LostLog, NodeStorage, StoredGroup } from "./storage.js";

/** The state loaded from the data directory. */
export interface LoadedState<Machine> {
  readonly machine: Machine;
  readonly sessions: SessionTable;
  /** The log position and configuration that the state machine reflects. Null if it is empty. */
  readonly snapshot: SnapshotMetadata | null;
  readonly recovered: RecoveredGroup;
  /** The required owner of the state machine's checkpoint. Null for an in-memory state machine. */
  readonly owner: CheckpointOwner | null;
}

type Context<Machine> = Pick<GroupContext<Machine>, "clock" | "founding" | "hostProcess" | "newMachine" | "number" | "options"> &
  User & { readonly tombstone: Tombstone | null };

interface User {
  readonly running: { readonly runner: { readonly machine: StateMachine } } | null;
}

/** The group that last got each instance. It is null after a stop, or an instance that the program keeps would keep it in memory. */
const claims = new WeakMap<StateMachine, { group: User | null }>();

export class StateLoader<Machine extends StateMachine> implements StoredGroup {
  readonly number: number;
  readonly #group: Context<Machine>;
  readonly #claim: { group: User | null };
  /** The initial state machine, until it is passed to the group. */
  #machine: Machine | null = null;
  #durable: DurableStorage | null = null;
  /** Set if `#machine` was restored while the newest snapshot was verified. */
  #restored: (Restored & { readonly machine: Machine }) | null = null;
  #isClosed = false;
  readonly earlyRestore = new TentativeRestore(() => {
    const initial = this.makeMachine();
    if (this.#durable !== null) return null;
    // If the file turns out to be corrupt, an older one needs a new instance. A factory that always returns the same has none.
    const machine = this.#group.newMachine();
    if (machine === initial) return null;
    this.#machine = null;
    return machine;
  });

  constructor(group: Context<Machine>) {
    this.number = group.number;
    this.#group = group;
    this.#claim = { group };
  }

  /** Throws if another group or node uses this result of the factory. One that it has replaced or released may be recycled. */
  claim(machine: Machine): void {
    const user = claims.get(machine)?.group ?? this.#group;
    // A group that has not started yet is still loading its state into the instance.
    if (user !== this.#group && (user.running === null || user.running.runner.machine === machine))
      throw invalid(INSTANCE_IN_USE);
    claims.set(machine, this.#claim);
  }

  releaseClaims(): void {
    this.#claim.group = null;
  }

  get tombstone(): Tombstone | null {
    return this.#group.tombstone;
  }

  /** Whether the state machine has been created, and has storage that is not closed. */
  get isOnDisk(): boolean {
    return this.#durable !== null;
  }

  /** Whether the state machine has been created, and has storage that it cannot delete. */
  get keepsStorage(): boolean {
    return this.#durable !== null && this.#durable.destroy === undefined;
  }

  /** Creates the state machine, and returns whether its storage has data that it cannot delete. The loader must still be closed. */
  keepsStoredData(): boolean {
    const { durable } = this.makeMachine();
    if (durable === undefined || !this.keepsStorage) return false;
    const records = guard("durable.open", () => durable.open());
    return [...checkIterable("durable.open", records)].length > 0;
  }

  /** Creates the state machine. `openMachine` calls this too, because an exception in user code must fail only this group. */
  makeMachine(): Machine {
    // Storage opened after the close would never be closed, and the log cannot be validated without it.
    if (this.#isClosed) throw closedError();
    if (this.#machine === null) {
      this.#machine = this.#group.newMachine();
      this.#durable = this.#machine.durable ?? null;
    }
    return this.#machine;
  }

  openMachine(owner: CheckpointOwner): Checkpoint | null {
    this.#restored = this.earlyRestore.finish();
    if (this.#restored !== null) this.#machine = this.#restored.machine;
    this.makeMachine();
    const durable = this.#durable;
    if (durable === null) return null;
    const records = guard("durable.open", () => durable.open());
    return readCheckpoint(owner, checkIterable("durable.open", records));
  }

  syncMachine(done: (error: Error | null) => void): void {
    if (this.#durable === null) return done(this.#isClosed ? closedError() : null);
    try {
      this.#durable.sync(done);
    } catch (thrown) {
      done(asError(thrown));
    }
  }

  /** Tells an on-disk state machine to delete its storage. The loader must still be closed. */
  *destroyMachine(): Task<void> {
    this.makeMachine();
    const durable = this.#durable;
    if (durable?.destroy === undefined) return;
    this.#durable = null;
    yield* perform((resume) => {
      // A task must be resumed only once, whatever the program does.
      let isOver = false;
      const done = (error: Error | null): void => {
        if (isOver) return;
        isOver = true;
        resume(error == null ? null : asError(error));
      };
      try {
        durable.destroy?.(done);
      } catch (thrown) {
        done(asError(thrown));
      }
    });
  }

  beyondRepair(found: LostLog): { readonly why: string; readonly remedy: string } | null {
    const { options, founding, hostProcess, tombstone } = this.#group;
    // The log of a returning member lists obsolete members, perhaps only itself. Those in its tombstone have everything.
    if (tombstone !== null && isBehind(endOf(found), tombstone.last)) return null;
    const own = memberId(options.id, found.incarnation);
    const first = founding ?? hostProcess.initialConfigurationOf(found.incarnation, found.founders);
    const known = newestConfiguration(found.recovered, found.snapshot?.configuration ?? first);
    if (known === null || known.voters.length === 0)
      return { why: "the remaining data does not identify the other members", remedy: REMEDY };
    if (known.members.some(({ id }) => id !== own)) return null;
    return {
      why: "there is no other member to repair it from",
      remedy: this.number === GROUP ? REMEDY_ALONE : REMEDY_GROUP,
    };
  }

  *load(storage: NodeStorage): Task<LoadedState<Machine>> {
    const { clock, hostProcess } = this.#group;
    const { files, snapshot, checkpoint, incarnation } = storage;
    const machine = this.makeMachine();
    // Drop the reference, so that the machine can be collected if a snapshot replaces it.
    this.#machine = null;
    const early = this.#restored;
    this.#restored = null;
    const owner = this.#durable === null ? null : { clusterId: hostProcess.clusterId, incarnation };
    const recovered = storage.takeRecovered();
    // An on-disk state machine's own checkpoint is equivalent to a snapshot, and often newer.
    if (checkpoint !== null && checkpoint.metadata.lastIncludedIndex >= (snapshot?.lastIncludedIndex ?? 0))
      return { machine, sessions: checkpoint.sessions, snapshot: checkpoint.metadata, recovered, owner };
    if (snapshot === null) return { machine, sessions: new SessionTable(), snapshot, recovered, owner };
    const position = positionOf(snapshot);
    const { sessions, lastChunk } = early ?? (yield* restoreFrom(files, position, machine, (body) => clock.setImmediate(body)));
    if (owner === null) {
      lastChunk();
      const newMachine = (): Machine => this.#group.newMachine();
      yield* checkReplay(machine, { files, snapshot, recovered, newMachine, inTurn: (body) => clock.setImmediate(body) });
    } else {
      const before = new MachineRunner(machine, checkpoint?.sessions ?? new SessionTable(), {
        owner,
        metadataAt: () => snapshot,
      });
      before.replaceDurable(snapshot, sessions, lastChunk);
    }
    return { machine, sessions, snapshot, recovered, owner };
  }

  /** Closes the state machine's storage. Errors from user code go to `warn`, because it is too late to act on them. */
  close(warn: (message: string) => void): void {
    const durable = this.#durable;
    this.#durable = null;
    this.#isClosed = true;
    this.releaseClaims();
    try {
      durable?.close();
    } catch (error) {
      warn(`the state machine failed to close: ${asError(error).message}`);
    }
  }
}

function closedError(): Error {
  return new Error("the node was closed while it was being opened");
}

/** The last position that a damaged log is known to have reached. */
function endOf({ recovered, snapshot }: LostLog): LogPosition {
  const inLog = recovered.recovering?.remaining?.at(-1) ?? recovered.entries.at(-1) ?? recovered.start;
  const inSnapshot = snapshot === null ? NO_POSITION : positionOf(snapshot);
  return isBehind(inLog, inSnapshot) ? inSnapshot : inLog;
}

/** The newest configuration that can be read. */
function newestConfiguration({ entries }: RecoveredGroup, known: Configuration | null): Configuration | null {
  const newest = entries.findLast(({ type }) => type === "configuration");
  return newest === undefined ? known : decodeConfiguration(newest.data);
}

/** Builds the core's start state. If the snapshot is newer than the log, the log restarts after it. */
export function reconcile(
  snapshot: SnapshotMetadata | null,
  recovered: RecoveredGroup,
  initial: Configuration,
): Pick<RaftStart, "hardState" | "snapshot" | "logStart" | "entries" | "logReset"> {
  const { start, entries } = recovered;
  if (snapshot === null) {
    const none = { lastIncludedIndex: 0, lastIncludedTerm: 0, configuration: initial, configurationIndex: 0 };
    return { hardState: recovered.hardState, snapshot: none, logStart: start, entries, logReset: false };
  }
  const at = snapshot.lastIncludedIndex;
  // A snapshot can reach the disk before its leader's term does. The node has then sent nothing in that term, because votes and
  // responses wait for the log, so it can adopt the term without a vote.
  const hardState =
    snapshot.lastIncludedTerm > recovered.hardState.currentTerm
      ? { ...recovered.hardState, currentTerm: snapshot.lastIncludedTerm, votedFor: null }
      : recovered.hardState;
  const termInLog = at === start.index ? start.term : (entries[at - start.index - 1]?.term ?? null);
  if (termInLog === snapshot.lastIncludedTerm) return { hardState, snapshot, logStart: start, entries, logReset: false };
  return { hardState, snapshot, logStart: { index: at, term: snapshot.lastIncludedTerm }, entries: [], logReset: true };
}
