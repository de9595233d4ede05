/** A summary of what an import or export carries, for the user to compare with the other side. */
import type { KvMachine } from "../machine.js";

export interface StoreContents {
  readonly revision: number;
  /** -1 if nothing was ever compacted. */
  readonly compactedRevision: number;
  readonly keys: number;
  readonly leases: number;
  readonly users: number;
  readonly roles: number;
  readonly authEnabled: boolean;
}

export function contentsOf(machine: KvMachine): StoreContents {
  const { currentRevision: revision, compactedRevision, index, tombstones, leases } = machine.mvcc;
  const { users, roles, enabled } = machine.auth.toData();
  const keys = index.size - tombstones;
  return {
    revision,
    compactedRevision,
    keys,
    leases: leases.size,
    users: users.length,
    roles: roles.length,
    authEnabled: enabled,
  };
}
