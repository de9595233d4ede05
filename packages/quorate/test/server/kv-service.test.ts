/** The services of a single server: responses, headers, and etcd's exact error messages. */

import { RaftError } from "@quorate/raft";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Backend } from "../../src/api/backend.js";
import { kvRoutes } from "../../src/api/kv.js";
import {
  decodePutResponse,
  decodeRangeResponse,
  decodeTxnResponse,
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  type PutRequest,
  type RangeRequest,
} from "../../src/protocol/index.js";
import { GrpcCode } from "../../src/server/index.js";
import { encodeCommand, KvMachine } from "../../src/store/index.js";
import { IN_PROCESS } from "../../src/transport/context.js";
import { type Answer, call, frame, introduced, openSingle, type Single } from "./single.js";

const bytes = (text: string): Uint8Array => Buffer.from(text);
const EMPTY = new Uint8Array(0);

const put = (key: string, value: string | Uint8Array, more: Partial<PutRequest> = {}): PutRequest => ({
  key: bytes(key),
  value: typeof value === "string" ? bytes(value) : value,
  lease: 0n,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
  ...more,
});

const range = (key: string, more: Partial<RangeRequest> = {}): RangeRequest => ({
  key: bytes(key),
  rangeEnd: EMPTY,
  limit: 0,
  revision: 0,
  sortOrder: 0,
  sortTarget: 0,
  serializable: false,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
  ...more,
});

let single: Single;
beforeAll(async () => {
  single = await openSingle();
});
afterAll(() => single.close());

const kv = (method: string, request: Uint8Array): Promise<Answer> =>
  call(single.port, `/etcdserverpb.KV/${method}`, frame(request));

async function refused(method: string, request: Uint8Array, code: number, text: string): Promise<void> {
  const answer = await kv(method, request);
  expect({ code: answer.code, text: answer.text }).toEqual({ code, text });
  expect(answer.message).toHaveLength(0);
}

describe("KV", () => {
  test("responses carry the cluster ID, member ID, revision and term", async () => {
    const status = single.server.node.status();
    const { header } = decodePutResponse((await kv("Put", encodePutRequest(put("header", "x")))).message);
    expect(header.clusterId).toBe(BigInt(`0x${status.clusterId.slice(0, 16)}`));
    expect(header.memberId).toBe(BigInt(`0x${status.incarnation}`));
    expect(header.raftTerm).toBe(status.currentTerm);
    const next = decodePutResponse((await kv("Put", encodePutRequest(put("header", "y", { prevKv: true })))).message);
    expect(next.header.revision).toBe(header.revision + 1);
    expect(Buffer.from(next.response.prevKv?.value ?? EMPTY).toString()).toBe("x");
    for (const serializable of [false, true]) {
      const read = decodeRangeResponse((await kv("Range", encodeRangeRequest(range("header", { serializable })))).message);
      expect(read.header).toEqual(next.header);
      expect(read.response.count).toBe(1);
    }
  });

  test("invalid requests are rejected with etcd's messages, and change nothing", async () => {
    const before = decodeRangeResponse((await kv("Range", encodeRangeRequest(range("nothing")))).message).header.revision;
    const { INVALID_ARGUMENT, OUT_OF_RANGE, NOT_FOUND } = GrpcCode;
    await refused("Put", encodePutRequest(put("", "x")), INVALID_ARGUMENT, "etcdserver: key is not provided");
    await refused("Range", encodeRangeRequest(range("")), INVALID_ARGUMENT, "etcdserver: key is not provided");
    await refused(
      "DeleteRange",
      encodeDeleteRangeRequest({ key: EMPTY, rangeEnd: EMPTY, prevKv: false }),
      INVALID_ARGUMENT,
      "etcdserver: key is not provided",
    );
    await refused(
      "Put",
      encodePutRequest(put("k", new Uint8Array(1_572_865))),
      INVALID_ARGUMENT,
      "etcdserver: request is too large",
    );
    await refused(
      "Put",
      encodePutRequest(put("k", "v", { ignoreValue: true })),
      INVALID_ARGUMENT,
      "etcdserver: value is provided",
    );
    await refused(
      "Put",
      encodePutRequest(put("absent", "", { ignoreValue: true })),
      INVALID_ARGUMENT,
      "etcdserver: key not found",
    );
    await refused("Put", encodePutRequest(put("k", "v", { lease: 7n })), NOT_FOUND, "etcdserver: requested lease not found");
    await refused("Range", encodeRangeRequest(range("k", { sortOrder: 9 })), INVALID_ARGUMENT, "etcdserver: invalid sort option");
    await refused(
      "Range",
      encodeRangeRequest(range("k", { revision: 1_000_000 })),
      OUT_OF_RANGE,
      "etcdserver: mvcc: required revision is a future revision",
    );
    const twice = [0, 1].map(() => ({ kind: "put" as const, request: put("same", "v") }));
    await refused(
      "Txn",
      encodeTxnRequest({ compare: [], success: twice, failure: [] }),
      INVALID_ARGUMENT,
      "etcdserver: duplicate key given in txn request",
    );
    const many = Array.from({ length: 129 }, (_, index) => ({ kind: "put" as const, request: put(`k${index}`, "v") }));
    await refused(
      "Txn",
      encodeTxnRequest({ compare: [], success: many, failure: [] }),
      INVALID_ARGUMENT,
      "etcdserver: too many operations in txn request",
    );
    await refused(
      "Compact",
      encodeCompactionRequest({ revision: 1_000_000, physical: false }),
      OUT_OF_RANGE,
      "etcdserver: mvcc: required revision is a future revision",
    );
    const after = decodeRangeResponse((await kv("Range", encodeRangeRequest(range("nothing")))).message).header.revision;
    expect(after).toBe(before);
  });

  test("a message above the receive limit is rejected before it is read", async () => {
    const answer = await kv("Put", new Uint8Array(2 * 1024 * 1024 + 1));
    expect([GrpcCode.RESOURCE_EXHAUSTED, null]).toContain(answer.code);
    expect((await kv("Range", encodeRangeRequest(range("k")))).code).toBe(0);
  });

  test("a transaction reports the branch that it took, and compaction removes old revisions", async () => {
    await kv("Put", encodePutRequest(put("t", "1")));
    const compare = [{ result: 0, target: 3, key: bytes("t"), rangeEnd: EMPTY, number: 0, value: bytes("1"), lease: 0n }];
    const success = [
      { kind: "put" as const, request: put("t", "2") },
      { kind: "range" as const, request: range("t") },
    ];
    const first = decodeTxnResponse((await kv("Txn", encodeTxnRequest({ compare, success, failure: [] }))).message);
    expect(first.response.succeeded).toBe(true);
    expect(first.response.responses.map(({ kind }) => kind)).toEqual(["put", "range"]);
    const { revision } = first.header;
    expect((await kv("Compact", encodeCompactionRequest({ revision, physical: true }))).code).toBe(0);
    await refused(
      "Range",
      encodeRangeRequest(range("t", { revision: revision - 1 })),
      GrpcCode.OUT_OF_RANGE,
      "etcdserver: mvcc: required revision has been compacted",
    );
    await refused(
      "Compact",
      encodeCompactionRequest({ revision, physical: false }),
      GrpcCode.OUT_OF_RANGE,
      "etcdserver: mvcc: required revision has been compacted",
    );
  });
});

