/** The contents of the notes that runtimes exchange. payload.ts encodes them. */
import type { Index, MemberId, Micros, Term } from "../../core/types.js";

/** An initial member that this node has heard of, with its incarnation. */
export interface FounderRecord {
  readonly name: string;
  readonly incarnation: bigint;
}

/** @internal The message that initial members exchange on every new connection, and whenever their records change. */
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

/** A host asks the others for all their groups, or for the listed ones. `remaining` counts the reports in later notes. */
export type SurveyNote =
  | { readonly kind: "groupsRequest"; readonly requestId: number }
  | { readonly kind: "groupsQuery"; readonly requestId: number; readonly groups: readonly number[] }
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

/** The notes that only hosts exchange. */
export type HostNote =
  | SurveyNote
  /** The sender will never again serve a group that was removed at or before this index of the group list. */
  | { readonly kind: "removedThrough"; readonly index: Index };
