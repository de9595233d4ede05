/** Every request passes through the interceptors once, with its caller, whichever way it reaches the server. */
import { readFileSync } from "node:fs";
import { connect } from "node:http2";
import { get } from "node:https";
import { CertificateFolder, until } from "@quorate/test-support";
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { createServices, type Interceptor, withCheck } from "../../src/api/index.js";
import { onBehalfOf } from "../../src/api/pipeline/inner-call.js";
import { grantLease, renewLease } from "../../src/api/pipeline/store-calls.js";
import { LocalChannel } from "../../src/embedded/local-channel.js";
import { Cluster } from "../../src/protocol/gen/cluster_pb.js";
import {
  CampaignRequestSchema,
  CampaignResponseSchema,
  Election,
  LeaderRequestSchema,
  ProclaimRequestSchema,
  ResignRequestSchema,
} from "../../src/protocol/gen/election_pb.js";
import { KV } from "../../src/protocol/gen/kv_pb.js";
import { Lease } from "../../src/protocol/gen/lease_pb.js";
import { Lock, LockRequestSchema, LockResponseSchema, UnlockRequestSchema } from "../../src/protocol/gen/lock_pb.js";
import { Maintenance } from "../../src/protocol/gen/maintenance_pb.js";
import { Watch } from "../../src/protocol/gen/watch_pb.js";
import { decode, encode, pathOf } from "../../src/protocol/rpc.js";
import { httpRoutes } from "../../src/server/http/routes.js";
import { type CallContext, GrpcCode, GrpcError, IN_PROCESS } from "../../src/server/index.js";
import { call, frame, openSingle, type Single } from "./single.js";

const EMPTY = new Uint8Array(0);
const USER = { "x-user": "alice" };
const GRPC_CALLER = { transport: "grpc", address: "127.0.0.1", certificateName: null };
const CHANGE_PATH = "/quorate/v1/members/change";

const seen: CallContext[] = [];
let denies: (context: CallContext) => boolean = () => false;
const recording: Interceptor = (endpoint) =>
  withCheck(endpoint, (context) => {
    seen.push(context);
    if (denies(context)) throw new GrpcError(GrpcCode.PERMISSION_DENIED, "denied");
  });

let single: Single;
beforeAll(async () => {
  single = await openSingle(true, {}, { interceptors: [recording] });
});
afterEach(() => {
  seen.length = 0;
  denies = () => false;
});
afterAll(() => single.close());

const url = (path: string): string => `http://127.0.0.1:${single.port}${path}`;

describe("an interceptor sees the caller once, and can deny the request", () => {
  test("for every gRPC method", async () => {
    denies = () => true;
    for (const path of single.server.routes.keys()) {
      const response = await call(single.port, path, frame(EMPTY), { ...USER, "grpc-timeout": "30S" });
      expect(response, path).toMatchObject({ code: GrpcCode.PERMISSION_DENIED, text: "denied" });
      expect(seen.splice(0)).toMatchObject([{ path, caller: GRPC_CALLER, metadata: USER, timeoutMs: 30_000 }]);
    }
  });

  test("for every in-process call", async () => {
    denies = () => true;
    const channel = new LocalChannel(single.server.routes);
    for (const [path, { kind }] of single.server.routes) {
      const error = await new Promise((resolve) => {
        if (kind === "unary") channel.unary(path, EMPTY, { timeoutMs: 30_000 }).then(resolve, resolve);
        else channel.stream(path, { message: resolve, ended: resolve });
      });
      expect(error, path).toMatchObject({ code: GrpcCode.PERMISSION_DENIED });
      expect(seen.splice(0)).toMatchObject([{ path, caller: IN_PROCESS }]);
    }
  });

  test("for every HTTP route", async () => {
    denies = () => true;
    const routes = single.server.endpoints.filter((endpoint) => endpoint.kind === "http");
    expect(routes.map(({ path }) => path)).toEqual(
      expect.arrayContaining(["/health", "/metrics", "/quorate/v1/members", CHANGE_PATH]),
    );
    for (const { method, path } of routes) {
      const response = await fetch(url(path), { method, headers: USER });
      expect([response.status, await response.text()], path).toEqual([403, "denied\n"]);
      expect(seen.splice(0)).toMatchObject([{ path, caller: { ...GRPC_CALLER, transport: "http" }, metadata: USER }]);
    }
  });
});

