/**
 * The protobuf message that encodes both changes to the auth state (after the command byte 0x1d) and its parts in a snapshot.
 * Each kind of record uses only some of the fields.
 *
 *     1 kind    2 name    3 roles (repeated)    4 hash    5 flag    7 revision    8 number
 *     6 permissions (repeated authpb.Permission)
 */
import { decodeUtf8, encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import { ProtobufError, WireReader, WireWriter } from "../../protocol/wire-format.js";
import { encodeCommand } from "../commands.js";
import type { Permission } from "./data.js";

/** The position of a kind is its number. The comments list the fields that it uses. */
const KINDS = [
  "state", // flag: enabled; revision. Only in snapshots, like the next two.
  "user", // name, hash, flag: no password; roles, revision: of the credentials
  "role", // name, permissions
  "sessionOwner", // name, number: the session
  "login", // name, hash: of the token; revision, number: the time
  "enable",
  "disable",
  "userAdd", // name, hash, flag: no password
  "userDelete", // name
  "userChangePassword", // name, hash
  "userGrantRole", // name, one role
  "userRevokeRole", // name, one role
  "roleAdd", // name
  "roleDelete", // name
  "roleGrantPermission", // name, one permission
  "roleRevokePermission", // name, one permission
] as const;

export interface AuthRecord {
  readonly kind: (typeof KINDS)[number];
  readonly name: string;
  readonly roles: readonly string[];
  readonly hash: Uint8Array;
  readonly flag: boolean;
  readonly permissions: readonly Permission[];
  readonly revision: number;
  readonly number: number;
}

/** Omitted fields are zero. */
export type AuthRecordFields = Pick<AuthRecord, "kind"> & Partial<AuthRecord>;

const EMPTY = new Uint8Array(0);

export function authCommand(record: AuthRecordFields): Uint8Array {
  return encodeCommand("auth", encodeAuthRecord(record));
}

export function encodeAuthRecord(record: AuthRecordFields): Uint8Array {
  const writer = new WireWriter(128);
  writer.int64Field(1, KINDS.indexOf(record.kind));
  writer.bytesField(2, encodeUtf8Lossy(record.name ?? ""));
  for (const role of record.roles ?? []) {
    const bytes = encodeUtf8Lossy(role);
    writer.alwaysBytesField(3, bytes, 0, bytes.length);
  }
  writer.bytesField(4, record.hash ?? EMPTY);
  writer.boolField(5, record.flag === true);
  for (const { type, key, rangeEnd } of record.permissions ?? []) {
    const start = writer.beginMessage(6);
    writer.int64Field(1, type);
    writer.bytesField(2, key);
    writer.bytesField(3, rangeEnd);
    writer.endMessage(start);
  }
  writer.int64Field(7, record.revision ?? 0);
  writer.int64Field(8, record.number ?? 0);
  return writer.finish();
}

/** Throws a ProtobufError. The record does not refer to `bytes`. */
export function decodeAuthRecord(bytes: Uint8Array, start = 0, end = bytes.length): AuthRecord {
  const reader = new WireReader(bytes, start, end);
  const roles: string[] = [];
  const permissions: Permission[] = [];
  const fields = { name: "", hash: EMPTY, flag: false, revision: 0, number: 0 };
  let kind: AuthRecord["kind"] | undefined = KINDS[0];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) kind = KINDS[reader.int32()];
    else if (tag === 0x12) fields.name = text(reader);
    else if (tag === 0x1a) roles.push(text(reader));
    else if (tag === 0x22) fields.hash = new Uint8Array(reader.view());
    else if (tag === 0x28) fields.flag = reader.bool();
    else if (tag === 0x32) permissions.push(decodePermission(reader.view()));
    else if (tag === 0x38) fields.revision = reader.int64();
    else if (tag === 0x40) fields.number = reader.int64();
    else reader.unknown(tag, 8);
  }
  if (kind === undefined) throw new ProtobufError("an auth record is of an unknown kind");
  return { kind, roles, permissions, ...fields };
}

function decodePermission(bytes: Uint8Array): Permission {
  const reader = new WireReader(bytes);
  const permission = { type: 0, key: EMPTY, rangeEnd: EMPTY };
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) permission.type = reader.int32();
    else if (tag === 0x12) permission.key = new Uint8Array(reader.view());
    else if (tag === 0x1a) permission.rangeEnd = new Uint8Array(reader.view());
    else reader.unknown(tag, 3);
  }
  return permission;
}

function text(reader: WireReader): string {
  const decoded = decodeUtf8(reader.view());
  if (decoded === null) throw new ProtobufError("a name is not UTF-8");
  return decoded;
}
