/** The indirect ways to reach a key: transactions, previous values, leases, locks, open watches and retried writes. */
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { LongReads } from "../../../src/api/long-reads.js";
import { Auth } from "../../../src/protocol/gen/auth_pb.js";
import { Election } from "../../../src/protocol/gen/election_pb.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { Lease } from "../../../src/protocol/gen/lease_pb.js";
import { Lock } from "../../../src/protocol/gen/lock_pb.js";
import { Maintenance } from "../../../src/protocol/gen/maintenance_pb.js";
import { Session } from "../../../src/protocol/gen/session_pb.js";
import { Watch } from "../../../src/protocol/gen/watch_pb.js";
import { encode } from "../../../src/protocol/rpc.js";
import { SESSION_ENDED } from "../../../src/protocol/status-texts.js";
import { bytes, text } from "../../store/harness.js";
import { openSingle, type Single } from "../single.js";
import { BAD_TOKEN, Caller, DENIED, FAST, NO_USER, prefix } from "./caller.js";

const { put, range, deleteRange, txn } = KV.method;
const { leaseGrant, leaseRevoke, leaseKeepAlive, leaseTimeToLive, leaseLeases } = Lease.method;
const secret = bytes("secret/1");

let single: Single;
let root: Caller;
let alice: Caller;
beforeAll(async () => {
  single = await openSingle(true, { auth: FAST });
  root = await new Caller(single.port).enable();
  await root.call(put, { key: secret, value: bytes("classified") });
  alice = await root.addUser("alice", { "own/": "readwrite", "drop/": "write", "news/": "read" });
});
afterAll(() => single.close());

const revoke = (role: string, start: string) => root.call(Auth.method.roleRevokePermission, { role, ...prefix(start) });
const watching = (caller: Caller, start: string) => {
  const stream = caller.open(Watch.method.watch);
  stream.send({ requestUnion: { case: "createRequest", value: prefix(start) } });
  return stream;
};

test("a range must be covered completely", async () => {
  expect(await alice.outcome(range, prefix("own/"))).toBe("ok");
  expect(await alice.outcome(range, { key: bytes("own/"), rangeEnd: bytes("own1") })).toBe(DENIED);
  expect(await alice.outcome(range, { key: bytes("own/"), rangeEnd: bytes("\0"), countOnly: true })).toBe(DENIED);
  expect(await alice.outcome(range, { key: secret, serializable: true })).toBe(DENIED);
  expect(await alice.outcome(deleteRange, prefix("news/"))).toBe(DENIED);
});

test("a previous value needs read permission", async () => {
  const key = bytes("drop/1");
  expect(await alice.outcome(put, { key })).toBe("ok");
  expect(await alice.outcome(put, { key, prevKv: true })).toBe(DENIED);
  expect(await alice.outcome(deleteRange, { key, prevKv: true })).toBe(DENIED);
  expect(await alice.outcome(deleteRange, { key })).toBe("ok");
});

test("a transaction is checked in both branches and at every depth", async () => {
  const own = { request: { case: "requestPut", value: { key: bytes("own/txn") } } } as const;
  const forbidden = [
    { compare: [{ key: secret }] },
    { success: [{ request: { case: "requestRange", value: { key: secret } } as const }] },
    { failure: [{ request: { case: "requestPut", value: { key: secret } } as const }] },
    { failure: [{ request: { case: "requestPut", value: { key: bytes("drop/1"), prevKv: true } } as const }] },
    { failure: [{ request: { case: "requestDeleteRange", value: { key: secret } } as const }] },
  ];
  for (const value of forbidden) {
    const nested = { request: { case: "requestTxn", value } } as const;
    expect(await alice.outcome(txn, value)).toBe(DENIED);
    expect(await alice.outcome(txn, { success: [own], failure: [nested] })).toBe(DENIED);
  }
  expect((await root.call(range, { key: bytes("own/txn") })).count).toBe(0n);
  expect(await alice.outcome(txn, { success: [own] })).toBe("ok");
});

