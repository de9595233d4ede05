/** The gateway's responses to a fixed list of calls. beside-etcd.slow.test.ts sends the same calls to etcd. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { openSingle, type Single } from "../single.js";
import { CALLS, outcomeOf } from "./calls.js";
import { post } from "./client.js";

let single: Single;
beforeAll(async () => {
  single = await openSingle();
});
afterAll(() => single.close());

test("each call gets the expected response", async () => {
  for (const call of CALLS) expect(await outcomeOf(single.port, call), call.name).toEqual(call.expected);
});

test("member IDs and URLs have etcd's field names", async () => {
  const { headers, text } = await post(single.port, "/v3/cluster/member/list", {});
  const id = expect.stringMatching(/^\d{10,20}$/);
  expect(headers).toMatchObject({ "content-type": "application/json", "content-length": String(text.length) });
  expect(JSON.parse(text)).toMatchObject({
    header: { cluster_id: id, member_id: id, raft_term: expect.stringMatching(/^\d+$/) },
    members: [{ ID: id, name: "a", peerURLs: [`http://${single.cluster[0]?.address}`] }],
  });
});

test("a snapshot is a stream of chunks", async () => {
  const { status, text } = await post(single.port, "/v3/maintenance/snapshot", "");
  const blobs = text
    .split("\n")
    .slice(0, -1)
    .map((line) => (JSON.parse(line) as { result: { blob: string } }).result.blob);
  expect(status).toBe(200);
  expect(blobs.map((blob) => Buffer.from(blob, "base64").toString("latin1")).join("")).toContain("job/20000000000001");
});

test("calls are counted in the metrics of their gRPC methods", async () => {
  const metrics = await (await fetch(`http://127.0.0.1:${single.port}/metrics`)).text();
  const labels = 'grpc_type="unary",grpc_service="etcdserverpb.Lease",grpc_method="LeaseGrant"';
  expect(metrics).toContain(`grpc_server_started_total{${labels}} 2\n`);
  expect(metrics).toContain(`grpc_server_handled_total{${labels},grpc_code="OK"} 1\n`);
  expect(metrics).toContain(`grpc_server_handled_total{${labels},grpc_code="FailedPrecondition"} 1\n`);
});
