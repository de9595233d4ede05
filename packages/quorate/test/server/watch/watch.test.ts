/** etcdserverpb.Watch of one server, as its clients see it. */
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import {
  decodePutResponse,
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeTxnRequest,
  type RequestOp,
  type WatchEvent,
} from "../../../src/protocol/index.js";
import { deleteRequest, OPEN, putRequest, text } from "../../store/harness.js";
import { call, frame, openSingle, type Single } from "../single.js";
import { WatchClient, words } from "./watch-client.js";

let single: Single;
beforeAll(async () => {
  single = await openSingle();
});
afterAll(() => single.close());
const clients: WatchClient[] = [];
afterEach(() => {
  for (const client of clients.splice(0)) client.close();
});
function watch(): WatchClient {
  const client = new WatchClient(single.port);
  clients.push(client);
  return client;
}

async function ask(method: string, body: Uint8Array): Promise<Uint8Array> {
  const answer = await call(single.port, `/etcdserverpb.KV/${method}`, frame(body));
  expect(answer.text).toBe("");
  return answer.message;
}
/** Returns the revision. */
const put = async (key: string, value: string): Promise<number> =>
  decodePutResponse(await ask("Put", encodePutRequest(putRequest({ key, value })))).header.revision;
const remove = (key: string, rangeEnd = ""): Promise<Uint8Array> =>
  ask("DeleteRange", encodeDeleteRangeRequest(deleteRequest({ key, rangeEnd })));

test("a watcher is confirmed before its first event, and each watcher of a stream has its own ID", async () => {
  const client = watch();
  const before = await put("ids", "0");
  client.create({ key: "ids" });
  client.create({ key: "ids", watchId: 7n, startRevision: before, prevKv: true });
  client.create({ key: "ids", watchId: 7n });
  expect(await client.nextWords()).toBe(`0@${before} created`);
  expect(await client.nextWords()).toBe(`7@${before} created`);
  expect(await client.nextWords()).toBe(`-1@${before} created canceled (mvcc: duplicate watch ID provided on the WatchStream)`);
  expect(await client.nextWords()).toBe(`7@${before} PUT ids=0@${before}`);
  const after = await put("ids", "1");
  const both = [await client.nextWords(), await client.nextWords()].sort();
  expect(both).toEqual([`0@${after} PUT ids=1@${after}`, `7@${after} PUT ids=1@${after}[0@${before}]`]);
  client.cancel(7n);
  client.cancel(99n);
  client.create({ key: "ids" });
  expect(await client.nextWords()).toBe(`7@${after} canceled`);
  expect(await client.nextWords()).toBe(`1@${after} created`);
});

test("an invalid watch is rejected with etcd's message, and the stream stays open", async () => {
  const client = watch();
  const revision = await put("refused", "0");
  client.create({ key: "b", rangeEnd: "b" });
  client.create({ key: "a", startRevision: -1 });
  client.send({ kind: "empty" });
  client.create({ key: "a" });
  expect(await client.nextWords()).toBe(`-1@${revision} created canceled (mvcc: watcher range is empty)`);
  const compacted = "etcdserver: mvcc: required revision has been compacted";
  expect(await client.nextWords()).toBe(`-1@${revision} created canceled (${compacted})`);
  expect(await client.nextWords()).toBe(`0@${revision} created`);
  client.raw(Uint8Array.of(0x0a, 9));
  expect(await client.ended()).toContain("13 grpc: error unmarshalling request");
});

test("filters omit event types, and an empty key with an open end matches every key", async () => {
  const client = watch();
  client.create({ key: "", rangeEnd: OPEN, filters: [0] });
  client.create({ key: "filters", filters: [1] });
  await client.next();
  await client.next();
  const written = await put("filters", "1");
  await remove("filters");
  expect([await client.nextWords(), await client.nextWords()].sort()).toEqual([
    `0@${written + 1} DELETE filters@${written + 1}`,
    `1@${written} PUT filters=1@${written}`,
  ]);
});

