/**
 * The effects that the core asks its driver to perform.
 *
 * The driver has one ordering rule: persist the batches in order, and call `persisted(ticket)` once a batch is durable. Until
 * then, the core holds back everything that depends on the batch.
 */

import type { RaftEvent } from "./event.js";
import type { Configuration } from "./membership/configuration.js";
import type { ChangeResponse, InstallSnapshot, Message, ProposeRequest, ProposeResponse, SnapshotContent } from "./message.js";
import type { Entry, HardState, Index, LogPosition, MemberId, Micros } from "./types.js";

/** One atomic write to the log. Batches must complete in ticket order. */
export interface PersistBatch {
  /** Increases by one with each batch. */
  readonly ticket: number;
  /**
   * The complete hard state, present in every batch. `hardStateChanged` is true if the term or vote differs from the previous
   * batch.
   */
  readonly hardState: HardState;
  readonly hardStateChanged: boolean;
  /**
   * Set when a snapshot was installed. Before appending `entries`, remove the entries up to this position, and all later ones too
   * unless `keepSuffix` is set.
   */
  readonly logStart: { readonly position: LogPosition; readonly keepSuffix: boolean } | null;
  /** Contiguous entries, possibly none. An entry at an existing index replaces that entry and removes all later ones. */
  readonly entries: readonly Entry[];
}

/** A message and its recipient. */
export interface Envelope {
  readonly to: MemberId;
  readonly message: Message;
}

/** A read that may be answered from any state at or after `index`. */
export interface ReadReady {
  readonly id: number;
  readonly index: Index;
}

/** The log position and configuration that a snapshot covers. */
export interface SnapshotMetadata {
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: LogPosition["term"];
  /** The configuration in effect at lastIncludedIndex, and the index of its entry (0 for the initial configuration). */
  readonly configuration: Configuration;
  readonly configurationIndex: Index;
}

/** Asks the driver to read a snapshot chunk. Respond with `snapshotChunkRead`. */
export interface SnapshotReadRequest {
  readonly to: MemberId;
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: LogPosition["term"];
  readonly offset: number;
  readonly maxBytes: number;
}

/** The result of a `SnapshotReadRequest`. */
export interface SnapshotPieceRead {
  readonly data: Uint8Array;
  /** True for the last chunk. */
  readonly done: boolean;
  /** The length and hash of the complete snapshot. */
  readonly content: SnapshotContent;
}

/**
 * Asks the driver to write a received snapshot chunk. Respond with `snapshotChunkWritten`, `snapshotInstalled` or
 * `snapshotRejected`.
 */
export type SnapshotWriteRequest = Omit<InstallSnapshot, "type" | "term">;

/** The effects that the driver must perform, in this order. */
export interface Output {
  /** The batch to persist, or null if there is none. */
  readonly persist: PersistBatch | null;
  readonly messages: readonly Envelope[];
  /** Entries that are committed and locally durable. Apply them in order, and then call `applied(index)`. */
  readonly committed: readonly Entry[];
  readonly readsReady: readonly ReadReady[];
  /** Reads that can no longer be confirmed because the term ended. They are safe to retry. */
  readonly readsFailed: readonly number[];
  /** With `defersProposals`, the commands that other members have forwarded. Call `respondToProposal` for each request. */
  readonly proposeRequests: readonly { readonly from: MemberId; readonly request: ProposeRequest }[];
  /** Responses to commands sent with `forward`. */
  readonly proposeResponses: readonly ProposeResponse[];
  /** Responses to changes sent with `forwardChange`. */
  readonly changeResponses: readonly ChangeResponse[];
  readonly snapshotReads: readonly SnapshotReadRequest[];
  readonly snapshotWrites: readonly SnapshotWriteRequest[];
  readonly events: readonly RaftEvent[];
  /** When to call `advance` next, or null. */
  readonly deadline: Micros | null;
}