test("every method of the etcd services is listed with its descriptor", () => {
  const descriptors = single.server.endpoints.flatMap((endpoint) => (endpoint.kind === "http" ? [] : [endpoint.descriptor]));
  for (const service of [KV, Watch, Lease, Cluster, Maintenance, Lock, Election])
    for (const method of service.methods) expect(descriptors.includes(method), pathOf(method)).toBe(true);
});

test("an interceptor can deny a membership change over HTTP", async () => {
  const change = { kind: "add", members: [{ name: "b", address: "127.0.0.1:1" }], learner: true };
  const add = vi.spyOn(single.server.node.membership, "add").mockResolvedValue({ configurationIndex: 7 });
  const post = async (): Promise<unknown> => {
    const body = JSON.stringify({ change, timeoutMs: 1000 });
    const response = await fetch(url(CHANGE_PATH), { method: "POST", headers: { "content-type": "application/json" }, body });
    return [response.status, await response.text(), add.mock.calls.length];
  };
  denies = ({ path }) => path === CHANGE_PATH;
  expect(await post()).toEqual([403, "denied\n", 0]);
  denies = () => false;
  expect(await post()).toEqual([200, '{"done":{"configurationIndex":7}}\n', 1]);
  add.mockRestore();
});

describe("inner calls", () => {
  const name = Buffer.from("name");

  /** Makes a call, checks that its inner calls carry its context, and returns their method names with the response. */
  async function ask(
    path: string,
    request: Uint8Array,
  ): Promise<{ readonly inner: readonly string[]; readonly message: Uint8Array }> {
    const { code, message } = await call(single.port, path, frame(request), USER);
    expect(code).toBe(GrpcCode.OK);
    const [outer, ...inner] = seen.splice(0);
    for (const context of inner) {
      expect(context).toMatchObject({ caller: GRPC_CALLER, metadata: USER });
      expect(context.parent).toBe(outer);
    }
    return { inner: [...new Set(inner.map((context) => context.path.split("/")[2] ?? ""))], message };
  }

  test("of the Lock service carry the client's context", async () => {
    const locked = await ask(pathOf(Lock.method.lock), encode(LockRequestSchema, { name }));
    expect(locked.inner).toEqual(["LeaseGrant", "Txn"]);
    const { key } = decode(LockResponseSchema, locked.message);
    expect((await ask(pathOf(Lock.method.unlock), encode(UnlockRequestSchema, { key }))).inner).toEqual(["DeleteRange"]);
  });

  test("of the Election service carry the client's context", async () => {
    const won = await ask(pathOf(Election.method.campaign), encode(CampaignRequestSchema, { name }));
    expect(won.inner).toEqual(["LeaseGrant", "Txn"]);
    const { leader } = decode(CampaignResponseSchema, won.message);
    expect((await ask(pathOf(Election.method.proclaim), encode(ProclaimRequestSchema, { leader }))).inner).toEqual(["Txn"]);
    expect((await ask(pathOf(Election.method.leader), encode(LeaderRequestSchema, { name }))).inner).toEqual(["Range"]);
    expect((await ask(pathOf(Election.method.resign), encode(ResignRequestSchema, { leader }))).inner).toEqual(["Txn"]);
  });

  test("can be denied, which fails the outer call", async () => {
    denies = ({ parent }) => parent !== undefined;
    for (const method of [Lock.method.lock, Lock.method.unlock, Election.method.leader, Election.method.observe])
      expect((await call(single.port, pathOf(method), frame(EMPTY))).code, method.name).toBe(GrpcCode.PERMISSION_DENIED);
  });

  test("reach streaming methods, and share the outer deadline", async () => {
    const parent = { path: "/test.Test/Outer", caller: IN_PROCESS, metadata: USER, timeoutMs: 30_000 };
    const inner = onBehalfOf(parent, single.server.routes);
    await renewLease(inner, await grantLease(inner, 60));
    expect(seen.map(({ path }) => path)).toEqual([pathOf(Lease.method.leaseGrant), pathOf(Lease.method.leaseKeepAlive)]);
    expect(seen[1]?.timeoutMs).toBeLessThanOrEqual(30_000);
  });

  test("of a waiter outlive its deadline, so that its key is removed", async () => {
    const request = encode(LockRequestSchema, { name: Buffer.from("held") });
    await ask(pathOf(Lock.method.lock), request);
    const waited = await call(single.port, pathOf(Lock.method.lock), frame(request), { "grpc-timeout": "500m" });
    expect(waited.code).toBe(GrpcCode.DEADLINE_EXCEEDED);
    await until(
      () => seen.some(({ path }) => path === pathOf(Lease.method.leaseRevoke)),
      () => "the waiter's lease to be revoked",
    );
    expect(seen.slice(1).filter(({ timeoutMs }) => timeoutMs !== null)).toEqual([]);
  });
});

