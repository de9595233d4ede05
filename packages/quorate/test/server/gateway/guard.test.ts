/** Web pages cannot use the gateway unless they are allowed to, and every request passes through the gRPC method's interceptors. */
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { CertificateFolder } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { type Interceptor, withCheck } from "../../../src/api/index.js";
import { type CallContext, GrpcCode, GrpcError, type ServerOptions } from "../../../src/server/index.js";
import { openSingle, type Single } from "../single.js";
import { base64, post } from "./client.js";

const PUT = { key: base64("key") };
const PAGE = "https://admin.example.com";

/** The gRPC calls that have reached the interceptors. */
const seen: CallContext[] = [];
const recording: Interceptor = (endpoint) =>
  endpoint.kind === "http"
    ? endpoint
    : withCheck(endpoint, (context) => {
        seen.push(context);
        if (context.metadata["deny"] !== undefined) throw new GrpcError(GrpcCode.PERMISSION_DENIED, "denied");
      });

async function open(options: Partial<ServerOptions>): Promise<number> {
  const single = await openSingle(true, options, { interceptors: [recording] });
  onTestFinished(() => single.close());
  return single.port;
}

describe("by default", () => {
  let single: Single;
  beforeAll(async () => {
    single = await openSingle(true, {}, { interceptors: [recording] });
  });
  afterAll(() => single.close());

  test("every route calls its gRPC method, whose interceptors can deny it", async () => {
    const routes = single.server.endpoints.filter(({ forwardsTo }) => forwardsTo !== undefined);
    expect(routes.map(({ path }) => path)).toEqual(expect.arrayContaining(["/v3/kv/put", "/v3beta/watch", "/v3alpha/lock/lock"]));
    seen.length = 0;
    for (const { path, forwardsTo } of routes) {
      const { status, text } = await post(single.port, path, {}, { "grpc-metadata-deny": "1" });
      expect([status, text.includes('"message":"denied"')], path).toEqual([403, true]);
      expect(seen.splice(0).map((context) => context.path)).toEqual([forwardsTo]);
    }
  });

  test("credentials, metadata and the deadline are passed on, and other headers are not", async () => {
    const headers = {
      authorization: "Bearer t",
      "grpc-metadata-hasleader": "true",
      "grpc-timeout": "9S",
      cookie: "c",
      deny: "1",
    };
    expect((await post(single.port, "/v3/kv/put", PUT, headers)).status).toBe(200);
    expect(seen.at(-1)).toEqual({
      path: "/etcdserverpb.KV/Put",
      caller: {
        transport: "http",
        address: "127.0.0.1",
        certificateName: null,
        via: { isLoopback: true, isExposed: false, isEncrypted: false },
      },
      metadata: { authorization: "Bearer t", hasleader: "true" },
      timeoutMs: 9000,
    });
    expect(await post(single.port, "/v3/kv/put", PUT, { "grpc-timeout": "9s" })).toMatchObject({ status: 400 });
  });

  test("programs may use any content type, and may offer HTTP/2", async () => {
    const upgrade = { connection: "Upgrade, HTTP2-Settings", upgrade: "h2c", "http2-settings": "" };
    for (const headers of [{ "content-type": "text/plain" }, { "sec-fetch-mode": "cors" }, upgrade])
      expect((await post(single.port, "/v3/kv/put", PUT, headers)).status).toBe(200);
  });

  test.each<[string, string, Record<string, string>, number]>([
    ["a form of another site", "POST", { origin: PAGE }, 403],
    ["a sandboxed page", "POST", { origin: "null" }, 403],
    ["another port of localhost", "POST", { origin: "http://127.0.0.1:8080" }, 403],
    ["a page that uses DNS rebinding", "POST", { origin: "http://page.test:2379", host: "page.test:2379" }, 421],
    ["a page of the server's own origin", "POST", { origin: "http://localhost:2379", host: "localhost:2379" }, 403],
    ["a browser that hides the origin", "POST", { "sec-fetch-site": "cross-site" }, 403],
    ["a preflight", "OPTIONS", { origin: PAGE, "access-control-request-method": "POST" }, 200],
    ["a link", "GET", { "x-http-method-override": "POST" }, 405],
    ["a WebSocket", "GET", { origin: PAGE, connection: "Upgrade", upgrade: "websocket", "sec-websocket-version": "13" }, 405],
  ])("%s reaches no method", async (_name, method, headers, expected) => {
    seen.length = 0;
    for (const path of ["/v3/kv/put", "/v3beta/watch", "/v3alpha/maintenance/snapshot"]) {
      const answer = await post(single.port, path, method === "POST" ? PUT : "", headers, method);
      expect([answer.status, answer.headers["access-control-allow-origin"]]).toEqual([expected, undefined]);
    }
    expect(seen).toEqual([]);
  });
});

