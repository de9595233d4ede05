/** Random requests for the differential test of authentication. A small key space makes ranges touch and overlap often. */
import type { DescMethod, MessageInitShape } from "@bufbuild/protobuf";
import { Auth } from "../../../src/protocol/gen/auth_pb.js";
import type { Permission_Type } from "../../../src/protocol/gen/authpb_pb.js";
import { Cluster } from "../../../src/protocol/gen/cluster_pb.js";
import { Election } from "../../../src/protocol/gen/election_pb.js";
import { KV, type RequestOpSchema, type TxnRequestSchema } from "../../../src/protocol/gen/kv_pb.js";
import { Lease } from "../../../src/protocol/gen/lease_pb.js";
import { Lock } from "../../../src/protocol/gen/lock_pb.js";
import { AlarmRequest_AlarmAction, AlarmType, Maintenance } from "../../../src/protocol/gen/maintenance_pb.js";
import { Watch } from "../../../src/protocol/gen/watch_pb.js";
import type { RoleData } from "../../../src/store/index.js";
import type { Random } from "./random.js";

export interface Asked {
  readonly method: DescMethod;
  readonly fields: Readonly<Record<string, unknown>>;
  /** The response describes the server itself, so only whether the caller was let through is compared. */
  readonly verdictOnly?: true;
}

export function asked<Method extends DescMethod>(method: Method, fields: MessageInitShape<Method["input"]>): Asked {
  return { method, fields };
}

export const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");
export const USERS = ["ann", "bob", "cy"];
export const ROLES = ["r1", "r2", "r3"];
/** No other request writes a key below these names. */
export const LOCK_NAMES = ["a/lock", "c"];

const KEYS = ["\0", "a", "a\0", "a/", "a/1", "a0", "ab", "b", "b\0", "c", "c0", "d", "\xff"];
/** Beyond twelve elements, etcd's sort is unstable, so permissions with the same key would be listed in another order. */
const MAX_PERMISSIONS = 12;
const NO_MEMBER = 0x1234n;
const { method: auth } = Auth;

export interface Holder {
  readonly key: Uint8Array;
  readonly rev: bigint;
  readonly lease: bigint;
}

/** What the generator needs to know about the state of the servers. */
export interface World {
  readonly revision: number;
  /** The key that holds each lock. A call for a held lock would block. */
  readonly holders: ReadonlyMap<string, Holder>;
  readonly roles: ReadonlyMap<string, RoleData>;
}

