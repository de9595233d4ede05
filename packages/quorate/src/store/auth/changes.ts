/**
 * Applies changes to users and roles. A change that fails has no effect.
 *
 * Source: etcd 3.7's server/auth/store.go, for the errors, their order, and which changes raise the auth revision.
 */
import { malformed } from "../../protocol/faults.js";
import { compareBytes, isOpenEnd, keyFromBytes } from "../../protocol/keys.js";
import type { Verdict } from "./access.js";
import type { Permission, RoleData } from "./data.js";
import * as faults from "./faults.js";
import { AuthLimits, bytesOf, limitFault, nameFault } from "./limits.js";
import type { AuthRecord } from "./records.js";
import { type AuthState, MAX_LOGINS, MAX_SESSION_OWNERS, ROOT, remember, sortedNames, type User } from "./state.js";

const NO_HASH = new Uint8Array(0);
const REMOVE_UNUSED = "delete those that are no longer used";

export function applyAuthChange(auth: AuthState, change: AuthRecord): Verdict {
  const { name } = change;
  const [role = ""] = change.roles;
  const [permission] = change.permissions;
  switch (change.kind) {
    case "enable":
      return enable(auth);
    case "disable":
      return disable(auth);
    case "login":
      return login(auth, change);
    case "sessionOwner":
      if (auth.enabled) remember(auth.sessionOwners, change.number, name, MAX_SESSION_OWNERS);
      return null;
    case "userAdd":
      return addUser(auth, change);
    case "userDelete":
      return deleteUser(auth, name);
    case "userChangePassword":
      return changePassword(auth, name, change.hash);
    case "userGrantRole":
      return grantRole(auth, name, role);
    case "userRevokeRole":
      return revokeRole(auth, name, role);
    case "roleAdd":
      return addRole(auth, name);
    case "roleDelete":
      return deleteRole(auth, name);
    case "roleGrantPermission":
      return permission === undefined ? faults.PERMISSION_NOT_GIVEN : grantPermission(auth, name, permission);
    case "roleRevokePermission":
      return permission === undefined ? faults.PERMISSION_NOT_GIVEN : revokePermission(auth, name, permission);
    case "state":
    case "user":
    case "role":
      return malformed(`a record of kind ${change.kind} belongs in a snapshot`);
  }
}

/** Why authentication cannot be enabled, or null if it can. */
export function enableFault({ users }: AuthState): Verdict {
  const root = users.get(ROOT);
  if (root === undefined) return faults.ROOT_USER_MISSING;
  return root.roles.includes(ROOT) ? null : faults.ROOT_ROLE_MISSING;
}

function enable(auth: AuthState): Verdict {
  const fault = enableFault(auth);
  if (fault === null) auth.enabled = true;
  return fault;
}

function disable(auth: AuthState): Verdict {
  if (!auth.enabled) return null;
  auth.enabled = false;
  auth.revision += 1;
  auth.logins.clear();
  auth.sessionOwners.clear();
  return null;
}

/** The password was checked before the login was proposed, and may have changed since. */
function login(auth: AuthState, { name, hash, revision, number }: AuthRecord): Verdict {
  if (!auth.enabled) return faults.AUTH_NOT_ENABLED;
  const user = auth.users.get(name);
  if (user === undefined || user.credentialsRevision > revision) return faults.AUTH_FAILED;
  remember(auth.logins, keyFromBytes(hash), { user: name, revision, usedAt: number }, MAX_LOGINS);
  return null;
}

function addUser(auth: AuthState, { name, hash, flag: noPassword }: AuthRecord): Verdict {
  if (name === "") return faults.USER_NAME_EMPTY;
  if (auth.users.has(name)) return faults.USER_EXISTS;
  if (auth.users.size >= AuthLimits.users) return limitFault("users", AuthLimits.users, REMOVE_UNUSED);
  const passwordHash = noPassword ? NO_HASH : hash;
  const user = { name, passwordHash, noPassword, roles: [], credentialsRevision: auth.revision + 1 };
  return nameFault("user", name) ?? commitUser(auth, user);
}

function deleteUser(auth: AuthState, name: string): Verdict {
  if (auth.enabled && name === ROOT) return faults.INVALID_AUTH_MANAGEMENT;
  if (!auth.users.has(name)) return faults.USER_NOT_FOUND;
  auth.setUser(name, undefined);
  // A later user with the same name must not see the results of this one's writes.
  for (const [session, owner] of auth.sessionOwners) if (owner === name) auth.sessionOwners.set(session, "");
  auth.revision += 1;
  return null;
}

function changePassword(auth: AuthState, name: string, hash: Uint8Array): Verdict {
  const user = auth.users.get(name);
  if (user === undefined) return faults.USER_NOT_FOUND;
  return commitUser(auth, { ...user, passwordHash: user.noPassword ? NO_HASH : hash, credentialsRevision: auth.revision + 1 });
}

