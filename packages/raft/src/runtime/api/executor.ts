/**
 * The interface between a node and a versioned state machine (machine/versioned). Such a machine runs each command once, on the
 * leader, and the log carries the resulting changes instead of the command. group/machine/execution.ts drives it.
 */
import type { HeapReading } from "../ports.js";
import { RaftError } from "./errors.js";
import type { SessionSlot } from "./slots.js";
import type { CommittedEntry, Results, StateMachine } from "./state-machine.js";
import type { Overrun, Stopwatch, TimeLimit } from "./time-limit.js";
import type { Command } from "./typed-call.js";

/** A symbol, because a byte-level state machine may have a property of any name. */
export const EXECUTOR: unique symbol = Symbol.for("quorate.executor");

/** A state machine from `defineMachine`. */
export interface WithExecutor {
  readonly [EXECUTOR]?: Executor;
  /** Ends a step when `isSliceOver` returns true, because only the node has a clock. */
  applyInSteps?(entries: readonly CommittedEntry[], isSliceOver?: () => boolean): Iterator<unknown, Results, undefined>;
}

/** Returns undefined for a byte-level state machine. */
export function executorOf(machine: StateMachine): Executor | undefined {
  return (machine as WithExecutor)[EXECUTOR];
}

/** What a member announces about its code. */
export interface CodeVersion {
  readonly version: number;
  /** The highest version to which this member lets the state be migrated. */
  readonly allowed: number;
}

/** The status of a versioned state machine on one member. */
export interface MachineStatus {
  /** The `version` of this member's definition. */
  readonly version: number;
  /**
   * The version of the state. It is 0 until the initial state has been logged, or until a classic state has been converted and
   * this member has dropped the log before the conversion. In a shard, it is the lowest version of any object.
   */
  readonly stateVersion: number;
  /** The number of timers that have not fired. */
  readonly timers: number;
  /** The number of events that have not been handled. */
  readonly events: number;
  /** The members that are down, or do not allow the next version yet. Reported only on the leader. */
  readonly waitingFor: readonly string[];
  /**
   * The version that a running migration produces. Commands wait while it is present. A follower reports it only once the leader
   * has started to send the migrated state.
   */
  readonly migratingTo?: number;
  /** Only for a shard: its objects, roughly the memory that they take in bytes, and how many of them have yet to be migrated. */
  readonly objects?: { readonly count: number; readonly bytes: number; readonly unmigrated: number };
}

/** A longer `Stuck.error` is abbreviated. */
export const MAX_STUCK_ERROR_LENGTH = 500;

/** An event or a due timer that has not completed. Only a leader knows of the attempts. */
export interface Stuck {
  /** The object's name, without its kind. Null for any other group. */
  readonly object: string | null;
  readonly what: "event" | "timer";
  readonly id: number;
  /** The name of the event, or of the timer's command. */
  readonly name: string;
  /** When the event was emitted or the timer was due, in milliseconds since the epoch. */
  readonly since: number;
  /** 0 for an overdue event for which no handler has failed. */
  readonly attempts: number;
  readonly error: string;
}

/** What a host does with a shard besides running it like any other group. */
export interface ShardPort {
  /** Does a slice of local housekeeping, such as freeing swept keys. */
  tidy(): void;
  /** Calls `wake` while an entry that changes the object is being applied. Returns a function that ends this. */
  watch(object: string, wake: () => void): () => void;
  /**
   * Receives the chunks of `exportObject` on the leader's host. Once the last has been pushed, `command` stores them as the object of
   * this name. While that is in progress, the command is refused with `notLeader`, and must be repeated on the same replica.
   */
  receive(object: string, mayReplace: boolean): ObjectReceiver;
}

export interface ObjectReceiver {
  readonly command: Uint8Array;
  push(chunk: Uint8Array, isLast: boolean): void;
  /** Frees the object. */
  close(): void;
}

export const MAX_PATH_BYTES: number = 16 * 1024;

/** The key paths of an initial state (machine/versioned/key-paths.ts). */
export interface PathRecord {
  /** The version whose initial state has them, or 0 if no leader has known any. */
  readonly version: number;
  readonly paths: string;
}

