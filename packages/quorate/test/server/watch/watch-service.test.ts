/** The Watch service without a network: periodic progress, limits, and streams that are full. */

import { until } from "@quorate/test-support";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { Authority } from "../../../src/api/auth/authority.js";
import { DEFAULT_AUTH_SETTINGS } from "../../../src/api/auth/settings.js";
import type { Backend } from "../../../src/api/backend.js";
import { type WatchOptions, WatchService } from "../../../src/api/watch/watch-service.js";
import { decodeWatchResponse, encodeWatchRequest, type WatchCreateRequest } from "../../../src/protocol/index.js";
import { IN_PROCESS } from "../../../src/transport/context.js";
import type { Reply } from "../../../src/transport/grpc/frame.js";
import type { StreamCall, StreamListener } from "../../../src/transport/grpc/router.js";
import { bytes, putRequest, TestStore, type Texts } from "../../store/harness.js";
import { words } from "./watch-client.js";

const backend = { clusterId: 1n, memberId: 2n, term: 3 } as Backend;

class Call implements StreamCall {
  readonly context = { path: "/etcdserverpb.Watch/Watch", caller: IN_PROCESS, metadata: {}, timeoutMs: null };
  readonly told: string[] = [];
  flows = true;
  reads = true;
  listener: StreamListener | null = null;

  send(message: Reply): boolean {
    this.told.push(words(decodeWatchResponse(message instanceof Uint8Array ? message : Buffer.concat(message))));
    return this.flows;
  }
  create(fields: Texts<WatchCreateRequest>): void {
    const request = { startRevision: 0, progressNotify: false, filters: [], prevKv: false, watchId: 0n, fragment: false };
    const [key, rangeEnd] = [bytes(fields.key ?? ""), bytes(fields.rangeEnd ?? "")];
    this.listener?.message(encodeWatchRequest({ kind: "create", request: { ...request, ...fields, key, rangeEnd } }));
  }
  pause(): void {
    this.reads = false;
  }
  resume(): void {
    this.reads = true;
  }
  end(): void {}
  fail(): void {}
}

function open(options: WatchOptions = {}): {
  readonly service: WatchService;
  readonly store: TestStore;
  readonly call: () => Call;
} {
  const service = new WatchService(() => backend, new Authority(DEFAULT_AUTH_SETTINGS), {
    setImmediate: (callback) => setImmediate(callback),
    ...options,
  });
  const store = new TestStore({ observer: service.hub });
  store.put({ key: "before" });
  const [route] = service.routes();
  const call = (): Call => {
    const made = new Call();
    if (route?.kind !== "stream") throw new Error("watch is no stream");
    made.listener = route.open(made);
    return made;
  };
  return { service, store, call };
}

test("a watcher with progressNotify gets periodic progress, but not right after an event", async () => {
  const { store, call } = open({ progressIntervalMs: 100 });
  const one = call();
  one.create({ key: "a", progressNotify: true });
  one.create({ key: "b" });
  one.create({ key: "c", progressNotify: true, startRevision: 9 });
  store.put({ key: "a", value: "1" });
  await until(
    () => one.told.length >= 6,
    () => "two words of progress",
  );
  expect(one.told.slice(0, 6)).toEqual(["0@2 created", "1@2 created", "2@2 created", "0@3 PUT a=1@3", "0@3", "0@3"]);
  one.listener?.ended();
});

