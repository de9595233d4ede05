/**
 * The encoders and decoders of the core's messages (docs/internals/wire-format.md). Every message starts with the term.
 *
 * Most are declared as lists of fields. Those on the commit path are written by hand, which is faster.
 */
import { type ByteReader, ByteWriter, DecodeError } from "../../core/bytes.js";
import type { MemberRecord } from "../../core/membership/configuration.js";
import type { MembershipChange } from "../../core/membership/membership-change.js";
import type { Message, MessageType, SnapshotContent } from "../../core/message.js";
import type { Entry, EntryType, ProposedType } from "../../core/types.js";
import { hexadecimal } from "../cluster-id.js";
import { HASH_BYTES } from "../hash128.js";
import { checksumOfAppend, ENTRY_HEADER_BYTES } from "./append-checksums.js";
import {
  blob,
  byNumber,
  constant,
  type Field,
  flag,
  listOf,
  notEmpty,
  oneOf,
  optionalU64,
  struct,
  text,
  u32,
  u64,
} from "./fields.js";
import { rememberChecksum, SHARED_BYTES } from "./frame.js";

const MAX_ITEMS = 1_000_000;
/** A name of 64 bytes, `#` and sixteen digits. */
export const MAX_MEMBER_ID_BYTES = 64 + 17;

const entryType = oneOf<EntryType>(["noop", "command", "configuration", "session"]);

const snapshotContent: Field<SnapshotContent | null> = {
  write(writer, content) {
    writer.u8(content === null ? 0 : 1);
    if (content === null) return;
    writer.u64(content.length);
    for (let at = 0; at < 2 * HASH_BYTES; at += 2) writer.u8(Number.parseInt(content.hash.slice(at, at + 2), 16));
  },
  read: (reader) => (reader.flag() ? { length: reader.u64(), hash: hexadecimal(reader.raw(HASH_BYTES)) } : null),
};

const memberOrAny: Field<string | null> = {
  // No member has an empty name.
  write: (writer, id) => writer.text(id ?? ""),
  read: (reader) => text(MAX_MEMBER_ID_BYTES).read(reader) || null,
};

/** The maximum number of members in a configuration. */
const MAX_LISTED = 64;

const id = notEmpty(MAX_MEMBER_ID_BYTES);
const name = notEmpty(64);
const address = notEmpty(256);
const ids = listOf(id, MAX_LISTED, "members");
const records = listOf<MemberRecord>(struct({ id, name, address }), MAX_LISTED, "members");

type ChangeOf<Kind> = Extract<MembershipChange, { readonly kind: Kind }>;

/** Numbers are never reassigned. */
const CHANGE_NUMBERS = { members: 0, cancel: 1, identify: 2, readdress: 3, leases: 4 };
const CHANGE_KINDS = byNumber(CHANGE_NUMBERS);

const CHANGES: { readonly [Kind in MembershipChange["kind"]]: Field<ChangeOf<Kind>> } = {
  members: struct({
    kind: constant("members"),
    add: records,
    addLearners: records,
    promote: ids,
    demote: ids,
    remove: ids,
  }),
  cancel: struct({ kind: constant("cancel") }),
  identify: struct({ kind: constant("identify"), from: id, to: id, name }),
  readdress: struct({ kind: constant("readdress"), id, address }),
  leases: struct({ kind: constant("leases"), on: flag }),
};

const membershipChange: Field<MembershipChange> = {
  write(writer, change) {
    writer.u8(CHANGE_NUMBERS[change.kind]);
    (CHANGES[change.kind] as Field<MembershipChange>).write(writer, change);
  },
  read(reader) {
    const kind = CHANGE_KINDS.get(reader.u8());
    if (kind === undefined) throw new DecodeError("requests an unknown type of change");
    return CHANGES[kind].read(reader);
  },
};

type MessageOf<Type> = Extract<Message, { readonly type: Type }>;

/** Declares a message by its fields after the term. */
function message<Type extends MessageType>(
  type: Type,
  fields: { readonly [Name in Exclude<keyof MessageOf<Type>, "type" | "term">]: Field<MessageOf<Type>[Name]> },
): Field<MessageOf<Type>> {
  return struct<MessageOf<Type>>({ type: constant(type), term: u64, ...fields } as never);
}