test("a read-only transaction is served like a range, and is not written to the log", async () => {
  await introduced(single);
  await kv("Put", encodePutRequest(put("read", "1")));
  const before = single.server.node.status().lastLogIndex;
  const compare = [{ result: 0, target: 3, key: bytes("read"), rangeEnd: EMPTY, number: 0, value: bytes("1"), lease: 0n }];
  for (const serializable of [false, true]) {
    const get = { kind: "range" as const, request: range("read", { serializable }) };
    const inner = { kind: "txn" as const, request: { compare, success: [get], failure: [] } };
    const { message } = await kv("Txn", encodeTxnRequest({ compare, success: [get, inner], failure: [get] }));
    const { header, response } = decodeTxnResponse(message);
    expect(header).toEqual(decodeRangeResponse((await kv("Range", encodeRangeRequest(range("read")))).message).header);
    expect(response.responses.map(({ kind }) => kind)).toEqual(["range", "txn"]);
  }
  expect(single.server.node.status().lastLogIndex).toBe(before);
});

test("a committed compaction still succeeds if the node closes before the memory is freed", async () => {
  const machine = new KvMachine();
  const command = encodeCommand("compact", encodeCompactionRequest({ revision: 1, physical: true }));
  const [result] = machine.apply([{ index: 1, term: 1, data: command }]);
  const closed = new RaftError("closed", "the node was closed", { outcome: "not-executed", retry: "elsewhere" });
  const node = { propose: () => Promise.resolve({ result, term: 1 }), read: () => Promise.reject(closed) };
  const authority = { hasState: true, state: machine.auth };
  const backend = { node, authority, origin: () => ({ clusterId: 1n, memberId: 1n, raftTerm: 1 }) } as unknown as Backend;
  const compact = kvRoutes(() => backend, new Map()).find(({ path }) => path === "/etcdserverpb.KV/Compact");
  if (compact?.kind !== "unary") throw new Error("there is no Compact");
  const context = { path: "", caller: IN_PROCESS, metadata: {}, timeoutMs: null };
  expect(await compact.handle(command.subarray(1), context)).toBeInstanceOf(Uint8Array);
});

