/**
 * The header of the identity file, segments and snapshots (rule: every file names its owner). It records the file's type, format
 * version and owner, so that a file from another directory or version is detected.
 *
 * Fields (checked-fields.ts): cluster id (16 bytes), name text, incarnation u64, and any fields specific to the file type. The
 * block is padded with zeros to a multiple of 4 KiB.
 */
import { ByteReader, type ByteWriter, DecodeError } from "../../core/bytes.js";
import { hexadecimal } from "../cluster-id.js";
import { crc32c } from "../crc32c.js";
import { encodeChecked } from "./checked-fields.js";
import { BLOCK_BYTES } from "./record.js";

/** The format version of the whole data directory. A directory with a newer version is rejected. */
export const FORMAT_VERSION = 2;

/** The node that a file belongs to, recorded in every file (rule: every file names its owner). */
export interface Owner {
  /** Sixteen bytes. */
  readonly clusterId: Uint8Array;
  readonly name: string;
  readonly incarnation: bigint;
}

/** `add` writes the fields that only this kind of file has. */
export function encodeOwnerBlock(
  magic: number,
  owner: Owner,
  add: (fields: ByteWriter) => void = () => undefined,
  format = FORMAT_VERSION,
): Uint8Array {
  const write = (fields: ByteWriter): void => {
    fields.raw(owner.clusterId);
    fields.text(owner.name);
    fields.big64(owner.incarnation);
    add(fields);
  };
  return encodeChecked(magic, format, write, BLOCK_BYTES);
}

export function readOwner(fields: ByteReader): Owner {
  return { clusterId: fields.raw(16).slice(), name: fields.text(64), incarnation: fields.big64() };
}

/** The block is not damaged, but was written by a version with another format. */
export class OtherFormat extends DecodeError {}

/**
 * Throws a `DecodeError` whose message is phrased to follow the file's name. `added` holds the type-specific fields, which the
 * caller must read to the end.
 */
export function decodeOwnerBlock(
  bytes: Uint8Array,
  magic: number,
  kind: string,
  maxFormat = FORMAT_VERSION,
): { readonly owner: Owner; readonly added: ByteReader; readonly format: number } {
  const prefix = new ByteReader(bytes);
  if (prefix.u32() !== magic) throw new DecodeError(`is not ${kind}`);
  const format = prefix.u16();
  if (format < FORMAT_VERSION || format > maxFormat)
    throw new OtherFormat(
      `has format ${format}, but this version supports formats up to ${maxFormat}: start it with the version that wrote it, or a newer one`,
    );
  const length = prefix.u32();
  const crc = prefix.u32();
  const fields = prefix.raw(length);
  if (crc32c(fields) !== crc) throw new DecodeError("has a damaged header");
  const added = new ByteReader(fields);
  return { owner: readOwner(added), added, format };
}

/** Describes the file's owner if it is another node. Otherwise returns null. */
export function foreignOwner(owner: Owner, found: Owner): string | null {
  if (hexadecimal(found.clusterId) !== hexadecimal(owner.clusterId))
    return `belongs to cluster ${hexadecimal(found.clusterId)}, but this node belongs to ${hexadecimal(owner.clusterId)}`;
  if (found.name !== owner.name) return `belongs to node ${found.name}, but this node is ${owner.name}`;
  if (found.incarnation !== owner.incarnation)
    return `belongs to another incarnation of node ${owner.name}: files from two data directories were mixed`;
  return null;
}