/** Numbers are never reassigned. Kinds from 64 up belong to the runtime (payload.ts). */
const MESSAGE_NUMBERS = {
  RequestPreVote: 1,
  RequestPreVoteResponse: 2,
  RequestVote: 3,
  RequestVoteResponse: 4,
  AppendEntries: 5,
  AppendEntriesResponse: 6,
  Heartbeat: 7,
  HeartbeatResponse: 8,
  InstallSnapshot: 9,
  InstallSnapshotResponse: 10,
  ReadIndexRequest: 11,
  ReadIndexResponse: 12,
  ProposeRequest: 13,
  ProposeResponse: 14,
  TimeoutNow: 15,
  ChangeRequest: 16,
  ChangeResponse: 17,
  EntryStatusRequest: 18,
  EntryStatusResponse: 19,
  TransferRequest: 20,
  TransferResponse: 21,
  ProposeSessionRequest: 22,
  Quiesce: 23,
  ProposeSlotsRequest: 24,
  ProposeSlotsResponse: 25,
};
const MESSAGE_KINDS = byNumber(MESSAGE_NUMBERS);

const PLACEMENT = {
  requestId: u64,
  firstIndex: u64,
  entryTerm: u64,
  refusal: oneOf([null, "notLeader", "overloaded", "tooLarge", "transferring"]),
};
const POSITIONS = listOf(u32, MAX_ITEMS, "commands");
const PROPOSED_TYPE = oneOf(["command", "session"]);

