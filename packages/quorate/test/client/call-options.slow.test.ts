/**
 * Calls every method with the values that users commonly pass for each option. The cases are generated from the option table,
 * which the compiler checks against the methods' types, so a new option cannot be missed.
 */
import { type MemoryStore, openMemoryStore } from "quorate/testing";
import { describe, expect, onTestFinished, test } from "vitest";
import { CALL_OPTIONS, type Method, readCallOptions } from "../../src/client/basics/call-options.js";
import { createLog } from "../../src/client/basics/log.js";
import type { Store, Transaction } from "../../src/client/index.js";

type LastParameter<Call> = Call extends (...args: infer Args) => unknown
  ? Required<Args> extends [...unknown[], infer Last]
    ? Last
    : never
  : never;
type WithOptions<Api> = { [Name in keyof Api]: LastParameter<Api[Name]> };
type Methods = Omit<WithOptions<Store>, "as" | "close" | symbol> & {
  [Name in "list" | "put" as `transaction.${Name}`]: WithOptions<Transaction<string>>[Name];
};
/** Fails to compile if a method or an option has no rule. */
const TABLE: { [Name in keyof Methods]: Record<keyof Methods[Name], unknown> } = CALL_OPTIONS;

const NOW = new Date("2030-01-02T12:00:00Z");
const work = (): void => undefined;

async function first(values: AsyncGenerator<unknown, void>): Promise<void> {
  await values.next();
  await values.return();
}

/** `options` is `never`, so that every method takes it. */
const CALLS: Record<keyof Methods, (store: Store, options: never) => Promise<unknown>> = {
  get: (store, options) => store.get("key", options),
  entry: (store, options) => store.entry("key", options),
  list: (store, options) => store.list("key", options),
  scan: (store, options) => first(store.scan("key", options)),
  put: (store, options) => store.put("other", "1", options),
  compareAndSwap: (store, options) => store.compareAndSwap("other", 0, "1", options),
  increment: (store, options) => store.increment("other", 1, options),
  delete: (store, options) => store.delete("other", options),
  deleteAll: (store, options) => store.deleteAll("other", options),
  transact: (store, options) => store.transact(work, options),
  "transaction.list": (store, options) => store.transact((transaction) => transaction.list("key", options)),
  "transaction.put": (store, options) => store.transact((transaction) => transaction.put("other", "1", options)),
  revision: (store, options) => store.revision(options),
  async watch(store, options) {
    let isWaiting = true;
    const change = first(store.watch("key", options)).finally(() => {
      isWaiting = false;
    });
    const write = async (): Promise<void> => {
      while (isWaiting) await store.put("key", "1");
    };
    await Promise.all([change, write()]);
  },
  mirror: (store, options) => store.mirror("key", options),
  lease: (store, options) => store.lease(options),
  lock: (store, options) => store.lock("lock", work, options),
  tryLock: (store, options) => store.tryLock("free", options).then((lock) => lock?.release()),
  semaphore: (store, options) => store.semaphore("permit", 2, work, options),
  locks: (store, options) => store.locks("", options),
  unlock: (store, options) => store.unlock("lock", 1, options),
  once: (store, options) => store.once("once", work, options),
  schedule: (store, options) => store.schedule("new", "0 3 * * *", work, options).then((job) => job.stop()),
  jobs: (store, options) => store.jobs(options),
  jobRuns: (store, options) => store.jobRuns("job", options),
  runJob: (store, options) => store.runJob("job", { wait: true, ...(options as object) }),
  backfillJob: (store, options) => store.backfillJob("job", { from: new Date("2030-01-02"), ...(options as object) }),
  pauseJob: (store, options) => store.pauseJob("job", options),
  resumeJob: (store, options) => store.resumeJob("job", options),
  removeJob: (store, options) => store.removeJob("none", options),
  jobMetrics: (store, options) => store.jobMetrics(options),
  lead: (store, options) => store.lead("leader", work, options),
  leader: (store, options) => store.leader("leader", options),
  observeLeader: (store, options) => first(store.observeLeader("leader", options)),
};

const controller = new AbortController();
const TICK = new Date("2030-01-02T03:00:00Z");
/** What people pass, and what it means to an option that accepts that meaning. */
const SPELLINGS: readonly (readonly [given: unknown, meant: unknown])[] = [
  ["500", 500],
  [" 500\n", 500],
  [500n, 500],
  ["true", true],
  ["false", false],
  [0, false],
  ["2030-01-02T04:00+01:00", TICK],
  [controller, controller.signal],
];
const MISTAKES: readonly unknown[] = [
  "5s",
  "Berlin",
  "",
  "2030-02-30T03:00Z",
  Number.NaN,
  -1,
  true,
  {},
  Object.create(null),
  Symbol("x"),
];

async function open(options: object = {}): Promise<{ store: MemoryStore; warnings: string[] }> {
  const warnings: string[] = [];
  const logger = { debug() {}, info() {}, warn: (_: object, message: string) => void warnings.push(message), error() {} };
  const store = await openMemoryStore({ now: NOW, logger, ...options });
  onTestFinished(() => store.close());
  await store.put("key", "1");
  await store.schedule("job", "0 3 * * *", work);
  return { store, warnings };
}