test("a watcher below the compacted revision is created and then canceled", async () => {
  const client = watch();
  const first = await put("compacted", "1");
  await put("compacted", "2");
  await remove("compacted");
  await ask("Compact", encodeCompactionRequest({ revision: first + 2, physical: true }));
  client.create({ key: "compacted", startRevision: first });
  expect(await client.nextWords()).toBe(`0@${first + 2} created`);
  expect(await client.nextWords()).toBe(`0@0 canceled compacted ${first + 2}`);
  client.create({ key: "compacted", startRevision: first + 2 });
  expect(await client.nextWords()).toBe(`1@${first + 2} created`);
  expect(await client.nextWords()).toBe(`1@${first + 2} DELETE compacted@${first + 2}`);
});

test("an idle watch gets progress notifications at the configured interval", async () => {
  const quick = await openSingle(true, { watchProgressNotifyIntervalMs: 100 });
  const client = new WatchClient(quick.port);
  try {
    client.create({ key: "idle", progressNotify: true });
    expect(await client.next()).toMatchObject({ created: true });
    expect(await client.next()).toMatchObject({ created: false, canceled: false, events: [] });
  } finally {
    client.close();
    await quick.close();
  }
  await expect(openSingle(true, { watchProgressNotifyIntervalMs: 5 })).rejects.toThrow(
    "watchProgressNotifyIntervalMs is 5: it must be a whole number from 100",
  );
});

test("progress is reported for all watchers at once, when all have caught up and reached their start revision", async () => {
  const client = watch();
  const revision = await put("progress", "1");
  client.progress();
  client.create({ key: "progress", startRevision: revision });
  client.progress();
  expect(await client.nextWords()).toBe(`0@${revision} created`);
  expect(await client.nextWords()).toBe(`0@${revision} PUT progress=1@${revision}`);
  expect(await client.nextWords()).toBe(`-1@${revision}`);
  client.create({ key: "progress", startRevision: revision + 2 });
  expect(await client.nextWords()).toBe(`1@${revision} created`);
  client.progress();
  await put("other", "1");
  await put("other", "2");
  client.progress();
  expect(await client.nextWords()).toBe(`-1@${revision + 2}`);
});

test("all events of a revision are in one response, unless fragments are requested", async () => {
  const value = "x".repeat(700_000);
  const large = async (): Promise<void> => {
    for (const key of ["f1", "f2", "f3", "f4"]) await put(key, value);
  };
  await large();
  const whole = watch();
  const parts = watch();
  whole.create({ key: "f", rangeEnd: "g", prevKv: true });
  parts.create({ key: "f", rangeEnd: "g", prevKv: true, fragment: true });
  await whole.next();
  await parts.next();
  const success = ["f1", "f2", "f3", "f4"].map((key): RequestOp => ({ kind: "deleteRange", request: deleteRequest({ key }) }));
  await ask("Txn", encodeTxnRequest({ compare: [], success, failure: [] }));
  const one = await whole.next();
  expect([one.events.length, one.fragment]).toEqual([4, false]);
  const first = await parts.next();
  const second = await parts.next();
  expect([first.fragment, second.fragment]).toEqual([true, false]);
  const keys = (of: readonly WatchEvent[]): string[] => of.map(({ kv, prevKv }) => `${text(kv.key)} ${prevKv?.value.length}`);
  expect(keys([...first.events, ...second.events])).toEqual(keys(one.events));
});

test("a client that does not read loses nothing, and blocks no other client", async () => {
  const slow = watch();
  const quick = watch();
  for (const client of [slow, quick]) {
    client.create({ key: "slow" });
    await client.next();
  }
  slow.pause();
  const value = "y".repeat(1_000_000);
  const revisions: number[] = [];
  // More than the server may hold for one stream.
  for (let count = 0; count < 20; count += 1) revisions.push(await put("slow", `${count}${value}`));
  const seen = async (client: WatchClient): Promise<number[]> => {
    const found: number[] = [];
    while (found.length < revisions.length) found.push(...(await client.next()).events.map(({ kv }) => kv.modRevision));
    return found;
  };
  expect(await seen(quick)).toEqual(revisions);
  expect(slow.responses.length).toBeLessThan(15);
  slow.resume();
  expect(await seen(slow)).toEqual(revisions);
  expect(words(slow.responses[0] as never)).toContain("created");
});
