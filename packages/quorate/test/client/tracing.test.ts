/** The names and the async context of the traces on `quorate:call`, on a fake clock. */
import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { afterEach, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { REUSE_MS } from "../../src/client/coordination/lease-pool.js";
import { type CallTrace, Store, text } from "../../src/client/index.js";
import { parseTicks } from "../../src/client/jobs/cron.js";
import { CallCode, CallError } from "../../src/client/transport/channel.js";
import { pauseOnFakeClock, ScriptedCluster, settle, track } from "./scripted-cluster.js";

const requests = new AsyncLocalStorage<{ hasEnded: boolean }>();
let cluster: ScriptedCluster;
let store: Store;
let traces: (CallTrace & { readonly isLate: boolean })[];
const record = (trace: unknown): void =>
  void traces.push({ ...(trace as CallTrace), isLate: requests.getStore()?.hasEnded === true });

// The first job loads the cron library, which takes real time.
beforeAll(() => parseTicks("* * * * *", "UTC"));
beforeEach(() => {
  vi.spyOn(Calls.prototype, "pause").mockImplementation(pauseOnFakeClock);
  vi.useFakeTimers({ now: Date.parse("2030-01-01T00:00:00.100Z") });
  // Unlike real timers, fake ones do not carry the async context to their callbacks.
  const fake = setTimeout;
  vi.stubGlobal("setTimeout", (callback: () => void, ms: number) => fake(AsyncResource.bind(callback), ms));
  cluster = new ScriptedCluster();
  store = requests.run({ hasEnded: true }, () => Store.over(cluster, text));
  traces = [];
  subscribe("tracing:quorate:call:start", record);
});
afterEach(async () => {
  unsubscribe("tracing:quorate:call:start", record);
  await track(store.close());
  vi.unstubAllGlobals();
  vi.useRealTimers();
});

async function inRequest(handle: () => Promise<unknown>): Promise<void> {
  const request = { hasEnded: false };
  await requests.run(request, handle);
  request.hasEnded = true;
}

const read = (): Promise<unknown> => store.get("key");
const namesOf = (some = traces): unknown[] =>
  [...new Set(some.map(({ lock, once, job }) => JSON.stringify({ lock, once, job })))].map((each): unknown => JSON.parse(each));

test("the clean-up of a lock's lease belongs to no request", async () => {
  await track(inRequest(() => store.lock("a", read)));
  traces = [];
  await settle(REUSE_MS);
  expect([traces, namesOf()]).toMatchObject([[{ method: "LeaseRevoke", isLate: false }], [{}]]);
});

test("the retries for the lease of a once record belong to no request", async () => {
  const failGrants = (): void => {
    cluster.beforeRequest = (method) => {
      if (method === "LeaseGrant") throw new CallError(CallCode.UNAVAILABLE, "connection refused", false);
    };
  };
  await track(inRequest(() => store.once("a", failGrants, { keepMs: 2000 })));
  cluster.beforeRequest = () => undefined;
  await settle();
  expect(traces.slice(-2)).toMatchObject([
    { method: "LeaseGrant", isLate: false },
    { method: "Txn", isLate: false },
  ]);
});

test("later increments of a busy counter do not belong to the first request", async () => {
  cluster.beforeResponse = (method) => {
    if (method !== "Txn") return;
    cluster.beforeResponse = () => new Promise((resolve) => setTimeout(resolve, 10));
    void inRequest(() => store.increment("count"));
  };
  await track(inRequest(() => store.increment("count")));
  expect(traces.map(({ isLate }) => isLate)).toEqual([false, false, false, false]);
});

test.each<[string, () => Promise<unknown>, object]>([
  ["lock", () => store.lock("a", read), { lock: "a" }],
  ["tryLock", () => store.tryLock("a").then((lock) => lock?.release()), { lock: "a" }],
  ["semaphore", () => store.semaphore("a", 2, read), { lock: "a" }],
  ["lead", () => store.lead("a", read), { lock: "a" }],
  ["once", () => store.once("a", read), { once: "a" }],
  ["jobRuns", () => store.jobRuns("a"), { job: "a" }],
])("every call of %s has its name, and the next call does not", async (_, call, names) => {
  await track(call().then(read));
  expect([namesOf(traces.slice(0, -1)), namesOf(traces.slice(-1))]).toEqual([[names], [{}]]);
});

test("nested work has all names, also if tracing starts after the job was scheduled", async () => {
  unsubscribe("tracing:quorate:call:start", record);
  await track(store.schedule("a", "5 0 * * * *", () => store.once("b", () => store.lock("c", read))));
  subscribe("tracing:quorate:call:start", record);
  await settle();
  expect(namesOf()).toEqual([{ job: "a" }, { job: "a", once: "b" }, { job: "a", once: "b", lock: "c" }]);
});

test("a transaction that serves two locks is named after neither", async () => {
  await track(Promise.all([store.lock("a"), store.lock("b")]));
  expect(namesOf(traces.filter(({ method }) => method === "Txn"))).toEqual([{}]);
});
