/** The contents of the notes that runtimes exchange. payload.ts encodes them. */
import type { Configuration } from "../../core/membership/configuration.js";
import type { Index, LogPosition, MemberId, Micros, Term } from "../../core/types.js";

/** An initial member that this node has heard of, with its incarnation. */
export interface FounderRecord {
  readonly name: string;
  readonly incarnation: bigint;
}

/** The message that initial members exchange on every new connection, and whenever their records change. */
export interface FoundingNotice {
  /** Sorted by name; complete when it has all initial members. */
  readonly records: readonly FounderRecord[];
  /** True once the sender has seen all initial members agree, and has started participating. */
  readonly founded: boolean;
}

export interface AppliedBlock {
  /** The block's last index. */
  readonly through: Index;
  readonly checksum: number;
}

export interface Moved {
  readonly id: MemberId;
  readonly address: string;
}

/** Why the leader could not migrate the state to `version`. */
export interface MigrationFailure {
  readonly version: number;
  readonly message: string;
}

/** The checksums of consecutive entries within one block. */
export interface ResultRun {
  readonly first: Index;
  readonly checksums: readonly number[];
}

/** A command whose results differ, with the checksum of each member that has reported one. */
export interface Mismatch {
  readonly index: Index;
  readonly reports: readonly { readonly member: MemberId; readonly checksum: number }[];
}

export type DivergenceNote =
  | { readonly kind: "results"; readonly run: ResultRun }
  | { readonly kind: "mismatches"; readonly term: Term; readonly mismatches: readonly Mismatch[] };

/** A group's voters, according to one host's log. */
export interface GroupReport {
  readonly group: number;
  /** False if the group has stopped on that host. */
  readonly isRunning: boolean;
  /** The end of that log, which shows whose configuration is the latest. */
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly voters: readonly MemberId[];
  readonly votersOutgoing: readonly MemberId[];
}

/** Promises that a host never runs a group again (host/list/removal-verdict.ts). */
export interface StopReport {
  readonly group: number;
  /** Null if the host knows nothing of the group's log. */
  readonly log: GroupReport | null;
  /** False if the host may have acknowledged entries that `log` does not cover, as when its log is damaged or was never loaded. */
  readonly isComplete: boolean;
  /** The leader that may still hold a lease on the host's promise: "" if that could be any, and null if there is none. */
  readonly promisedTo: MemberId | null;
}

/** A host asks the others for all their groups, or for the listed ones. `remaining` counts the reports in later notes. */
export type SurveyNote =
  | { readonly kind: "groupsRequest"; readonly requestId: number }
  | { readonly kind: "groupsQuery"; readonly requestId: number; readonly groups: readonly number[] }
  /**
   * Asks for the groups that the recipient leads, with all their members in place of the voters. It reports only leaders that were
   * confirmed after it had applied this index of the list.
   */
  | { readonly kind: "leadersQuery"; readonly requestId: number; readonly revision: Index }
  /** Precedes a response. */
  | { readonly kind: "replicaCount"; readonly count: number }
  | {
      readonly kind: "groupsResponse";
      readonly requestId: number;
      readonly remaining: number;
      readonly reports: readonly GroupReport[];
    };

/** A liveness message that also shows how far its sender lags behind. Each time is only compared with the clock that it came from. */
export interface Echo {
  readonly kind: "echo";
  readonly sentAt: Micros;
  /** The sender has reacted to everything that preceded the recipient's echo with this `sentAt`. */
  readonly handledThrough: Micros;
}

/** The groups that one host leads, and that still have to move. */
export interface Backlog {
  readonly groups: number;
  /** How many of them cannot move, and a sample of those. */
  readonly stuck: number;
  readonly stuckGroups: readonly { readonly name: string; readonly reason: string }[];
}

/** A host's announcement (host/placement/announcements.ts). */
export interface PlacementNote {
  readonly kind: "placement";
  /** The note applies only to the process that sent it. */
  readonly boot: number;
  /** The sender's option: 0 and "" if it is not set. */
  readonly replicas: number;
  readonly zone: string;
  /** Always true. Release 0.14.0 places nothing on a host that sends false. */
  readonly isMarked: boolean;
  /** The revision of the placement for which the backlogs are complete, or 0. */
  readonly revision: Index;
  readonly replicaCount: number;
  readonly leaders: number;
  readonly backlog: Backlog;
  /** For each retiring host, the part of the backlog that lists it. */
  readonly retiring: readonly { readonly id: MemberId; readonly backlog: Backlog }[];
}

