/** The values that the store's options convert. ../public-calls covers those that they refuse. */

import type { OptionRules } from "@quorate/raft/internal";
import { type MemoryStore, openMemoryStore } from "quorate/testing";
import { expect, onTestFinished, test } from "vitest";
import { CALL_OPTIONS, type Method, readCallOptions } from "../../src/client/basics/call-options.js";

const NOW = new Date("2030-01-02T12:00:00Z");
const work = (): void => undefined;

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
async function open(options: object = {}): Promise<{ store: MemoryStore; warnings: string[] }> {
  const warnings: string[] = [];
  const logger = { debug() {}, info() {}, warn: (_: object, message: string) => void warnings.push(message), error() {} };
  const store = await openMemoryStore({ now: NOW, logger, ...options });
  onTestFinished(() => store.close());
  await store.put("key", "1");
  await store.schedule("job", "0 3 * * *", work);
  return { store, warnings };
}

const read = (method: Method, options: object): object => readCallOptions(method, options);

test.each(Object.entries<OptionRules>(CALL_OPTIONS))(
  "%s converts an unambiguous value, and reads null as not set unless the default would change the result",
  (method, rules) => {
    for (const [option, rule] of Object.entries(rules)) {
      for (const [given, meant] of SPELLINGS.filter(([, each]) => rule.accepts(each)))
        expect(read(method as Method, Object.freeze({ [option]: given }))).toEqual({ [option]: meant });
      if (["timeZone", "tick", "to"].includes(option)) continue;
      expect(read(method as Method, { [option]: null, unknown: undefined })).toEqual({});
    }
  },
);

test.each<[Method, object, string]>([
  [
    "schedule",
    { timeZone: null },
    'timeZone is null: it must be an IANA name, like "Europe/Berlin". To get the default, omit it',
  ],
  ["runJob", { tick: null }, "tick is null: it must be a valid Date"],
  ["backfillJob", { to: null }, "to is null: it must be a valid Date"],
  ["put", { ttlMs: "5s" }, 'ttlMs is "5s": it must be a number from 1 to '],
  ["put", { ttlMs: "" }, 'ttlMs is "": it must be'],
  ["put", { ttlMs: 0 }, "ttlMs is 0: it must be"],
  ["put", { ttl: 5000 }, "put has no option ttl: did you mean ttlMs?"],
  ["put", { expiry: 5000 }, "put has no option expiry: remove it, or use one of signal, timeoutMs, lease, ttlMs"],
  ["put", { lease: 1n }, "lease is 1: it must be the object that `await store.lease()` returns"],
  ["put", { lease: { id: 1n }, ttlMs: 5000 }, "ttlMs and lease are both set: pass only one of them"],
  ["put", { timeoutMs: -3 }, "timeoutMs is -3: it must be"],
  ["put", controller.signal, "put was given an instance of AbortSignal: pass an object with any of signal, "],
  ["lease", { ttlMs: 86_400_001 }, "ttlMs is 86400001: it must be a number from 1 to 86400000"],
  ["schedule", { timezone: "Asia/Tokyo" }, "did you mean timeZone?"],
  ["schedule", { timeZone: "Berlin" }, 'timeZone is "Berlin": it must be an IANA name'],
  ["runJob", { tick: "2030-02-30T03:00Z" }, "it must be a valid Date"],
  ["runJob", { tick: "2030-01-30T03:00" }, "it must be a valid Date"],
])("%s refuses %o", (method, options, message) => {
  expect(() => read(method, options)).toThrow(message);
});

test.each([-1, Number.POSITIVE_INFINITY])("drainTimeoutMs %o is refused", async (drainTimeoutMs) => {
  await expect(open({ drainTimeoutMs })).rejects.toThrow("it must be a number from 0 to 86400000");
});

test("valid options are not copied, and a copy keeps inherited options", () => {
  const valid = { timeoutMs: 500, signal: controller.signal };
  expect(read("put", valid)).toBe(valid);
  expect(read("put", Object.assign(Object.create(valid) as object, { ttlMs: "5000" }))).toEqual({ ...valid, ttlMs: 5000 });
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

test("a method of the options keeps its `this` when another option is converted", () => {
  const options = {
    timeoutMs: "5000",
    onBadValue() {
      return this;
    },
  };
  expect((read("mirror", options) as typeof options).onBadValue()).toBe(options);
});

test("a semaphore accepts its permits as a string, and a call accepts an AbortSignal polyfill", async () => {
  const { store } = await open();
  const signal = { aborted: false, addEventListener() {}, removeEventListener() {}, throwIfAborted() {} };
  expect(await store.semaphore("workers", "3" as never, () => store.increment("count", 1, { signal } as never))).toBe(1);
});