test("the number of watchers per member is limited, and a watcher that ends frees its slot", () => {
  const { service, call } = open({ maxWatchers: 2 });
  const [first, second] = [call(), call()];
  first.create({ key: "a" });
  first.create({ key: "a" });
  second.create({ key: "a" });
  expect(second.told).toEqual([expect.stringMatching(/^-1@2 created canceled \(quorate: this member has 2 watchers, its limit/)]);
  first.listener?.ended();
  second.create({ key: "a" });
  expect([second.told.at(-1), service.watchers]).toEqual(["0@2 created", 1]);
  second.listener?.ended();
  expect(service.watchers).toBe(0);
});

test("a full stream is paused in both directions until it drains, and then gets everything", async () => {
  const { service, store, call } = open();
  const [slow, other] = [call(), call()];
  slow.create({ key: "a" });
  other.create({ key: "a" });
  slow.flows = false;
  const value = "x".repeat(300_000);
  const puts = async (count: number): Promise<void> => {
    for (let put = 0; put < count; put += 1) {
      store.put({ key: "a", value });
      const { length } = other.told;
      await until(
        () => other.told.length > length,
        () => "an event for the other",
      );
    }
  };
  await puts(8);
  expect([slow.told.length, slow.reads, other.told.length]).toEqual([5, false, 9]);
  slow.flows = true;
  slow.listener?.drained();
  await until(
    () => slow.told.join(" ").split("PUT").length === 9,
    () => "the events that were held back",
  );
  expect([slow.reads, service.waitingBytes]).toEqual([true, 0]);
});

test("the fragments of a long revision are sent as fast as they are read, with no progress notification between them", async () => {
  const { store, call } = open();
  const [slow, other] = [call(), call()];
  slow.create({ key: "a", rangeEnd: "b", fragment: true });
  other.create({ key: "a", rangeEnd: "b", fragment: true });
  slow.flows = false;
  const value = "x".repeat(1 << 20);
  store.txn({ success: [1, 2, 3, 4].map((key) => ({ kind: "put", request: putRequest({ key: `a${key}`, value }) })) });
  await until(
    () => other.told.length === 5,
    () => "all parts for who reads them",
  );
  const keys = (): string => slow.told.flatMap((each) => each.match(/created|fragment|a\d|^-1/g) ?? []).join(" ");
  expect(keys()).toBe("created fragment a1");
  slow.listener?.message(encodeWatchRequest({ kind: "progress" }));
  slow.listener?.drained();
  expect(keys()).toBe("created fragment a1 fragment a2");
  slow.flows = true;
  slow.listener?.drained();
  await until(
    () => keys().endsWith("-1"),
    () => "progress",
  );
  expect(keys()).toBe("created fragment a1 fragment a2 fragment a3 a4 -1");
});

describe("on a fake clock", () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  const PROGRESS = encodeWatchRequest({ kind: "progress" });
  /** More records than the hub reads in one step, followed by one event for the key "a". Returns that event's revision. */
  function writeLongHistory(store: TestStore): number {
    for (let block = 0; block < 100; block += 1) {
      const keys = Array.from({ length: 100 }, (_, at) => `other/${at}`);
      store.txn({ success: keys.map((key) => ({ kind: "put", request: putRequest({ key }) })) });
    }
    store.put({ key: "a", value: "1" });
    return store.machine.currentRevision;
  }

  test("requested progress waits for the events of a lagging watcher", () => {
    const { store, call } = open();
    const last = writeLongHistory(store);
    const one = call();
    one.create({ key: "a", startRevision: 2 });
    one.listener?.message(PROGRESS);
    vi.runAllTimers();
    expect(one.told.slice(1)).toEqual([`0@${last} PUT a=1@${last}`, `-1@${last}`]);
  });

  test("periodic progress waits for the events of a lagging watcher", () => {
    const { service, store, call } = open({ progressIntervalMs: 100 });
    const one = call();
    one.create({ key: "a", progressNotify: true });
    // The hub is too busy to reach this watcher before the interval has passed.
    const step = vi.spyOn(service.hub, "step").mockReturnValue(false);
    store.put({ key: "a", value: "1" });
    vi.advanceTimersByTime(120);
    step.mockRestore();
    store.put({ key: "b" });
    vi.advanceTimersByTime(10);
    expect(one.told.slice(1)).toEqual(["0@4 PUT a=1@3", "0@4"]);
  });

  test("progress that was requested while the stream filled up follows the last fragment, without another write", () => {
    const { store, call } = open();
    const one = call();
    one.create({ key: "a", rangeEnd: "b", fragment: true });
    one.flows = false;
    const value = "x".repeat(1 << 20);
    store.txn({ success: ["a1", "a2"].map((key) => ({ kind: "put", request: putRequest({ key, value }) })) });
    one.listener?.message(PROGRESS);
    vi.runAllTimers();
    one.flows = true;
    one.listener?.drained();
    vi.runAllTimers();
    expect(one.told.flatMap((each) => each.match(/fragment|a\d|^-1@\d+/g) ?? [])).toEqual(["fragment", "a1", "a2", "-1@3"]);
  });

  test("no progress is reported while a watcher starts in the future", () => {
    const one = open().call();
    one.create({ key: "a", startRevision: 9 });
    one.listener?.message(PROGRESS);
    vi.runAllTimers();
    expect(one.told).toEqual(["0@2 created"]);
  });

  test("a canceled watcher gets no more events", () => {
    const { store, call } = open();
    const one = call();
    one.create({ key: "a" });
    store.put({ key: "a" });
    one.listener?.message(encodeWatchRequest({ kind: "cancel", watchId: 0n }));
    vi.runAllTimers();
    expect(one.told).toEqual(["0@2 created", "0@3 canceled"]);
  });

  test("the header of a response does not run ahead of the events that are still to come", () => {
    const { store, call } = open();
    for (const value of ["x".repeat(1 << 20), "y"]) store.put({ key: "a", value });
    const one = call();
    one.create({ key: "a", startRevision: 3 });
    vi.runAllTimers();
    expect(one.told.map((each) => each.split(" ")[0])).toEqual(["0@4", "0@3", "0@4"]);
  });

  test("events that a full stream refused arrive after it has drained", () => {
    const { store, call } = open();
    const one = call();
    one.create({ key: "a" });
    one.flows = false;
    for (const value of ["x".repeat(1 << 20), "y"]) {
      store.put({ key: "a", value });
      vi.runAllTimers();
    }
    expect(one.told).toHaveLength(2);
    one.flows = true;
    one.listener?.drained();
    vi.runAllTimers();
    expect(one.told.slice(2)).toEqual(["0@4 PUT a=y@4"]);
  });

  test("two watchers of a stream never share an ID", () => {
    const one = open().call();
    for (const watchId of [1n, 1n, 0n, 0n]) one.create({ key: "a", watchId });
    expect(one.told).toEqual(["1@2 created", expect.stringContaining("duplicate watch ID"), "0@2 created", "2@2 created"]);
  });

  test("a long revision is one response unless the client allows fragments", () => {
    const { store, call } = open();
    const one = call();
    one.create({ key: "a", rangeEnd: "b" });
    const value = "x".repeat(1 << 20);
    store.txn({ success: ["a1", "a2"].map((key) => ({ kind: "put", request: putRequest({ key, value }) })) });
    vi.runAllTimers();
    expect(one.told.slice(1).map((each) => each.match(/fragment|a\d/g))).toEqual([["a1", "a2"]]);
  });
});
