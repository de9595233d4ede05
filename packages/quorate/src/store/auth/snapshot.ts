/** Converts the auth state to and from the records of a snapshot, and loads imported data. */
import { compareBytes } from "../../protocol/keys.js";
import { ProtobufError } from "../../protocol/wire-format.js";
import { enableFault } from "./changes.js";
import type { AuthData } from "./data.js";
import { AuthLimits, nameFault } from "./limits.js";
import type { AuthRecord, AuthRecordFields } from "./records.js";
import { type AuthState, sortedNames } from "./state.js";

/** Captures the state. Users and roles are immutable, so only the lists are copied, and the records are made on demand. */
export function freezeAuth(auth: AuthState): Iterable<AuthRecordFields> {
  if (!auth.isAvailable) return [];
  const { enabled, revision } = auth;
  const users = [...auth.users.values()];
  const roles = [...auth.roles.values()];
  const owners = [...auth.sessionOwners];
  return {
    *[Symbol.iterator]() {
      yield { kind: "state", flag: enabled, revision };
      for (const { name, passwordHash, noPassword, roles: granted, credentialsRevision } of users)
        yield { kind: "user", name, hash: passwordHash, flag: noPassword, roles: granted, revision: credentialsRevision };
      for (const { name, permissions } of roles) yield { kind: "role", name, permissions };
      for (const [number, name] of owners) yield { kind: "sessionOwner", name, number };
    },
  };
}

/** Throws a ProtobufError if the record does not belong in a snapshot. */
export function restoreAuthRecord(auth: AuthState, record: AuthRecord): void {
  const { kind, name, hash, flag, roles, permissions, revision, number } = record;
  if (kind === "state") {
    auth.enabled = flag;
    auth.revision = revision;
  } else if (kind === "user")
    auth.setUser(name, { name, passwordHash: hash, noPassword: flag, roles, credentialsRevision: revision });
  else if (kind === "role") auth.setRole(name, { name, permissions });
  else if (kind === "sessionOwner") auth.sessionOwners.set(number, name);
  else throw new ProtobufError(`an auth record of kind ${kind} belongs in the log`);
}

/** Whether a cluster has ever had a user or a role. */
export function isEmptyAuthData({ enabled, revision, users, roles }: AuthData): boolean {
  return !enabled && revision <= 1 && users.length === 0 && roles.length === 0;
}

/** Replaces all users and roles. Throws a RangeError if the data is invalid or exceeds a limit; discard the state then. */
export function loadAuthData(auth: AuthState, data: AuthData): void {
  const revision = Math.max(1, data.revision);
  for (const name of [...auth.users.keys()]) auth.setUser(name, undefined);
  for (const name of [...auth.roles.keys()]) auth.setRole(name, undefined);
  auth.sessionOwners.clear();
  for (const { name, passwordHash, noPassword, roles } of data.users) {
    checkName("user", name);
    checkCount(`user ${JSON.stringify(name)}`, roles.length, "roles", AuthLimits.rolesPerUser);
    const hash = new Uint8Array(passwordHash);
    auth.setUser(name, { name, passwordHash: hash, noPassword, roles: sortedNames(roles), credentialsRevision: revision });
  }
  for (const { name, permissions } of data.roles) {
    checkName("role", name);
    checkCount(`role ${JSON.stringify(name)}`, permissions.length, "permissions", AuthLimits.permissionsPerRole);
    const copies = permissions.map(({ type, key, rangeEnd }) => ({
      type,
      key: new Uint8Array(key),
      rangeEnd: new Uint8Array(rangeEnd),
    }));
    auth.setRole(name, { name, permissions: copies.sort((one, other) => compareBytes(one.key, other.key)) });
  }
  checkCount("the data", auth.users.size, "users", AuthLimits.users);
  checkCount("the data", auth.roles.size, "roles", AuthLimits.roles);
  checkCount("the data", auth.bytes, "bytes of users and roles", AuthLimits.totalBytes);
  if (data.enabled && enableFault(auth) !== null)
    throw new RangeError("authentication is enabled, but there is no root user with the root role");
  auth.enabled = data.enabled;
  auth.revision = revision;
}

function checkName(kind: "user" | "role", name: string): void {
  if (name === "" || nameFault(kind, name) !== null)
    throw new RangeError(`the ${kind} name ${JSON.stringify(name.slice(0, 50))} must have 1 to ${AuthLimits.nameBytes} bytes`);
}

function checkCount(subject: string, count: number, what: string, limit: number): void {
  if (count > limit) throw new RangeError(`${subject} has ${count} ${what}, but the limit is ${limit}: delete some first`);
}
