/** Users and roles in the state machine: permission checks in log order, snapshots and limits. */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { encodeDeleteRangeRequest, encodePutRequest, encodeTxnRequest } from "../../src/protocol/index.js";
import {
  Access,
  ANONYMOUS,
  type AuthData,
  AuthLimits,
  type AuthRecordFields,
  authCommand,
  commandOnBehalfOf,
  decodeResult,
  encodeCommand,
  encodeLeaseGrant,
  encodeLeaseIds,
  FeatureVersion,
  type Identity,
  KvMachine,
  type Lease,
  type Permission,
  raiseFeatureVersionCommand,
  SYSTEM,
} from "../../src/store/index.js";
import { bytes, deleteRequest, putRequest, TestStore } from "./harness.js";

const DENIED = "etcdserver: permission denied";
const permission = (type: number, key: string, rangeEnd = ""): Permission => ({
  type,
  key: bytes(key),
  rangeEnd: bytes(rangeEnd),
});
const put = (key: string, lease = 0n): Uint8Array => encodeCommand("put", encodePutRequest(putRequest({ key, lease })));

class AuthStore extends TestStore {
  /** Applies a command, and returns its error message or "ok". */
  run(identity: Identity | null, command: Uint8Array): string {
    const result = decodeResult(this.command(identity === null ? command : commandOnBehalfOf(identity, command)));
    return result.ok ? "ok" : result.fault.message;
  }

  change(record: AuthRecordFields): string {
    return this.run(SYSTEM, authCommand(record));
  }

  /** Enables authentication, with a user alice who has one role for each list of permissions. */
  static with(...roles: readonly (readonly Permission[])[]): { store: AuthStore; alice: Identity } {
    const store = new AuthStore();
    store.command(raiseFeatureVersionCommand(FeatureVersion.auth));
    const changes: AuthRecordFields[] = [
      { kind: "userAdd", name: "root", hash: bytes("hash") },
      { kind: "userGrantRole", name: "root", roles: ["root"] },
      { kind: "userAdd", name: "alice", flag: true },
      ...roles.flatMap((permissions, index): AuthRecordFields[] => [
        { kind: "roleAdd", name: `role${index}` },
        { kind: "userGrantRole", name: "alice", roles: [`role${index}`] },
        ...permissions.map((each) => ({ kind: "roleGrantPermission", name: `role${index}`, permissions: [each] }) as const),
      ]),
      { kind: "enable" },
    ];
    for (const change of changes) assert.equal(store.change(change), "ok");
    return { store, alice: { kind: "token", user: "alice", revision: store.machine.auth.revision } };
  }
}

function restored(machine: KvMachine): KvMachine {
  const copy = new KvMachine();
  const chunks = [...machine.snapshot()];
  for (const [index, chunk] of chunks.entries()) copy.restore(chunk, index === chunks.length - 1);
  return copy;
}

test("auth commands are unknown until the feature version is raised", () => {
  const store = new AuthStore();
  expect(store.run(null, authCommand({ kind: "userAdd", name: "root" }))).toContain("unknown kind 29");
  expect(store.run(SYSTEM, put("a"))).toContain("unknown kind 28");
  expect(store.machine.logBarrier).toBe(0);
  store.command(raiseFeatureVersionCommand(FeatureVersion.auth));
  expect(store.machine.logBarrier).toBe(3);
  expect(restored(store.machine).logBarrier).toBeGreaterThan(0);
});