test("a lease is protected by the keys that are attached to it", async () => {
  const { ID } = await alice.call(leaseGrant, { TTL: 600n });
  await alice.call(put, { key: bytes("own/leased"), lease: ID });
  expect(await alice.outcome(leaseKeepAlive, { ID })).toBe("ok");
  expect(await alice.outcome(leaseLeases, {})).toBe("ok");
  await root.call(put, { key: bytes("secret/leased"), lease: ID });
  expect(await alice.outcome(leaseRevoke, { ID })).toBe(DENIED);
  expect(await alice.outcome(leaseKeepAlive, { ID })).toBe(DENIED);
  expect(await alice.outcome(put, { key: bytes("own/other"), lease: ID })).toBe(DENIED);
  expect(await alice.outcome(leaseTimeToLive, { ID, keys: true })).toBe(DENIED);
  expect(await alice.outcome(leaseLeases, {})).toBe(DENIED);
  expect(await alice.outcome(leaseTimeToLive, { ID })).toBe("ok");
  await root.call(deleteRange, { key: bytes("secret/leased") });
  expect(await alice.outcome(leaseRevoke, { ID })).toBe("ok");
});

test.for(["range", "txn"] as const)("a long %s returns nothing that was written after a revocation", async (kind, context) => {
  const start = `long-${kind}/`;
  const reader = await root.addUser(kind, { [start]: "read" });
  for (let batch = 0; batch < 40; batch += 1) {
    const keys = Array.from({ length: 128 }, (_, index) => bytes(`${start}${batch}-${index}`));
    await root.call(txn, { success: keys.map((key) => ({ request: { case: "requestPut", value: { key } } as const })) });
  }
  // A compaction makes the read start again at the latest revision.
  const spy = vi.spyOn(LongReads.prototype, "finish").mockImplementationOnce(async (steps, deadline) => {
    await revoke(kind, start);
    const { header } = await root.call(put, { key: bytes(`${start}late`), value: bytes("classified") });
    await root.call(KV.method.compact, { revision: header?.revision ?? 0n });
    return new LongReads().finish(steps, deadline);
  });
  context.onTestFinished(() => spy.mockRestore());
  const outcome =
    kind === "range"
      ? reader.outcome(range, prefix(start))
      : reader.outcome(txn, { success: [{ request: { case: "requestRange", value: prefix(start) } }] });
  expect(await outcome).toBe(DENIED);
});

test("a waiter does not get a lock after its permission is revoked", async () => {
  const bob = await root.addUser("bob", { "own/": "readwrite" });
  const name = bytes("own/lock");
  const { key } = await alice.call(Lock.method.lock, { name });
  const waiting = bob.outcome(Lock.method.lock, { name });
  await expect.poll(async () => (await root.call(range, prefix("own/lock/"))).count, { timeout: 30_000 }).toBe(2n);
  await revoke("bob", "own/");
  expect(await bob.outcome(Lock.method.unlock, { key })).toBe(DENIED);
  await alice.call(Lock.method.unlock, { key });
  expect(await waiting).toBe(DENIED);
});

test("an observer of an election learns nothing after its permission is revoked", async () => {
  const carol = await root.addUser("carol", { "own/": "read" });
  const name = bytes("own/election");
  const { leader } = await alice.call(Election.method.campaign, { name, value: bytes("before") });
  const observer = carol.open(Election.method.observe);
  observer.send({ name });
  await observer.response(0);
  await revoke("carol", "own/");
  await alice.call(Election.method.proclaim, { ...(leader && { leader }), value: bytes("after") });
  expect(await observer.ended).toBe(DENIED);
  expect(observer.responses.map(({ kv }) => text(kv?.value ?? bytes("")))).toEqual(["before"]);
});

