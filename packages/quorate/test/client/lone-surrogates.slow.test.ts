/** UTF-8 turns half an emoji into U+FFFD. Distinct strings must never become one, so such text is refused. */
import { expect, onTestFinished, test } from "vitest";
import { CALL_OPTIONS, type Method } from "../../src/client/basics/call-options.js";
import { type Codec, json, type Store, type StoreError, text } from "../../src/client/index.js";
import { openMemoryStore } from "../../src/testing.js";

const WHOLE = "note 😀\ufffd";
const HALF = "note 😀".slice(0, 6);

async function open(): Promise<Store> {
  const store = await openMemoryStore();
  onTestFinished(() => store.close());
  return store;
}

type Use = (store: Store, given: string) => unknown;
const nothing = (): void => undefined;
const inList: Codec<string[]> = { encode: (list) => text.encode(list.join()), decode: (bytes) => text.decode(bytes).split(",") };
async function first(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items) return;
}
async function withJob(store: Store, name: string, use: () => Promise<unknown>): Promise<void> {
  const job = await store.schedule(name.replace(/\p{Surrogate}/u, "\ufffd"), "0 0 1 1 *", nothing);
  await use();
  await job.stop();
}

/** Every way to pass text to each method. A new method does not compile until it is listed. */
const USES: Record<Method, readonly Use[]> = {
  get: [(store, key) => store.get(key)],
  entry: [(store, key) => store.entry(key)],
  list: [(store, key) => store.list(`${key}/`), (store, prefix) => store.list({ prefix })],
  scan: [(store, key) => first(store.scan(key))],
  put: [
    (store, key) => store.put(key, ""),
    (store, value) => store.put("key", value),
    (store, value) => store.as(inList).put("key", [value]),
  ],
  compareAndSwap: [(store, key) => store.compareAndSwap(key, 0, ""), (store, value) => store.compareAndSwap("key", 0, value)],
  increment: [(store, key) => store.increment(key)],
  delete: [(store, key) => store.delete(key)],
  deleteAll: [(store, prefix) => store.deleteAll({ prefix })],
  transact: [(store, key) => store.transact((each) => each.get(key)), (store, key) => store.transact((each) => each.delete(key))],
  "transaction.list": [(store, key) => store.transact((each) => each.list(key))],
  "transaction.put": [
    (store, key) => store.transact((each) => each.put(key, "")),
    (store, value) => store.transact((each) => each.put("key", value)),
  ],
  watch: [
    (store, prefix) => store.put("note \ufffd", "").then(() => store.put(WHOLE, "").then(() => first(store.watch({ prefix })))),
  ],
  mirror: [(store, key) => store.mirror(key)],
  lock: [(store, name) => store.lock(name, nothing)],
  tryLock: [async (store, name) => (await store.tryLock(name))?.release()],
  semaphore: [(store, name) => store.semaphore(name, 2, nothing)],
  once: [(store, name) => store.once(name, nothing)],
  lead: [(store, name) => store.lead(name, nothing)],
  locks: [(store, prefix) => store.locks(prefix)],
  unlock: [(store, name) => store.unlock(name, 1)],
  leader: [(store, name) => store.leader(name)],
  observeLeader: [(store, name) => first(store.observeLeader(name))],
  schedule: [async (store, name) => (await store.schedule(name, "0 0 1 1 *", nothing)).stop()],
  jobs: [],
  jobRuns: [(store, name) => store.jobRuns(name)],
  runJob: [(store, name) => withJob(store, name, () => store.runJob(name))],
  backfillJob: [
    (store, name) =>
      withJob(store, name, () => store.backfillJob(name, { from: new Date("2020-01-01"), to: new Date("2020-01-02") })),
  ],
  pauseJob: [(store, name) => withJob(store, name, () => store.pauseJob(name))],
  resumeJob: [(store, name) => withJob(store, name, () => store.resumeJob(name))],
  removeJob: [(store, name) => store.removeJob(name)],
  jobMetrics: [],
  revision: [],
  lease: [],
};

test.each(Object.keys(CALL_OPTIONS).filter((method) => USES[method as Method].length > 0))(
  "%s refuses half an emoji, but not a whole one",
  async (method) => {
    for (const use of USES[method as Method]) {
      const store = await open();
      await use(store, WHOLE);
      const error = (await Promise.resolve(use(store, HALF)).catch((thrown: unknown) => thrown)) as StoreError;
      expect(error, String(use)).toMatchObject({
        code: expect.stringMatching(/^(invalidArgument|badValue)$/),
        outcome: "not-executed",
      });
      expect(String(error.code === "badValue" ? error.cause : error)).toContain("toWellFormed()");
    }
  },
);

test.each<[string, Use]>([
  ["startAfter", (store, startAfter) => first(store.scan("", { startAfter }))],
  ["value", (store, value) => store.lock("name", nothing, { value })],
  ["value", (store, value) => store.lead("name", nothing, Object.create({ value }) as object)],
  ["prefix", (store, prefix) => store.jobs({ prefix })],
  ["prefix", (store, prefix) => store.jobMetrics({ prefix })],
])("the option %s refuses half an emoji, but not a whole one", async (option, use) => {
  const store = await open();
  await use(store, WHOLE);
  await expect(use(store, HALF)).rejects.toMatchObject({ code: "invalidArgument", outcome: "not-executed", option });
});

test("toWellFormed reaches a key that was stored with a lone surrogate", async () => {
  const store = await open();
  await store.put(new TextDecoder().decode(new TextEncoder().encode(HALF)), "stored");
  expect(await store.get(HALF.toWellFormed())).toBe("stored");
});

test("the error for a value names the key, but not the value", async () => {
  const store = await open();
  await expect(store.put("key", "secret \udc00")).rejects.toMatchObject({
    message: expect.stringMatching(/^the value for "key"(?!.*secret)/),
    cause: { message: expect.stringMatching(/^(?!.*secret).*lone surrogate/) },
  });
});

test("JSON keeps half an emoji", async () => {
  const values = (await open()).as(json<string>());
  await values.put("key", HALF);
  expect(await values.get("key")).toBe(HALF);
});
