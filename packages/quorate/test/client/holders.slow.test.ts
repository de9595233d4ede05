/** Who holds a lock, and evicting that holder, on every back end. */
import { once } from "node:events";
import { hostname } from "node:os";
import { present, until } from "@quorate/test-support";
import type { LockStatus, Store } from "quorate";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { unlock } from "../../src/client/coordination/unlock.js";
import { keyBytes, rangeOf } from "../../src/client/data/keys.js";
import { put, range } from "../../src/client/data/kv.js";
import type { Channel } from "../../src/client/index.js";
import { BACKENDS, type Backend } from "./backends.js";
import { etcdLauncher, etcdVersion, QUORATE, ROOT, SecuredCluster } from "./secured.js";

const THIS_PROCESS = { host: hostname(), pid: process.pid, since: expect.any(String) };

async function queueOf(store: Store, name: string, isDue: (status: LockStatus) => boolean = () => true): Promise<LockStatus> {
  let status: LockStatus | undefined;
  await until(
    async () => {
      status = (await store.locks(name)).find((each) => each.name === name);
      return status !== undefined && isDue(status);
    },
    () => `the queue of ${name}, not ${JSON.stringify(status)}`,
  );
  return present(status, "queue");
}

const sinceOf = ({ holders }: LockStatus): number => Date.parse(holders[0]?.owner?.since ?? "");
const hasWaiter = ({ waiters }: LockStatus): boolean => waiters.length > 0;

describe.each(BACKENDS)("%s", (_name, openBackend) => {
  let backend: Backend;
  beforeAll(async () => {
    backend = await openBackend();
  });
  afterAll(() => backend.close());

  test("locks, leaders and semaphores name their process, and keep their values", async () => {
    const { store, other } = backend;
    await using lock = await store.lock("who/lock", { value: "mine" });
    await using _tried = await store.tryLock("who/tried");
    await using _permit = await store.semaphore("who/permit", 2);
    const found = await store.lead("who/leader", () => other.locks("who/"));
    expect(found?.map(({ name, holders }) => [name, holders.map(({ value, owner }) => [value, owner])])).toEqual([
      ["who/leader", [["", THIS_PROCESS]]],
      ["who/lock", [["mine", THIS_PROCESS]]],
      ["who/permit", [["", THIS_PROCESS]]],
      ["who/tried", [["", THIS_PROCESS]]],
    ]);
    expect(await other.leader("who/lock")).toEqual({ value: "mine", token: lock.token });
    expect(await other.list("")).toEqual([]);
    expect(await other.locks("_quorate")).toEqual([]);
  });

  test("a holder's age counts from the acquisition, not from the start of the wait or of a reused lease", async () => {
    const { store, other } = backend;
    const first = await store.lock("age");
    const second = other.lock("age");
    const queuedAt = Date.parse((await queueOf(store, "age", hasWaiter)).waiters[0]?.owner?.since ?? "");
    await until(
      () => Date.now() > queuedAt + 2100,
      () => "the records to become outdated",
    );
    const releasedAt = Date.now();
    await first.release();
    await using _second = await second;
    await queueOf(store, "age", (status) => sinceOf(status) >= releasedAt);
    await using _next = await store.lock("age-reused");
    expect(sinceOf(await queueOf(store, "age-reused"))).toBeGreaterThanOrEqual(releasedAt);
  });

  test("a holder record uses no extra revision, and is rewritten at most once a second", async () => {
    const { store, calls } = backend;
    const startedAt = Date.now();
    // No other test has leases with this TTL in the pool.
    const options = { ttlMs: 11_000 };
    for (let count = 0; count < 20; count += 1) await store.lock("cheap", options, () => undefined);
    await using _lock = await store.lock("cheap", options);
    const { lease = "" } = (await queueOf(store, "cheap")).holders[0] ?? {};
    const [record] = (await range(calls, { key: keyBytes(`_quorate/holders/${lease}`) })).response.kvs;
    expect(record?.version).toBeLessThanOrEqual(1 + (Date.now() - startedAt) / 1000);
    const then = await range(calls, { ...rangeOf("cheap/"), revision: record?.createRevision ?? 0 });
    expect(then.response.kvs.map(({ createRevision }) => createRevision)).toEqual([record?.createRevision]);
  });

  test("more concurrent locks than fit into one transaction all get their records", async () => {
    const { store } = backend;
    const names = Array.from({ length: 100 }, (_, index) => `many/${index}`);
    // The first round fills the pool, so that the second is sent at once.
    for (const take of [(name: string) => store.lock(name), (name: string) => store.tryLock(name)]) {
      const held = await Promise.all(names.map(take));
      expect((await store.locks("many/")).map(({ holders }) => holders[0]?.owner)).toEqual(names.map(() => THIS_PROCESS));
      await Promise.all(held.map(async (lock) => lock?.release()));
    }
  });

  test("unlock evicts only the holder with the token, who learns of it", async () => {
    const { store, other } = backend;
    const stuck = await store.lock("evict");
    await using nested = await store.lock("evict/nested");
    const dataRevision = await store.put("evict/data", "kept");
    const next = other.lock("evict");
    const waiter = present((await queueOf(store, "evict", hasWaiter)).waiters[0], "waiter");
    for (const token of [waiter.token, nested.token, dataRevision]) expect(await other.unlock("evict", token)).toBe(false);

    const lost = once(stuck.lost, "abort");
    expect(await other.unlock("evict", stuck.token)).toBe(true);
    await lost;
    expect(stuck.signal.reason).toMatchObject({ code: "lost", message: expect.stringContaining("deleted") });
    await using successor = await next;
    expect(await other.unlock("evict", stuck.token)).toBe(false);
    expect((await store.leader("evict"))?.token).toBe(waiter.token);
    expect([successor.token, await store.get("evict/data")]).toEqual([waiter.token, "kept"]);
    nested.check();
  });

  test("unlock spares a later holder whose key has the same name", async () => {
    const { store, calls } = backend;
    const first = await store.lock("race", { ttlMs: 12_000 });
    let later = first;
    const slow: Channel = {
      async unary(path, request, options) {
        if (options.isWrite === true && later === first) {
          await first.release();
          later = await store.lock("race", { ttlMs: 12_000 });
        }
        return calls.channel.unary(path, request, options);
      },
      stream: (...call) => calls.channel.stream(...call),
      close: () => undefined,
    };
    expect(await unlock(new Calls(slow), "race", first.token, {})).toBe(false);
    expect(later.token).toBeGreaterThan(first.token);
    expect((await store.leader("race"))?.token).toBe(later.token);
    await later.release();
  });

  test("unlock evicts one permit, and asks for the kind if a lock has the same name and token", async () => {
    const { store } = backend;
    const take = () => Promise.all([store.lock("twin"), store.semaphore("twin", 2)]);
    // With leases from the pool, both calls share a transaction.
    await Promise.all((await take()).map((each) => each.release()));
    const [lock, permit] = await take();
    await using second = await store.semaphore("twin", 2);
    await expect(store.unlock("twin", permit.token)).rejects.toThrow("specify the kind");
    expect(await store.unlock("twin", permit.token, { kind: "semaphore" })).toBe(true);
    const tokens = (await store.locks("twin")).map(({ kind, holders }) => [kind, holders.map(({ token }) => token)]);
    expect(Object.fromEntries(tokens)).toEqual({ lock: [lock.token], semaphore: [second.token] });
    await expect(store.unlock("twin", Number.NaN)).rejects.toMatchObject({ code: "invalidArgument" });
    await lock.release();
  });

  test("another client's holder has no owner, and its eviction spares the data on its lease", async () => {
    const { store, calls } = backend;
    await using lease = await store.lease();
    await store.put("foreign-data", "kept", { lease });
    const key = keyBytes(`foreign/${lease.id.toString(16)}`);
    const { header } = await put(calls, { key, value: new Uint8Array(0), lease: lease.id });
    expect((await queueOf(store, "foreign")).holders).toMatchObject([{ token: header.revision, owner: null }]);
    expect(await store.unlock("foreign", header.revision)).toBe(true);
    expect(await store.get("foreign-data")).toBe("kept");
  });
});

