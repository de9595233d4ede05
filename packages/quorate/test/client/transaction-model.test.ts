/** A transaction behaves like a plain Map, and ends with its function. */
import { SeededRandom } from "@quorate/raft/sim";
import { json, type Keys, type Transaction } from "quorate";
import { type MemoryStore, openMemoryStore } from "quorate/testing";
import { afterEach, beforeEach, expect, test } from "vitest";

let store: MemoryStore;
beforeEach(async () => {
  store = await openMemoryStore();
});
afterEach(() => store.close());

/** The last two sort differently in UTF-8 and in UTF-16. */
const KEYS = ["a", "a/", "a/1", "a/2", "a/2/x", "a0", "b/1", "b/2", "b/\uffff", "b/😀"];
const SELECTIONS: readonly Keys[] = ["", "a/", "b/", "c/", "a", "b/1", { prefix: "a" }, { prefix: "a/2" }];

function selects(keys: Keys, key: string): boolean {
  if (typeof keys !== "string") return key.startsWith(keys.prefix);
  return keys === "" || keys.endsWith("/") ? key.startsWith(keys) : key === keys;
}

test.each([1, 2, 3, 4])("random transactions agree with a Map (seed %i)", async (seed) => {
  const random = new SeededRandom(seed);
  const pick = <T>(items: readonly T[]): T => items[random.nextUint32() % items.length] as T;
  // Reads return the output of an asynchronous schema, which differs from what was written.
  const view = store.as(
    json<number, string>({ "~standard": { version: 1, validate: async (value) => ({ value: `#${Number(value)}` }) } }),
  );
  const lease = await store.lease();
  const lockKey = `a/${lease.id.toString(16)}`;
  type Model = Map<string, { readonly value: string; readonly isHidden: boolean }>;
  const listOf = (model: Model, keys: Keys, limit?: number, includeLockKeys = false) =>
    [...model]
      .filter(([key, { isHidden }]) => selects(keys, key) && (includeLockKeys || !isHidden))
      .sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b)))
      .slice(0, limit)
      .map(([key, { value }]) => ({ key, value }));
  let committed: Model = new Map();
  let written = 0;
  for (let round = 0; round < 60; round += 1) {
    const model = new Map(committed);
    const fails = pick([false, false, false, true]);
    const reads: [Promise<unknown>, unknown][] = [];
    const ended = view.transact(async (transaction) => {
      for (let step = 0; step < 12; step += 1) {
        const [key, action] = [pick([...KEYS, lockKey]), pick(["put", "put", "delete", "get", "list", "list"])];
        if (action === "put") {
          const hasLease = pick([false, true]);
          transaction.put(key, ++written, hasLease ? { lease, includeLockKeys: true } : {});
          model.set(key, { value: `#${written}`, isHidden: hasLease && key === lockKey });
        } else if (action === "delete") {
          transaction.delete(key);
          model.delete(key);
        } else if (action === "get") reads.push([transaction.get(key), model.get(key)?.value]);
        else {
          const [keys, limit, includeLockKeys] = [pick(SELECTIONS), pick([undefined, 0, 1, 2, 3]), pick([false, true])];
          const listed = transaction.list(keys, { limit, includeLockKeys });
          reads.push([
            listed.then((entries) => entries.map(({ key, value }) => ({ key, value }))),
            listOf(model, keys, limit, includeLockKeys),
          ]);
        }
        // A read that is still in flight must not see the writes that follow it.
        if (pick([false, true])) await reads.at(-1)?.[0];
      }
      for (const [read, expected] of reads) expect(await read).toEqual(expected);
      if (fails) throw new Error("rolled back");
    });
    if (fails) await expect(ended).rejects.toThrow("rolled back");
    else committed = await ended.then(() => model);
    expect(await view.list("", { includeLockKeys: true })).toMatchObject(listOf(committed, "", undefined, true));
  }
});

test("an own write is listed with the version that it will have, and without a revision", async () => {
  const createRevision = await store.put("k/old", "");
  const listed = await store.transact((transaction) => {
    for (const key of ["k/new", "k/old", "k/old"]) transaction.put(key, "1");
    return transaction.list("k/");
  });
  expect(listed).toEqual([
    { key: "k/new", value: "1", revision: 0, createRevision: 0, version: 1 },
    { key: "k/old", value: "1", revision: 0, createRevision, version: 2 },
  ]);
  expect((await store.list("k/")).map(({ version }) => version)).toEqual([1, 2]);
});

test("reading an own write does not conflict with other writes to that key", async () => {
  let runs = 0;
  await store.transact(async (transaction) => {
    transaction.put("key", "own");
    await transaction.get("key");
    if (++runs === 1) await store.put("key", "other");
  });
  expect([runs, await store.get("key")]).toEqual([1, "own"]);
});

test.each(["returned", "thrown", "conflicted"])("every call fails once the function has %s", async (end) => {
  const attempts: Transaction<string>[] = [];
  const ended = store.transact(async (transaction) => {
    transaction.put("count", (await transaction.get("count")) ?? "0");
    if (attempts.push(transaction) === 1 && end === "conflicted") await store.put("count", "1");
    if (end === "thrown") throw new Error("rolled back");
  });
  await Promise.allSettled([ended]);
  expect(attempts).toHaveLength(end === "conflicted" ? 2 : 1);
  const refusal = expect.objectContaining({ code: "invalidArgument", message: expect.stringContaining("had ended") });
  for (const late of attempts) {
    expect(() => late.put("late", "")).toThrow(refusal);
    expect(() => late.delete("count")).toThrow(refusal);
    await expect(late.get("count")).rejects.toEqual(refusal);
    await expect(late.list("")).rejects.toEqual(refusal);
  }
});
