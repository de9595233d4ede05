/**
 * Users and roles in etcd's database.
 *
 *     bucket      key            value
 *     auth        authEnabled    1 or 0 (1 byte)
 *                 authRevision   the revision (8 bytes, big-endian)
 *     authUsers   name           name (field 1), password hash (2), roles (3, repeated), authpb.UserAddOptions (4)
 *     authRoles   name           name (field 1), authpb.Permission (2, repeated)
 */
import { decodeUtf8, encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import { type Permission_Type, PermissionSchema, UserAddOptionsSchema } from "../../protocol/gen/authpb_pb.js";
import { compareBytes } from "../../protocol/keys.js";
import { decode, encode } from "../../protocol/rpc.js";
import { WireReader, WireWriter } from "../../protocol/wire-format.js";
import type { AuthData, Permission, RoleData, UserData } from "../auth/data.js";
import { type BoltEntry, corrupt, EtcdSnapshotError, viewOf } from "./bolt-format.js";
import type { BoltReader } from "./bolt-reader.js";
import type { BoltBuckets } from "./bolt-writer.js";
import { encodeUint64 } from "./schema.js";

const ENABLED = "authEnabled";
const REVISION = "authRevision";

export function readAuth(file: BoltReader): AuthData {
  let enabled = false;
  let revision = 1;
  for (const { key, value } of file.entries("auth")) {
    // An unreadable setting must not turn into "disabled", which would leave the data unprotected.
    const name = decodeUtf8(key);
    if (name === ENABLED && value.length === 1 && (value[0] === 0 || value[0] === 1)) enabled = value[0] === 1;
    else if (name === REVISION && value.length === 8) revision = Math.max(1, Number(viewOf(value).getBigUint64(0)));
    else throw corrupt("its authentication settings are malformed");
  }
  if (!Number.isSafeInteger(revision)) throw corrupt("its auth revision is too large");
  const users = Array.from(file.entries("authUsers"), decodeUser).sort(byName);
  const roles = Array.from(file.entries("authRoles"), decodeRole).sort(byName);
  return { enabled, revision, users, roles };
}

export function authBuckets({ enabled, revision, users, roles }: AuthData): BoltBuckets {
  return {
    auth: () => [
      { key: encodeUtf8Lossy(ENABLED), value: Uint8Array.of(enabled ? 1 : 0) },
      { key: encodeUtf8Lossy(REVISION), value: encodeUint64(BigInt(revision)) },
    ],
    authUsers: () => named(users, writeUser),
    authRoles: () => named(roles, writeRole),
  };
}

function byName(one: { readonly name: string }, other: { readonly name: string }): number {
  return one.name < other.name ? -1 : 1;
}

/** bbolt sorts by UTF-8, which differs from the order of JavaScript strings. */
function* named<Item extends { readonly name: string }>(
  items: readonly Item[],
  write: (writer: WireWriter, item: Item) => void,
): Generator<BoltEntry, void, undefined> {
  const keyed = items.map((item) => ({ key: encodeUtf8Lossy(item.name), item }));
  for (const { key, item } of keyed.sort((one, other) => compareBytes(one.key, other.key))) {
    const writer = new WireWriter();
    writer.bytesField(1, key);
    write(writer, item);
    yield { key, value: writer.finish() };
  }
}

function writeUser(writer: WireWriter, { passwordHash, roles, noPassword }: UserData): void {
  writer.bytesField(2, passwordHash);
  for (const role of roles) writeElement(writer, 3, encodeUtf8Lossy(role));
  writeElement(writer, 4, encode(UserAddOptionsSchema, { noPassword }));
}

function writeRole(writer: WireWriter, { permissions }: RoleData): void {
  for (const { type, key, rangeEnd } of permissions)
    writeElement(writer, 2, encode(PermissionSchema, { permType: type as Permission_Type, key, rangeEnd }));
}

function writeElement(writer: WireWriter, field: number, bytes: Uint8Array): void {
  writer.alwaysBytesField(field, bytes, 0, bytes.length);
}

function decodeUser({ key, value }: BoltEntry): UserData {
  const reader = new WireReader(value);
  let passwordHash: Uint8Array = new Uint8Array(0);
  let noPassword = false;
  const roles: string[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x12) passwordHash = Uint8Array.from(reader.view());
    else if (tag === 0x1a) roles.push(nameOf(reader.view()));
    else if (tag === 0x22) noPassword = decode(UserAddOptionsSchema, reader.view()).noPassword;
    else reader.skip(tag);
  }
  return { name: nameOf(key), passwordHash, noPassword, roles: roles.sort() };
}

function decodeRole({ key, value }: BoltEntry): RoleData {
  const reader = new WireReader(value);
  const permissions: Permission[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x12) permissions.push(decodePermission(Uint8Array.from(reader.view())));
    else reader.skip(tag);
  }
  return { name: nameOf(key), permissions };
}

function decodePermission(bytes: Uint8Array): Permission {
  const { permType, key, rangeEnd } = decode(PermissionSchema, bytes);
  return { type: permType, key, rangeEnd };
}

function nameOf(bytes: Uint8Array): string {
  const name = decodeUtf8(bytes);
  if (name === null)
    throw new EtcdSnapshotError("has a user or role whose name is not valid UTF-8: delete it in etcd, and take a new snapshot");
  return name;
}
