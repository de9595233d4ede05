/**
 * What peers say once they have shaken hands: the core's messages (messages.ts), and notes of the runtime. Fields are fixed in place
 * and size, little endian; docs/internals/wire-format.md is the same layout in words. The protocol's version is settled in the handshake, so a
 * payload carries none.
 *
 * Layout: kind u8, group u32, then by kind.
 */
import { ByteReader, ByteWriter, decoding } from "../../core/bytes.js";
import type { Message } from "../../core/message.js";
import type { Index, Term } from "../../core/types.js";
import type { AppliedBlock } from "../group/applied-checksums.js";
import type { Moved } from "../group/moved-members.js";
import type { FoundingNotice } from "../process/founding.js";
import { withChecksums } from "./append-checksums.js";
import { constant, type Field, flag, struct, text, u8, u32, u64 } from "./fields.js";
import { founders } from "./handshake.js";
import { MAX_MEMBER_ID_BYTES, readMessage } from "./messages.js";

/** The first thing said for each group on a new connection: how far the sender's durable log goes. */
export interface PeerLog {
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** Parts of the log are lost: what was acknowledged above `lastIndex` does not count any more. */
  readonly recovering: boolean;
  /** The sender's priority as a leader; 0 to 100. */
  readonly priority: number;
  /** The sender was a member by a configuration that it knows to be committed: if its name is added again, this member is not taken in. */
  readonly wasMember: boolean;
}

/** For one group. */
type GroupNote =
  | { readonly kind: "peerLog"; readonly peerLog: PeerLog }
  /** "By the committed configuration at this index you are no member": to somebody who is connected all the same. */
  | { readonly kind: "notAMember"; readonly configurationIndex: Index }
  | { readonly kind: "appliedBlock"; readonly block: AppliedBlock }
  /** The sender's process has no such group, or has it no more. */
  | { readonly kind: "noSuchGroup" }
  /** "This member is reached there, and not where the log has it." */
  | { readonly kind: "moved"; readonly moved: Moved };

/** From a process to another, for all the groups in it; said in the name of group 0. */
type ProcessNote =
  | { readonly kind: "founding"; readonly notice: FoundingNotice }
  /** "There I am reached": the first thing said on a connection, so that a process that does not list the sender can answer it. */
  | { readonly kind: "address"; readonly address: string }
  | { readonly kind: "alive" };

type Note = GroupNote | ProcessNote;
type Said<What> = { readonly ok: true; readonly group: number } & What;

export type GroupPayload = Said<GroupNote | { readonly kind: "message"; readonly message: Message }>;
export type Payload = GroupPayload | Said<ProcessNote> | { readonly ok: false; readonly reason: string };

/** To a peer of an earlier version of the protocol it is not said who has moved. */
export const MOVED_SINCE = 7;

const address = text(256);

/** In the order of their numbers, which are never given to another kind. Those below the first are the core's messages. */
const NOTES: { readonly [Kind in Note["kind"]]: Field<Extract<Note, { readonly kind: Kind }>> } = {
  peerLog: struct({
    kind: constant("peerLog"),
    peerLog: struct<PeerLog>({ lastIndex: u64, lastTerm: u64, recovering: flag, priority: u8, wasMember: flag }),
  }),
  founding: struct({ kind: constant("founding"), notice: struct<FoundingNotice>({ founded: flag, records: founders }) }),
  notAMember: struct({ kind: constant("notAMember"), configurationIndex: u64 }),
  address: struct({ kind: constant("address"), address }),
  appliedBlock: struct({ kind: constant("appliedBlock"), block: struct<AppliedBlock>({ through: u64, checksum: u32 }) }),
  alive: struct({ kind: constant("alive") }),
  noSuchGroup: struct({ kind: constant("noSuchGroup") }),
  moved: struct({ kind: constant("moved"), moved: struct<Moved>({ id: text(MAX_MEMBER_ID_BYTES), address }) }),
};
const FIRST_NOTE = 64;
const NOTE_KINDS = Object.keys(NOTES) as Note["kind"][];

/** What is for a process and not for one of its groups is said in the name of group 0. */
export function encodeNote(group: number, note: Note): Uint8Array {
  const writer = new ByteWriter(64);
  writer.u8(FIRST_NOTE + NOTE_KINDS.indexOf(note.kind));
  writer.u32(group);
  (NOTES[note.kind] as Field<Note>).write(writer, note);
  return writer.finish();
}

/** Never throws. The data of entries and commands are views of `bytes`. */
export function decodePayload(bytes: Uint8Array): Payload {
  const decoded = decoding((): Payload => {
    const reader = new ByteReader(bytes);
    const number = reader.u8();
    const group = reader.u32();
    const kind = number < FIRST_NOTE ? undefined : NOTE_KINDS[number - FIRST_NOTE];
    const payload: Payload =
      kind === undefined
        ? { ok: true, kind: "message", group, message: readMessage(reader, number) }
        : { ok: true, group, ...NOTES[kind].read(reader) };
    reader.end();
    if (payload.ok && payload.kind === "message" && payload.message.type === "AppendEntries")
      withChecksums(bytes, payload.message.entries);
    return payload;
  });
  return decoded.ok ? decoded.value : { ok: false, reason: `it ${decoded.reason}` };
}
