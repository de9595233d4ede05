/** /metrics has the names that etcd's dashboards and alerts (contrib/mixin) use, and its values reflect the server's activity. */

import { readFileSync } from "node:fs";
import { freePorts, until } from "@quorate/test-support";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { connect } from "../../src/client/index.js";
import { encodePutRequest, encodeRangeRequest, rangeRequest } from "../../src/protocol/index.js";
import { call, frame, introduced, openSingle, type Single } from "./single.js";
import { WatchClient } from "./watch/watch-client.js";

const MIXIN = [
  "etcd_disk_backend_commit_duration_seconds_bucket",
  "etcd_disk_wal_fsync_duration_seconds_bucket",
  "etcd_mvcc_db_total_size_in_bytes",
  "etcd_mvcc_db_total_size_in_use_in_bytes",
  "etcd_network_client_grpc_received_bytes_total",
  "etcd_network_client_grpc_sent_bytes_total",
  "etcd_server_has_leader",
  "etcd_server_is_leader",
  "etcd_server_leader_changes_seen_total",
  "etcd_server_proposals_applied_total",
  "etcd_server_proposals_committed_total",
  "etcd_server_proposals_failed_total",
  "etcd_server_proposals_pending",
  "etcd_server_quota_backend_bytes",
  "grpc_server_handled_total",
  "grpc_server_handling_seconds_bucket",
  "grpc_server_started_total",
  "process_resident_memory_bytes",
];

let single: Single;
beforeAll(async () => {
  single = await openSingle();
  await introduced(single);
});
afterAll(() => single.close());

type Samples = ReadonlyMap<string, number>;

/** Scrapes the metrics, and returns the samples by name and labels. */
async function scrape({ port } = single): Promise<Samples> {
  const answer = await fetch(`http://127.0.0.1:${port}/metrics`);
  expect(answer.headers.get("content-type")).toBe("text/plain; version=0.0.4; charset=utf-8");
  const lines = (await answer.text()).split("\n").filter((line) => line !== "" && !line.startsWith("#"));
  return new Map(
    lines.map((line) => {
      const space = line.lastIndexOf(" ");
      return [line.slice(0, space), Number(line.slice(space + 1))];
    }),
  );
}

const bytes = (text: string): Uint8Array => Buffer.from(text);
const PUT = encodePutRequest({
  key: bytes("k"),
  value: bytes("v"),
  lease: 0n,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
});
const method = (name: string): string => `grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="${name}"`;