const MESSAGES: { readonly [Type in MessageType]: Field<MessageOf<Type>> } & {
  readonly ProposeSessionRequest: Field<MessageOf<"ProposeRequest">>;
  readonly ProposeSlotsRequest: Field<MessageOf<"ProposeRequest">>;
  readonly ProposeSlotsResponse: Field<MessageOf<"ProposeResponse">>;
} = {
  RequestPreVote: message("RequestPreVote", { proposedTerm: u64, lastLogIndex: u64, lastLogTerm: u64 }),
  RequestPreVoteResponse: message("RequestPreVoteResponse", { proposedTerm: u64, voteGranted: flag }),
  RequestVote: message("RequestVote", { lastLogIndex: u64, lastLogTerm: u64, leadershipTransfer: flag }),
  RequestVoteResponse: message("RequestVoteResponse", { voteGranted: flag }),
  AppendEntries: {
    write(writer, message) {
      writer.u64(message.term);
      writer.u64(message.prevLogIndex);
      writer.u64(message.prevLogTerm);
      writer.u64(message.leaderCommit);
      writer.u8(message.leases ? 1 : 0);
      // Entry indexes are omitted, because they follow consecutively from `prevLogIndex`.
      writer.u32(message.entries.length);
      for (const entry of message.entries) {
        writer.u64(entry.term);
        entryType.write(writer, entry.type);
        writer.blob(entry.data);
      }
    },
    read(reader) {
      const term = reader.u64();
      const prevLogIndex = reader.u64();
      const prevLogTerm = reader.u64();
      const leaderCommit = reader.u64();
      const leases = reader.flag();
      const count = reader.count(ENTRY_HEADER_BYTES, MAX_ITEMS);
      if (prevLogIndex + count > Number.MAX_SAFE_INTEGER) throw new DecodeError("contains indexes above 2^53");
      const entries: Entry[] = [];
      for (let offset = 1; offset <= count; offset += 1) {
        const entryTerm = reader.u64();
        const type = entryType.read(reader);
        entries.push({ index: prevLogIndex + offset, term: entryTerm, type, data: reader.blob(), checksum: undefined });
      }
      return { type: "AppendEntries", term, prevLogIndex, prevLogTerm, entries, leaderCommit, leases };
    },
  },
  AppendEntriesResponse: {
    write(writer, message) {
      writer.u64(message.term);
      writer.u8(message.success ? 1 : 0);
      writer.u64(message.prevLogIndex);
      writer.u64(message.matchIndex);
      writer.u64(message.hintIndex);
      writer.u64(message.hintTerm);
    },
    read: (reader) => ({
      type: "AppendEntriesResponse",
      term: reader.u64(),
      success: reader.flag(),
      prevLogIndex: reader.u64(),
      matchIndex: reader.u64(),
      hintIndex: reader.u64(),
      hintTerm: reader.u64(),
    }),
  },
  Heartbeat: message("Heartbeat", { leaderCommit: u64, readRound: u64, leases: flag }),
  // `grantsLease` is not encoded, because every response to a leader that uses leases grants one.
  HeartbeatResponse: message("HeartbeatResponse", { readRound: u64, grantsLease: constant(true) }),
  InstallSnapshot: message("InstallSnapshot", {
    lastIncludedIndex: u64,
    lastIncludedTerm: u64,
    content: snapshotContent,
    offset: u64,
    done: flag,
    data: blob,
  }),
  InstallSnapshotResponse: message("InstallSnapshotResponse", {
    lastIncludedIndex: u64,
    lastIncludedTerm: u64,
    offset: u64,
    status: oneOf(["continue", "installed", "rejected"]),
  }),
  ReadIndexRequest: message("ReadIndexRequest", { requestId: u64 }),
  ReadIndexResponse: message("ReadIndexResponse", { requestId: u64, readIndex: optionalU64 }),
  ProposeRequest: proposeRequest("command"),
  ProposeResponse: struct({ type: constant("ProposeResponse"), term: u64, ...PLACEMENT }),
  TimeoutNow: message("TimeoutNow", {}),
  ChangeRequest: message("ChangeRequest", { requestId: u64, expectedIndex: optionalU64, change: membershipChange }),
  ChangeResponse: message("ChangeResponse", {
    requestId: u64,
    index: u64,
    entryTerm: u64,
    refusal: oneOf([
      null,
      "notLeader",
      "termNotCommitted",
      "changePending",
      "transferring",
      "configurationMoved",
      "unknownMember",
      "alreadyMember",
      "memberTwice",
      "noVoterLeft",
      "tooManyMembers",
      "nothingToDo",
      "formerMember",
      "addressTaken",
      "votersNotReady",
    ]),
  }),
  EntryStatusRequest: message("EntryStatusRequest", { requestId: u64, durableIndex: u64, index: u64, entryTerm: u64 }),
  EntryStatusResponse: entryStatusResponse(),
  TransferRequest: message("TransferRequest", { requestId: u64, target: memberOrAny }),
  TransferResponse: message("TransferResponse", {
    requestId: u64,
    refusal: oneOf([
      "failed",
      "notLeader",
      "transferInProgress",
      "configurationChanging",
      "unknownTarget",
      "notVoter",
      "self",
      "noTarget",
    ]),
  }),
  /** A ProposeRequest whose commands are requests of sessions. */
  ProposeSessionRequest: proposeRequest("session"),
  Quiesce: message("Quiesce", { lastLogIndex: u64, lastLogTerm: u64 }),
  /** A ProposeRequest with `apart`, and a response with `counts`. */
  ProposeSlotsRequest: {
    write(writer, request) {
      PROPOSED_TYPE.write(writer, request.entryType);
      POSITIONS.write(writer, request.apart ?? []);
      MESSAGES.ProposeRequest.write(writer, request);
    },
    read(reader) {
      const [entryType, apart] = [PROPOSED_TYPE.read(reader), POSITIONS.read(reader)];
      return { ...MESSAGES.ProposeRequest.read(reader), entryType, apart };
    },
  },
  ProposeSlotsResponse: message("ProposeResponse", { ...PLACEMENT, counts: POSITIONS }),
};

function proposeRequest(type: ProposedType): Field<MessageOf<"ProposeRequest">> {
  return {
    write(writer, { term, requestId, commands }) {
      writer.u64(term);
      writer.u64(requestId);
      writer.u32(commands.length);
      for (const command of commands) writer.blob(command);
    },
    read(reader) {
      const term = reader.u64();
      const requestId = reader.u64();
      const count = reader.count(4, MAX_ITEMS);
      const commands: Uint8Array[] = [];
      for (let index = 0; index < count; index += 1) commands.push(reader.blob());
      return { type: "ProposeRequest", term, requestId, entryType: type, commands };
    },
  };
}

