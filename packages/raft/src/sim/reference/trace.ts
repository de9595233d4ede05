/**
 * The records of a trace: everything that the nodes of a cluster did, in one total order. A trace is the input of the reference
 * model, and of any other tool that checks a run (docs/guides/simulator.md has the text format).
 *
 * A message is always sent before it is received. The effects of a `receive` are recorded only at the end of the turn, in this
 * order: events, batch, messages, applied entries. Several `receive` records may therefore precede the events that they caused,
 * and a message may be sent when its sender is already in a later term.
 *
 * Raft never inspects an entry's data, so records carry digests instead.
 */

import type { RaftEventType } from "../../core/event.js";
import type {
  AppendEntries,
  ChangeRequest,
  Configuration,
  EntryStatusResponse,
  EntryType,
  HardState,
  HeartbeatResponse,
  Index,
  InstallSnapshot,
  LogPosition,
  MemberId,
  Message,
  ProposeRequest,
  ProposeResponse,
  RaftEvent,
  SnapshotMetadata,
  Term,
} from "../../core/index.js";

/** The voters and learners of a configuration. */
export type TraceConfiguration = Pick<Configuration, "voters" | "votersOutgoing" | "learners">;

/** A log entry in a trace. */
export interface TraceEntry {
  readonly index: Index;
  readonly term: Term;
  readonly type: EntryType;
  /** A digest of the entry's data. Collisions are extremely unlikely. */
  readonly digest: number;
  /** Only in a configuration entry. */
  readonly configuration?: TraceConfiguration;
  /** Only in a session entry: the number of microseconds that its leader had been in office. */
  readonly stamp?: number;
}

/** The messages of core/message.ts, with entries and commands as digests and without the bytes of snapshots. */
export type TraceMessage =
  | Exclude<
      Message,
      AppendEntries | HeartbeatResponse | InstallSnapshot | ProposeRequest | ProposeResponse | ChangeRequest | EntryStatusResponse
    >
  | (Omit<HeartbeatResponse, "grantsLease"> & { readonly promised: boolean })
  | (Omit<AppendEntries, "entries"> & { readonly entries: readonly TraceEntry[] })
  | (Omit<InstallSnapshot, "data"> & { readonly length: number })
  | (Omit<EntryStatusResponse, "entry"> & { readonly entry: TraceEntry | null })
  | (Omit<ProposeRequest, "apart" | "commands" | "entryType"> & { readonly commands: readonly number[] })
  | Omit<ProposeResponse, "counts">
  /** The requested change appears in the configuration that the leader appends. */
  | Omit<ChangeRequest, "change">;

export type MessageOf<Type extends TraceMessage["type"]> = Extract<TraceMessage, { readonly type: Type }>;

/** A snapshot's metadata in a trace. */
export type TraceSnapshot = Omit<SnapshotMetadata, "configuration"> & { readonly configuration: TraceConfiguration };

/** A node's process starts with the state on its disk, which is empty for a new member. */
export interface StartRecord extends HardState {
  readonly type: "start";
  readonly node: MemberId;
  readonly snapshot: TraceSnapshot;
  readonly logStart: LogPosition;
  readonly entries: readonly TraceEntry[];
  /** Set if the server once deleted its log as a former member: the end of the log of the leader that allowed it. */
  readonly tombstone?: LogPosition;
}

/** A node's process crashes, is killed or is closed. State that was not durable is lost. */
export interface StopRecord {
  readonly type: "stop";
  readonly node: MemberId;
  /** The disk is lost too, and this member will never come back. */
  readonly forGood?: boolean;
}

/** A message is handed to the transport. It may be lost. */
export interface SendRecord {
  readonly type: "send";
  readonly node: MemberId;
  readonly to: MemberId;
  readonly message: TraceMessage;
}

/** A message is handed to the core. */
export interface ReceiveRecord {
  readonly type: "receive";
  readonly node: MemberId;
  readonly from: MemberId;
  readonly message: TraceMessage;
}

/** A batch is handed to the disk: the node's persistent state at this moment, except for what earlier batches hold. */
export interface PersistRecord extends HardState {
  readonly type: "persist";
  readonly node: MemberId;
  readonly ticket: number;
  /** The log starts again after this position. */
  readonly logStart: (LogPosition & { readonly keepSuffix: boolean }) | null;
  readonly entries: readonly TraceEntry[];
}

/** The batch with this ticket, and all before it, are durable. */
export interface PersistedRecord {
  readonly type: "persisted";
  readonly node: MemberId;
  readonly ticket: number;
}

/** The core is notified that a snapshot, taken locally or received, is complete and durable. */
export interface SnapshotRecord extends TraceSnapshot {
  readonly type: "snapshot";
  readonly node: MemberId;
  readonly received: boolean;
}

/** The node accepts a request for a linearizable read. */
export interface ReadRecord {
  readonly type: "read";
  readonly node: MemberId;
  readonly id: number;
}

/** The state machine gets an entry. Records for no-ops and configurations may be missing. */
export interface ApplyRecord {
  readonly type: "apply";
  readonly node: MemberId;
  readonly entry: TraceEntry;
}

/** The events from core/event.ts that appear in a trace. The other events are informational, and change no state. */
export const TRACED_EVENTS = [
  "roleChanged",
  "termChanged",
  "voteCast",
  "entriesAppended",
  "entriesRestored",
  "logTruncated",
  "entriesDurable",
  "commitAdvanced",
  "configurationChanged",
  "readConfirmed",
  "snapshotInstalled",
  "logCompacted",
  "recovered",
  "invariantViolated",
] as const satisfies readonly RaftEventType[];

export type TracedEventType = (typeof TRACED_EVENTS)[number];
/** The events of the core that a trace records. */
export type TracedEvent<Type extends TracedEventType = TracedEventType> = Extract<RaftEvent, { readonly type: Type }>;
/** A member's core reported an event. */
export type EventRecord = TracedEvent & { readonly node: MemberId };

/** The name of the node whose state machine failed a check, and the index of the last entry that it had applied. */
export interface Culprit {
  readonly node: string;
  readonly index: Index;
}

/** One record of a trace (docs/guides/simulator.md). */
export type TraceRecord =
  | StartRecord
  | StopRecord
  | SendRecord
  | ReceiveRecord
  | PersistRecord
  | PersistedRecord
  | SnapshotRecord
  | ReadRecord
  | ApplyRecord
  | EventRecord;