export function authRequests({ random, one, some }: Random) {
  const key = (): Uint8Array => bytes(one(...KEYS));
  const lease = (): bigint => one(1n, 2n, 3n);
  const user = (): string => one(...USERS, ...USERS, ...USERS, "root", "nobody");
  const role = (): string => (random(25) === 0 ? one("root", "none", "") : one(...ROLES));

  /** A single key, a prefix, an open-ended range, or a range between two keys, which is sometimes empty or reversed. */
  function range(mayBeOpen = true): { key: Uint8Array; rangeEnd: Uint8Array } {
    const kind = random(10);
    const [low = "", high = ""] = [one(...KEYS), one(...KEYS)].sort();
    if (kind < 4) return { key: key(), rangeEnd: bytes("") };
    if (kind === 4) return one(between("a", "b"), between("a/", "a0"), between("c", "d"));
    if (kind === 5 && mayBeOpen) return between(low, "\0");
    if (kind === 6 && random(4) === 0 && low !== "\0") return between(high, low);
    return between(low, high === "\0" ? "a" : high);
  }

  const read = () => ({ ...range(), countOnly: random(6) === 0, serializable: random(4) === 0 });
  const put = () => ({
    key: key(),
    value: bytes(one("1", "2")),
    lease: random(3) === 0 ? lease() : 0n,
    prevKv: random(3) === 0,
  });

  function operation(depth: number): MessageInitShape<typeof RequestOpSchema> {
    const kind = random(depth > 2 ? 3 : 5);
    if (kind === 0) return { request: { case: "requestRange", value: read() } };
    if (kind === 1) return { request: { case: "requestPut", value: put() } };
    // An open-ended deletion in a transaction can crash etcd (see store/mvcc/txn.ts).
    if (kind === 2) return { request: { case: "requestDeleteRange", value: { ...range(false), prevKv: random(3) === 0 } } };
    return { request: { case: "requestTxn", value: transaction(depth + 1) } };
  }

  function transaction(depth: number): MessageInitShape<typeof TxnRequestSchema> {
    const compare = some(1, () => ({ ...range(), targetUnion: { case: "version" as const, value: one(0n, 1n) } }));
    return { compare, success: some(2, () => operation(depth)), failure: some(1, () => operation(depth)) };
  }

  function keyRequest(): Asked {
    return one(
      () => asked(KV.method.range, read()),
      () => asked(KV.method.rangeStream, read()),
      () => asked(KV.method.put, put()),
      () => asked(KV.method.put, put()),
      () => asked(KV.method.put, { key: key(), ...one({ ignoreLease: true }, { ignoreValue: true }) }),
      () => asked(KV.method.deleteRange, { ...range(), prevKv: random(2) === 0 }),
      () => asked(KV.method.txn, transaction(0)),
      () => asked(KV.method.txn, transaction(0)),
      () =>
        asked(Watch.method.watch, { requestUnion: { case: "createRequest", value: { ...range(), prevKv: random(2) === 0 } } }),
    )();
  }

  function leaseRequest(): Asked {
    const ID = lease();
    return one(
      asked(Lease.method.leaseGrant, { ID, TTL: 1_000_000n }),
      asked(Lease.method.leaseGrant, { ID, TTL: 1_000_000n }),
      asked(Lease.method.leaseRevoke, { ID }),
      asked(Lease.method.leaseKeepAlive, { ID }),
      asked(Lease.method.leaseTimeToLive, { ID, keys: random(3) > 0 }),
      asked(Lease.method.leaseLeases, {}),
    );
  }

  function lockRequest({ holders }: World): Asked {
    const text = one(...LOCK_NAMES);
    const [name, held] = [bytes(text), holders.get(text)];
    if (held === undefined)
      return one(
        asked(Lock.method.lock, { name, lease: lease() }),
        asked(Election.method.campaign, { name, lease: lease(), value: bytes("v") }),
      );
    return one(
      asked(Lock.method.unlock, { key: held.key }),
      asked(Election.method.leader, { name }),
      asked(Election.method.observe, { name }),
      asked(Election.method.proclaim, { leader: { name, ...held }, value: bytes("w") }),
      asked(Election.method.resign, { leader: { name, ...held } }),
    );
  }

  function serverRequest({ revision }: World): Asked {
    const { method: maintenance } = Maintenance;
    if (random(12) === 0) return asked(KV.method.compact, { revision: BigInt(revision - random(3)) });
    const request = one(
      asked(maintenance.status, {}),
      asked(maintenance.alarm, { action: AlarmRequest_AlarmAction.GET }),
      asked(maintenance.alarm, { action: AlarmRequest_AlarmAction.DEACTIVATE, memberID: NO_MEMBER, alarm: AlarmType.NOSPACE }),
      asked(
        one<DescMethod>(
          maintenance.hash,
          maintenance.hashKV,
          maintenance.defragment,
          maintenance.snapshot,
          maintenance.downgrade,
        ),
        {},
      ),
      asked(maintenance.moveLeader, { targetID: NO_MEMBER }),
      asked(Cluster.method.memberList, { linearizable: random(2) === 0 }),
      // The URL is replaced by the server's own, so that an allowed request changes nothing.
      asked(Cluster.method.memberAdd, { peerURLs: [] }),
      asked(Cluster.method.memberRemove, { ID: NO_MEMBER }),
      asked(Cluster.method.memberPromote, { ID: NO_MEMBER }),
      asked(Cluster.method.memberUpdate, { ID: NO_MEMBER, peerURLs: ["http://127.0.0.1:1"] }),
    );
    return { ...request, verdictOnly: true };
  }

  function adminRead(): Asked {
    return one(
      asked(auth.userGet, { name: user() }),
      asked(auth.roleGet, { role: role() }),
      asked(one<DescMethod>(auth.userList, auth.roleList, auth.authStatus), {}),
      asked(auth.authenticate, { name: user(), password: password() }),
    );
  }

  const password = (): string => one("p1", "p2", "pässword");

  function permissionChange({ roles }: World): Asked {
    const name = role();
    const granted = roles.get(name)?.permissions ?? [];
    const existing = granted.length > 0 && random(4) === 0 ? one(...granted) : null;
    if (granted.length >= MAX_PERMISSIONS || random(3) === 0) {
      const { key: start, rangeEnd } = granted.length > 0 && random(5) > 0 ? one(...granted) : range();
      return asked(auth.roleRevokePermission, { role: name, key: start, rangeEnd });
    }
    const { key: start, rangeEnd } = existing ?? range();
    // Quorate always replaces the permission for a range. etcd adds a second one, unless the old one is the first with its key.
    const sameStart = granted.filter((each) => Buffer.compare(each.key, start) === 0);
    if (sameStart.findIndex((each) => Buffer.compare(each.rangeEnd, rangeEnd) === 0) > 0)
      return asked(auth.roleRevokePermission, { role: name, key: start, rangeEnd });
    return asked(auth.roleGrantPermission, { name, perm: { key: start, rangeEnd, permType: one<Permission_Type>(0, 1, 2, 2) } });
  }

  function adminChange(world: World): Asked {
    const kind = random(40);
    if (kind < 18) return permissionChange(world);
    if (kind < 24) return asked(auth.userGrantRole, { user: user(), role: role() });
    if (kind < 27) return asked(auth.userRevokeRole, { name: user(), role: one(role(), role(), "root") });
    if (kind < 31) return asked(auth.roleAdd, { name: role() });
    if (kind < 32) return asked(auth.roleDelete, { role: role() });
    if (kind < 35) {
      const [name, noPassword] = [user(), random(12) === 0];
      return asked(
        auth.userAdd,
        noPassword && name !== "root" ? { name, options: { noPassword } } : { name, password: password() },
      );
    }
    if (kind < 36) return asked(auth.userDelete, { name: user() });
    if (kind < 38) return asked(auth.userChangePassword, { name: user(), password: password() });
    return asked(one<DescMethod>(auth.authEnable, auth.authEnable, auth.authDisable), {});
  }

  return {
    adminChange,
    any(world: World): Asked {
      const kind = random(20);
      if (kind < 11) return keyRequest();
      if (kind < 14) return leaseRequest();
      if (kind < 16) return lockRequest(world);
      if (kind < 17) return serverRequest(world);
      return kind < 19 ? adminRead() : adminChange(world);
    },
  };
}

function between(key: string, rangeEnd: string): { key: Uint8Array; rangeEnd: Uint8Array } {
  return { key: bytes(key), rangeEnd: bytes(rangeEnd) };
}
