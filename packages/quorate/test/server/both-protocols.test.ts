/** A TLS client that offers both h2 and http/1.1 can use gRPC and the HTTP routes. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, type OutgoingHttpHeaders } from "node:http2";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { type Certificate, CertificateFolder, until } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { GrpcServer, type ServerOptions } from "../../src/server/index.js";
import { guardOf } from "../../src/server/tls/guard.js";
import { callerOf } from "../../src/transport/caller.js";
import { ClientPort, type ClientPortOptions } from "../../src/transport/port/client-port.js";
import { ConnectionLimit } from "../../src/transport/port/connection-limit.js";
import { frame, openSingle } from "./single.js";

const folder = new CertificateFolder();
let server: Certificate;
let client: Certificate;
afterAll(() => folder.remove());

async function start(options: Partial<ServerOptions> = {}): Promise<number> {
  const single = await openSingle(true, { clientTls: server, ...options }, { warn: () => undefined });
  onTestFinished(single.close);
  await single.server.ready;
  return single.port;
}

/** A port without a Raft node. */
async function startPort(options: Omit<ClientPortOptions, "grpc" | "guard">): Promise<number> {
  const guard = guardOf(server, new Map(), () => undefined);
  const port = new ClientPort({ grpc: new GrpcServer({ routes: new Map() }), guard, ...options });
  onTestFinished(() => port.stop(0).then(() => guard.stop()));
  return port.listen("127.0.0.1", 0);
}

async function dial(port: number, hasCertificate = true): Promise<TLSSocket> {
  const identity = hasCertificate && { cert: readFileSync(client.certFile), key: readFileSync(client.keyFile) };
  const ca = readFileSync(server.trustedCaFile);
  const socket = connectTls({ host: "127.0.0.1", port, ca, ALPNProtocols: ["http/1.1", "h2"], ...identity });
  onTestFinished(() => void socket.destroy());
  await once(socket, "secureConnect");
  return socket;
}

async function openSession(port: number, hasCertificate = true) {
  const socket = await dial(port, hasCertificate);
  expect(socket.alpnProtocol).toBe("h2");
  const session = connect(`https://127.0.0.1:${port}`, { createConnection: () => socket }).on("error", () => undefined);
  const send = async (method: string, path: string, body?: string | Buffer, more: OutgoingHttpHeaders = {}) => {
    const stream = session.request({ ":method": method, ":path": path, ...more });
    if (body !== undefined) stream.end(body);
    const [headers] = (await once(stream, "response")) as [Record<string, unknown>];
    const text = Buffer.concat(await stream.toArray()).toString();
    return { status: headers[":status"], type: headers["content-type"], text };
  };
  return { session, send };
}

