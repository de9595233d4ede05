/** The shared watch stream, against a scripted server and on a fake clock. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { keyText, rangeOf } from "../../src/client/data/keys.js";
import type { WatchStart } from "../../src/client/data/watch/watcher.js";
import { Watches } from "../../src/client/data/watch/watches.js";
import {
  CallCode,
  CallError,
  type Channel,
  type ClientStream,
  RefusedCall,
  type StreamListener,
} from "../../src/client/transport/channel.js";
import { decodeWatchRequest, WireWriter, writeHeader } from "../../src/protocol/index.js";
import { hasOrderedProgress } from "../../src/protocol/watch-client.js";

interface Response {
  readonly id?: number;
  readonly revision?: number;
  readonly created?: boolean;
  readonly canceled?: string;
  readonly fragment?: boolean;
  /** Each as key@revision. */
  readonly events?: readonly string[];
  readonly valueBytes?: number;
}

class Server implements Channel {
  clusterId = 1n;
  /** What a linearizable read returns. */
  revision = 100;
  version = "3.6.0";
  statusMemberId = 1n;
  /** The requests of the current stream. */
  requests: string[] = [];
  readonly cancellations: (string | undefined)[] = [];
  streams = 0;
  #listener: StreamListener | null = null;

  /** Runs once, between the execution of the next unary call and its response. */
  duringNextCall: (() => Promise<unknown>) | null = null;

  async unary(path: string): Promise<Uint8Array> {
    const writer = this.#header(this.revision, this.statusMemberId);
    if (path.endsWith("/Status")) writer.bytesField(2, Buffer.from(this.version));
    const during = this.duringNextCall;
    this.duringNextCall = null;
    await during?.();
    return writer.finish();
  }

  stream(_path: string, listener: StreamListener): ClientStream {
    this.streams += 1;
    this.#listener = listener;
    this.requests = [];
    const send = (bytes: Uint8Array): void => {
      const request = decodeWatchRequest(bytes);
      if (request.kind === "create")
        this.requests.push(`create ${request.request.watchId} from ${request.request.startRevision}`);
      else this.requests.push(request.kind === "cancel" ? `cancel ${request.watchId}` : request.kind);
    };
    return {
      send,
      pause: () => this.requests.push("pause"),
      resume: () => this.requests.push("resume"),
      cancel: (reason) => this.cancellations.push(reason),
    };
  }

  close(): void {}

  async send({
    id = 0,
    revision = this.revision,
    created,
    canceled,
    fragment,
    events = [],
    valueBytes = 0,
  }: Response): Promise<void> {
    const writer = this.#header(revision, 1n);
    writer.int64Field(2, id);
    writer.boolField(3, created === true);
    writer.boolField(4, canceled !== undefined);
    writer.bytesField(6, Buffer.from(canceled ?? ""));
    writer.boolField(7, fragment === true);
    for (const each of events) {
      const [key = "", at] = each.split("@");
      const event = writer.beginMessage(11);
      const keyValue = writer.beginMessage(2);
      writer.bytesField(1, Buffer.from(key));
      writer.int64Field(3, Number(at));
      writer.bytesField(5, new Uint8Array(valueBytes));
      writer.endMessage(keyValue);
      writer.endMessage(event);
    }
    this.#listener?.message(writer.finish());
    await vi.advanceTimersByTimeAsync(0);
  }

  sendPartOfMessage(): void {
    this.#listener?.heard?.();
  }

  /** Returns the requests of the next stream. */
  async reconnect(error = new CallError(CallCode.UNAVAILABLE, "reset")): Promise<readonly string[]> {
    this.#listener?.ended(error);
    await vi.advanceTimersByTimeAsync(500);
    return this.requests;
  }

  #header(revision: number, memberId: bigint): WireWriter {
    const writer = new WireWriter();
    writeHeader(writer, { clusterId: this.clusterId, memberId, revision, raftTerm: 1 });
    return writer;
  }
}

