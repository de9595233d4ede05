/**
 * What the nodes of a cluster did, as records in one order. This is the input of the reference model, and of any other tool that
 * checks a run (docs/reference/trace-format.md has the text format).
 *
 * The order is that of an observer who sees everything: a message is sent before it is received. A core handles a `receive`, but
 * its effects are known only when the output is taken, at the end of the turn. Then the records of the turn follow in this order:
 * events, batch, messages, applied entries. So several `receive` records may come before the events that they caused, and a
 * message may be sent when its sender is already in a later term.
 *
 * Raft does not look at the content of data, only at whether it is the same. So records have digests instead of data.
 */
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
  RaftEvent,
  RaftEventType,
  SnapshotMetadata,
  Term,
} from "../../core/index.js";

/** The members that count, and in which quorum. */
export type TraceConfiguration = Pick<Configuration, "voters" | "votersOutgoing" | "learners">;

export interface TraceEntry {
  readonly index: Index;
  readonly term: Term;
  readonly type: EntryType;
  /** Stands for the entry's data. Different data have different digests, except by a very rare accident. */
  readonly digest: number;
  /** Only in a configuration entry. */
  readonly configuration?: TraceConfiguration;
  /** Only in a session's entry: for how many microseconds its leader had led. */
  readonly stamp?: number;
}

/** The messages of core/message.ts, with entries and commands as digests and without the bytes of snapshots. */
export type TraceMessage =
  | Exclude<Message, AppendEntries | HeartbeatResponse | InstallSnapshot | ProposeRequest | ChangeRequest | EntryStatusResponse>
  | (Omit<HeartbeatResponse, "grantsLease"> & { readonly promised: boolean })
  | (Omit<AppendEntries, "entries"> & { readonly entries: readonly TraceEntry[] })
  | (Omit<InstallSnapshot, "data"> & { readonly length: number })
  | (Omit<EntryStatusResponse, "entry"> & { readonly entry: TraceEntry | null })
  | (Omit<ProposeRequest, "commands" | "entryType"> & { readonly commands: readonly number[] })
  /** The change shows in the configuration that the leader appends. */
  | Omit<ChangeRequest, "change">;

export type MessageOf<Type extends TraceMessage["type"]> = Extract<TraceMessage, { readonly type: Type }>;

export type TraceSnapshot = Omit<SnapshotMetadata, "configuration"> & { readonly configuration: TraceConfiguration };

/** A node's process starts, with what its disk gave back. A new member has nothing. */
export interface StartRecord extends HardState {
  readonly type: "start";
  readonly node: MemberId;
  readonly snapshot: TraceSnapshot;
  readonly logStart: LogPosition;
  readonly entries: readonly TraceEntry[];
}

/** A node's process ends, by a crash, a kill or a close. What was not durable is gone. */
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

/** A complete snapshot is durable on the node's disk, and its core knows. The node took it itself or received it. */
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

/** The events of core/event.ts that a trace contains. The others explain, and change nothing. */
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
export type TracedEvent<Type extends TracedEventType = TracedEventType> = Extract<RaftEvent, { readonly type: Type }>;
export type EventRecord = TracedEvent & { readonly node: MemberId };

/** One record of a trace (docs/reference/trace-format.md). */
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