describe("other routes on the client port", () => {
  test("health and version are served, and unknown paths are not found", async () => {
    const base = `http://127.0.0.1:${single.port}`;
    const health = await fetch(`${base}/health`);
    expect([health.status, await health.text()]).toEqual([200, '{"health":"true","reason":""}']);
    expect(await (await fetch(`${base}/version`)).json()).toEqual({
      etcdserver: "3.6.0",
      etcdcluster: "3.6.0",
      storage: "3.6.0",
    });
    expect((await fetch(`${base}/nothing`)).status).toBe(404);
    expect((await fetch(`${base}/health`, { method: "POST" })).status).toBe(405);
    const serving = await call(single.port, "/grpc.health.v1.Health/Check", frame(EMPTY));
    expect([serving.code, ...serving.message]).toEqual([0, 8, 1]);
    const unknown = await call(single.port, "/grpc.health.v1.Health/Check", frame(Buffer.from([10, 1, 120])));
    expect(unknown.code).toBe(GrpcCode.NOT_FOUND);
  });

  test("a path that starts with // is not found", async () => {
    for (const path of ["//", "//health", "/health/"])
      expect((await fetch(`http://127.0.0.1:${single.port}${path}`)).status).toBe(404);
    expect((await fetch(`http://127.0.0.1:${single.port}/health?exclude=NOSPACE`)).status).toBe(200);
  });

  test("a web page in a local browser cannot add a member", async () => {
    const body = JSON.stringify({
      change: { kind: "add", members: [{ address: "192.0.2.1:2380" }], learner: true },
      timeoutMs: 500,
    });
    const post = (headers: Record<string, string>): Promise<Response> =>
      fetch(`http://127.0.0.1:${single.port}/quorate/v1/members/change`, { method: "POST", body, headers });
    expect((await post({ "content-type": "text/plain" })).status).toBe(403);
    expect((await post({ "content-type": "application/json", origin: "http://rebound.example" })).status).toBe(403);
    const asked = await fetch(`http://127.0.0.1:${single.port}/quorate/v1/members/change`, { method: "OPTIONS" });
    expect([asked.status, asked.headers.get("access-control-allow-origin")]).toEqual([200, null]);
    expect(single.server.node.status().members).toHaveLength(1);
  });

  test("unknown methods and services are unimplemented, and non-gRPC requests get plain HTTP", async () => {
    expect(await call(single.port, "/etcdserverpb.KV/Nothing", frame(EMPTY))).toMatchObject({
      code: GrpcCode.UNIMPLEMENTED,
      text: "unknown method Nothing for service etcdserverpb.KV",
    });
    expect(await call(single.port, "/etcdserverpb.Other/Watch", frame(EMPTY))).toMatchObject({
      code: GrpcCode.UNIMPLEMENTED,
      text: "unknown service etcdserverpb.Other",
    });
    expect(await call(single.port, "/etcdserverpb.KV/Put", frame(EMPTY), { "content-type": "text/plain" })).toMatchObject({
      httpStatus: 415,
      code: null,
    });
    expect((await call(single.port, "/etcdserverpb.KV/Put", frame(EMPTY), { "grpc-timeout": "soon" })).code).toBe(
      GrpcCode.INTERNAL,
    );
  });
});

test("a member that has not bootstrapped returns Unavailable within the client's deadline, and stops cleanly", async () => {
  const lonely = await openSingle(false);
  try {
    for (const [method, request] of [
      ["Put", encodePutRequest(put("k", "v"))],
      ["Range", encodeRangeRequest(range("k"))],
    ] as const) {
      const answer = await call(lonely.port, `/etcdserverpb.KV/${method}`, frame(request), { "grpc-timeout": "300m" });
      expect([GrpcCode.UNAVAILABLE, GrpcCode.DEADLINE_EXCEEDED]).toContain(answer.code);
    }
    const status = await call(lonely.port, "/etcdserverpb.Maintenance/Status", frame(EMPTY));
    expect([status.code, status.text]).toEqual([
      GrpcCode.UNAVAILABLE,
      "the cluster bootstraps once all initial members are running at the same time; not connected: other0, other1: connection refused (ECONNREFUSED)",
    ]);
    const moved = await call(lonely.port, "/etcdserverpb.Maintenance/MoveLeader", frame(EMPTY));
    expect([moved.code, moved.text]).toEqual([GrpcCode.FAILED_PRECONDITION, "etcdserver: not leader"]);
    expect((await fetch(`http://127.0.0.1:${lonely.port}/health`)).status).toBe(503);
  } finally {
    await lonely.close();
  }
});