test("a starting member rejects requests, except for monitoring", async () => {
  const leader = { hasLeader: false, onLost: () => undefined };
  const options = { backend: () => null, leader, electionTimeoutMs: 1000, watch: {}, interceptors: [], warn: () => undefined };
  const { pipeline, backendNow } = createServices(options);
  pipeline.register(httpRoutes(backendNow, null));
  const context = { path: "", caller: IN_PROCESS, metadata: {}, timeoutMs: null };
  const request = { query: new URLSearchParams(), readBody: () => Promise.resolve("") };
  const page = async (path: string) => pipeline.httpRoutes.find((route) => route.path === path)?.handle(request, context);
  for (const method of [KV.method.put, Watch.method.watch, Lock.method.lock])
    await expect(onBehalfOf(context, pipeline.methods)(method, EMPTY)).rejects.toThrow("etcdserver: the member is starting");
  await expect(page(CHANGE_PATH)).rejects.toThrow("the node is starting");
  expect(await page("/version")).toMatchObject({ status: 200 });
  expect(await page("/readyz")).toMatchObject({ status: 503 });
});

test("the caller has the name in its verified certificate", async ({ onTestFinished }) => {
  const folder = new CertificateFolder();
  onTestFinished(() => folder.remove());
  const ca = folder.authority("ca");
  const { certFile, keyFile } = ca.issue("server", { extendedKeyUsage: "serverAuth" });
  const alice = ca.issue("alice", { extendedKeyUsage: "clientAuth" });
  const secure = await openSingle(
    true,
    { clientTls: { certFile, keyFile, trustedCaFile: ca.certFile } },
    { interceptors: [recording] },
  );
  onTestFinished(() => secure.close());
  const origin = `https://127.0.0.1:${secure.port}`;
  const credentials = { ca: readFileSync(ca.certFile), cert: readFileSync(alice.certFile), key: readFileSync(alice.keyFile) };

  await new Promise((resolve, reject) => {
    get(`${origin}/version`, { agent: false, ...credentials }, (response) => response.resume().on("end", resolve)).on(
      "error",
      reject,
    );
  });
  const session = connect(origin, credentials);
  await new Promise((resolve, reject) => {
    const headers = { ":method": "POST", ":path": pathOf(Maintenance.method.status), "content-type": "application/grpc" };
    session.on("error", reject).request(headers).on("close", resolve).on("error", reject).resume().end(frame(EMPTY));
  });
  session.close();
  const via = { isLoopback: true, isExposed: false, isEncrypted: true };
  expect(seen.map(({ caller }) => caller)).toEqual([
    { transport: "http", address: "127.0.0.1", certificateName: "alice", via },
    { transport: "grpc", address: "127.0.0.1", certificateName: "alice", via },
  ]);
});
