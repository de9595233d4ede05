/**
 * The notes that groups and processes exchange, with their numbers and layouts. host-notes.ts and routed-notes.ts have the
 * others.
 */

import { DecodeError } from "../../core/bytes.js";
import type { Configuration } from "../../core/membership/configuration.js";
import { decodeConfiguration, encodeConfiguration, MAX_MEMBERS } from "../../core/membership/configuration-codec.js";
import type { Index, LogPosition, MemberId, Term } from "../../core/types.js";
import { type CodeVersion, MAX_PATH_BYTES, type PathRecord } from "../api/executor.js";
import { flag, listOf, type NotesIn, note, struct, text, u8, u32, u32List, u64 } from "./fields.js";
import { founders } from "./handshake.js";
import { MAX_MEMBER_ID_BYTES } from "./messages.js";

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

/** What a former member keeps of a group: a leader's committed configuration that excludes it, and the end of that leader's log. */
export interface Tombstone {
  readonly configuration: Configuration;
  readonly last: LogPosition;
}

/** Group files store it too. */
export const TOMBSTONE = struct<Tombstone>({
  configuration: {
    write: (writer, value) => writer.blob(encodeConfiguration(value)),
    read(reader) {
      const value = decodeConfiguration(reader.blob());
      if (value === null) throw new DecodeError("has a tombstone without members");
      return value;
    },
  },
  last: struct({ index: u64, term: u64 }),
});

/**
 * The first note for each group on a new connection, which reports where the sender's durable log ends. It is repeated when the
 * priority changes.
 */
export interface PeerLog {
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** True if part of the log is lost, which withdraws all acknowledgements above `lastIndex`. */
  readonly recovering: boolean;
  /** The sender's priority as a leader; 0 to 100. */
  readonly priority: number;
  /**
   * True if the sender knows of a committed configuration that listed it. Such a node is not readmitted if its name is added
   * again.
   */
  readonly wasMember: boolean;
}

export const MAX_FAILURE_CHARACTERS = 2000;
/**
 * A leader ignores further mismatches. It records only the first one between two members, so few clusters can reach this limit.
 */
export const MAX_MISMATCHES = 8;
/** A run of checksums never spans two blocks of entries. */
const MAX_RUN_CHECKSUMS = 256;

const address = text(256);
const mismatch = struct<Mismatch>({
  index: u64,
  reports: listOf(struct({ member: text(MAX_MEMBER_ID_BYTES), checksum: u32 }), MAX_MEMBERS, "members"),
});

/** Notes that concern one group. */
export const GROUP_NOTES = {
  peerLog: note(64, {
    peerLog: struct<PeerLog>({ lastIndex: u64, lastTerm: u64, recovering: flag, priority: u8, wasMember: flag }),
  }),
  /** Tells a connected peer that the committed configuration at this index excludes it. */
  notAMember: note(66, { configurationIndex: u64 }),
  /** Gives the leader a CRC-32C of 256 applied entries (1 to 256, and so on), over each one's term u64, type u8 and data. */
  appliedBlock: note(68, { block: struct<AppliedBlock>({ through: u64, checksum: u32 }) }),
  /** The sender's process does not host this group, or no longer does. */
  noSuchGroup: note(70, {}),
  /** Announces that a member's address differs from the one in the log. The member sends it first, and its peers relay it. */
  moved: note(71, { moved: struct<Moved>({ id: text(MAX_MEMBER_ID_BYTES), address }) }),
  /**
   * The version of the sender's `defineMachine` definition. Sent to the leader in each term, and at most once per election
   * timeout.
   */
  codeVersion: note(72, { code: struct<CodeVersion>({ version: u32, allowed: u32 }) }),
  /** Gives the leader checksums whose two lowest bits name their source: 1 the result, 2 the state machine. 0 is not compared. */
  results: note(73, { run: struct<ResultRun>({ first: u64, checksums: u32List(MAX_RUN_CHECKSUMS) }) }),
  /**
   * The commands whose results differ. The leader sends it when it is elected, on a new connection, and when the list changes.
   */
  mismatches: note(74, { term: u64, mismatches: listOf(mismatch, MAX_MISMATCHES, "mismatches") }),
  /** The microseconds that a versioned leader takes to run a command (group/admission/cost.ts). */
  runCost: note(77, { mean: u64, proven: u64 }),
  /** The sender's replica is about to stop or has unfit code, and must not be given the leadership. */
  replicaClosing: note(84, {}),
  /** The leader sends it to every member, and again in response to `codeVersion`. */
  migrationFailed: note(85, { failure: struct<MigrationFailure>({ version: u32, message: text(4 * MAX_FAILURE_CHARACTERS) }) }),
  /** Precedes a forwarded membership change that has `force` (group/membership/sole-initial-member.ts). */
  forceChange: note(87, { requestId: u64 }),
  /** Refuses a forwarded change that adds a voter, because the leader would bootstrap again if it lost its disk. */
  joinRequired: note(88, { requestId: u64 }),
  /** The key paths of the sender's `initial` and `heldInitial` that its state has yet to record. It precedes `codeVersion`. */
  keyPaths: note(89, {
    records: listOf(struct<PathRecord>({ version: u32, paths: text(MAX_PATH_BYTES) }), 2, "sets of key paths"),
  }),
};

/** Notes between processes, which apply to all their groups. They are sent as group 0. */
export const PROCESS_NOTES = {
  founding: note(65, { notice: struct<FoundingNotice>({ founded: flag, records: founders }) }),
  /** The sender's address. It is sent first on a connection, so that a process that does not list the sender can respond. */
  address: note(67, { address }),
  /** A liveness message without timestamps, which also tests a silent connection. */
  alive: note(69, {}),
  /**
   * A liveness message that also shows how far its sender lags behind. Each time is only compared with the clock that it came
   * from. The sender has reacted to everything that preceded the recipient's echo whose `sentAt` is `handledThrough`.
   */
  echo: note(81, { sentAt: u64, handledThrough: u64 }),
};

export type GroupNote = NotesIn<typeof GROUP_NOTES>;
export type ProcessNote = NotesIn<typeof PROCESS_NOTES>;
export type DivergenceNote = Extract<GroupNote, { readonly kind: "results" | "mismatches" }>;
export type Echo = Extract<ProcessNote, { readonly kind: "echo" }>;
