/** Watches, on every back end. */
import { setImmediate } from "node:timers/promises";
import type { WriteOptions } from "quorate";
import { type Change, json, type Store } from "quorate";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { BACKENDS, type Backend } from "./backends.js";
import { collectWarnings } from "./warnings.js";

/** The next changes of a watch, in a compact notation. */
async function take(watch: AsyncGenerator<Change<string>, void>, count: number): Promise<readonly string[]> {
  const taken: string[] = [];
  while (taken.length < count) {
    const { value, done } = await watch.next();
    if (done === true) break;
    taken.push(value.type === "put" ? `${value.key}=${value.value}` : `-${value.key}`);
  }
  return taken;
}

describe.each(BACKENDS)("%s", (_, openBackend) => {
  let backend: Backend;
  let store: Store;
  beforeAll(async () => {
    backend = await openBackend();
    store = backend.store;
  });
  afterAll(() => backend.close());

  test("starts with the existing keys, and continues with every change", async () => {
    await store.put("one/a", "1");
    await store.put("one/b", "2");
    const watch = store.watch("one/");
    expect(await take(watch, 1)).toEqual(["one/a=1"]);
    await store.put("one/b", "3");
    await store.put("oneness", "");
    await store.delete("one/a");
    expect(await take(watch, 3)).toEqual(["one/b=2", "one/b=3", "-one/a"]);
    await watch.return();
  });

  test("with `after`, delivers only the changes after that revision", async () => {
    const revision = await store.put("two", "1");
    await store.put("two", "2");
    await store.put("two", "3");
    const watch = store.watch("two", { after: revision });
    expect(await take(watch, 2)).toEqual(["two=2", "two=3"]);
    await watch.return();
  });

  test("delivers the changes of one transaction together, in key order", async () => {
    const watch = store.watch("three/", { after: await store.revision() });
    await store.transact((transaction) => {
      for (const key of ["a", "b", "c"]) transaction.put(`three/${key}`, "");
    });
    const changes = [await watch.next(), await watch.next(), await watch.next()].map(({ value }) => value as Change<string>);
    expect(changes.map(({ key }) => key)).toEqual(["three/a", "three/b", "three/c"]);
    expect(new Set(changes.map(({ revision }) => revision)).size).toBe(1);
    await watch.return();
  });

  test("fails if the history was compacted", async () => {
    const revision = await store.put("four", "1");
    await store.put("four", "2");
    await backend.compact(await store.put("four", "3"));
    await expect(store.watch("four", { after: revision }).next()).rejects.toMatchObject({ code: "compacted", retry: "now" });
    const watch = store.watch("four");
    expect(await take(watch, 1)).toEqual(["four=3"]);
    await watch.return();
  });

  test("fails with an error when its signal is aborted", async () => {
    const leave = new AbortController();
    const watch = store.watch("five/", { signal: leave.signal });
    const next = watch.next();
    leave.abort("enough");
    await expect(next).rejects.toMatchObject({ code: "aborted", cause: "enough" });
  });

  test("a slow reader misses nothing", async () => {
    const after = await store.revision();
    const watch = store.watch("six", { after });
    const value = "x".repeat(10_000);
    const first = watch.next();
    const written: number[] = [];
    for (let round = 0; round < 20; round += 1)
      written.push(...(await Promise.all(Array.from({ length: 50 }, () => store.put("six", value)))));
    const seen = [((await first).value as Change<string>).revision];
    while (seen.length < written.length) seen.push(((await watch.next()).value as Change<string>).revision);
    expect(seen).toEqual(written.toSorted((a, b) => a - b));
    await watch.return();
  });

  test("resuming from any change loses nothing", async () => {
    for (const key of ["b", "a"]) await store.put(`resume/${key}`, "0");
    const watch = store.watch("resume/");
    const changes = [(await watch.next()).value, (await watch.next()).value] as Change<string>[];
    const listed = await store.revision();
    await store.transact((transaction) => {
      for (const key of ["a", "b", "c"]) transaction.put(`resume/${key}`, "1");
    });
    await store.delete("resume/a");
    while (changes.length < 6) changes.push((await watch.next()).value as Change<string>);
    await watch.return();
    expect(changes.map(({ resumeAfter }) => resumeAfter)).toEqual([undefined, listed, listed, listed, listed + 1, listed + 2]);
    const resumed = store.watch("resume/", { after: changes[2]?.resumeAfter });
    expect(await take(resumed, 4)).toEqual(["resume/a=1", "resume/b=1", "resume/c=1", "-resume/a"]);
    await resumed.return();
  });

  test("list and watch omit the same keys, wherever the watch starts", async () => {
    const lock = await store.lock("hidden/lock");
    await store.put("hidden/42", "data");
    const [{ key } = { key: "" }] = await store.list("hidden/lock/", { includeLockKeys: true });
    const after = await store.revision();
    const [listing, resumed] = [store.watch("hidden/"), store.watch("hidden/", { after })];
    const everything = store.watch("hidden/", { after, includeLockKeys: true });
    expect(await take(listing, 1)).toEqual(["hidden/42=data"]);
    await lock.release();
    await store.delete("hidden/42");
    expect(await take(listing, 1)).toEqual(["-hidden/42"]);
    expect(await take(resumed, 1)).toEqual(["-hidden/42"]);
    expect(await take(everything, 2)).toEqual([`-${key}`, "-hidden/42"]);
    await Promise.all([listing, resumed, everything].map((each) => each.return()));
  });

  test("a key that ends in its own lease ID is written and listed only with includeLockKeys", async () => {
    await using lease = await store.lease();
    const key = `registry/${lease.id.toString(16)}`;
    const watch = store.watch("registry/", { after: await store.revision() });
    const writes = [
      (options: WriteOptions) => store.compareAndSwap(key, 0, "here", options),
      (options: WriteOptions) => store.put(key, "here", options),
      (options: WriteOptions) => store.transact((each) => each.put(key, "here", options)),
    ];
    const refusal = { code: "invalidArgument", outcome: "not-executed", message: expect.stringContaining("includeLockKeys") };
    for (const write of writes) await expect(write({ lease })).rejects.toMatchObject(refusal);
    expect(await store.get(key)).toBeUndefined();
    for (const write of writes) await write({ lease, includeLockKeys: true });
    expect((await store.entry(key))?.version).toBe(writes.length);
    expect(await store.list("registry/")).toEqual([]);
    expect(await store.list("registry/", { includeLockKeys: true })).toMatchObject([{ key }]);
    expect(await store.list(key)).toMatchObject([{ key }]);
    expect(await store.transact((each) => each.list("registry/", { includeLockKeys: true }))).toMatchObject([{ key }]);
    // The watch follows `list` as the key becomes visible, hidden and visible again.
    await store.put(key, "1");
    await store.put(key, "2", { lease, includeLockKeys: true });
    await store.put(key, "3");
    await store.delete(key);
    expect(await take(watch, 4)).toEqual([`${key}=1`, `-${key}`, `${key}=3`, `-${key}`]);
    await watch.return();
  });

  test("watches beyond a connection's stream limit do not block other calls", async () => {
    const after = await store.revision();
    const watches = Array.from({ length: 4500 }, (_each, index) => store.watch(`many/${index}`, { after }));
    const stop = watches.map((watch) => watch.next());
    await store.lock("many-lock", () => store.put("unwatched", ""));
    for (let start = 0; start < watches.length; start += 125)
      await store.transact((transaction) => {
        for (let index = start; index < start + 125; index += 1) transaction.put(`many/${index}`, String(index));
      });
    const values = (await Promise.all(stop)).map(({ value }) => value?.value);
    expect(values).toEqual(watches.map((_each, index) => String(index)));
    await Promise.all(watches.map((watch) => watch.return()));
  });

  test("a consumer that has stopped reading blocks no other watch, and then catches up", async () => {
    const after = await store.revision();
    const [slow, quick] = [store.watch("seven", { after }), store.watch("seven", { after })];
    const first = slow.next();
    const written: number[] = [];
    // Well above the buffer of a watch and the flow control window of its stream.
    for (let round = 0; round < 24; round += 1) {
      const next = quick.next();
      written.push(await store.put("seven", "x".repeat(500_000)));
      expect((await next).value?.revision).toBe(written.at(-1));
    }
    const seen = [(await first).value?.revision];
    while (seen.length < written.length) seen.push((await slow.next()).value?.revision);
    expect(seen).toEqual(written);
    await Promise.all([slow.return(), quick.return()]);
  });

  test("`after` may be a string, but not negative", async () => {
    const after = await store.put("eight", "1");
    await store.put("eight", "2");
    const saved = store.watch("eight", { after: String(after) as never });
    expect(await take(saved, 1)).toEqual(["eight=2"]);
    await saved.return();
    await expect(store.watch("eight", { after: -1 }).next()).rejects.toThrow(
      "after is -1: it must be a whole number of at least 0",
    );
  });

  test("a mirror starts with the current keys, and never shows part of a transaction", async () => {
    const write = (value: number): Promise<void> =>
      backend.other.transact((transaction) => {
        for (const key of ["mirror/a", "mirror/b"]) transaction.put(key, String(value));
      });
    await write(0);
    await using _lock = await store.lock("mirror/lock");
    using mirror = await store.as(json<number>()).mirror("mirror/");
    expect(Object.fromEntries(mirror)).toEqual({ "mirror/a": 0, "mirror/b": 0 });
    const writes = Promise.all([1, 2, 3].map(write)).then(() => write(4));
    while (mirror.get("mirror/a") !== 4) {
      expect(mirror.get("mirror/b")).toBe(mirror.get("mirror/a"));
      await setImmediate();
    }
    await writes;
    collectWarnings();
    await store.delete("mirror/a");
    const revision = await store.put("mirror/b", "not JSON");
    await expect.poll(() => mirror.revision, { timeout: 30_000 }).toBe(revision);
    expect(mirror.size).toBe(0);
  });
});