export interface Executor {
  readonly code: CodeVersion;
  /** Why this code may neither run commands nor serve reads on the applied state, or null if it may. Requests ask `Group.refusal`. */
  readonly refusal: string | null;
  /** Whether the reason is that the code lacks a step or has other key paths (machine/versioned/fitness.ts). */
  readonly isUnfit?: boolean;
  /** The lowest version of a state for which the code declares every step. */
  readonly oldestVersion?: number;
  /** False if the code will surely not be unfit once these entries have been applied. */
  mayBeUnfitAfter?(entries: readonly Uint8Array[]): boolean;
  /** The key paths of this code for the versions after the state's record. */
  unrecordedPaths?(): readonly PathRecord[];
  /** Whether this code has other key paths for that version. */
  conflictsWith?(record: PathRecord): boolean;
  /** Whether the state has recorded the key paths of its version, and this code may run on it. */
  readonly fitsRecord?: boolean;
  /** Whether the state has recorded entry format 4. */
  readonly hasFormat4?: boolean;
  /** While `obstacle` returns a reason, this instance logs neither an initial state nor its key paths. */
  guardStart?(obstacle: () => string | null): void;
  /** The lowest version above the state's that this code does not declare as a null step. Infinity if there is no state yet. */
  readonly nextMigration: number;
  /** The version at which this member would start the state as its first leader. Null once there is a state. */
  readonly startVersion: number | null;
  /** How many accesses to the state have thrown `migrationPending`. The node compares it, because a query can catch the error. */
  readonly refusedReads: number;
  /** The time after which all keys that are stored now will be gone, unless their events are pending. Null if there are none. */
  readonly keysExpireInMs?: number | null;
  /** The version that code needs to run on a shard, which can be above that of its objects. Ask `neededVersion`. */
  readonly highestVersion?: number | undefined;
  /** Present for a shard. */
  readonly shard?: ShardPort | undefined;
  /** An object with its timers, events and keys, for `ShardPort.receive`. Null if it is missing. Only a shard needs the name. */
  exportObject?(name?: string): Iterable<Uint8Array> | null;
  /** Gives a new instance with one cell the state of `exportObject`, for reading. */
  importObject?(chunks: Iterable<Uint8Array>): void;
  /** Those of the keys whose events are pending. */
  pendingEvents?(keys: readonly string[]): readonly string[];
  /** Up to `limit` events and timers that are failing or overdue, at most one of each per object. `object` selects one of a shard. */
  stuck?(limit: number, object?: string): readonly Stuck[];
  /** How long the oldest unhandled event has waited, or 0 if there is none. */
  oldestEventMs?(): number;
  /** The error in a command's result if the leader has refused the command, or null. */
  refusalIn?(result: Uint8Array): RaftError | null;
  /** The number of slots in an entry's result (slots.ts), or 0 if it has a single result. It must not refer to the state. */
  readonly slotsIn: (data: Uint8Array) => number;
  /** Runs a program's query of `node.read`, so that it cannot change the state, and its result does not change with the state. */
  lend?<Machine extends object, Result>(machine: Machine, query: (machine: Machine) => Result): Result;
  status(): Omit<MachineStatus, "waitingFor">;
  /** Compares the state with that of another instance from the same factory. */
  hasStateOf?(other: StateMachine): boolean;
  /** Problems that need an operator's attention. */
  warnings(): readonly string[];
  /** Starts the leader's work. The node calls it again in each term, and after a batch could not be appended. */
  lead(context: LeaderContext): MachineLeader;
}

/** Code with a lower version is outdated. */
export function neededVersion(executor: Executor): number {
  return executor.highestVersion ?? executor.status().stateVersion;
}

/** The migration that must run before this member's code may use the state, or null. A member that has one is *ahead*. */
export function pendingMigration({ code, nextMigration }: Pick<Executor, "code" | "nextMigration">): number | null {
  return nextMigration <= code.allowed ? nextMigration : null;
}

export function migrationPending(version: number): RaftError {
  const message = `this member's code needs the migration to version ${version}, which runs once no voter has the older code: finish the deploy, roll it back, or set holdAtVersion`;
  return new RaftError("outdated", message, { outcome: "not-executed", retry: "elsewhere", reason: "migrationPending" });
}

export function malformedEntry(index: number, reason: string): Error {
  return new Error(
    `the log entry at index ${index} ${reason}. If a later release wrote it, upgrade Quorate on this member. Otherwise, replace the member`,
  );
}

export function migrationFailed(message: string): RaftError {
  return new RaftError("outdated", message, { outcome: "not-executed", retry: "now", reason: "migrationFailed" });
}

