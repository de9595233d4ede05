import type { ServerHttp2Stream } from "node:http2";
import { expect, onTestFinished, test, vi } from "vitest";
import { SeededRandom } from "../../../raft/src/sim/ports/random.js";
import { RemoteChannel } from "../../src/client/index.js";
import type { CallOptions } from "../../src/client/transport/channel.js";
import { mockServer, succeed } from "./mock-server.js";

const SIZES = [10, 16_000, 20_000, 100_000, 270_000, 400_000];
/** The length prefix of a gRPC message. */
const PREFIX_BYTES = 5;
const WRITE = { timeoutMs: 60_000, isWrite: true };

test("concurrent writes of any size arrive in call order", async () => {
  const arrived: unknown[] = [];
  const server = await mockServer((stream, headers) =>
    stream.once("end", () => {
      arrived.push(headers[":path"]);
      succeed(stream, headers);
    }),
  );
  const channel = RemoteChannel.to([server.address]);
  onTestFinished(() => channel.close());
  const write = (bytes: number, index: number) => channel.unary(`/${index}`, new Uint8Array(bytes), WRITE);

  for (const sizes of SIZES.flatMap((first) => SIZES.map((second) => [first, second]))) {
    await Promise.all(sizes.map(write));
    expect(arrived.splice(0), `${sizes.join(" and ")} bytes`).toEqual(["/0", "/1"]);
  }
});

test("a write follows an upload that the server has reset", async () => {
  const server = await mockServer((stream, headers) => {
    // Unread, the upload exhausts its flow-control window, and can never finish.
    if (headers[":path"] === "/large") stream.pause().session?.ping(() => stream.close());
    else stream.once("end", () => succeed(stream, headers));
  });
  const channel = RemoteChannel.to([server.address]);
  onTestFinished(() => channel.close());
  await channel.unary("/first", new Uint8Array(10), WRITE);
  void channel.unary("/large", new Uint8Array(200_000), { ...WRITE, timeoutMs: 100_000 }).catch(() => undefined);
  await expect(channel.unary("/small", new Uint8Array(10), WRITE)).resolves.toBeDefined();
});

/** A server that records each request when its last byte arrives. It does not read `/blocked` until the test resumes that stream. */
async function recorder(initialWindowSize: number) {
  const arrived: string[] = [];
  const streams = new Map<string, ServerHttp2Stream>();
  const missingBytes = new Map<string, number>();
  const server = await mockServer((stream, headers) => {
    const path = String(headers[":path"]);
    streams.set(path, stream);
    stream.once("end", () => stream.closed || succeed(stream, headers));
    stream.on("data", (data: Buffer) => {
      missingBytes.set(path, (missingBytes.get(path) ?? 0) - data.length);
      if (missingBytes.get(path) === 0) arrived.push(path);
    });
    if (path === "/blocked") stream.pause();
  });
  const channel = RemoteChannel.to([server.address]);
  onTestFinished(() => channel.close());
  const send = (path: string, bytes: number, options: CallOptions = WRITE) => {
    missingBytes.set(path, PREFIX_BYTES + bytes);
    return channel.unary(path, new Uint8Array(bytes), options);
  };
  await send("/first", 10);
  server.sessions[0]?.setLocalWindowSize(2 ** 30);
  await new Promise((resolve) => server.sessions[0]?.settings({ initialWindowSize }, resolve));
  arrived.length = 0;
  return { send, arrived, streams, missingBytes };
}

test.each([16_384, 65_535, 1_048_576])("many writes end in call order, with windows of %i bytes", async (windowBytes) => {
  const { send, arrived } = await recorder(windowBytes);
  const random = new SeededRandom(windowBytes, 1);
  const sizes = [...SIZES, ...[-1, 0, 1, 2].map((excess) => windowBytes - PREFIX_BYTES + excess)];
  const paths = Array.from({ length: 100 }, (_, index) => `/${index}`);
  await Promise.all(paths.map((path) => send(path, sizes[random.below(sizes.length)] ?? 0)));
  expect(arrived).toEqual(paths);
});

/** Blocks an upload on a connection whose throughput allows concurrent ones. That measurement expires on an interval. */
async function behindBlockedUpload() {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  onTestFinished(() => void vi.useRealTimers());
  const server = await recorder(65_535);
  await server.send("/fast", 2_000_000);
  server.arrived.length = 0;
  return { ...server, blocked: server.send("/blocked", 500_000) };
}

test("reads, lease grants and bodies overtake a blocked upload, but writes and revocations end after it", async () => {
  const { send, arrived, streams, missingBytes, blocked } = await behindBlockedUpload();
  const [grant, revoke] = ["/etcdserverpb.Lease/LeaseGrant", "/etcdserverpb.Lease/LeaseRevoke"];
  const writes = [blocked, send(revoke, 10), send("/put", 300_000)];
  await expect.poll(() => missingBytes.get("/put"), { timeout: 10_000 }).toBeLessThanOrEqual(1);
  await send(grant, 10);
  await send("/read", 100_000, { ...WRITE, isWrite: false });
  streams.get("/blocked")?.resume();
  await Promise.all(writes);
  expect(arrived).toEqual([grant, "/read", "/blocked", revoke, "/put"]);
});

test("a write ends after a blocked upload, even with a large read between them", async () => {
  const { send, arrived, streams, blocked } = await behindBlockedUpload();
  const [read, write] = [send("/read", 100_000, { ...WRITE, isWrite: false }), send("/put", 10)];
  await read;
  streams.get("/blocked")?.resume();
  await Promise.all([blocked, write]);
  expect(arrived).toEqual(["/read", "/blocked", "/put"]);
});

test("uploads run at most 16 MiB ahead of a blocked one", async () => {
  const { send, streams, missingBytes, blocked } = await behindBlockedUpload();
  const writes = [blocked, send("/ahead", 16 * 1024 * 1024), send("/beyond", 100_000)];
  await expect.poll(() => missingBytes.get("/ahead"), { timeout: 10_000 }).toBe(1);
  expect(missingBytes.get("/beyond")).toBe(PREFIX_BYTES + 100_000);
  streams.get("/blocked")?.resume();
  await Promise.all(writes);
});
