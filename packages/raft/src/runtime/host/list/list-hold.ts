/**
 * The part of the group list that backups use. While a backup *holds* the list, no group is created, removed or replaced, and no second
 * backup begins (../backups/cut.ts). The index of the command identifies a hold. A renewal or a release names it, and never creates one,
 * so its outcome tells whether the hold has lasted throughout.
 *
 * Commands: kind u8 (20 hold) and the owner as text, or kind u8 (21 renew, 22 release) and the ID u64. They need peer protocol 16.
 * A snapshot has the hold in a section of kind 20: its ID u64, its owner as text, and the index of its latest renewal u64.
 */
import { type ByteReader, ByteWriter } from "../../../core/bytes.js";
import type { Index, MemberId } from "../../../core/types.js";
import { type Field, struct, text, u64 } from "../../wire/fields.js";
import { MAX_MEMBER_ID_BYTES } from "../../wire/messages.js";

export const HOLD = 20;
export const RENEW = 21;
export const RELEASE = 22;

export interface ListHold {
  readonly id: Index;
  /** The host that takes the backup. */
  readonly owner: MemberId;
  /** The index of the latest renewal. */
  readonly renewed: Index;
}

/** The section of a snapshot. */
export const listHold: Field<ListHold> = struct({ id: u64, owner: text(MAX_MEMBER_ID_BYTES), renewed: u64 });

export function encodeHold(owner: MemberId): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(HOLD);
  writer.text(owner);
  return writer.finish();
}

export function encodeHoldChange(kind: typeof RENEW | typeof RELEASE, id: Index): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(kind);
  writer.u64(id);
  return writer.finish();
}

/** Returns the outcome of one of the three commands, and the hold after it. */
export function changeHold(
  hold: ListHold | null,
  kind: number,
  index: Index,
  reader: ByteReader,
): readonly ["held" | "recorded" | "superseded", ListHold | null] {
  if (kind === HOLD)
    return hold === null ? ["recorded", { id: index, owner: reader.text(MAX_MEMBER_ID_BYTES), renewed: index }] : ["held", hold];
  if (hold?.id !== reader.u64()) return ["superseded", hold];
  return ["recorded", kind === RENEW ? { ...hold, renewed: index } : null];
}
