/** The addresses on which the client port listens, and when it starts to serve requests. */
import dns from "node:dns";
import { connect } from "node:net";
import { networkInterfaces } from "node:os";
import { until } from "@quorate/test-support";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { GrpcServer } from "../../src/transport/grpc/server.js";
import { ClientPort, type ClientPortOptions } from "../../src/transport/port/client-port.js";
import { ConnectionLimit } from "../../src/transport/port/connection-limit.js";
import { call, frame } from "./single.js";

const opened: ClientPort[] = [];
afterEach(async () => {
  for (const port of opened.splice(0)) await port.stop(0);
});

function clientPort(more: Partial<ClientPortOptions> = {}): ClientPort {
  const port = new ClientPort({
    grpc: new GrpcServer({ routes: new Map([["/test.Test/Echo", { kind: "unary", handle: (request) => request }]]) }),
    http: (request, response) => void request.resume().once("end", () => response.end("here")),
    ...more,
  });
  opened.push(port);
  return port;
}

const get = async (url: string): Promise<string> => (await fetch(url, { headers: { connection: "close" } })).text();
const hasIpv6 = Object.values(networkInterfaces()).some((each) => each?.some(({ address }) => address === "::1"));

test("localhost is served on both IPv4 and IPv6, whichever the name resolves to", async () => {
  const port = await clientPort().listen("localhost", 0);
  expect(await get(`http://127.0.0.1:${port}`)).toBe("here");
  if (hasIpv6) expect(await get(`http://[::1]:${port}`)).toBe("here");
  await expect(clientPort().listen("localhost", port)).rejects.toMatchObject({ code: "EADDRINUSE" });
});

test("the connection limit is shared by all addresses", async () => {
  const port = await clientPort({ connections: new ConnectionLimit(0) }).listen("localhost", 0);
  expect((await call(port, "/test.Test/Echo", frame(Buffer.from("hello")))).code).toBeNull();
});

test("gRPC is served once the member is ready, and plain HTTP before that", async () => {
  let setReady = (): void => undefined;
  const ready = new Promise<void>((resolve) => {
    setReady = resolve;
  });
  const port = await clientPort({ ready }).listen("127.0.0.1", 0);
  // What a client sees until it knows that the connection is ready: nothing at all.
  let answered = 0;
  const silent = connect(port, "127.0.0.1", () => silent.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
  silent.on("data", (bytes) => {
    answered += bytes.length;
  });
  const waiting = call(port, "/test.Test/Echo", frame(Buffer.from("hello")));
  expect(await get(`http://127.0.0.1:${port}`)).toBe("here");
  expect(answered).toBe(0);
  setReady();
  expect((await waiting).message.toString()).toBe("hello");
  silent.destroy();
});

test("a gRPC client that gives up before the member is ready frees its connection slot", async () => {
  const connections = new ConnectionLimit(1);
  const port = await clientPort({ ready: new Promise(() => {}), connections }).listen("127.0.0.1", 0);
  for (let client = 0; client < 3; client++) {
    const socket = connect(port, "127.0.0.1", () => socket.end("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
    socket.resume();
    await new Promise((resolve) => socket.once("close", resolve));
    await until(
      () => connections.open === 0,
      () => "the connection to be released",
    );
  }
  expect(connections.rejected).toBe(0);
});

test.each([
  ["headers without an end", "GET / HTTP/1.1\r\nhost: a\r\n"],
  ["a truncated body", "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 10\r\n\r\n123"],
  ["an incomplete second request after a complete one", "GET / HTTP/1.1\r\nhost: a\r\n\r\nGET / HTTP/1.1\r\n"],
])("an HTTP/1.1 request that is not completed in time closes its connection: %s", async (_what, bytes) => {
  const port = await clientPort({ requestTimeoutMs: 100 }).listen("127.0.0.1", 0);
  const socket = connect(port, "127.0.0.1", () => socket.write(bytes));
  socket.resume();
  await new Promise((resolve) => socket.once("close", resolve));
});

test("warns if the name to listen on resolves to loopback", async () => {
  const real = dns.lookup as (...all: unknown[]) => void;
  const fake = (_name: string, ...rest: unknown[]): void => real("127.0.0.1", ...rest);
  const lookup = vi.spyOn(dns, "lookup").mockImplementation(fake);
  onTestFinished(() => lookup.mockRestore());
  const warnings: string[] = [];
  const grpc = new GrpcServer({ routes: new Map() });
  const named = new ClientPort({ grpc, http: () => undefined, warn: (text) => warnings.push(text) });
  onTestFinished(() => named.stop(0));
  await named.listen("127.0.0.1", 0);
  await named.listen("own.test", 0);
  expect(warnings).toEqual([expect.stringMatching(/^own\.test resolves to the loopback address 127\.0\.0\.1/)]);
});