test("listed origins and host names are accepted, and others are not", async () => {
  const port = await open({ gateway: { allowedOrigins: ["HTTPS://Admin.example.com:443/"], allowedHosts: ["Etcd.internal"] } });
  const allowed = { "access-control-allow-origin": PAGE };
  expect(await post(port, "/v3/kv/put", PUT, { origin: PAGE })).toMatchObject({ status: 200, headers: allowed });
  expect(await post(port, "/v3/kv/put", {}, { origin: PAGE })).toMatchObject({ status: 400, headers: allowed });
  expect(
    await post(port, "/v3/watch", "", { origin: PAGE, "access-control-request-headers": "authorization" }, "OPTIONS"),
  ).toMatchObject({
    status: 200,
    headers: { ...allowed, "access-control-allow-headers": "authorization" },
  });
  for (const method of ["POST", "OPTIONS"])
    expect((await post(port, "/v3/kv/put", "", { origin: `${PAGE}.page.test` }, method)).status).toBe(403);

  for (const host of ["etcd.internal:2379", "ETCD.internal.", "localhost", "10.0.0.1:2379", "[::1]:2379"])
    expect((await post(port, "/v3/kv/put", PUT, { host })).status, host).toBe(200);
  const other = { host: "etcd.internal.page.test" };
  expect(await post(port, "/v3/kv/put", PUT, other)).toMatchObject({
    status: 421,
    text: expect.stringContaining("--gateway-hosts"),
  });
  for (const path of ["/metrics", "/quorate/v1/members"]) expect((await post(port, path, "", other, "GET")).status).toBe(421);
});

test("wildcards allow everything", async () => {
  const port = await open({ gateway: { allowedOrigins: ["*"], allowedHosts: ["*"] } });
  const { status, headers } = await post(port, "/v3/kv/put", PUT, { origin: PAGE, host: "any.test" });
  expect([status, headers["access-control-allow-origin"]]).toEqual([200, "*"]);
});

test("the gateway can be turned off", async () => {
  const port = await open({ gateway: false });
  expect(await post(port, "/v3/kv/put", PUT)).toMatchObject({
    status: 404,
    text: expect.stringContaining("gateway is disabled"),
  });
});

test("with TLS, any host name is accepted, and a certificate does not identify a user", async () => {
  const folder = new CertificateFolder();
  onTestFinished(() => folder.remove());
  const ca = folder.authority("ca");
  const { certFile, keyFile } = ca.issue("server", { extendedKeyUsage: "serverAuth" });
  const root = ca.issue("root", { extendedKeyUsage: "clientAuth" });
  const port = await open({
    clientTls: { certFile, keyFile, trustedCaFile: ca.certFile },
    gateway: { allowedHosts: ["listed"] },
  });
  const credentials = { ca: readFileSync(ca.certFile), cert: readFileSync(root.certFile), key: readFileSync(root.keyFile) };
  const status = await new Promise((resolve, reject) => {
    const options = { method: "POST", agent: false, headers: { host: "unlisted" }, servername: "", ...credentials };
    request(`https://127.0.0.1:${port}/v3/kv/put`, { ...options, checkServerIdentity: () => undefined }, (response) =>
      resolve(response.resume().statusCode),
    )
      .on("error", reject)
      .end(JSON.stringify(PUT));
  });
  expect([status, seen.at(-1)?.caller.certificateName]).toEqual([200, null]);
});