describe("a client that offers both protocols", () => {
  beforeAll(() => {
    const authority = folder.authority("ca");
    [server, client] = [authority.issue("server"), authority.issue("ann")];
  });

  test("gets gRPC, the monitoring routes and the console on one connection", async () => {
    const { send } = await openSession(await start({ console: true }));
    const grpc = await send("POST", "/etcdserverpb.Maintenance/Status", frame(new Uint8Array()), {
      "content-type": "application/grpc",
    });
    expect(grpc).toMatchObject({ status: 200, type: "application/grpc", text: expect.stringContaining("3.6") });
    expect(await send("GET", "/health")).toMatchObject({ status: 200, text: '{"health":"true","reason":""}' });
    expect(await send("HEAD", "/metrics")).toMatchObject({ status: 200, text: "" });
    expect(await send("GET", "/missing")).toMatchObject({ status: 404 });
    expect(await send("GET", "/console/")).toMatchObject({ status: 200, type: expect.stringContaining("text/html") });
    expect(await send("GET", "/console/", undefined, { ":authority": "other.example" })).toMatchObject({ status: 421 });
  });

  test("can use the gateway, with large bodies and streams, but not from a web page", async () => {
    const { session, send } = await openSession(await start());
    const watch = session.request({ ":method": "POST", ":path": "/v3/watch" });
    let events = "";
    watch.on("data", (chunk) => {
      events += String(chunk);
    });
    watch.write('{"create_request":{"key":"YQ=="}}\n');
    await expect.poll(() => events).toContain('"created":true');
    const value = Buffer.alloc(1_200_000, "x").toString("base64");
    expect(await send("POST", "/v3/kv/put", JSON.stringify({ key: "YQ==", value }))).toMatchObject({ status: 200 });
    expect((await send("POST", "/v3/kv/range", '{"key":"YQ=="}')).text.includes(value)).toBe(true);
    await expect.poll(() => events.includes(value)).toBe(true);
    expect(await send("POST", "/v3/kv/range", "{}", { origin: "https://page.example" })).toMatchObject({ status: 403 });
  });

  test("gets no response without a certificate", async () => {
    const health = openSession(await start(), false).then(({ send }) => send("GET", "/health"));
    await expect(health).rejects.toMatchObject({ code: expect.stringMatching(/^ERR_HTTP2_/) });
  });

  test("is identified by its address and its certificate", async () => {
    const port = await startPort({ http: ({ socket }, response) => response.end(JSON.stringify(callerOf("http", socket))) });
    const { text } = await (await openSession(port)).send("GET", "/");
    expect(JSON.parse(text)).toEqual({
      transport: "http",
      address: "127.0.0.1",
      certificateName: "ann",
      via: { isLoopback: true, isExposed: false, isEncrypted: true },
    });
  });

  test("holds a connection slot for each request, until it cancels the request", async () => {
    const connections = new ConnectionLimit(10);
    let isClosed = false;
    const port = await startPort({
      connections,
      http(_request, response) {
        response.on("close", () => {
          isClosed = true;
        });
        response.write("first");
      },
    });
    const stream = (await openSession(port)).session.request({ ":path": "/" });
    await once(stream, "data");
    expect(connections.open).toBe(2);
    stream.close();
    await until(
      () => isClosed && connections.open === 1,
      () => "the request to end",
    );
  });

  test("cannot make the server buffer a large response by not reading it", async () => {
    const body = Buffer.alloc(8 << 20);
    let isSent = false;
    const port = await startPort({
      http({ url }, response) {
        if (url === "/small") return void response.end();
        response.end(body, () => {
          isSent = true;
        });
      },
    });
    const { session, send } = await openSession(port);
    const stream = session.request({ ":path": "/large" });
    await once(stream, "response");
    await send("HEAD", "/small");
    // The limits on unread responses apply only as long as the route has not finished writing.
    expect(isSent).toBe(false);
    expect(Buffer.concat(await stream.toArray()).length).toBe(body.length);
  });

  test("sees an error if a response is missing or truncated, and 400 for an invalid path", async () => {
    const port = await startPort({
      http({ url }, response) {
        if (url === "/missing") response.destroy();
        else response.write("part", () => response.destroy());
      },
    });
    const { send } = await openSession(port);
    await expect(send("GET", "/missing")).rejects.toThrow("INTERNAL_ERROR");
    await expect(send("GET", "/truncated")).rejects.toThrow("INTERNAL_ERROR");
    expect(await send("GET", "/a b")).toMatchObject({ status: 400 });
  });

  test("gets HTTP/1.1 while the member is starting, and must reconnect for gRPC", async () => {
    const port = await startPort({ ready: new Promise(() => undefined), http: (_request, response) => response.end() });
    const socket = await dial(port);
    socket.write(
      "GET /health HTTP/1.1\r\nhost: a\r\n\r\nPOST /a/b HTTP/1.1\r\nhost: a\r\ncontent-type: application/grpc\r\n\r\n",
    );
    expect((await socket.toArray()).join("").match(/HTTP\/1\.1 \d+/g)).toEqual(["HTTP/1.1 200", "HTTP/1.1 503"]);
  });

  test("gets HTTP/1.1 beyond the connection limit, where only health checks are served", async () => {
    const port = await startPort({ connections: new ConnectionLimit(1), http: (_request, response) => response.end() });
    expect([(await dial(port)).alpnProtocol, (await dial(port)).alpnProtocol]).toEqual(["h2", "http/1.1"]);
  });
});
