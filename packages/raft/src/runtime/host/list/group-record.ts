/** What the list, and a host's directory, record of a group. */
import { type ByteReader, type ByteWriter, DecodeError } from "../../../core/bytes.js";
import type { Configuration } from "../../../core/membership/configuration.js";
import { decodeConfiguration, encodeConfiguration } from "../../../core/membership/configuration-codec.js";
import { MAX_GROUP_NAME_BYTES } from "../../api/options.js";
import { parseShardName } from "./shards.js";

export interface GroupName {
  /** A unique name of 1 to 255 bytes. */
  readonly name: string;
  /** Present only for a shard (shards.ts), and for an object that has a group of its own (object-names.ts). */
  readonly kind?: string | undefined;
}

export interface GroupRecord extends GroupName {
  /** The number of the group, which is never reused. */
  readonly group: number;
  /** The group's initial configuration. */
  readonly founding: Configuration;
}

/**
 * Encodes a group record, as used in files, commands and snapshots of the group list: name text, configuration blob. The record
 * of a shard or an object starts with an empty text, which no group has as its name.
 */
export function writeGroup(writer: ByteWriter, { name, kind, founding }: Omit<GroupRecord, "group">): void {
  if (kind !== undefined) writer.text("");
  writer.text(name);
  writer.blob(encodeConfiguration(founding));
}

export function readGroup(reader: ByteReader, group: number, decode = decodeConfiguration): GroupRecord {
  const first = reader.text(MAX_GROUP_NAME_BYTES);
  const name = first === "" ? reader.text(MAX_GROUP_NAME_BYTES) : first;
  const founding = decode(reader.blob());
  if (founding === null) throw new DecodeError(`lists no members for group ${name}`);
  if (first !== "") return { group, name, founding };
  const kind = name.indexOf("/") > 0 ? name.slice(0, name.indexOf("/")) : parseShardName(name)?.kind;
  if (kind === undefined) throw new DecodeError(`has no kind in the name of the object ${name}`);
  return { group, name, founding, kind };
}