function read(method: Method, options: object): { read: object; warnings: string[] } {
  const warnings: string[] = [];
  const log = createLog(null, (message) => void warnings.push(message));
  return { read: readCallOptions(log, method, options), warnings };
}

describe.each(Object.keys(TABLE).filter((name) => name !== "store") as (keyof Methods)[])("%s", (method) => {
  const rules = Object.entries(CALL_OPTIONS[method]);

  test("converts an unambiguous value", () => {
    for (const [option, rule] of rules)
      for (const [given, meant] of SPELLINGS.filter(([, each]) => rule.accepts(each)))
        expect(read(method, Object.freeze({ [option]: given }))).toEqual({ read: { [option]: meant }, warnings: [] });
  });

  test("reports any other value, and then either works or rejects", async () => {
    const { store, warnings } = await open();
    const call = (options: object): Promise<unknown> => CALLS[method](store, options as never);
    for (const [option, rule] of rules) {
      const message = new RegExp(`${option} is .+: it must be `);
      for (const value of MISTAKES.filter((each) => !rule.accepts(each) && !rule.accepts(rule.convert?.(each)))) {
        const options = { [option]: value };
        if ((rule.fallback?.(value) ?? null) === null) {
          await expect(call(options)).rejects.toMatchObject({
            code: "invalidArgument",
            option,
            message: expect.stringMatching(message),
          });
          continue;
        }
        // A fallback of 0 ms may time out.
        await call(options).catch((error: unknown) => expect([option, error]).toMatchObject(["timeoutMs", { code: "timeout" }]));
        expect(warnings.filter((each) => message.test(each))).toEqual([expect.stringContaining(rule.values)]);
      }
    }
  });
});

test.each<[Method, string, unknown, unknown, number]>([
  ["put", "timeoutMs", "5s", undefined, 1],
  ["put", "timeoutMs", -3, 0, 1],
  ["put", "timeoutMs", { valueOf: () => 500 }, 500, 1],
  ["put", "ttlMs", null, undefined, 0],
  ["lock", "timeoutMs", null, 0, 1],
  ["lock", "ttlMs", { valueOf: () => 500 }, 500, 1],
  ["lock", "value", 42, "42", 0],
  ["get", "stale", "yes", true, 1],
  ["mirror", "keepLastValid", "yes", undefined, 1],
  ["watch", "after", null, 0, 1],
  ["watch", "after", "latest", Number.NaN, 1],
  ["schedule", "retries", true, undefined, 1],
  ["backfillJob", "to", null, undefined, 0],
])("%s with %s: %o keeps working", (method, option, given, used, count) => {
  expect(read(method, { [option]: given })).toEqual({
    read: { [option]: used },
    warnings: Array(count).fill(expect.any(String)),
  });
});

test.each([0, 86_400_001])("a lease of %i ms is refused", async (ttlMs) => {
  const { store } = await open();
  for (const method of ["lease", "lock", "schedule"] as const)
    await expect(CALLS[method](store, { ttlMs } as never)).rejects.toThrow(
      `ttlMs is ${ttlMs}: it must be a number from 1 to 86400000`,
    );
});

test("valid options are not copied, and a copy keeps inherited options", () => {
  const valid = { timeoutMs: 500, signal: controller.signal };
  expect(read("put", valid).read).toBe(valid);
  expect(read("put", Object.assign(Object.create(valid) as object, { ttlMs: "5000" })).read).toEqual({ ...valid, ttlMs: 5000 });
});

test("the converted values take effect", async () => {
  const { store, warnings } = await open({ drainTimeoutMs: "0" });
  await store.put("short", "1", { ttlMs: "5000" } as never);
  await store.lock("held");
  const waited = store.lock("held", { timeoutMs: "4000" } as never).catch(String);
  await store.advance(8000);
  expect(await waited).toContain("within 4000 ms");
  expect([await store.get("short"), warnings]).toEqual([undefined, []]);
});

test("a key that an earlier release kept despite invalid options does not expire", async () => {
  const { store } = await open();
  await store.put("hidden", "1", Object.defineProperty({}, "ttlMs", { value: 0 }));
  await store.put("leased", "1", { lease: (await store.lease()).id, ttlMs: 1000 } as never);
  await store.advance(8000);
  expect([await store.get("hidden"), await store.get("leased")]).toEqual(["1", "1"]);
});

test("a method of the options keeps its `this` when another option is converted", () => {
  const options = {
    timeoutMs: "5000",
    onBadValue() {
      return this;
    },
  };
  expect((read("mirror", options).read as typeof options).onBadValue()).toBe(options);
});

test("a semaphore accepts its permits as a string, and a call accepts an AbortSignal polyfill", async () => {
  const { store } = await open();
  const signal = { aborted: false, addEventListener() {}, removeEventListener() {}, throwIfAborted() {} };
  expect(await store.semaphore("workers", "3" as never, () => store.increment("count", 1, { signal } as never))).toBe(1);
});
