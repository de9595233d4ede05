/** Legitimate heavy use of a gRPC connection must not close or block it. */
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants, type IncomingHttpHeaders } from "node:http2";
import { type AddressInfo, createServer } from "node:net";
import { afterEach, expect, test } from "vitest";
import type { Method, Reply } from "../../src/server/index.js";
import { GrpcServer } from "../../src/transport/grpc/server.js";
import { frame } from "./single.js";

const MEBIBYTE = 1024 * 1024;
const ends: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

/** Opens a server whose methods respond at once, with a large message, or when the test releases them. */
async function open(): Promise<{ readonly port: number; readonly grpc: GrpcServer; readonly release: () => void }> {
  const waiting: ((reply: Reply) => void)[] = [];
  const grpc = new GrpcServer({
    routes: new Map<string, Method>([
      ["/test.Test/Echo", { kind: "unary", handle: (request) => request }],
      ["/test.Test/List", { kind: "unary", handle: () => new Uint8Array(4 * MEBIBYTE) }],
      ["/test.Test/Wait", { kind: "unary", handle: () => new Promise((resolve) => waiting.push(resolve)) }],
    ]),
  });
  const server = createServer((socket) => grpc.adopt(socket));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  ends.push(() => {
    server.close();
    return grpc.stop(0);
  });
  const release = (): void => {
    for (const answer of waiting.splice(0)) answer(new Uint8Array(0));
  };
  return { port: (server.address() as AddressInfo).port, grpc, release };
}

function session(port: number): ClientHttp2Session {
  const opened = connect(`http://127.0.0.1:${port}`);
  opened.on("error", () => {});
  ends.push(() => opened.destroy());
  return opened;
}

function begin(client: ClientHttp2Session, method: string, headers: Readonly<Record<string, string>> = {}): ClientHttp2Stream {
  const stream = client.request({
    ":method": "POST",
    ":path": `/test.Test/${method}`,
    "content-type": "application/grpc",
    te: "trailers",
    ...headers,
  });
  stream.on("error", () => {});
  stream.end(frame(Buffer.from("hello")));
  return stream;
}

/** The status of the call, and how many bytes came with it. */
async function finished(stream: ClientHttp2Stream): Promise<{ readonly status: unknown; readonly bytes: number }> {
  let status: unknown;
  let bytes = 0;
  stream.on("response", (headers) => {
    status = headers["grpc-status"];
  });
  stream.on("trailers", (trailers: IncomingHttpHeaders) => {
    status = trailers["grpc-status"];
  });
  stream.on("data", (chunk: Buffer) => {
    bytes += chunk.length;
  });
  await new Promise((resolve) => stream.once("close", resolve));
  return { status, bytes };
}

test.each(["127.0.0.1:2379", "http://127.0.0.1:2379", "#initially=[127.0.0.1:2379]", "#initially=[http://a:1;http://b:1]"])(
  "any :authority is accepted, as in etcd: %s",
  async (authority) => {
    const { port } = await open();
    const call = begin(session(port), "Echo", { ":authority": authority });
    expect(await finished(call)).toEqual({ status: "0", bytes: 10 });
  },
);

test("large unread responses do not block small ones on the same connection", async () => {
  const { port } = await open();
  const client = session(port);
  await new Promise((resolve) => client.once("remoteSettings", resolve));
  // The client takes as much as there is, and only these streams are not read yet.
  client.setLocalWindowSize(2 ** 30);
  const lists = Array.from({ length: 32 }, () => begin(client, "List"));
  await Promise.all(lists.map((list) => new Promise((resolve) => list.once("response", resolve))));
  for (let call = 0; call < 50; call++) expect(await finished(begin(client, "Echo"))).toEqual({ status: "0", bytes: 10 });
  const sizes = await Promise.all(lists.map(async (list) => (await finished(list)).bytes));
  expect(new Set(sizes)).toEqual(new Set([4 * MEBIBYTE + 5]));
});

test("thousands of canceled or timed-out calls leave the connection usable", async () => {
  const { port, grpc, release } = await open();
  const client = session(port);
  await new Promise((resolve) => client.once("remoteSettings", resolve));
  const kept = begin(client, "Wait");
  const late = Array.from({ length: 3000 }, () => finished(begin(client, "Wait", { "grpc-timeout": "50m" })));
  for (const { status } of await Promise.all(late)) expect(status).toBe("4");
  const cancelled = Array.from({ length: 3000 }, () => begin(client, "Wait"));
  const closed = cancelled.map((stream) => new Promise((resolve) => stream.once("close", resolve)));
  for (const stream of cancelled) stream.close(constants.NGHTTP2_CANCEL);
  await Promise.all(closed);
  expect(await finished(begin(client, "Echo"))).toEqual({ status: "0", bytes: 10 });
  const answer = finished(kept);
  release();
  expect((await answer).status).toBe("0");
  // Calls whose clients are gone count until the server is done with them.
  expect(grpc.calls).toBe(0);
});
