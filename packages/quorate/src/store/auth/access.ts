/**
 * What one caller may do. Each method returns the error for a request that is not allowed, or null.
 *
 * Source: etcd 3.7's server/auth/store.go and server/etcdserver/apply/auth.go, for the rules and the order of the checks.
 */
import type { StoreFault } from "../../protocol/faults.js";
import type { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from "../../protocol/kv/messages.js";
import type { KeyTest } from "../leases/table.js";
import type { RoleData } from "./data.js";
import { INVALID_TOKEN, OLD_AUTH_REVISION, PERMISSION_DENIED, USER_NAME_EMPTY, USER_NOT_FOUND } from "./faults.js";
import type { Identity } from "./identity.js";
import { covers, fromTo, type KeyRange, type Operation, requestedRange } from "./key-ranges.js";
import { type AuthState, ROOT, type User } from "./state.js";

export type Verdict = StoreFault | null;

const NO_END = new Uint8Array(0);

/** A user's permissions at one auth revision. Leases remember their results, so requests must share these functions. */
type KeyTests = Readonly<Record<Operation, KeyTest>> & { readonly revision: number };
const keyTestsByUser = new WeakMap<User, KeyTests>();

/** Valid only until the next command is applied. */
export class Access {
  private readonly auth: AuthState;
  private readonly identity: Identity;
  private readonly user: User | undefined;
  /** Authentication is disabled, or the caller is the server itself. */
  private readonly isUnrestricted: boolean;
  private readonly isRoot: boolean;
  private roles: readonly RoleData[] | null = null;

  constructor(auth: AuthState, identity: Identity) {
    this.auth = auth;
    this.identity = identity;
    this.isUnrestricted = !auth.enabled || identity.kind === "system";
    this.user = auth.users.get(identity.user);
    this.isRoot = this.isUnrestricted || this.user?.roles.includes(ROOT) === true;
  }

  /** Allows everyone except callers with a bad token. */
  anyone(): Verdict {
    return this.identity.kind === "anonymous" ? null : this.authenticated();
  }

  /** Allows every caller with valid credentials. */
  authenticated(): Verdict {
    if (this.isUnrestricted) return null;
    const { kind, revision } = this.identity;
    if (kind === "anonymous") return USER_NAME_EMPTY;
    if (kind === "certificate") return null;
    return kind !== "invalid" && this.user !== undefined && this.user.credentialsRevision <= revision ? null : INVALID_TOKEN;
  }

  /** Allows every caller whose credentials are good for access to keys. */
  keyUser(): Verdict {
    if (this.isUnrestricted) return null;
    if (this.identity.kind === "jwt" && this.identity.revision < this.auth.revision) return OLD_AUTH_REVISION;
    return this.authenticated() ?? (this.user === undefined ? PERMISSION_DENIED : null);
  }

  /** Allows users with the root role. */
  root(): Verdict {
    const fault = this.authenticated();
    if (fault !== null || this.isRoot) return fault;
    return this.user === undefined ? USER_NOT_FOUND : PERMISSION_DENIED;
  }

  /** Allows root, and the user in question. */
  seeUser(name: string): Verdict {
    return name === this.identity.user ? this.authenticated() : this.root();
  }

  /** Allows root, and users who have the role. */
  seeRole(name: string): Verdict {
    return this.user?.roles.includes(name) === true ? this.authenticated() : this.root();
  }

  /** Whether the caller may use this exactly-once session. */
  ownsSession(id: number): boolean {
    return this.isUnrestricted || (this.identity.user !== "" && this.auth.sessionOwners.get(id) === this.identity.user);
  }

  read(key: Uint8Array, rangeEnd: Uint8Array): Verdict {
    return this.keys("read", key, rangeEnd);
  }

  /** Whoever attaches a key to a lease can keep that lease's other keys from being revoked, so they must be writable too. */
  put({ key, lease, prevKv }: PutRequest): Verdict {
    return (
      this.keys("write", key, NO_END) ??
      (lease === 0n ? null : this.leaseKeys("write", lease)) ??
      (prevKv ? this.read(key, NO_END) : null)
    );
  }

  deleteRange({ key, rangeEnd, prevKv }: DeleteRangeRequest): Verdict {
    return this.keys("write", key, rangeEnd) ?? (prevKv ? this.read(key, rangeEnd) : null);
  }

  /** Checks both branches, whichever one will run. */
  txn({ compare, success, failure }: TxnRequest): Verdict {
    let fault = this.keyUser();
    for (const { key, rangeEnd } of compare) fault ??= this.read(key, rangeEnd);
    for (const operation of success) fault ??= this.operation(operation);
    for (const operation of failure) fault ??= this.operation(operation);
    return fault;
  }

  /** Allows a caller who may perform the operation on every key that is attached to the lease. */
  leaseKeys(operation: Operation, id: bigint): Verdict {
    const lease = this.auth.leases.get(id);
    if (this.isRoot || lease === undefined || lease.keyCount === 0) return this.authenticated();
    const fault = this.keyUser();
    // The keys of a lease usually share a prefix, so they rarely have to be checked one by one.
    if (fault !== null || this.covers(operation, fromTo(lease.lowestKey, lease.highestKey))) return fault;
    return lease.everyKey(this.keyTests()[operation]) ? null : PERMISSION_DENIED;
  }

  /** Allows a caller who may read every key that is attached to any lease. */
  allLeaseKeys(): Verdict {
    let fault = this.authenticated();
    if (this.isRoot) return fault;
    for (const { id } of this.auth.leases.all()) {
      fault ??= this.leaseKeys("read", id);
      if (fault !== null) break;
    }
    return fault;
  }

  private operation(operation: RequestOp): Verdict {
    switch (operation.kind) {
      case "range":
        return this.read(operation.request.key, operation.request.rangeEnd);
      case "put":
        return this.put(operation.request);
      case "deleteRange":
        return this.deleteRange(operation.request);
      case "txn":
        return this.txn(operation.request);
      case "empty":
        return null;
    }
  }

  private keys(operation: Operation, key: Uint8Array, rangeEnd: Uint8Array): Verdict {
    const fault = this.keyUser();
    if (fault !== null || this.isRoot) return fault;
    return this.covers(operation, requestedRange(key, rangeEnd)) ? null : PERMISSION_DENIED;
  }

  private covers(operation: Operation, range: KeyRange): boolean {
    return covers(this.grantedRoles(), operation, range);
  }

  private grantedRoles(): readonly RoleData[] {
    this.roles ??= (this.user?.roles ?? []).map((name) => this.auth.roles.get(name)).filter((role) => role !== undefined);
    return this.roles;
  }

  /** The user must exist. */
  private keyTests(): KeyTests {
    const user = this.user as User;
    let tests = keyTestsByUser.get(user);
    if (tests?.revision !== this.auth.revision) {
      tests = keyTestsOf(this.grantedRoles(), this.auth.revision);
      keyTestsByUser.set(user, tests);
    }
    return tests;
  }
}

function keyTestsOf(roles: readonly RoleData[], revision: number): KeyTests {
  return {
    revision,
    read: (key) => covers(roles, "read", fromTo(key, key)),
    write: (key) => covers(roles, "write", fromTo(key, key)),
  };
}