test("every metric of etcd's monitoring mixin exists, and the values reflect the calls", async () => {
  expect((await call(single.port, "/etcdserverpb.KV/Put", frame(PUT))).code).toBe(0);
  const before = await scrape();
  const names = new Set([...before.keys()].map((sample) => sample.replace(/\{.*/, "")));
  expect(MIXIN.filter((name) => !names.has(name))).toEqual([]);

  for (let time = 0; time < 3; time += 1) await call(single.port, "/etcdserverpb.KV/Put", frame(PUT));
  await call(single.port, "/etcdserverpb.KV/Put", frame(new Uint8Array(0)));
  const after = await scrape();
  const grown = (sample: string): number => (after.get(sample) ?? Number.NaN) - (before.get(sample) ?? Number.NaN);
  expect(grown(`grpc_server_started_total{${method("Put")}}`)).toBe(4);
  expect(grown(`grpc_server_handled_total{${method("Put")},grpc_code="OK"}`)).toBe(3);
  expect(grown(`grpc_server_handled_total{${method("Put")},grpc_code="InvalidArgument"}`)).toBe(1);
  expect(grown(`grpc_server_handling_seconds_count{${method("Put")}}`)).toBe(4);
  expect(grown("etcd_network_client_grpc_received_bytes_total")).toBe(3 * PUT.length);
  expect(grown("etcd_server_proposals_applied_total")).toBe(3);
  expect(grown("etcd_disk_wal_fsync_duration_seconds_count")).toBeGreaterThanOrEqual(3);
  expect(after.get("etcd_server_has_leader")).toBe(1);
  expect(after.get("etcd_server_leader_changes_seen_total")).toBe(1);
});

test("operations, keys and expired leases are counted as in etcd", async () => {
  await using store = connect({ endpoints: `127.0.0.1:${single.port}` });
  const before = await scrape();
  await store.put("count/a", "1");
  await store.put("count/b", "1", { ttlMs: 1000 });
  await store.delete("count/a");
  await store.transact((transaction) => {
    for (const key of ["count/c", "count/d"]) transaction.put(key, "1");
  });
  await store.put("count/c", "2");
  await store.get("count/c");
  const grown = async (): Promise<number[]> => {
    const after = await scrape();
    const names = ["mvcc_put", "mvcc_delete", "mvcc_range", "mvcc_txn", "debugging_mvcc_keys", "debugging_server_lease_expired"];
    return names.map((name) => Number(after.get(`etcd_${name}_total`)) - Number(before.get(`etcd_${name}_total`)));
  };
  await expect.poll(grown, { timeout: 30_000 }).toEqual([5, 2, 1, 1, 2, 1]);
});

test("a linearizable read without a quorum is counted, and a stale one is not", async () => {
  const cluster = (await freePorts(2)).map((port, index) => ({ name: `m${index}`, address: `127.0.0.1:${port}` }));
  const [alone, other] = await Promise.all([
    openSingle(true, { name: "m0", cluster, electionTimeoutMs: 2000 }),
    openSingle(true, { name: "m1", cluster, electionTimeoutMs: 2000 }),
  ]);
  onTestFinished(() => alone.close());
  expect((await call(alone.port, "/etcdserverpb.KV/Put", frame(PUT))).code).toBe(0);
  await other.close();
  await expect.poll(() => alone.server.node.status().leader, { timeout: 30_000 }).toBeNull();
  const range = (serializable: boolean) =>
    call(alone.port, "/etcdserverpb.KV/Range", frame(encodeRangeRequest(rangeRequest({ key: bytes("k"), serializable }))), {
      "grpc-timeout": "200m",
    });
  const counts = async (): Promise<unknown[]> => {
    const samples = await scrape(alone);
    return ["slow_read_indexes", "read_indexes_failed"].map((name) => samples.get(`etcd_server_${name}_total`));
  };
  await range(true);
  expect(await counts()).toEqual([0, 0]);
  await range(false);
  await expect.poll(counts).toEqual([1, 0]);
});

test("the metrics that the manual lists as absent are not exported", async () => {
  const page = readFileSync(new URL("../../../../docs/reference/etcd-compatibility.md", import.meta.url), "utf8");
  const absent = /\| Absent metrics \|.*?\n\n/s.exec(page)?.[0].match(/(?<=`)\w+(?=\*?`)/g) ?? [];
  expect(absent).toContain("go_");
  expect([...(await scrape()).keys()].filter((sample) => absent.some((name) => sample.startsWith(name)))).toEqual([]);
});

test("the watchers of all clients are counted until they are canceled or their connection closes", async () => {
  const counted = async (): Promise<number | undefined> => (await scrape()).get("etcd_debugging_mvcc_watcher_total");
  expect(await counted()).toBe(0);
  const [one, other] = [new WatchClient(single.port), new WatchClient(single.port)];
  one.create({ key: "a" });
  one.create({ key: "b" });
  other.create({ key: "a" });
  for (const client of [one, one, other]) expect((await client.next()).created).toBe(true);
  expect(await counted()).toBe(3);
  one.cancel(0n);
  expect((await one.next()).canceled).toBe(true);
  expect(await counted()).toBe(2);
  one.close();
  other.close();
  await until(
    async () => (await counted()) === 0,
    () => "the watchers to be gone",
  );
});
