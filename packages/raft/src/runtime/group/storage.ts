/** A group's view of the data directory, which process/data-directory.ts opens. */
import type { SnapshotMetadata } from "../../core/output.js";
import type { Index } from "../../core/types.js";
import type { GroupLog, GroupLogHandler, RecoveredGroup } from "../log/group-log.js";
import type { LogCounters } from "../log/log-writer.js";
import type { FounderRecord, Tombstone } from "../wire/notes.js";
import type { Checkpoint, CheckpointOwner } from "./machine/durable-machine.js";
import type { EarlyRestore } from "./snapshots/snapshot-file.js";
import type { SnapshotStore } from "./snapshots/snapshot-store.js";

/** The callbacks that a group provides while its data directory is being opened. */
export interface StoredGroup {
  readonly number: number;
  /** Set if this host once deleted the group's data as a former member. */
  readonly tombstone?: Tombstone | null;
  /** Receives a large snapshot while it is verified, before `openMachine` is called. */
  readonly earlyRestore?: EarlyRestore;
  /**
   * Opens an on-disk state machine whose storage belongs to this directory. Returns null if it is empty, or if the state machine
   * is in memory.
   */
  readonly openMachine?: (owner: CheckpointOwner) => Checkpoint | null;
  /** Syncs an on-disk state machine. After a kill, its data may exist only in the page cache. */
  readonly syncMachine?: (done: (error: Error | null) => void) => void;
  /**
   * Called before any change if part of the log is lost. Returns null if peers can repair the node, or else the reason and the
   * remedy.
   */
  readonly beyondRepair?: (found: LostLog) => { readonly why: string; readonly remedy: string } | null;
}

/** What is left of a group whose log has lost entries. */
export interface LostLog {
  readonly recovered: RecoveredGroup;
  readonly snapshot: SnapshotMetadata | null;
  readonly founders: readonly FounderRecord[];
  readonly incarnation: bigint;
}

/** One group's storage within a data directory. */
export interface NodeStorage {
  /** The storage's location, for error messages. */
  readonly location: string;
  readonly incarnation: bigint;
  /** The durable count of this directory's startups. */
  readonly boot: number;
  /** Exceeds the request IDs that the group has used since that startup, if it has been closed. Otherwise 0. */
  readonly nextRequestId: number;
  /** True if the directory was created to join a cluster. The node is then never an initial member, whatever the options say. */
  readonly joined: boolean;
  /**
   * For a node that joined, the index of a committed configuration that listed it. This outlives log compaction. Null if none is
   * known.
   */
  readonly takenInAt: Index | null;
  /** The other initial members, with the incarnations first seen for them. */
  readonly founders: readonly FounderRecord[];
  /** The newest intact snapshot. */
  readonly snapshot: SnapshotMetadata | null;
  /** The state that an on-disk state machine holds. */
  readonly checkpoint: Checkpoint | null;
  /**
   * Returns the log as recovered at startup. It can be called only once, because keeping a reference would retain compacted
   * entries.
   */
  takeRecovered(): RecoveredGroup;
  readonly files: SnapshotStore;
  /** What startup found, and has already dealt with. */
  readonly warnings: readonly string[];
  openLog(handler: GroupLogHandler): GroupLog;
  /** Durably records that the committed configuration at this index lists this node. */
  recordTakenIn(index: Index, done: (error: Error | null) => void): void;
  /** After a disk rollback, durably advances the boot counter past any value that a forgotten startup can have used. */
  skipForgottenBoots(done: (error: Error | null, boot: number) => void): void;
  /** Durably records an initial member. Calls must not overlap. */
  recordFounder(name: string, incarnation: bigint, done: (error: Error | null) => void): void;
  counters(): LogCounters;
  /** Closes the files and unlocks the directory, if this node is its only user. */
  close(done: () => void): void;
}