export interface LeaderContext {
  readonly name: string;
  /** True for a group of a host, which can be created in the middle of a deploy. */
  readonly isHosted?: boolean;
  /** Identifies the group in the keys of its events (event-keys.ts). */
  readonly sender?: number;
  /** Differs between a group and one that was restored from its backup. */
  readonly lineage?: number;
  /**
   * Asks the senders of events, and calls back with the keys of those that may still be pending. Absent without a host, where a machine
   * can only look at its own events.
   */
  readonly findPending?: ((keys: readonly string[], done: (pending: ReadonlySet<string>) => void) => void) | undefined;
  /** Why a shard must create no object, or null. */
  obstacleToObjects?(): string | null;
  readonly maxEntryBytes: number;
  /** Once the entries of a batch have this size, its remaining commands are refused. */
  readonly maxBatchBytes?: number;
  /** Absent where user code cannot stall anything, as in offline tools. */
  readonly slices?: UserCodeSlices;
  /** Absent where there are no elections. */
  readonly migrations?: MigrationListener;
  /** The members of the latest configuration. `code` is null unless the member is connected and has announced it. */
  members(): readonly { readonly name: string; readonly code: CodeVersion | null }[];
  /** Whether every member speaks a peer protocol with entry format 4, and on a host, every host. */
  allReadFormat4?(): boolean;
  /** Whether a quorum of voters has this version, and would be fit for the key paths that this leader has for it. */
  hasQuorumFor?(version: number): boolean;
  readHeap?(): HeapReading | null;
  /** Monotonic milliseconds. Default: `Date.now`, which a test machine controls. */
  readonly now?: () => number;
  nextUint32(): number;
  warn(message: string): void;
}

/** Follows migrations and conversions across terms (group/machine/migration-attempts.ts). */
export interface MigrationListener {
  /** Returns false if this process has given up on the migration. */
  tryStart(version: number): boolean;
  failed(): void;
  /** The migration has exceeded the time limit, and may have caused an election. */
  overran(): void;
}

/** Runs user code so that heartbeats continue (group/shared/time-slices.ts). */
export interface UserCodeSlices {
  /** Calls `step` until it returns false, it overruns, or the slice is over. A step that has overrun may end by throwing. */
  run(limit: TimeLimit, step: (stopwatch: Stopwatch) => boolean): Overrun | null;
  /** How long a shard's backlog must pause after a slice that took this time. */
  pauseMs?(workedMs: number, lateMs: number): number;
}

export interface MachineLeader {
  /**
   * Milliseconds until the machine has work of its own, such as a timer or a migration. Infinity if none is expected. Call it only
   * when a batch could begin, with the same `isAhead`.
   */
  idleMs(isAhead?: boolean): number;
  /** Milliseconds until a batch should expire keys or a hold, by `LeaderContext.now`. Call it like `idleMs`. */
  sweepMs?(): number;
  /** The last entry of a leader that is closing, which logs the key clock. Null if there are no keys. Call it like `begin`. */
  closingEntry?(isAhead: boolean): Uint8Array | null;
  /** Whether a batch may start or continue now, although entries of this leader's earlier batches are not applied yet. */
  mayRunAhead(): boolean;
  /**
   * Starts a batch. Without `isAhead`, the whole log must be applied. With it, the batch builds on the previous one, all of which
   * must have been appended. Earlier entries may then be applied between its slices.
   *
   * If a migration is pending, the batch runs it. The node decides when that may happen (group/machine/succession.ts).
   */
  begin(isAhead?: boolean): Batch;
  /** For the simulator. The function tells whether the state that the next command would see differs from the one that was committed. */
  watchView?(): (() => boolean) | null;
  waitingFor(): readonly string[];
  /** Why this leader could not change the state's version, or null. It tries again only if entry format 4 becomes available. */
  versionFailure(): string | null;
  /** Why a timer or a migration has failed. No caller receives these errors. */
  failures?(): readonly string[];
  warnings(): readonly string[];
}

/** Consecutive entries, each computed from the state that the previous ones produce. None of them changes the state yet. */
export interface Batch {
  /** The machine's own entries, which come first. A null lets the node pause during long work. */
  readonly own: Iterable<Uint8Array | null>;
  /** What happens to waiting commands. `hold` keeps them waiting, because the state's version is changing. */
  readonly commands: "execute" | "hold";
  /** Whether commands can share an entry. Until the first state is logged, each gets its own, and `Slot.session` must be null. */
  readonly hasSlots: boolean;
  /** Runs a command, and adds its outcome to the entries. Without a command, the slot has only its session's request. */
  add(command: Command | null, slot: Slot): void;
  /** Returns the entries for what has been added since the last call. */
  take(): Entries;
  /** Runs one slice of steps that call `add`, under the time limit. */
  slice(step: () => boolean): void;
}

/** What a batch must know about a command's caller. */
export interface Slot {
  /** Identifies the member that has sent the command. */
  readonly origin: string;
  /** No two callers see the same index, so an entry has at most one such slot. */
  readonly revealsIndex: boolean;
  readonly session: SessionSlot | null;
}

/** A slot for a command without a session. */
export const PLAIN_SLOT: Slot = { origin: "", revealsIndex: false, session: null };

export interface Entries {
  readonly entries: readonly Uint8Array[];
  /** The number of commands in each entry. */
  readonly counts: readonly number[];
}
