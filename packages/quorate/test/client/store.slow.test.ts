/** Key-value operations, on every back end. */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { bytes, json, type ScanOptions } from "quorate";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { Counters } from "../../src/client/data/counter.js";
import { keyBytes, rangeOf } from "../../src/client/data/keys.js";
import { range } from "../../src/client/data/kv.js";
import type { Channel } from "../../src/client/transport/channel.js";
import { Lease } from "../../src/protocol/gen/lease_pb.js";
import { BACKENDS, type Backend } from "./backends.js";

describe.each(BACKENDS)("%s", (_, openBackend) => {
  let backend: Backend;
  beforeAll(async () => {
    backend = await openBackend();
  });
  afterAll(() => backend.close());

  test("puts, reads and deletes", async () => {
    const { store } = backend;
    const revision = await store.put("one/a", "1");
    expect(await store.get("one/a")).toBe("1");
    expect(await store.get("one/b")).toBeUndefined();
    expect(await store.entry("one/a")).toEqual({ key: "one/a", value: "1", revision, createRevision: revision, version: 1 });
    expect(await store.put("one/a", "2")).toBe(revision + 1);
    expect(await store.entry("one/a")).toMatchObject({ value: "2", revision: revision + 1, version: 2 });
    expect(await store.revision()).toBe(revision + 1);
    expect([await store.delete("one/a"), await store.delete("one/a")]).toEqual([true, false]);
    expect(await store.get("one/a", { stale: true })).toBeUndefined();
  });

  test('a name that ends in "/" selects all keys under it', async () => {
    const { store } = backend;
    for (const key of ["two/a", "two/b", "two/b/c", "twofold"]) await store.put(key, key);
    const keys = async (of: Parameters<typeof store.list>[0]): Promise<readonly string[]> =>
      (await store.list(of)).map(({ key }) => key);
    expect(await keys("two/")).toEqual(["two/a", "two/b", "two/b/c"]);
    expect(await keys("two/b")).toEqual(["two/b"]);
    expect(await keys("two")).toEqual([]);
    expect(await keys({ prefix: "two" })).toEqual(["two/a", "two/b", "two/b/c", "twofold"]);
    expect(await keys("")).toEqual(expect.arrayContaining(["two/a", "twofold"]));
    expect(await store.deleteAll("two/")).toBe(3);
    expect(await keys({ prefix: "two" })).toEqual(["twofold"]);
  });

  test("a long list is complete and ordered", async () => {
    const { store } = backend;
    const keys = Array.from({ length: 350 }, (_each, position) => `long/${String(position).padStart(4, "0")}`);
    for (let start = 0; start < keys.length; start += 50)
      await store.transact((transaction) => {
        for (const key of keys.slice(start, start + 50)) transaction.put(key, "");
      });
    expect((await store.list("long/")).map(({ key }) => key)).toEqual(keys);
  });

  test("one store can hold text, bytes and JSON values", async () => {
    const { store } = backend;
    const settings = store.as(json<{ readonly limit: number }>());
    await settings.put("three", { limit: 5 });
    expect(await settings.get("three")).toEqual({ limit: 5 });
    expect(await store.get("three")).toBe('{"limit":5}');
    expect(await store.as(bytes).get("three")).toEqual(new TextEncoder().encode('{"limit":5}'));
    await store.put("three", "{");
    const wrong = { limit: 5 } as unknown as string;
    await expect(store.put("three", wrong)).rejects.toMatchObject({ code: "badValue", outcome: "not-executed" });
    await expect(settings.get("three")).rejects.toMatchObject({
      code: "badValue",
      message: expect.stringContaining('the value of "three"'),
    });
  });

  test("compareAndSwap writes only if the value is unchanged", async () => {
    const { store } = backend;
    const first = await store.compareAndSwap("four", 0, "1");
    expect(first).toBeGreaterThan(0);
    expect(await store.compareAndSwap("four", 0, "2")).toBeNull();
    expect(await store.compareAndSwap("four", first ?? 0, "2")).toBe((first ?? 0) + 1);
    expect(await store.compareAndSwap("four", first ?? 0, "3")).toBeNull();
    expect(await store.get("four")).toBe("2");
  });

  test("conflicting transactions lose no update", async () => {
    const { store, other } = backend;
    const add = (each: typeof store): Promise<void> =>
      each.transact(async (transaction) => {
        const count = Number((await transaction.get("five/count")) ?? 0);
        const known = await transaction.list("five/each/");
        expect(known).toHaveLength(count);
        transaction.put("five/count", String(count + 1));
        transaction.put(`five/each/${count}`, "");
      });
    await Promise.all(Array.from({ length: 10 }, (_each, position) => add(position % 2 === 0 ? store : other)));
    expect(await store.get("five/count")).toBe("10");
  });

  test("a transaction that reads a range conflicts with an inserted key and with a deleted one", async () => {
    const { store } = backend;
    await store.put("six/a", "");
    for (const disturb of [() => store.put("six/b", ""), () => store.delete("six/a")]) {
      const seen: number[] = [];
      await store.transact(async (transaction) => {
        seen.push((await transaction.list("six/")).length);
        if (seen.length === 1) await disturb();
        transaction.put("result", "");
      });
      expect(seen).toHaveLength(2);
    }
  });

  test("a transaction reads its own writes, and conflicts with a change to what they have uncovered", async () => {
    const { store } = backend;
    for (const key of ["own/a", "own/b", "own/c"]) await store.put(key, "stored");
    const seen: unknown[] = [];
    await store.transact(async (transaction) => {
      transaction.delete("own/a");
      transaction.put("own/0", "new");
      const keys = (await transaction.list("own/", { limit: 2 })).map(({ key }) => key);
      seen.push([await transaction.get("own/a"), await transaction.get("own/0"), ...keys]);
      if (seen.length === 1) await store.delete("own/b");
    });
    expect(seen).toEqual(["own/b", "own/c"].map((second) => [undefined, "new", "own/0", second]));
  });

  test("only an explicit prefix deletes every key", async () => {
    const { store } = backend;
    await store.put("kept", "");
    await expect(store.deleteAll("")).rejects.toThrow('pass { prefix: "" }');
    expect(await store.get("kept")).toBe("");
    await store.deleteAll({ prefix: "" });
    expect(await store.list("")).toEqual([]);
  });

  test("errors report the outcome of the call", async () => {
    const { store } = backend;
    const refused = async (action: Promise<unknown>, error: object): Promise<void> => {
      await expect(action).rejects.toMatchObject(error);
    };
    await refused(store.put("", "x"), { code: "invalidArgument", outcome: "not-executed", retry: "never" });
    await refused(store.put("large", "x".repeat(2_000_000)), { code: "tooLarge", outcome: "not-executed" });
    // Above gRPC's message limit, which is checked before etcd's own.
    await refused(store.put("large", "x".repeat(3_000_000)), { code: "tooLarge", outcome: "not-executed" });
    expect(await store.get("large")).toBeUndefined();
    await refused(store.get("a", { signal: AbortSignal.abort("why") }), { code: "aborted", cause: "why" });
  });

  test("an uncontended lock takes one round trip to acquire and one to release", async () => {
    const { store } = backend;
    await (await store.lock("warm-up")).release();
    const methods: string[] = [];
    const record = (trace: unknown): void => void methods.push((trace as { readonly method: string }).method);
    subscribe("tracing:quorate:call:start", record);
    const lock = await store.lock("fast");
    expect(methods).toEqual(["Txn"]);
    await lock.release();
    unsubscribe("tracing:quorate:call:start", record);
    expect(methods).toEqual(["Txn", "Txn"]);
  });

  test("increments add up, and each caller gets its own value", async () => {
    const { store, other } = backend;
    const before = await store.revision();
    const values = await Promise.all(
      Array.from({ length: 200 }, (_, index) => (index % 2 === 0 ? store : other).increment("count")),
    );
    expect(values.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 200 }, (_, index) => index + 1));
    expect((await store.revision()) - before).toBeLessThanOrEqual(2);
    expect([await store.increment("count", -250), await store.as(json<number>()).get("count")]).toEqual([-50, -50]);
  });

  async function leaseOf(key: string): Promise<bigint> {
    return (await range(backend.calls, { key: keyBytes(key) })).response.kvs[0]?.lease ?? 0n;
  }

  async function ttlSecondsOf(key: string): Promise<number> {
    return Number((await backend.calls.rpc(Lease.method.leaseTimeToLive, { ID: await leaseOf(key) }, "read")).grantedTTL);
  }

  test("concurrent increments create a counter with their TTL, and later ones do not extend it", async () => {
    const { store, other } = backend;
    const values = await Promise.all(
      Array.from({ length: 50 }, (_, index) => (index % 2 === 0 ? store : other).increment("window", 1, { ttlMs: 100_000 })),
    );
    expect(values.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 50 }, (_, index) => index + 1));
    const lease = await leaseOf("window");
    await other.increment("window", 1, { ttlMs: 900_000 });
    await store.increment("window");
    expect([await leaseOf("window"), await ttlSecondsOf("window")]).toEqual([lease, 105]);
  });

  test("a counter without a TTL gets the first one of a batch", async () => {
    const { store } = backend;
    await store.increment("forever");
    await Promise.all([undefined, 100_000, 200_000].map((ttlMs) => store.increment("forever", 1, { ttlMs })));
    expect([await store.get("forever"), await ttlSecondsOf("forever")]).toEqual(["4", 105]);
  });

  test("a counter whose lease ends between an increment's read and its write is recreated with the TTL", async () => {
    const { calls } = backend;
    let beforeWrite = async (): Promise<unknown> => null;
    const channel: Channel = {
      async unary(path, request, options) {
        if (/\/(Txn|Write)$/.test(path)) await beforeWrite();
        return calls.channel.unary(path, request, options);
      },
      stream: (path, listener) => calls.channel.stream(path, listener),
      close() {},
    };
    const counters = new Counters(new Calls(channel));
    await counters.increment("raced", 7, { ttlMs: 300_000 });
    const ID = await leaseOf("raced");
    beforeWrite = () => {
      beforeWrite = async () => null;
      return calls.rpc(Lease.method.leaseRevoke, { ID }, "write");
    };
    expect(await counters.increment("raced", 1, { ttlMs: 300_000 })).toBe(1);
    expect(await ttlSecondsOf("raced")).toBe(315);
  });

  test("an increment that cannot be applied changes nothing", async () => {
    const { store } = backend;
    await store.put("word", "many");
    await expect(store.increment("word")).rejects.toMatchObject({ code: "badValue", outcome: "not-executed" });
    await expect(store.increment("huge", 0.5)).rejects.toMatchObject({ code: "invalidArgument" });
    const results = await Promise.allSettled([Number.MAX_SAFE_INTEGER, 1, -1].map((by) => store.increment("huge", by)));
    expect(results.map(({ status }) => status)).toEqual(["fulfilled", "rejected", "fulfilled"]);
    expect([await store.get("word"), await store.get("huge")]).toEqual(["many", String(Number.MAX_SAFE_INTEGER - 1)]);
  });

  test("list and scan page through one revision, and do not count lock keys toward the limit", async () => {
    const { store } = backend;
    const keys = Array.from({ length: 250 }, (_, index) => `paged/k${String(index).padStart(3, "0")}`);
    for (const part of [keys.slice(0, 125), keys.slice(125)])
      await store.transact((transaction) => {
        for (const key of part) transaction.put(key, "");
      });
    await using _lock = await store.lock("paged/a");
    for (const limit of [0, 1, 101, 999])
      expect((await store.list("paged/", { limit })).map(({ key }) => key)).toEqual(keys.slice(0, limit));
    const scanned = async (options: ScanOptions, each = async (): Promise<unknown> => null): Promise<string[]> => {
      const found: string[] = [];
      for await (const { key } of store.scan("paged/", options)) if (found.push(key) === 1) await each();
      return found;
    };
    expect(await scanned({ startAfter: "paged/k009", limit: 2 })).toEqual(["paged/k010", "paged/k011"]);
    expect([await scanned({ startAfter: "z" }), await scanned({ startAfter: "", limit: 1 })]).toEqual([[], ["paged/k000"]]);
    expect(await scanned({}, () => store.delete("paged/k249"))).toEqual(keys);
    const compact = async (): Promise<void> => backend.compact(await store.put("unrelated", ""));
    await expect(scanned({}, compact)).rejects.toMatchObject({ code: "compacted" });
  });

  test("a transaction that lists with a limit conflicts only with changes up to its last entry", async () => {
    const { store } = backend;
    for (const key of ["queue/b", "queue/c"]) await store.put(key, "");
    const firsts = async (added: string): Promise<unknown[]> => {
      const seen: unknown[] = [];
      await store.transact(async (transaction) => {
        seen.push(...(await transaction.list("queue/", { limit: 1 })).map(({ key }) => key));
        if (seen.length === 1) await store.put(added, "");
        transaction.put("taken", "");
      });
      return seen;
    };
    expect([await firsts("queue/d"), await firsts("queue/a")]).toEqual([["queue/b"], ["queue/b", "queue/a"]]);
  });

  test("keys with the same long TTL share a lease, and get a new one if it is revoked", async () => {
    const { store, calls } = backend;
    const leaseOf = async (key: string): Promise<bigint> => {
      await store.put(key, "", { ttlMs: 86_400_000 * 30 });
      return (await range(calls, rangeOf(key))).response.kvs[0]?.lease ?? 0n;
    };
    const id = await leaseOf("session 1");
    expect(await leaseOf("session 2")).toBe(id);
    expect((await calls.rpc(Lease.method.leaseTimeToLive, { ID: id }, "read")).grantedTTL).toBe(86_400n * 30n + 60n);
    await calls.rpc(Lease.method.leaseRevoke, { ID: id }, "write");
    expect([0n, id]).not.toContain(await leaseOf("session 3"));
  });

  test("an invalid ttlMs or limit is refused", async () => {
    const { store } = backend;
    await expect(store.put("refused/a", "1", { ttlMs: -1 })).rejects.toThrow("ttlMs is -1");
    await expect(store.list("refused/", { limit: -1 })).rejects.toThrow("limit is -1");
    expect(await store.list("refused/")).toEqual([]);
  });
});