let server: Server;
let calls: Calls;
let watches: Watches;
beforeEach(() => {
  vi.useFakeTimers();
  server = new Server();
  calls = new Calls(server);
  watches = new Watches(calls);
});
afterEach(() => {
  calls.beginToClose();
  vi.useRealTimers();
});

/** Collects the batches of a watch, and the error that ends it. */
function follow(start: WatchStart, signal?: AbortSignal): { batches: string[]; error: unknown } {
  const seen = { batches: [] as string[], error: null as unknown };
  const run = async (): Promise<void> => {
    for await (const events of watches.follow(rangeOf(""), start, signal))
      seen.batches.push(events.map(({ keyValue }) => `${keyText(keyValue.key)}@${keyValue.modRevision}`).join(" "));
  };
  run().catch((error: unknown) => {
    seen.error = error;
  });
  return seen;
}

test("watchers share a stream, get only their own events, and resume after their own last revision", async () => {
  const [first, second] = [follow({ revision: 10 }), follow({ revision: 20 })];
  expect(server.requests).toEqual(["create 0 from 11", "create 1 from 21"]);
  await server.send({ id: 1, created: true });
  await server.send({ id: 0, created: true });
  await server.send({ id: 0, events: ["a@12"] });
  expect([first.batches, second.batches, server.streams]).toEqual([["a@12"], [], 1]);
  // Neither the header of the confirmation nor that of the events counts as progress.
  expect(await server.reconnect()).toEqual(["create 0 from 13", "create 1 from 21"]);
});

test("a revision that is interrupted between fragments is delivered once and whole", async () => {
  const seen = follow({ revision: 10 });
  await server.send({ created: true });
  await server.send({ events: ["a@11", "a@12"], fragment: true });
  expect(await server.reconnect()).toEqual(["create 0 from 12"]);
  await server.send({ created: true });
  await server.send({ events: ["a@11", "a@12"], fragment: true });
  await server.send({ events: ["b@12"] });
  expect(seen.batches).toEqual(["a@11", "a@12 b@12"]);
});

test("a rejection ends only the watcher that it belongs to", async () => {
  const [first, second] = [follow({ revision: 10 }), follow({ revision: 10 })];
  await server.send({ id: -1, created: true, canceled: "too many watchers" });
  await server.send({ id: 1, created: true });
  await server.send({ id: 1, events: ["a@11"] });
  expect(first.error).toMatchObject({ code: "refused", message: expect.stringContaining("too many watchers") });
  expect(second).toEqual({ batches: ["a@11"], error: null });
});

test("a watcher that is abandoned before its confirmation is canceled after it", async () => {
  const stop = new AbortController();
  follow({ revision: 10 });
  follow({ revision: 10 }, stop.signal);
  stop.abort();
  await server.send({ id: 1, created: true });
  expect(server.requests.slice(2)).toEqual(["cancel 1"]);
});

test("a full watcher leaves the shared stream, and resumes on its own stream with flow control", async () => {
  const watch = watches.follow(rangeOf(""), { revision: 10 });
  const first = watch.next();
  await server.send({ created: true });
  for (let revision = 11; revision <= 17; revision += 1) await server.send({ events: [`a@${revision}`], valueBytes: 1 << 20 });
  expect((await first).value).toHaveLength(1);
  expect(server.requests).toEqual(["create 0 from 11", "cancel 0"]);
  expect((await watch.next()).value).toHaveLength(4);
  await server.send({ created: true });
  for (let revision = 16; revision <= 19; revision += 1) await server.send({ events: [`a@${revision}`], valueBytes: 1 << 20 });
  // A paused stream is silent for a good reason.
  await vi.advanceTimersByTimeAsync(60_000);
  expect((await watch.next()).value).toHaveLength(4);
  expect([server.streams, server.requests]).toEqual([2, ["create 0 from 16", "pause", "resume"]]);
});

