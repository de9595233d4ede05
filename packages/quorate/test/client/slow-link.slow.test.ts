/** Calls that make progress are not sent again, however long they take. The tests mostly wait, so most run concurrently. */
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, createServer, connect as dial, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "@quorate/test-support";
import { expect, type TestContext, test, vi } from "vitest";
import { MemberClient } from "../../src/cli/calls/member-client.js";
import { Endpoint, RemoteChannel, Store, text } from "../../src/client/index.js";
import { Maintenance } from "../../src/protocol/gen/maintenance_pb.js";
import { frame, openSingle } from "../server/single.js";
import { GRPC_HEADERS, mockServer, succeed } from "./mock-server.js";

const PATIENT = { timeoutMs: 100_000 };
const STEP_MS = 100;

/**
 * A store behind a link that `throttle` slows down. TCP's buffers on loopback swallow a whole request, whereas those of a Unix
 * socket are small enough to block the client's writes.
 */
async function setUp({ onTestFinished }: TestContext, kind: "tcp" | "unix" = "tcp") {
  const { server, port, close } = await openSingle(true, { electionTimeoutMs: 1000 });
  const link = { bytesPerStep: Number.POSITIVE_INFINITY, bytes: 0 };
  const carry = async function* (source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of source)
      for (let at = 0; at < chunk.length;) {
        const part = chunk.subarray(at, at + link.bytesPerStep);
        await sleep((STEP_MS * part.length) / link.bytesPerStep);
        at += part.length;
        link.bytes += part.length;
        yield part;
      }
  };
  const directory = mkdtempSync(join(tmpdir(), "quorate-link-"));
  const path = join(directory, "socket");
  const proxy = createServer((near) => {
    const far = dial(port, "127.0.0.1");
    void Promise.allSettled([pipeline(near, carry, far), pipeline(far, carry, near)]);
  });
  await once(proxy.listen(kind === "unix" ? { path } : { host: "127.0.0.1", port: 0 }), "listening");
  const openSocket = async (): Promise<Socket> =>
    kind === "unix" ? dial(path) : dial((proxy.address() as AddressInfo).port, "127.0.0.1");
  const channel = new RemoteChannel([new Endpoint("link", { openSocket })]);
  const store = Store.over(channel, text);
  onTestFinished(async () => {
    await store.close();
    proxy.close();
    await close();
    rmSync(directory, { recursive: true });
  });
  await store.put("large", "x".repeat(500_000), PATIENT);
  const throttle = (bytesPerSecond: number): void => {
    link.bytesPerStep = (bytesPerSecond * STEP_MS) / 1000;
    link.bytes = 0;
  };
  return { server, store, link, throttle, attempts: vi.spyOn(channel, "unary") };
}

test.concurrent("a slow response is requested once, and so are the small calls behind it", async (context) => {
  const { store, link, throttle, attempts } = await setUp(context);
  throttle(80_000);
  const large = store.get("large", PATIENT);
  await until(
    () => link.bytes > 10_000,
    () => "the response to begin",
  );
  await Promise.all([large, store.get("small", PATIENT), store.put("small", "1", PATIENT)]);
  expect(attempts).toHaveBeenCalledTimes(3);
});

test.concurrent("timeoutMs ends a call whose response is still arriving", async (context) => {
  const { store, throttle } = await setUp(context);
  throttle(20_000);
  await expect(store.get("large", { timeoutMs: 4000 })).rejects.toMatchObject({ code: "unavailable" });
});

test.concurrent("a request that waits in the link's buffers is sent once", async (context) => {
  const { store, throttle, attempts } = await setUp(context);
  throttle(28_000);
  await store.put("a", "x".repeat(190_000), PATIENT);
  expect(attempts).toHaveBeenCalledTimes(1);
});

test.skipIf(process.platform === "win32").concurrent("requests that block the socket are sent once", async (context) => {
  const { store, throttle, attempts } = await setUp(context, "unix");
  throttle(1_000_000);
  // The second half of the uploads starts while the first half blocks the socket.
  const put = (): Promise<number> => store.put("a", "x".repeat(200_000), PATIENT);
  await Promise.all(Array.from({ length: 40 }, (_, index) => sleep((index % 2) * STEP_MS).then(put)));
  expect(attempts).toHaveBeenCalledTimes(40);
});

test.concurrent("writes that are slowly committed in turn are proposed once", async (context) => {
  const { server, store, attempts } = await setUp(context);
  const propose = server.node.propose.bind(server.node);
  let queue = Promise.resolve();
  vi.spyOn(server.node, "propose").mockImplementation((command, options) => {
    queue = queue.then(() => sleep(300));
    return queue.then(() => propose(command, options));
  });
  await Promise.all(Array.from({ length: 16 }, () => store.put("a", "x".repeat(70_000), PATIENT)));
  expect(attempts).toHaveBeenCalledTimes(16);
});

test("a small write does not pass the upload of an earlier one", async (context) => {
  const { store } = await setUp(context);
  await Promise.all([store.put("a", "x".repeat(400_000), PATIENT), store.delete("a", PATIENT)]);
  expect((await store.get("a", PATIENT))?.length).toBeUndefined();
});

test("a stuck call is retried although its connection is busy", async ({ onTestFinished }) => {
  let ranges = 0;
  const server = await mockServer((stream, headers) => {
    if (headers[":path"] === "/busy") {
      stream.respond(GRPC_HEADERS);
      const timer = setInterval(() => stream.write(frame(new Uint8Array(1000))), 10);
      stream.once("close", () => clearInterval(timer));
    } else if (++ranges > 1) succeed(stream, headers);
  });
  const channel = RemoteChannel.to([server.address]);
  onTestFinished(() => channel.close());
  channel.stream("/busy", { message() {}, ended() {} });
  await Store.over(channel, text).get("a");
  expect(ranges).toBe(2);
});

test("a command's stream waits for a message that is still arriving", async () => {
  const server = await mockServer((stream) => {
    // A SnapshotResponse whose blob has 25 bytes.
    const bytes = [...frame(Uint8Array.of(0x1a, 25, ...new Uint8Array(25)))];
    stream.respond(GRPC_HEADERS);
    const timer = setInterval(() => stream.write(Buffer.from(bytes.splice(0, 1))), STEP_MS);
    stream.once("close", () => clearInterval(timer));
  });
  using member = await MemberClient.open(server.address, { timeoutMs: 2000, credentials: null });
  expect((await member.stream(Maintenance.method.snapshot, {}).next()).value).toMatchObject({ blob: { length: 25 } });
});