test("a write is checked at its position in the log", () => {
  const { store, alice } = AuthStore.with([permission(1, "a")]);
  store.run(SYSTEM, encodeCommand("leaseGrant", encodeLeaseGrant({ id: 1n, ttl: 60 })));
  store.run(SYSTEM, put("a", 1n));
  const writes = [
    encodeCommand("leaseRevoke", encodeLeaseIds([1n])),
    put("a"),
    encodeCommand("deleteRange", encodeDeleteRangeRequest(deleteRequest({ key: "a" }))),
    encodeCommand(
      "txn",
      encodeTxnRequest({ compare: [], success: [{ kind: "put", request: putRequest({ key: "a" }) }], failure: [] }),
    ),
  ];
  const administration = [encodeCommand("compact", Uint8Array.of(8, 2)), authCommand({ kind: "disable" })];
  const grant = encodeCommand("leaseGrant", encodeLeaseGrant({ id: 2n, ttl: 60 }));
  for (const command of [...writes, ...administration, grant])
    expect(store.run(null, command)).toBe("etcdserver: user name is empty");
  for (const command of administration) expect(store.run(alice, command)).toBe(DENIED);

  store.change({ kind: "userRevokeRole", name: "alice", roles: ["role0"] });
  for (const command of writes) expect(store.run(alice, command)).toBe(DENIED);
  store.change({ kind: "userGrantRole", name: "alice", roles: ["role0"] });
  expect(store.run({ ...alice, kind: "jwt" }, put("a"))).toBe("etcdserver: revision of auth store is old");
  for (const command of writes) expect(store.run(alice, command)).toBe("ok");
  store.change({ kind: "userChangePassword", name: "alice" });
  expect(store.run(alice, put("a"))).toBe("etcdserver: invalid auth token");
});

test("a login fails if the password changed after it was checked", () => {
  const { store, alice } = AuthStore.with();
  store.change({ kind: "userChangePassword", name: "root", hash: bytes("new") });
  expect(store.change({ kind: "login", name: "root", hash: bytes("t"), revision: alice.revision })).toContain(
    "authentication failed",
  );
  expect(store.machine.auth.logins.size).toBe(0);
});

test("a range is allowed exactly if each of its keys is", async () => {
  // Between two of these keys there is either no key, or one that no permission can start or end at.
  const bounds = ["a", "a\0", "b", "b\0", "b\0\0", "c", "d"];
  const keys = [...bounds, "a\0\0", "aa", "b\0\0\0", "ba", "c\0", "ca", "d\0", "z"];
  const range = fc
    .tuple(fc.constantFrom(...bounds), fc.constantFrom("", "\0", ...bounds))
    .filter(([key, end]) => end === "" || end === "\0" || key < end);
  const includes = ([key, end]: readonly [string, string], each: string): boolean =>
    end === "" ? each === key : each >= key && (end === "\0" || each < end);
  const role = fc.uniqueArray(fc.tuple(fc.nat(2), range), { maxLength: 4, selector: ([, each]) => each.join("|") });
  await fc.assert(
    fc.property(fc.array(role, { maxLength: 3 }), range, fc.subarray(keys), (roles, asked, leased) => {
      const { store, alice } = AuthStore.with(
        ...roles.map((each) => each.map(([type, [key, end]]) => permission(type, key, end))),
      );
      store.run(SYSTEM, encodeCommand("leaseGrant", encodeLeaseGrant({ id: 1n, ttl: 60 })));
      for (const key of leased) store.run(SYSTEM, put(key, 1n));
      const may = (wanted: number) => (key: string) =>
        roles.flat().some(([type, granted]) => (type === wanted || type === 2) && includes(granted, key));
      const inRange = keys.filter((key) => includes(asked, key));
      const request = deleteRequest({ key: asked[0], rangeEnd: asked[1] });
      for (const { auth } of [store.machine, restored(store.machine)]) {
        const access = new Access(auth, alice);
        expect(access.read(request.key, request.rangeEnd) === null).toBe(inRange.every(may(0)));
        expect(access.deleteRange(request) === null).toBe(inRange.every(may(1)));
        expect(access.leaseKeys("write", 1n) === null).toBe(leased.every(may(1)));
      }
    }),
    { seed: 25, numRuns: 200 },
  );
});

test("permission for a lease is rechecked when its keys or the user's permissions change", async () => {
  const key = fc.constantFrom("a", "b", "c", "d");
  const step = fc.tuple(fc.constantFrom("attach", "detach", "grant", "revoke"), key);
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: "max" }), (steps) => {
      const { store, alice } = AuthStore.with([permission(1, "a"), permission(1, "d")]);
      store.run(SYSTEM, encodeCommand("leaseGrant", encodeLeaseGrant({ id: 1n, ttl: 60 })));
      const [leased, writable] = [new Set<string>(), new Set(["a", "d"])];
      for (const [action, name] of steps) {
        const kind = action === "grant" ? "roleGrantPermission" : "roleRevokePermission";
        const isAboutKeys = action === "attach" || action === "detach";
        if (isAboutKeys) store.run(SYSTEM, put(name, action === "attach" ? 1n : 0n));
        else store.change({ kind, name: "role0", permissions: [permission(1, name)] });
        (isAboutKeys ? leased : writable)[action === "attach" || action === "grant" ? "add" : "delete"](name);
        const access = new Access(store.machine.auth, alice);
        expect(access.leaseKeys("write", 1n) === null).toBe([...leased].every((each) => writable.has(each)));
        expect(access.leaseKeys("read", 1n) === null).toBe(leased.size === 0);
      }
    }),
    { seed: 25, numRuns: 50 },
  );
});

