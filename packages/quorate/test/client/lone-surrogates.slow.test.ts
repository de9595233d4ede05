/** UTF-8 turns half an emoji into U+FFFD. Distinct strings must never become one without a warning. */
import { expect, onTestFinished, test, vi } from "vitest";
import { CALL_OPTIONS, type Method } from "../../src/client/basics/call-options.js";
import { type Codec, connect, createLogger, json, type Store, text } from "../../src/client/index.js";
import { openMemoryStore } from "../../src/testing.js";

const WHOLE = "note 😀\ufffd";
const [HALF, OTHER_HALF] = ["note 😀".slice(0, 6), "note 🤖".slice(0, 6)];

function recorder() {
  const warnings: string[] = [];
  const logger = createLogger((level, _fields, message) => {
    if (level === "warn" && message.includes("lone surrogate")) warnings.push(message);
  });
  return { warnings, logger };
}

async function open() {
  const { warnings, logger } = recorder();
  const store = await openMemoryStore({ logger });
  onTestFinished(() => store.close());
  return { store, warnings };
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
  scan: [(store, key) => first(store.scan(key)), (store, startAfter) => first(store.scan("", { startAfter }))],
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
  lock: [(store, name) => store.lock(name, nothing), (store, value) => store.lock("name", nothing, { value })],
  tryLock: [async (store, name) => (await store.tryLock(name))?.release()],
  semaphore: [(store, name) => store.semaphore(name, 2, nothing)],
  once: [(store, name) => store.once(name, nothing)],
  lead: [
    (store, name) => store.lead(name, nothing),
    (store, value) => store.lead("name", nothing, Object.create({ value }) as object),
  ],
  locks: [(store, prefix) => store.locks(prefix)],
  unlock: [(store, name) => store.unlock(name, 1)],
  leader: [(store, name) => store.leader(name)],
  observeLeader: [(store, name) => first(store.observeLeader(name))],
  schedule: [async (store, name) => (await store.schedule(name, "0 0 1 1 *", nothing)).stop()],
  jobs: [(store, prefix) => store.jobs({ prefix })],
  jobRuns: [(store, name) => store.jobRuns(name)],
  runJob: [(store, name) => withJob(store, name, () => store.runJob(name))],
  backfillJob: [
    (store, name) =>
      withJob(store, name, () => store.backfillJob(name, { from: new Date("2020-01-01"), to: new Date("2020-01-02") })),
  ],
  pauseJob: [(store, name) => withJob(store, name, () => store.pauseJob(name))],
  resumeJob: [(store, name) => withJob(store, name, () => store.resumeJob(name))],
  removeJob: [(store, name) => store.removeJob(name)],
  jobMetrics: [(store, prefix) => store.jobMetrics({ prefix })],
  revision: [],
  lease: [],
  store: [],
};

test.each(Object.keys(CALL_OPTIONS).filter((method) => USES[method as Method].length > 0))(
  "%s warns once about half an emoji, and not about a whole one",
  async (method) => {
    for (const use of USES[method as Method]) {
      const { store, warnings } = await open();
      await use(store, WHOLE);
      expect(warnings).toEqual([]);
      for (const half of [HALF, OTHER_HALF]) await use(store, half);
      expect(warnings, String(use)).toHaveLength(1);
    }
  },
);

test("the encoding stays, so that stored data is reachable, and the warning names the key but not the value", async () => {
  const { store, warnings } = await open();
  await store.put(HALF, "secret \udc00");
  expect(await store.get("note \ufffd")).toBe("secret \ufffd");
  expect(warnings).toEqual([
    expect.stringMatching(/^put was given 'note \\ud83d', which contains a lone surrogate.*truncate text/i),
    expect.stringMatching(/^the value for 'note \\ud83d' contains a lone surrogate/i),
  ]);
  expect(warnings.join()).not.toContain("secret");
});

test("JSON keeps half an emoji, so it causes no warning", async () => {
  const { store, warnings } = await open();
  await store.as(json<string>()).put("key", HALF);
  expect(await store.as(json<string>()).get("key")).toBe(HALF);
  expect(warnings).toEqual([]);
});

test("without a logger, and outside a store, the warnings are process warnings", async () => {
  const emitWarning = vi.spyOn(process, "emitWarning").mockImplementation(nothing);
  onTestFinished(() => emitWarning.mockRestore());
  await (await open()).store.put("key", HALF);
  text.encode(HALF);
  const store = await openMemoryStore();
  await store.increment(HALF);
  await store.close();
  expect(emitWarning.mock.calls).toEqual([
    [expect.stringMatching(/^a value contains a lone surrogate/), "QuorateWarning"],
    [expect.stringMatching(/^increment was given/), "QuorateWarning"],
  ]);
});

test("credentials are reported without their text", async () => {
  const { warnings, logger } = recorder();
  await connect({ endpoints: "127.0.0.1:1", auth: { user: HALF, password: HALF }, logger }).close();
  expect(warnings.map((each) => each.split(" contains")[0])).toEqual(["auth.user", "auth.password"]);
});
