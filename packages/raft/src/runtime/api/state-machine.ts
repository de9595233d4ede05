/**
 * The interface of the replicated state machine (section 2 of the Raft paper). Every node applies the same commands in the same
 * order to its own instance, so `apply` must be deterministic: it must not use clocks, random numbers or any other outside input.
 */
import type { Index, Term } from "../../core/types.js";

/** A committed command. The state machine does not see no-op or configuration entries, so indexes can have gaps. */
export interface CommittedEntry {
  readonly index: Index;
  readonly term: Term;
  /** The command. Do not modify it: the bytes belong to the log and may still be sent to other members. */
  readonly data: Uint8Array;
}

/** An opaque record that a durable state machine stores on behalf of the node. A null `value` deletes the record. */
export interface KeptRecord {
  readonly key: string;
  readonly value: Uint8Array | null;
}

/**
 * The storage interface of an on-disk state machine (see docs/guides/state-machine-interface.md). At startup, the node resumes
 * from the last transaction and applies only the later entries, instead of rebuilding the state. To make that possible, the state
 * machine must store a few opaque records for the node in the same transactions as its own data.
 */
export interface DurableStorage {
  /**
   * Opens the storage and returns all records as of the last committed transaction, or none if the storage is new. Called once,
   * before any other method.
   */
  open(): Iterable<KeptRecord>;
  /**
   * Runs `body` once inside a transaction. `body` calls `apply`, or `restore` with the last chunk. The resulting changes and the
   * records that `body` returns must commit atomically, even in a crash, but need not be durable yet. Throws if the transaction
   * cannot be committed.
   */
  transaction(body: () => readonly KeptRecord[]): void;
  /**
   * Opens a transaction that stays open while the node does other work. It is required for `applyInSteps`: without it, the node
   * calls `apply` instead.
   *
   * The returned function atomically commits the changes together with the given records. Until then, the node calls no other
   * storage method except `close`. Closing or crashing must roll the transaction back.
   */
  beginTransaction?(): (records: readonly KeptRecord[]) => void;
  /**
   * Makes all earlier transactions durable, and then calls `done`, synchronously or later. The node keeps the corresponding log
   * entries until then.
   */
  sync(done: (error: Error | null) => void): void;
  /**
   * Starts restoring a snapshot, and discards any chunks left by an unfinished restore. The chunks that `restore` receives next
   * must be staged. The current state remains in effect, and may still change, until the last chunk arrives inside a transaction.
   */
  beginRestore(): void;
  /** Called when the node closes or fails. */
  close(): void;
  /**
   * Deletes the storage durably, and then calls `done`, synchronously or later. A host calls it when a group has moved away, or its
   * replica is rebuilt. It is the only method that is called on this instance. The call can be repeated, so the storage may be
   * missing or partly deleted. Without this method, the storage is kept, and a host that returns to the group resumes from it.
   */
  destroy?(done: (error: Error | null) => void): void;
}

/** One result per command, in order. `undefined` stands for an empty result. */
export type Results = readonly (Uint8Array | undefined)[];

/**
 * A replicated state machine. Unless it has `durable`, it lives in memory, and the node rebuilds it from snapshots and the log.
 */
export interface StateMachine {
  /** The storage of an on-disk state machine. */
  readonly durable?: DurableStorage;
  /**
   * An index up to which the log must not be replayed by other members, for example because older versions of the program would
   * misread it. The node promptly takes a snapshot that covers this index and compacts its log, so a member that is behind receives
   * the snapshot instead. The barrier is in effect once `status().firstLogIndex` exceeds it. Report it after `restore` too, because
   * the log on disk may still have those entries. Ignored for an on-disk state machine.
   */
  readonly logBarrier?: number;
  /**
   * Keeps the old state serving reads while a snapshot is restored, even if the heap is nearly full. Set it if dropping the state
   * would free little of the heap, for example because the data is in buffers.
   */
  readonly keepDuringRestore?: boolean;
  /**
   * Applies committed commands in order and returns one result for each: a `Uint8Array`, or `undefined` for an empty result. The
   * caller of `propose` on this node receives the array and may modify it, so return a copy of any bytes that the state retains.
   *
   * `apply` must be deterministic and synchronous, and must not throw. For an invalid command, return a result that describes the
   * error, because the command is already in the log and every member applies it. If `apply` throws or returns anything other
   * than an array of results, this member fails, and so does every other member when it reaches the same entry. No data is lost:
   * fix the program and restart each member, which then applies the entry again.
   */
  apply(entries: readonly CommittedEntry[]): Results;
  /**
   * A variant of `apply` for commands that take more than a few milliseconds. The node cannot send heartbeats while `apply` is
   * running, and a leader that is silent for an election timeout is replaced. This generator yields after every few milliseconds
   * of work, and returns the results at the end: `*applyInSteps(entries) { …; yield; …; return results; }`.
   *
   * Between steps, the node handles network traffic, but does not read the state machine or take a snapshot. If the node stops
   * partway through, it applies the entries again after the restart.
   */
  applyInSteps?(entries: readonly CommittedEntry[]): Iterator<unknown, Results, undefined>;
  /**
   * Captures the current state before it returns, and provides it as a sequence of chunks. The node reads one chunk per event
   * loop turn while `apply` continues to run. For a small state, use `return [bytes]`. If the node abandons the snapshot, it
   * calls the iterator's `return` method.
   *
   * Keep chunks at or below 1 MiB. If a chunk exceeds 16 MiB, the node cannot write the snapshot, so it emits a warning and its
   * log keeps growing.
   */
  snapshot(): Iterable<Uint8Array>;
  /**
   * Restores the state from the chunks that `snapshot` produced, one call per chunk and in the same order. `last` is true for the
   * final chunk. A snapshot without chunks is restored by one call with an empty chunk. Throws if the data is invalid.
   *
   * The node calls it on a new instance or, for an on-disk state machine, after `beginRestore`. If the snapshot turns out
   * to be invalid, the node discards a new instance before its last chunk.
   */
  restore(chunk: Uint8Array, last: boolean): void;
}