const LAUNCHERS = [
  ["Quorate", QUORATE] as const,
  ...(etcdVersion("etcd") === null ? [] : [["etcd", etcdLauncher("etcd")] as const]),
];

describe.each(LAUNCHERS)("with narrow permissions on %s", (_name, launcher) => {
  const APP = { user: "app", password: "app-secret" };

  test("a user who may not write records still locks, lists and evicts", async () => {
    const cluster = await SecuredCluster.withApp(launcher);
    const [app, trying] = [cluster.connect(APP), cluster.connect(APP)];
    await expect(app.lock("other")).rejects.toThrow('needs read and write permission on the prefix "other/"');
    const held = await Promise.all([app.lock("app/a"), app.lock("app/b"), trying.tryLock("app/c")]);
    expect((await app.locks("app/")).map(({ holders }) => holders[0]?.owner)).toEqual([null, null, null]);
    expect(await trying.unlock("app/a", held[0].token)).toBe(true);
  });

  test("a user gets holder records while permitted, and can still lock after that permission is revoked", async () => {
    const cluster = await SecuredCluster.withApp(launcher);
    await cluster.grant("app", "_quorate/holders/");
    const [app, root] = [cluster.connect(APP), cluster.connect(ROOT)];
    await expect(app.lock("other")).rejects.toThrow("permission denied");
    expect(await app.lock("app/a", async () => (await queueOf(root, "app/a")).holders[0]?.owner)).toEqual(THIS_PROCESS);
    await cluster.revoke("app", "_quorate/holders/");
    expect(await app.lock("app/a", () => "locked")).toBe("locked");
  });

  test("a lock that was taken before authentication was enabled has no record that would block its renewal", async () => {
    const cluster = await SecuredCluster.start(launcher);
    await cluster.addUser("app", "app-secret", ["app/"]);
    await using _lock = await cluster.connect(APP).lock("app/a");
    expect(await cluster.connect().list("_quorate/holders/", { includeLockKeys: true })).toEqual([]);
  });
});
