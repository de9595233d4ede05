/** Users and roles as plain, immutable data. */

export const PermissionType = { READ: 0, WRITE: 1, READWRITE: 2 } as const;

/** Access to a key or a range of keys. `rangeEnd` is as in a range request. */
export interface Permission {
  readonly type: number;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface RoleData {
  readonly name: string;
  /** Sorted by key. */
  readonly permissions: readonly Permission[];
}

export interface UserData {
  readonly name: string;
  /** In bcrypt's text format. Empty if no password is valid. */
  readonly passwordHash: Uint8Array;
  /** The user can only authenticate with a client certificate. */
  readonly noPassword: boolean;
  /** Sorted. */
  readonly roles: readonly string[];
}

/** Everything that a migration to or from etcd must carry. Users and roles are sorted by name. */
export interface AuthData {
  readonly enabled: boolean;
  /** Starts at 1, and rises with every change to a user or role. */
  readonly revision: number;
  readonly users: readonly UserData[];
  readonly roles: readonly RoleData[];
}