/** The entry's index and term are omitted, because they equal those of the request. */
function entryStatusResponse(): Field<MessageOf<"EntryStatusResponse">> {
  const response = struct({
    type: constant("EntryStatusResponse"),
    term: u64,
    requestId: u64,
    index: u64,
    entryTerm: u64,
    status: oneOf(["have", "dontHave", "haveFaulty"]),
    leading: flag,
    lastLogIndex: u64,
  });
  return {
    write(writer, message) {
      response.write(writer, message);
      writer.u8(message.entry === null ? 0 : 1);
      if (message.entry === null) return;
      entryType.write(writer, message.entry.type);
      writer.blob(message.entry.data);
    },
    read(reader) {
      const responded = response.read(reader);
      const { index, entryTerm: term } = responded;
      const entry = reader.flag() ? { index, term, type: entryType.read(reader), data: reader.blob() } : null;
      return { ...responded, entry };
    },
  };
}

/** Whether this is a request to the leader, whose sender would get no response if the leader were gone. */
export function isRequestToLeader({ type }: Message): boolean {
  return type === "ProposeRequest" || type === "ReadIndexRequest" || type === "ChangeRequest" || type === "TransferRequest";
}

/** The role of a sender that counts on the recipient as a member. */
export type Summoner = "leader" | "candidate";

/** Null unless the message replicates to the recipient, or asks for its vote. */
export function summonerOf({ type }: Message): Summoner | null {
  if (type === "RequestPreVote" || type === "RequestVote") return "candidate";
  return type === "AppendEntries" || type === "Heartbeat" || type === "InstallSnapshot" || type === "Quiesce" ? "leader" : null;
}

/**
 * Encodes a message of the core, without framing, a checksum or the sender's ID. `group` is a 32-bit number that distinguishes
 * Raft groups on a shared connection: pass 0 if there is only one. The format holds only request IDs that are non-negative safe
 * integers, and snapshot hashes of 32 lowercase hexadecimal digits.
 */
export function encodeMessage(group: number, message: Message): Uint8Array {
  const writer = new ByteWriter(64 + dataBytes(message));
  const kind = kindOf(message);
  writer.u8(MESSAGE_NUMBERS[kind]);
  writer.u32(group);
  (MESSAGES[kind] as Field<Message>).write(writer, message);
  const bytes = writer.finish();
  if (message.type === "AppendEntries" && bytes.length >= SHARED_BYTES)
    rememberChecksum(bytes, checksumOfAppend(bytes, message.entries));
  return bytes;
}

function kindOf(message: Message): keyof typeof MESSAGES {
  if (message.type === "ProposeResponse") return message.counts === undefined ? message.type : "ProposeSlotsResponse";
  if (message.type !== "ProposeRequest") return message.type;
  if (message.apart !== undefined) return "ProposeSlotsRequest";
  return message.entryType === "session" ? "ProposeSessionRequest" : message.type;
}

/** Decodes a message from the bytes after its kind and group. */
export function readMessage(reader: ByteReader, number: number): Message {
  const kind = MESSAGE_KINDS.get(number);
  if (kind === undefined) throw new DecodeError(`has the unknown type ${number}`);
  return MESSAGES[kind].read(reader);
}

/** Estimates the data size, so that the writer need not grow. */
function dataBytes(message: Message): number {
  switch (message.type) {
    case "AppendEntries":
      return message.entries.reduce((sum, entry) => sum + ENTRY_HEADER_BYTES + entry.data.length, 0);
    case "InstallSnapshot":
      // Its other fields are longer than those of most messages.
      return 64 + message.data.length;
    case "ProposeRequest":
      return message.commands.reduce((sum, command) => sum + 4 + command.length, 0);
    case "EntryStatusResponse":
      return message.entry?.data.length ?? 0;
    default:
      return 0;
  }
}
