/** Keys and values, by every way to reach a store. */
import { bytes, json } from "quorate";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Reached, WAYS } from "./ways.js";

describe.each(WAYS)("%s", (_, reach) => {
  let reached: Reached;
  beforeAll(async () => {
    reached = await reach();
  });
  afterAll(() => reached.close());

  test("puts, reads and deletes", async () => {
    const { store } = reached;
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

  test('a name that ends in "/" stands for all keys below it', async () => {
    const { store } = reached;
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

  test("a long list comes whole and in order", async () => {
    const { store } = reached;
    const keys = Array.from({ length: 350 }, (_each, position) => `long/${String(position).padStart(4, "0")}`);
    for (let start = 0; start < keys.length; start += 50)
      await store.transact((transaction) => {
        for (const key of keys.slice(start, start + 50)) transaction.put(key, "");
      });
    expect((await store.list("long/")).map(({ key }) => key)).toEqual(keys);
  });

  test("values are text, bytes or JSON, of one and the same store", async () => {
    const { store } = reached;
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

  test("compareAndSwap writes only what nobody else has changed", async () => {
    const { store } = reached;
    const first = await store.compareAndSwap("four", 0, "1");
    expect(first).toBeGreaterThan(0);
    expect(await store.compareAndSwap("four", 0, "2")).toBeNull();
    expect(await store.compareAndSwap("four", first ?? 0, "2")).toBe((first ?? 0) + 1);
    expect(await store.compareAndSwap("four", first ?? 0, "3")).toBeNull();
    expect(await store.get("four")).toBe("2");
  });

  test("transactions that meet each other lose nothing", async () => {
    const { store, other } = reached;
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

  test("a transaction that reads a range is stopped by a new key and by a deleted one", async () => {
    const { store } = reached;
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

  test("errors say what has become of the call", async () => {
    const { store } = reached;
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
});
