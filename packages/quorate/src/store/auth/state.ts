/** The replicated users and roles. changes.ts modifies them, and access.ts checks requests against them. */
import { encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import { compareBytes } from "../../protocol/keys.js";
import type { LeaseTable } from "../leases/table.js";
import type { AuthData, RoleData, UserData } from "./data.js";
import { bytesOf } from "./limits.js";

/** The name of the user that must exist, and of the role that may do everything. */
export const ROOT = "root";

/** Beyond these limits, the oldest entry is dropped. Its client then logs in again, or opens a new session. */
export const MAX_LOGINS = 65_536;
export const MAX_SESSION_OWNERS = 65_536;

export interface User extends UserData {
  /** The auth revision at which the user was added or the password changed. Tokens from before it are invalid. */
  readonly credentialsRevision: number;
}

/** A simple token that was issued. */
export interface Login {
  readonly user: string;
  /** The auth revision at which the password was checked. */
  readonly revision: number;
  /** When the token was issued, or last used on this member, in milliseconds since the epoch. */
  usedAt: number;
}

export class AuthState {
  readonly leases: LeaseTable;
  enabled = false;
  revision = 1;
  /** The cluster has reached the feature version of authentication. Before that, the state is empty. */
  isAvailable = false;
  /** The user who opened each exactly-once session. A retry returns a stored result, so nobody else may use the session. */
  readonly sessionOwners = new Map<number, string>();
  /**
   * By the SHA-256 of the token, so that the log does not reveal it. As in etcd, logins are not part of snapshots. No command
   * depends on them.
   */
  readonly logins = new Map<string, Login>();
  private readonly usersByName = new Map<string, User>();
  private readonly rolesByName = new Map<string, RoleData>();
  private usedBytes = 0;

  constructor(leases: LeaseTable) {
    this.leases = leases;
  }

  get users(): ReadonlyMap<string, User> {
    return this.usersByName;
  }

  get roles(): ReadonlyMap<string, RoleData> {
    return this.rolesByName;
  }

  /** The estimated memory of all users and roles. */
  get bytes(): number {
    return this.usedBytes;
  }

  /** Changes whenever any permission may have changed. Enabling is the only such change that keeps the revision. */
  get generation(): number {
    return this.revision * 2 + (this.enabled ? 1 : 0);
  }

  /** `undefined` deletes the user. */
  setUser(name: string, user: User | undefined): void {
    this.set(this.usersByName, name, user);
  }

  /** `undefined` deletes the role. */
  setRole(name: string, role: RoleData | undefined): void {
    this.set(this.rolesByName, name, role);
  }

  private set<Item extends User | RoleData>(items: Map<string, Item>, name: string, item: Item | undefined): void {
    this.usedBytes += bytesOf(item) - bytesOf(items.get(name));
    if (item === undefined) items.delete(name);
    else items.set(name, item);
  }

  toData(): AuthData {
    const users = sortedNames(this.users.keys()).map((name) => {
      const { credentialsRevision: _revision, ...user } = this.users.get(name) as User;
      return user;
    });
    const roles = sortedNames(this.roles.keys()).map((name) => this.roles.get(name) as RoleData);
    return { enabled: this.enabled, revision: this.revision, users, roles };
  }
}

/** Sorts by UTF-8 bytes, as etcd does. */
export function sortedNames(names: Iterable<string>): string[] {
  return Array.from(names, (name) => ({ name, bytes: encodeUtf8Lossy(name) }))
    .sort((one, other) => compareBytes(one.bytes, other.bytes))
    .map(({ name }) => name);
}

/** Adds an entry, and drops the oldest one if there are more than `limit`. */
export function remember<Key, Value>(entries: Map<Key, Value>, key: Key, value: Value, limit: number): void {
  entries.set(key, value);
  if (entries.size > limit) entries.delete(entries.keys().next().value as Key);
}
