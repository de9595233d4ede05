/** Every iterator that takes a signal delivers nothing once it has been stopped, and every iterator can be ended while it waits. */
import { getEventListeners } from "node:events";
import { defineMachine, openRaftNode } from "@quorate/raft";
import { ControlCall } from "@quorate/raft/internal";
import { freePorts, GENEROUS_MS, Processes } from "@quorate/test-support";
import { afterAll, afterEach, beforeEach, describe, expect, expectTypeOf, onTestFinished, test, vi } from "vitest";
import { json, Store, text } from "../../src/client/index.js";
import { CallCode, CallError, type Channel } from "../../src/client/transport/channel.js";
import { type EmbeddedStore, openStore } from "../../src/index.js";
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
  const stateMachine = defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state) => ++state.count } });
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

type Items = AsyncIterableIterator<unknown> & AsyncDisposable;
interface Waiting {
  readonly items: Items;
  /** Counts what the iterator holds on the server. It is positive once the iterator is waiting. */
  readonly held: () => number;
}

const watching = (items: Items): Waiting => ({ items, held: () => cluster.watchStreams });

/** The first read never gets a response, so it is held until the store cancels it. */
function reading(items: Items): Waiting {
  let held = 0;
  vi.spyOn(cluster as Channel, "unary").mockImplementation(
    (_path, _request, { signal }) =>
      new Promise((_, reject) => {
        held += 1;
        signal?.addEventListener("abort", () => {
          held -= 1;
          reject(new CallError(CallCode.CANCELLED, "canceled"));
        });
      }),
  );
  return { items, held: () => held };
}

/** The member is reached through its socket, and never sends the items. */
async function remote(open: (node: EmbeddedStore["node"]) => Items): Promise<Waiting> {
  const shared = await openStore({ directory: processes.folder(), shared: true });
  const sendAll = vi.spyOn(ControlCall.prototype, "sendAll").mockImplementation(() => new Promise(() => undefined));
  onTestFinished(() => shared.close().finally(() => sendAll.mockRestore()));
  const calls = sendAll.mock.contexts as ControlCall[];
  return { items: open(shared.node), held: () => calls.filter(({ signal }) => !signal.aborted).length };
}

const WAITS: Record<string, (signal: AbortSignal) => Waiting | Promise<Waiting>> = {
  "scan, waiting for a page": (signal) => reading(store.scan("k/", { signal })),
  "watch, waiting for its listing": (signal) => reading(store.watch("k/", { signal })),
  "watch, waiting for a change": (signal) => watching(store.watch("none/", { signal })),
  "observeLeader, waiting for its first read": (signal) => reading(store.observeLeader("x", { signal })),
  "observeLeader, waiting for a change": async (signal) => {
    const leaders = store.observeLeader("x", { signal });
    await leaders.next();
    return watching(leaders);
  },
  "node.events of a shared store": () => remote((node) => node.events()),
  "node.backup of a shared store": () => remote((node) => node.backup()),
};

const ENDS: Record<string, (items: Items) => unknown> = {
  return: async (items) => expect(await items.return?.()).toEqual({ done: true }),
  throw: (items) => expect(items.throw?.(new Error("gone"))).rejects.toThrow("gone"),
  disposal: (items) => items[Symbol.asyncDispose](),
};

describe.each(Object.entries(WAITS))("%s", (_name, open) => {
  test.each(Object.entries(ENDS))("%s ends the wait, and releases everything", async (_end, end) => {
    const { signal } = new AbortController();
    const { items, held } = await open(signal);
    const pending = items.next();
    await expect.poll(held, { timeout: GENEROUS_MS }).toBe(1);
    await end(items);
    expect([await pending, await items.next()]).toEqual([{ done: true }, { done: true }]);
    await expect.poll(() => [held(), getEventListeners(signal, "abort")], { timeout: GENEROUS_MS }).toEqual([0, []]);
  });
});

test("return does not wait for an onBadValue function that hangs", async () => {
  const onBadValue = vi.fn<() => unknown>(() => new Promise(() => undefined));
  const changes = store.as(json()).watch("bad", { after: 1, onBadValue });
  cluster.store.put({ key: "bad", value: "{" });
  const pending = changes.next();
  await expect.poll(() => onBadValue.mock.calls, { timeout: GENEROUS_MS }).toHaveLength(1);
  expect([await changes.return(), await pending, cluster.watchStreams]).toEqual([{ done: true }, { done: true }, 0]);
});

test("the tables have every iterator of the store", () => {
  type Iterators = { [Name in keyof Store]: Store[Name] extends (...args: never[]) => AsyncIterable<unknown> ? Name : never };
  expectTypeOf<Iterators[keyof Store]>().toEqualTypeOf<"scan" | "watch" | "observeLeader">();
});