test("repeated requests for a large lease do not check all of its keys again", () => {
  const { store, alice } = AuthStore.with([permission(2, "a", "b"), permission(2, "c", "d")]);
  store.run(SYSTEM, encodeCommand("leaseGrant", encodeLeaseGrant({ id: 1n, ttl: 60 })));
  for (let index = 0; index < 20_000; index += 1) store.run(SYSTEM, put(`a${index}`, 1n));
  const scans = vi.spyOn(store.machine.leases.get(1n) as Lease & { keys(): Iterable<string> }, "keys");
  for (let index = 0; index < 2000; index += 1) expect(store.run(alice, put(`c${index}`, 1n))).toBe("ok");
  store.run(SYSTEM, put("b", 1n));
  for (let index = 0; index < 2000; index += 1) expect(store.run(alice, put("c", 1n))).toBe(DENIED);
  expect(scans).toHaveBeenCalledTimes(1);
});

test("granting a range again replaces its type", () => {
  const { store, alice } = AuthStore.with([permission(0, "a"), permission(2, "a", "b"), permission(0, "a", "b")]);
  expect(store.run(alice, put("aa"))).toBe(DENIED);
});

test("a snapshot has the users, the roles and the owners of sessions", () => {
  const { store, alice } = AuthStore.with([permission(2, "a", "b"), permission(0, "\xff".repeat(300_000))]);
  store.change({ kind: "sessionOwner", name: "alice", number: 7 });
  store.change({ kind: "userChangePassword", name: "root", hash: bytes("new") });
  const { auth } = restored(store.machine);
  expect(isDeepStrictEqual(auth.toData(), store.machine.auth.toData())).toBe(true);
  expect([auth.enabled, auth.bytes]).toEqual([true, store.machine.auth.bytes]);
  expect([alice, ANONYMOUS].map((identity) => new Access(auth, identity).ownsSession(7))).toEqual([true, false]);
  expect(new Access(auth, { ...alice, user: "root" }).root()?.message).toBe("etcdserver: invalid auth token");

  store.change({ kind: "userDelete", name: "alice" });
  store.change({ kind: "userAdd", name: "alice" });
  expect(new Access(store.machine.auth, alice).ownsSession(7)).toBe(false);
});

test("imported data is in effect, unless it is empty or invalid", () => {
  const data = AuthStore.with([permission(2, "a")]).store.machine.auth.toData();
  const imported = (given: AuthData): KvMachine => {
    const machine = new KvMachine();
    machine.importAuth(given);
    return restored(machine);
  };
  expect([imported(data).auth.toData(), imported(data).featureVersion]).toEqual([data, FeatureVersion.auth]);
  expect(imported({ enabled: false, revision: 1, users: [], roles: [] }).featureVersion).toBe(FeatureVersion.base);
  expect(() => imported({ ...data, users: [] })).toThrow("there is no root user");
});

test("names and the total size are limited", () => {
  const { store } = AuthStore.with([]);
  expect(store.change({ kind: "userAdd", name: "é".repeat(513) })).toContain("the user name has 1026 bytes");
  const grant = (index: number): string =>
    store.change({ kind: "roleGrantPermission", name: "role0", permissions: [permission(0, String(index).padEnd(1 << 20))] });
  const outcomes = Array.from({ length: AuthLimits.totalBytes >> 20 }, (_, index) => grant(index));
  expect(outcomes.slice(-2)).toEqual(["ok", expect.stringContaining("bytes for users and roles is reached")]);
  expect(store.change({ kind: "roleDelete", name: "role0" })).toBe("ok");
  expect(store.machine.auth.bytes).toBeLessThan(1000);
});