test("a revocation cancels the watchers that depend on it, and no others", async () => {
  const dave = await root.addUser("dave", { "w1/": "read", "w2/": "read" });
  const stream = watching(dave, "w1/");
  stream.send({ requestUnion: { case: "createRequest", value: prefix("secret/") } });
  stream.send({ requestUnion: { case: "createRequest", value: prefix("w2/") } });
  await stream.response(2);
  await revoke("dave", "w1/");
  await root.call(put, { key: bytes("w1/a") });
  await stream.response(3);
  await root.call(put, { key: bytes("w2/a") });
  await stream.response(4);
  stream.close();
  const cancelReason = `rpc error: code = PermissionDenied desc = ${DENIED}`;
  expect(stream.responses).toMatchObject([
    { watchId: 0n, created: true, canceled: false },
    { watchId: -1n, created: true, canceled: true, cancelReason },
    { watchId: 1n, created: true, canceled: false },
    { watchId: 0n, canceled: true, cancelReason },
    { watchId: 1n, events: [{ kv: { key: Buffer.from("w2/a") } }] },
  ]);
});

test("a password change cancels the user's watchers and tokens", async () => {
  const erin = await root.addUser("erin", { "news/": "read" });
  const stream = watching(erin, "news/");
  await stream.response(0);
  await root.call(Auth.method.userChangePassword, { name: "erin", password: "new" });
  expect(await erin.outcome(range, prefix("news/"))).toBe(BAD_TOKEN);
  expect((await stream.response(1)).cancelReason).toContain(BAD_TOKEN);
  stream.close();
  expect(await (await erin.logIn("erin", "new")).outcome(range, prefix("news/"))).toBe("ok");
});

test("only its owner can retry the writes of a session, or close it", async () => {
  const { open, write, close } = Session.method;
  const { session } = await root.call(open, {});
  const call = (key: Uint8Array) => ({ sequence: 1n, method: 1 as const, request: encode(put.input, { key, prevKv: true }) });
  const original = await root.call(write, { session, lowestWaiting: 1n, calls: [call(secret)] });
  expect(text(encode(write.output, original))).toContain("classified");
  expect(await alice.outcome(write, { session, lowestWaiting: 1n, calls: [call(bytes("own/1"))] })).toBe(SESSION_ENDED);
  expect(await alice.outcome(close, { session })).toBe(SESSION_ENDED);
  expect(await root.call(write, { session, lowestWaiting: 1n, calls: [call(secret)] })).toEqual(original);

  const own = await alice.call(open, {});
  expect(await alice.outcome(write, { session: own.session, lowestWaiting: 1n, calls: [call(secret)] })).toBe(DENIED);
  expect(await alice.outcome(write, { session: own.session, lowestWaiting: 1n, calls: [call(bytes("own/1"))] })).toBe("ok");
});

test("an ordinary user sees only itself and its roles, and cannot change alarms", async () => {
  expect((await alice.call(Auth.method.userGet, { name: "alice" })).roles).toEqual(["alice"]);
  expect((await alice.call(Auth.method.roleGet, { role: "alice" })).perm).toHaveLength(3);
  expect(await alice.outcome(Auth.method.roleGet, { role: "root" })).toBe(DENIED);
  expect(await alice.outcome(Auth.method.userChangePassword, { name: "alice", password: "x" })).toBe(DENIED);
  expect(await alice.outcome(Maintenance.method.alarm, { action: 1, alarm: 1 })).toBe(DENIED);
});

test("enabling authentication cancels anonymous watchers", async ({ onTestFinished }) => {
  const other = await openSingle(true, { auth: FAST });
  onTestFinished(() => other.close());
  const stream = watching(new Caller(other.port), "secret/");
  await stream.response(0);
  await (await new Caller(other.port).enable()).call(put, { key: secret });
  expect(await stream.response(1)).toMatchObject({ canceled: true, cancelReason: expect.stringContaining(NO_USER), events: [] });
  stream.close();
});