test("an idle watcher resumes from the progress that it has requested", async () => {
  follow({ revision: 10 });
  await server.send({ created: true });
  await vi.advanceTimersByTimeAsync(2000);
  expect(server.requests.at(-1)).toBe("progress");
  await server.send({ id: -1, revision: 100 });
  expect(await server.reconnect()).toEqual(["create 0 from 101"]);
});

test("progress from a lagging member does not move a watcher back", async () => {
  follow({ revision: 60 });
  await server.send({ created: true, revision: 50 });
  await server.send({ revision: 50 });
  expect(await server.reconnect()).toEqual(["create 0 from 61"]);
});

test("progress does not advance a watcher whose confirmation has overtaken it, or is still missing", async () => {
  follow({ revision: 10 });
  await server.send({ created: true });
  await vi.advanceTimersByTimeAsync(2000);
  follow({ revision: 20 });
  follow({ revision: 30 });
  await server.send({ id: 1, created: true, revision: 100 });
  await server.send({ id: -1, revision: 100 });
  expect(await server.reconnect()).toEqual(["create 0 from 101", "create 1 from 21", "create 2 from 31"]);
});

test.each<[string, Partial<Server>]>([
  ["an etcd that may report progress ahead of events", { version: "3.4.23" }],
  ["a member whose version is unknown", { statusMemberId: 2n }],
])("no progress is requested from %s", async (_, settings) => {
  Object.assign(server, settings);
  follow({ revision: 10 });
  await server.send({ created: true });
  await vi.advanceTimersByTimeAsync(4000);
  expect(server.requests).toEqual(["create 0 from 11"]);
});

test("progress is ordered from etcd 3.4.31 and 3.5.13 on", () => {
  const versions = ["3.3.40", "3.4.30", "3.4.31", "3.5.12", "3.5.13", "3.6.0", "3.7.0-rc.0", "4.0.0", ""];
  expect(versions.filter(hasOrderedProgress)).toEqual(["3.4.31", "3.5.13", "3.6.0", "3.7.0-rc.0", "4.0.0"]);
});

test("a silent stream is probed, and replaced only if the probe gets no response", async () => {
  server.version = "3.4.23";
  const seen = follow({ revision: 10 });
  await server.send({ created: true });
  await vi.advanceTimersByTimeAsync(6000);
  expect(server.requests).toHaveLength(2);
  await server.send({ id: -1, created: true, canceled: "mvcc: watcher range is empty" });
  await vi.advanceTimersByTimeAsync(12_000);
  expect([server.streams, seen.error]).toEqual([1, null]);
  await vi.advanceTimersByTimeAsync(3000);
  expect([server.streams, server.cancellations]).toEqual([2, ["silent"]]);
});

test("a new cluster ID ends the watch before any of that cluster's events", async () => {
  const seen = follow({ revision: 10, clusterId: 1n });
  server.clusterId = 2n;
  await server.send({ created: true });
  await server.send({ events: ["a@11"] });
  expect(seen).toMatchObject({
    batches: [],
    error: { code: "compacted", message: expect.stringContaining("ID changed from 1 to 2") },
  });
});

test("a revision that went back ends the watch, but a lagging member does not", async () => {
  const seen = follow({ revision: 10 });
  await server.send({ created: true, revision: 100 });
  await server.reconnect();
  await server.send({ created: true, revision: 50 });
  expect(seen.error).toBeNull();
  server.revision = 50;
  await server.reconnect();
  await server.send({ created: true, revision: 50 });
  expect(seen.error).toMatchObject({ code: "compacted", message: expect.stringContaining("went back from 100 to 50") });
});

test("a watch that starts after a revision that the cluster has not reached fails, instead of missing changes", async () => {
  const seen = follow({ revision: 200 });
  await server.send({ created: true });
  expect(seen.error).toMatchObject({ code: "compacted", message: expect.stringContaining("at revision 100, but after is 200") });
});

