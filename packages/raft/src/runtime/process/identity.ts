/**
 * The identity file records a directory's cluster, node name, incarnation and boot counter, and the incarnations first seen for
 * the initial members. It holds two checksummed copies in different blocks, and is always replaced atomically. If both copies are
 * corrupt, the node refuses to start, because it cannot tell which incarnation cast the votes in its log (rule: no identity, no
 * start).
 *
 * This file is read first, so a directory from another version is rejected before anything else is examined. Each copy is an
 * owner block (owner-block.ts) followed by boot u64, record count u8, and for each record: name text, incarnation u64.
 *
 * A later format marks a host's directory, so that earlier releases refuse it. Each appends a byte, because the checksum does not cover
 * the format: 1 for format 3, which rules out releases up to 0.12.0, 2 for format 4, which also rules out 0.13.0, and 3 for
 * format 5, which also rules out 0.14.0.
 */
import { ByteReader, type ByteWriter, DecodeError } from "../../core/bytes.js";
import type { Index } from "../../core/types.js";
import { decodeOwnerBlock, encodeOwnerBlock, FORMAT_VERSION, OtherFormat, type Owner } from "../log/owner-block.js";
import { ifThere, readWhole } from "../log/read.js";
import { BLOCK_BYTES } from "../log/record.js";
import { REMEDY } from "../log/remedy.js";
import { replaceFile } from "../log/replace-file.js";
import type { Disk } from "../ports.js";
import type { Task } from "../task.js";
import { initialMemberRecords } from "../wire/handshake.js";
import type { FounderRecord } from "../wire/notes.js";

/** Marks a directory that was created to join a cluster, and must never bootstrap one. */
export interface Joined {
  /** The index of a committed configuration that listed this node, or null if it knows of none. */
  readonly takenInAt: Index | null;
}

/** The member and the cluster to which a data directory belongs. */
export interface Identity extends Owner {
  /** 0 while the directory is being created, and the number of startups afterwards. */
  readonly boot: number;
  /** The other initial members. */
  readonly founders: readonly FounderRecord[];
  /** Null unless the directory was created to join a cluster. */
  readonly joined: Joined | null;
  /** Set once earlier releases must no longer open the directory: 1 rules out those up to 0.12.0, 2 also 0.13.0, and 3 also 0.14.0. */
  readonly mark?: 1 | 2 | 3;
}

/** A host has at least this mark once it has started. */
export const HOST_MARK = 2;
/** The group list has recorded that every host speaks peer protocol 16 (../host/common/host-protocol.ts). */
export const PROTOCOL_MARK = 3;

export const IDENTITY_PATH = "identity";
const MAGIC = 0x44495551;

/**
 * An initial member has no record for itself. A joining node has one, whose incarnation is replaced by a configuration index once it is a
 * member.
 */
function encodeCopy({ boot, founders, joined, mark, ...owner }: Identity): Uint8Array {
  const { name, incarnation } = owner;
  const own = joined === null ? [] : [{ name, incarnation: joined.takenInAt === null ? incarnation : BigInt(joined.takenInAt) }];
  const records = [...founders, ...own].sort((one, other) => (one.name < other.name ? -1 : 1));
  const add = (fields: ByteWriter): void => {
    fields.u64(boot);
    initialMemberRecords.write(fields, records);
    if (mark !== undefined) fields.u8(mark);
  };
  return encodeOwnerBlock(MAGIC, owner, add, FORMAT_VERSION + (mark ?? 0));
}

function decodeCopy(bytes: Uint8Array): Identity {
  const { owner, added, format } = decodeOwnerBlock(bytes, MAGIC, "an identity file", FORMAT_VERSION + PROTOCOL_MARK);
  const boot = added.u64();
  const records = initialMemberRecords.read(added);
  const mark = (format - FORMAT_VERSION) as 0 | 1 | 2 | 3;
  if (mark !== 0 && added.u8() !== mark) throw new DecodeError("has a damaged header");
  added.end();
  const founders = records.filter(({ name }) => name !== owner.name);
  const own = records.find(({ name }) => name === owner.name)?.incarnation;
  const takenInAt = own === undefined || own === owner.incarnation ? null : Number(own);
  return { ...owner, boot, founders, joined: own === undefined ? null : { takenInAt }, ...(mark !== 0 && { mark }) };
}

/** Recognizes the file by its magic number alone. */
export function isIdentityFile(bytes: Uint8Array): boolean {
  return bytes.length >= 4 && new ByteReader(bytes).u32() === MAGIC;
}

/** Both copies of the identity are corrupt. */
export class DamagedIdentity extends Error {}

/** Returns null if there is no identity file yet. Throws, with the remedy, if both copies are corrupt. */
export function* readIdentity(disk: Disk): Task<Identity | null> {
  const bytes = yield* ifThere(readWhole(disk, IDENTITY_PATH, 2 * BLOCK_BYTES));
  if (bytes === null) return null;
  const errors: DecodeError[] = [];
  for (const at of [0, BLOCK_BYTES]) {
    try {
      return decodeCopy(bytes.subarray(at, at + BLOCK_BYTES));
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      errors.push(error);
    }
  }
  const other = errors.find((error) => error instanceof OtherFormat);
  if (other !== undefined) throw new Error(`${disk.location} ${other.message}. Nothing was changed`);
  throw new DamagedIdentity(
    `${disk.location}/${IDENTITY_PATH} is damaged in both copies (${errors[0]?.message}): this node's identity and votes are unknown. ${REMEDY}`,
  );
}

/** Durable under its name when this returns. */
export function* writeIdentity(disk: Disk, identity: Identity): Task<void> {
  const copy = encodeCopy(identity);
  const bytes = new Uint8Array(2 * BLOCK_BYTES);
  bytes.set(copy);
  bytes.set(copy, BLOCK_BYTES);
  yield* replaceFile(disk, IDENTITY_PATH, bytes);
}