/** Asks a host that is about to be removed to report not ready, or responds that it no longer gets calls. */
export type FarewellNote = { readonly kind: "leave" } | { readonly kind: "idle" };

/** What a former member keeps of a group: a leader's committed configuration that excludes it, and the end of that leader's log. */
export interface Tombstone {
  readonly configuration: Configuration;
  readonly last: LogPosition;
}

/** A host asks the leaders of these groups whether it may delete its data (host/lifecycle/exclusions.ts). Only a yes is sent. */
export type ExclusionNote =
  | { readonly kind: "exclusionQuery"; readonly requestId: number; readonly groups: readonly number[] }
  | { readonly kind: "excluded"; readonly requestId: number; readonly subject: number; readonly tombstone: Tombstone };

export const REBUILD_STEPS = ["check", "remove", "addVoter", "addLearner"] as const;
export type RebuildStep = (typeof REBUILD_STEPS)[number];

/** Asks a group's leader, and the host `member`, for one step of rebuilding that host's replica (host/rebuilding). */
export interface RebuildQuery {
  readonly kind: "rebuildQuery";
  readonly requestId: number;
  readonly subject: number;
  readonly member: MemberId;
  readonly step: RebuildStep;
}

/** A step that is `busy` will end by itself. One that is `blocked` may, and one that is `refused` will not. */
export const REBUILD_STATES = ["done", "busy", "blocked", "refused"] as const;

export interface RebuildStatus {
  readonly is: (typeof REBUILD_STATES)[number];
  /** Why the step is not done. */
  readonly reason: string;
  /** Only in the leader's response to a check. */
  readonly isLearner: boolean;
}

export interface RebuildResponse {
  readonly kind: "rebuildResponse";
  readonly requestId: number;
  readonly party: "leader" | "replica";
  readonly status: RebuildStatus;
}

export type RebuildNote = RebuildQuery | RebuildResponse;

export const FINDING_KINDS = ["member", "replica", "file", "database", "session"] as const;

/** A place that a member could not purge (`OutOfReach`). */
export interface PurgeFinding {
  readonly kind: (typeof FINDING_KINDS)[number];
  readonly message: string;
}

/** Asks a member to purge its directory (process/purge/purge-calls.ts). `findings` is null until it has finished. */
export type PurgeNote =
  | { readonly kind: "purgeRequest"; readonly requestId: number }
  | { readonly kind: "purgeResponse"; readonly requestId: number; readonly findings: readonly PurgeFinding[] | null };

/** What a transfer does with its group (host/backups/jobs.ts). */
export const TRANSFER_JOBS = ["backup", "localBackup", "fill", "fillAndLoad", "serve"] as const;
export type TransferJob = (typeof TRANSFER_JOBS)[number];

/** One step of a transfer (host/backups/transfers.ts). Its chunks are numbered from 1, and a ping repeats the latest number. */
export interface TransferRequest {
  readonly kind: "transferRequest";
  readonly requestId: number;
  readonly sequence: number;
  readonly job: TransferJob;
  readonly subject: number;
  readonly step: "chunk" | "ping" | "cancel";
  readonly data: Uint8Array;
}

export interface TransferReply {
  readonly kind: "transferReply";
  readonly requestId: number;
  readonly sequence: number;
  /** `busy` only responds to a ping. With `failed`, the data is the reason. */
  readonly status: "more" | "done" | "busy" | "failed";
  readonly data: Uint8Array;
}

export type TransferNote = TransferRequest | TransferReply;

/** The notes that only hosts exchange. */
export type HostNote =
  | SurveyNote
  | PlacementNote
  | { readonly kind: "groupsStopped"; readonly reports: readonly StopReport[] }
  | FarewellNote
  | ExclusionNote
  | RebuildNote
  | TransferNote
  /** The sender's directory is marked. Only release 0.14.0 acts on it (host/mark-notices.ts). */
  | { readonly kind: "marked" }
  /** The sender will never again serve a group that was removed at or before this index of the group list. */
  | { readonly kind: "removedThrough"; readonly index: Index };