test("an error that every stream would get ends the watch", async () => {
  const seen = follow({ revision: 10 });
  await server.reconnect(new RefusedCall(CallCode.PERMISSION_DENIED, "permission denied"));
  expect([seen.error, server.streams]).toMatchObject([{ code: "refused" }, 1]);
});

test("a message that arrives slowly keeps its stream alive", async () => {
  follow({ revision: 10 });
  await server.send({ created: true });
  for (let second = 0; second < 120; second += 1) {
    server.sendPartOfMessage();
    await vi.advanceTimersByTimeAsync(1000);
  }
  expect(server.streams).toBe(1);
  // Progress requests that get no response become rare.
  expect(server.requests.filter((each) => each === "progress")).toHaveLength(18);
});

test("events of another cluster are not delivered, even on a stream that was already confirmed", async () => {
  const seen = follow({ revision: 10 });
  await server.send({ created: true });
  server.clusterId = 2n;
  await server.send({ events: ["a@11"] });
  expect(seen).toMatchObject({ batches: [], error: { code: "compacted" } });
});

test("a slow consumer gets its buffered events before the error that ended the watch", async () => {
  const watch = watches.follow(rangeOf(""), { revision: 10 });
  void watch.next();
  await server.send({ created: true });
  await server.send({ events: ["a@11"] });
  await server.send({ events: ["a@12"] });
  await server.send({ canceled: "permission denied" });
  expect((await watch.next()).value).toMatchObject([{ keyValue: { modRevision: 12 } }]);
  await expect(watch.next()).rejects.toMatchObject({ code: "refused" });
});

test("progress from a server that may report it ahead of events is ignored", async () => {
  server.version = "3.4.23";
  follow({ revision: 10 });
  await server.send({ created: true });
  await vi.advanceTimersByTimeAsync(2000);
  await server.send({ id: -1, revision: 101 });
  expect(await server.reconnect()).toEqual(["create 0 from 11"]);
});

test("no progress is requested after the last attempt to learn the member's version has failed", async () => {
  server.statusMemberId = 2n;
  follow({ revision: 10 });
  await server.send({ created: true });
  await vi.advanceTimersByTimeAsync(10_000);
  expect(server.requests).not.toContain("progress");
});

test("a watch moves to a new stream when its member loses the leader", async () => {
  const seen = follow({ revision: 10 });
  await server.send({ created: true });
  await server.send({ canceled: "etcdserver: no leader" });
  await vi.advanceTimersByTimeAsync(500);
  expect([seen.error, server.streams, server.requests]).toEqual([null, 2, ["create 0 from 11"]]);
});

test("the check for a restore is repeated if its read fails", async () => {
  vi.spyOn(calls, "pause").mockResolvedValue();
  const seen = follow({ revision: 100, clusterId: 1n });
  server.revision = 50;
  server.duringNextCall = () => Promise.reject(new RefusedCall(CallCode.UNKNOWN, "something"));
  await server.send({ created: true });
  expect(seen.error).toMatchObject({ code: "compacted" });
});

test("an event that overtakes the check for a restore is not mistaken for one", async () => {
  const seen = follow({ revision: 100, clusterId: 1n });
  server.duringNextCall = () => server.send({ revision: 101, events: ["a@101"] });
  await server.send({ created: true, revision: 50 });
  await vi.advanceTimersByTimeAsync(100);
  expect(seen).toEqual({ batches: ["a@101"], error: null });
});

test("a watcher that overflowed requests the remaining events once its consumer reads", async () => {
  const watch = watches.follow(rangeOf(""), { revision: 10 });
  void watch.next();
  await server.send({ created: true });
  await server.send({ events: ["a@11"] });
  await server.send({ events: ["a@12"], valueBytes: 4 << 20 });
  await watch.next();
  expect(server.requests.at(-1)).toBe("create 0 from 13");
});
