/** Every iterator that takes a signal delivers nothing once it has been stopped, whatever it was doing. */
import { types } from "node:util";
import { defineMachine, openRaftNode } from "@quorate/raft";
import { freePorts, Processes } from "@quorate/test-support";
import { afterAll, afterEach, beforeEach, describe, expect, test } from "vitest";
import { json, Store, text } from "../../src/client/index.js";
import { CallCode, CallError } from "../../src/client/transport/channel.js";
import { ScriptedCluster } from "./scripted-cluster.js";

/** `read`, `decoded` and `delivered` occur once for each response, value and item. */
type Moment = "start" | "read" | "decoded" | "delivered";

interface Case {
  readonly name: string;
  readonly open: (signal: AbortSignal) => AsyncIterable<unknown>;
  /** Stops the iterator at each of these, and at each of its repetitions up to the count. */
  readonly moments: Partial<Record<Moment, number>>;
}

const processes = new Processes();
let cluster: ScriptedCluster;
let store: Store;
let reach: (moment: Moment) => void;
beforeEach(() => {
  cluster = new ScriptedCluster();
  store = Store.over(cluster, text);
  for (const key of ["k/a", "k/b", "k/c"]) cluster.store.put({ key, value: "1" });
});
afterEach(() => store.close());
afterAll(() => processes.endAll());

async function validate(value: unknown): Promise<{ value: unknown }> {
  await Promise.resolve();
  reach("decoded");
  return { value };
}
const schema = { "~standard": { version: 1, vendor: "test", validate } } as const;
const typed = (): Store<unknown> => store.as(json(schema));

async function* watchMachine(signal: AbortSignal): AsyncGenerator {
  const stateMachine = defineMachine({ initial: { count: 0 }, commands: { add: (state) => ++state.count } });
  const members = [{ name: "a", address: `127.0.0.1:${(await freePorts(1))[0]}` }];
  await using node = await openRaftNode({
    id: "a",
    cluster: members,
    directory: processes.folder(),
    segmentBytes: 65_536,
    stateMachine,
  });
  const read: typeof node.read = (query, options) => node.read(query, options).finally(() => reach("read"));
  const observed = { read, propose: node.propose.bind(node), status: () => node.status() };
  for await (const count of stateMachine.watch(observed, (state) => state.count, { signal })) {
    yield count;
    await stateMachine.client(node).add();
  }
}

const LISTING = { start: 1, read: 1, decoded: 3, delivered: 2 };
const SCAN: Case = { name: "scan", open: (signal) => typed().scan("k/", { signal }), moments: LISTING };
const WATCH: Case = { name: "watch", open: (signal) => typed().watch("k/", { signal }), moments: { ...LISTING, delivered: 3 } };
const RESUMED: Case = {
  name: "watch with after",
  open: (signal) => typed().watch("k/", { signal, after: 1 }),
  moments: { start: 1, decoded: 3, delivered: 3 },
};
const LEADER: Case = {
  name: "observeLeader",
  open: (signal) => store.observeLeader("x", { signal }),
  moments: { start: 1, read: 1, delivered: 1 },
};
const MACHINE: Case = { name: "a machine's watch", open: watchMachine, moments: { start: 1, read: 3, delivered: 1 } };

/** Holds the store in its drain, during which reads are still served. */
async function delayClose(): Promise<AsyncDisposable> {
  return { [Symbol.asyncDispose]: (await store.lock("work"))[Symbol.asyncDispose] };
}

describe.each([
  ...[SCAN, WATCH, RESUMED, LEADER].map((each) => ({ ...each, by: "its signal", end: "aborted" })),
  { ...MACHINE, by: "its signal", end: "done" },
  ...[WATCH, RESUMED, LEADER].map((each) => ({ ...each, by: "close", end: "done" })),
])("$name, stopped by $by", ({ open, moments, by, end }) => {
  const rows = Object.entries(moments).flatMap(([moment, length]) =>
    Array.from({ length }, (_, at) => [moment, at + 1] as const),
  );

  test.each(rows)("delivers nothing after %s #%i", async (moment, count) => {
    await using _work = await delayClose();
    const controller = new AbortController();
    let reached = 0;
    reach = (each) => {
      if (each !== moment || ++reached !== count) return;
      if (by === "close") void store.close();
      else controller.abort();
    };
    cluster.beforeResponse = () => reach("read");
    const consume = async (): Promise<string> => {
      reach("start");
      for await (const _ of open(controller.signal)) {
        if (reached >= count) return "a late item";
        reach("delivered");
      }
      return reached >= count ? "done" : "an early end";
    };
    expect(await consume().catch((error: { code: string }) => error.code)).toBe(end);
  });
});

test.each([WATCH, LEADER])("close ends $name while its first read waits for the cluster", async ({ open }) => {
  await using _work = await delayClose();
  cluster.beforeRequest = (method) => {
    if (method !== "Range") return;
    void store.close();
    throw new CallError(CallCode.UNAVAILABLE, "connection refused", false);
  };
  expect(await open(new AbortController().signal)[Symbol.asyncIterator]().next()).toEqual({ done: true });
  // The drain has not had to time out.
  cluster.beforeRequest = () => undefined;
  expect(await store.get("k/a")).toBe("1");
});

test.each([true, false])("work whose listing close cuts short has not finished (passes its signal: %s)", async (passesSignal) => {
  const keys: string[] = [];
  const work = store.lock("work", async ({ signal, markFinished }) => {
    for await (const { key, resumeAfter } of store.watch("k/", passesSignal ? { signal } : {})) {
      keys.push(key);
      void store.close();
      if (resumeAfter !== undefined) break;
    }
    markFinished();
  });
  await expect(work).rejects.toMatchObject({ code: "closed" });
  expect(keys).toEqual(["k/a"]);
});

test("work that starts a listing during the drain has not finished either", async () => {
  const work = store.lock("work", async ({ markFinished }) => {
    void store.close();
    for await (const _ of store.watch("k/")) break;
    markFinished();
  });
  await expect(work).rejects.toMatchObject({ code: "closed" });
});

test("scan is a read, so it continues during the drain", async () => {
  await using _work = await delayClose();
  void store.close();
  const keys: string[] = [];
  for await (const { key } of store.scan("k/")) keys.push(key);
  expect(keys).toEqual(["k/a", "k/b", "k/c"]);
});

test("the table has every iterator of the store", () => {
  const generators = Object.entries(Object.getOwnPropertyDescriptors(Store.prototype)).filter(([, { value }]) =>
    types.isGeneratorFunction(value),
  );
  expect(generators.map(([name]) => name)).toEqual([SCAN, WATCH, LEADER].map(({ name }) => name));
});
