/** /metrics: the names are those that etcd's dashboards and alerts (contrib/mixin) ask for, and the values follow what happens. */

import { until } from "@quorate/test-support";
import { afterAll, beforeAll, expect, test } from "vitest";
import { encodePutRequest } from "../../src/protocol/index.js";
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

/** By name and labels, as they are written. */
async function scrape(): Promise<Samples> {
  const answer = await fetch(`http://127.0.0.1:${single.port}/metrics`);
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