/** The root role can be granted without having been added. */
function grantRole(auth: AuthState, name: string, role: string): Verdict {
  const user = auth.users.get(name);
  if (user === undefined) return faults.USER_NOT_FOUND;
  if (role !== ROOT && !auth.roles.has(role)) return faults.ROLE_NOT_FOUND;
  if (user.roles.includes(role)) return null;
  if (user.roles.length >= AuthLimits.rolesPerUser)
    return limitFault("roles per user", AuthLimits.rolesPerUser, "combine their permissions in fewer roles");
  return commitUser(auth, { ...user, roles: sortedNames([...user.roles, role]) });
}

function revokeRole(auth: AuthState, name: string, role: string): Verdict {
  if (auth.enabled && name === ROOT && role === ROOT) return faults.INVALID_AUTH_MANAGEMENT;
  const user = auth.users.get(name);
  if (user === undefined) return faults.USER_NOT_FOUND;
  return user.roles.includes(role) ? commitUser(auth, withoutRole(user, role)) : faults.ROLE_NOT_GRANTED;
}

function addRole(auth: AuthState, name: string): Verdict {
  if (name === "") return faults.ROLE_NAME_EMPTY;
  if (auth.roles.has(name)) return faults.ROLE_EXISTS;
  if (auth.roles.size >= AuthLimits.roles) return limitFault("roles", AuthLimits.roles, REMOVE_UNUSED);
  return nameFault("role", name) ?? commitRole(auth, { name, permissions: [] });
}

function deleteRole(auth: AuthState, name: string): Verdict {
  if (auth.enabled && name === ROOT) return faults.INVALID_AUTH_MANAGEMENT;
  if (!auth.roles.has(name)) return faults.ROLE_NOT_FOUND;
  auth.setRole(name, undefined);
  for (const user of auth.users.values()) if (user.roles.includes(name)) auth.setUser(user.name, withoutRole(user, name));
  auth.revision += 1;
  return null;
}

/**
 * Granting a range again replaces its type. etcd does that only for the first range that starts at a key, and otherwise keeps the
 * old type as well, so that access cannot be reduced.
 */
function grantPermission(auth: AuthState, name: string, granted: Permission): Verdict {
  const { key, rangeEnd } = granted;
  const isValid = key.length > 0 && (rangeEnd.length === 0 || isOpenEnd(rangeEnd) || compareBytes(key, rangeEnd) < 0);
  if (!isValid) return faults.INVALID_AUTH_MANAGEMENT;
  const role = auth.roles.get(name);
  if (role === undefined) return faults.ROLE_NOT_FOUND;
  if (role.permissions.some((each) => isSameRange(each, granted)))
    return commitRole(auth, { name, permissions: role.permissions.map((each) => (isSameRange(each, granted) ? granted : each)) });
  if (role.permissions.length >= AuthLimits.permissionsPerRole)
    return limitFault("permissions per role", AuthLimits.permissionsPerRole, "grant prefixes instead of single keys");
  const index = role.permissions.findLastIndex((each) => compareBytes(each.key, key) <= 0) + 1;
  return commitRole(auth, { name, permissions: role.permissions.toSpliced(index, 0, granted) });
}

function revokePermission(auth: AuthState, name: string, revoked: Permission): Verdict {
  const role = auth.roles.get(name);
  if (role === undefined) return faults.ROLE_NOT_FOUND;
  const permissions = role.permissions.filter((each) => !isSameRange(each, revoked));
  return permissions.length < role.permissions.length ? commitRole(auth, { name, permissions }) : faults.PERMISSION_NOT_GRANTED;
}

function isSameRange(one: Permission, other: Permission): boolean {
  return compareBytes(one.key, other.key) === 0 && compareBytes(one.rangeEnd, other.rangeEnd) === 0;
}

function withoutRole(user: User, role: string): User {
  return { ...user, roles: user.roles.filter((each) => each !== role) };
}

function commitUser(auth: AuthState, user: User): Verdict {
  return commit(auth, bytesOf(user) - bytesOf(auth.users.get(user.name)), () => auth.setUser(user.name, user));
}

function commitRole(auth: AuthState, role: RoleData): Verdict {
  return commit(auth, bytesOf(role) - bytesOf(auth.roles.get(role.name)), () => auth.setRole(role.name, role));
}

function commit(auth: AuthState, addedBytes: number, change: () => void): Verdict {
  if (addedBytes > 0 && auth.bytes + addedBytes > AuthLimits.totalBytes)
    return limitFault("bytes for users and roles", AuthLimits.totalBytes, REMOVE_UNUSED);
  change();
  auth.revision += 1;
  return null;
}
