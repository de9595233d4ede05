/** A call with a mistaken positional argument is refused, and sends nothing. */
import { afterEach, beforeEach, expect, test } from "vitest";
import { json, Store, text } from "../../src/client/index.js";
import { ScriptedCluster } from "./scripted-cluster.js";

let cluster: ScriptedCluster;
let store: Store;
beforeEach(() => {
  cluster = new ScriptedCluster();
  store = Store.over(cluster, text);
});
afterEach(() => store.close());

const nothing = (): void => undefined;
const wrong = (value: unknown): never => value as never;
const NO_TEXT = [undefined, null, 7, true, Symbol("a"), ["a"], Object.create(null), nothing];
const NO_NAME = [...NO_TEXT, "", { prefix: "a" }];
const NO_KEYS = [...NO_TEXT, { prefix: undefined }, { prefix: 7 }, { prefix: "a/", limit: 1 }];
const NO_FUNCTION = [null, 7, "work", {}, Promise.resolve()];
const NO_COUNT = [null, "many", -1.5, Number.NaN, {}, [1], Symbol("a")];

const BY_NAME = [
  "get",
  "entry",
  "increment",
  "delete",
  "lock",
  "tryLock",
  "leader",
  "jobRuns",
  "runJob",
  "backfillJob",
  "pauseJob",
  "resumeJob",
  "removeJob",
] as const;
type Row = readonly [name: string, values: readonly unknown[], call: (value: never) => Promise<unknown>];
const ROWS: readonly Row[] = [
  ...BY_NAME.map((name): Row => [name, NO_NAME, (value) => store[name](value, wrong(undefined))]),
  ...(["list", "deleteAll", "mirror"] as const).map((name): Row => [name, NO_KEYS, (value) => store[name](value)]),
  ...(["scan", "watch"] as const).map((name): Row => [name, NO_KEYS, (value) => store[name](value).next()]),
  ["put", NO_NAME, (value) => store.put(value, "")],
  ["compareAndSwap", NO_NAME, (value) => store.compareAndSwap(value, 0, "")],
  ["the revision of compareAndSwap", [...NO_COUNT, undefined, -1], (value) => store.compareAndSwap("a", value, "")],
  ["the amount of increment", NO_COUNT, (value) => store.increment("a", value)],
  ["an empty string for deleteAll", [""], (value) => store.deleteAll(value)],
  ["transact", [...NO_FUNCTION, undefined], (value) => store.transact(value)],
  ["transaction.get", NO_NAME, (value) => store.transact((each) => each.get(value))],
  ["transaction.list", NO_KEYS, (value) => store.transact((each) => each.list(value))],
  ["transaction.put", NO_NAME, (value) => store.transact((each) => each.put(value, ""))],
  ["transaction.delete", NO_NAME, (value) => store.transact((each) => each.delete(value))],
  ["the function of lock", NO_FUNCTION, (value) => store.lock("a", {}, value)],
  ["a called function for lock", [Promise.resolve()], (value) => store.lock("a", value)],
  ["a second function for lock", [nothing], (value) => store.lock("a", nothing, value)],
  ["a function for tryLock", [nothing], (value) => store.tryLock("a", value)],
  ["semaphore", NO_NAME, (value) => store.semaphore(value, 1)],
  ["the permits of semaphore", [...NO_COUNT, undefined, 0], (value) => store.semaphore("a", value)],
  ["the function of semaphore", NO_FUNCTION, (value) => store.semaphore("a", 1, {}, value)],
  ["locks", NO_TEXT.slice(1), (value) => store.locks(value)],
  ["unlock", NO_NAME, (value) => store.unlock(value, 1)],
  ["the token of unlock", [...NO_COUNT, undefined, 0], (value) => store.unlock("a", value)],
  ["once", [...NO_NAME, "a/@attempt"], (value) => store.once(value, nothing)],
  ["the function of once", [...NO_FUNCTION, undefined], (value) => store.once("a", value)],
  ["schedule", NO_NAME, (value) => store.schedule(value, "@daily", nothing)],
  ["the pattern of schedule", NO_NAME, (value) => store.schedule("a", value, nothing)],
  ["the function of schedule", [...NO_FUNCTION, undefined], (value) => store.schedule("a", "@daily", value)],
  ["lead", NO_NAME, (value) => store.lead(value, nothing)],
  ["the function of lead", [...NO_FUNCTION, undefined], (value) => store.lead("a", {}, value)],
  ["observeLeader", NO_NAME, (value) => store.observeLeader(value).next()],
  ["as", [...NO_TEXT, json, { encode: nothing }], async (value) => store.as(value)],
  ["json", NO_FUNCTION, async (value) => json(value)],
];

test.each(ROWS)("%s", async (_, values, call) => {
  for (const value of values)
    await expect(call(wrong(value))).rejects.toMatchObject({
      name: "StoreError",
      code: "invalidArgument",
      outcome: "not-executed",
    });
  expect(cluster.requests).toEqual([]);
});

test("a codec that does not return bytes writes nothing", async () => {
  const view = store.as({ encode: (value: string) => wrong(value), decode: String });
  await expect(view.put("a", "text")).rejects.toMatchObject({ code: "badValue", outcome: "not-executed" });
  expect(cluster.requests).toEqual([]);
});
