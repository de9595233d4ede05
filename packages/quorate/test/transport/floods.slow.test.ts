/** Known HTTP/2 flooding attacks. Each runs while other connections are served, and the test measures its memory use. */
import { type AddressInfo, createServer } from "node:net";
import { setTimeout } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { until } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Method } from "../../src/server/index.js";
import { GrpcServer } from "../../src/transport/grpc/server.js";
import { ErrorCode, FrameType, Setting } from "../../src/transport/http2/frames.js";
import { IdleFrames } from "../../src/transport/http2/peer-limits.js";
import { call, frame } from "../server/single.js";
import { type Header, HeaderWriter } from "./header-writer.js";
import { frameOf, message, number, RawClient } from "./raw-client.js";

const MEBIBYTE = 1024 * 1024;
/** The memory that all floods together may leave allocated, in addition to the responses that the server may buffer. */
const ALLOWED_BYTES = 48 * MEBIBYTE;
const MAX_UNREAD_BYTES = 16 * MEBIBYTE;
const CHUNK_BYTES = 64 * 1024;

setFlagsFromString("--expose_gc");
const collect = runInNewContext("gc") as () => void;

let port = 0;
let grpc: GrpcServer;
const server = createServer((socket) => grpc.adopt(socket));
beforeAll(async () => {
  grpc = new GrpcServer({
    routes: new Map<string, Method>([
      ["/test.Test/Echo", { kind: "unary", handle: (request) => request }],
      ["/test.Test/Much", { kind: "unary", handle: () => new Uint8Array(MEBIBYTE) }],
      ["/test.Test/Never", { kind: "unary", handle: () => new Promise(() => {}) }],
      [
        "/test.Test/Paused",
        {
          kind: "stream",
          open: (stream) => {
            stream.pause();
            return { message: () => {}, halfClosed: () => {}, drained: () => {}, ended: () => {} };
          },
        },
      ],
    ]),
    limits: { maxUnreadBytes: MAX_UNREAD_BYTES, maxUnfinishedBytes: MAX_UNREAD_BYTES },
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  port = (server.address() as AddressInfo).port;
});
afterAll(async () => {
  server.close();
  await grpc.stop(0);
});

function memory(): number {
  collect();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

/** Sends the chunks until the server closes the connection or stops reading. */
async function send(client: RawClient, chunks: Iterable<Buffer>): Promise<void> {
  for (const chunk of chunks) {
    const isStuck = await Promise.race([client.write(chunk).then(() => false), setTimeout(500, true)]);
    if (isStuck || client.isClosed) return;
  }
}

/** The same frame, over and over. */
function* repeated(frame: Buffer, bytes: number): Generator<Buffer> {
  const chunk = Buffer.concat(Array.from({ length: Math.ceil(CHUNK_BYTES / frame.length) }, () => frame));
  for (let sent = 0; sent < bytes; sent += chunk.length) yield chunk;
}

/** Requests, each on a stream of its own. */
function* requests(client: RawClient, method: string, count: number, after?: (streamId: number) => Buffer): Generator<Buffer> {
  const parts: Buffer[] = [];
  for (let index = 0; index < count; index++) {
    const streamId = 2 * index + 1;
    parts.push(client.request(streamId, `/test.Test/${method}`), frameOf(FrameType.DATA, 1, streamId, message(10)));
    if (after !== undefined) parts.push(after(streamId));
    if (parts.length > 1000) yield Buffer.concat(parts.splice(0));
  }
  yield Buffer.concat(parts);
}

describe("floods", () => {
  test.each<readonly [string, (client: RawClient) => Promise<void>]>([
    [
      "calls that the client resets at once, while their handlers still run",
      async (client) => {
        const reset = (streamId: number): Buffer => frameOf(FrameType.RST_STREAM, 0, streamId, number(ErrorCode.CANCEL));
        await send(client, requests(client, "Never", 50_000, reset));
        await client.write(frameOf(FrameType.PING, 0, 0, Buffer.alloc(8)));
        // It is no abuse yet: the connection goes on.
        expect(await client.find(({ type, flags }) => type === FrameType.PING && flags === 1)).not.toBeNull();
        expect(grpc.calls).toBeLessThanOrEqual(2 * 4096);
      },
    ],
    [
      "calls that the server has to reset, while their handlers still run",
      async (client) => {
        const before = grpc.calls;
        const wrong = (streamId: number): Buffer => frameOf(FrameType.WINDOW_UPDATE, 0, streamId, number(0));
        await send(client, requests(client, "Never", 50_000, wrong));
        expect(await client.find(({ type }) => type === FrameType.RST_STREAM)).not.toBeNull();
        expect(grpc.calls - before).toBeLessThanOrEqual(2 * 4096);
      },
    ],
    [
      "one-byte data frames for calls that read nothing",
      async (client) => {
        const single = Buffer.concat(Array.from({ length: 10_000 }, () => frameOf(FrameType.DATA, 0, 1, Buffer.from([0]))));
        for (let streamId = 1; streamId < 6; streamId += 2) {
          await client.write(client.request(streamId, "/test.Test/Paused"));
          for (let at = 0; at < single.length; at += 10) single[at + 8] = streamId;
          for (let sent = 0; sent < 100; sent++) await client.write(Buffer.from(single));
        }
        await client.write(frameOf(FrameType.PING, 0, 0, Buffer.alloc(8)));
        expect(await client.find(({ type, flags }) => type === FrameType.PING && flags === 1)).not.toBeNull();
      },
    ],
    ["settings", (client) => send(client, repeated(frameOf(FrameType.SETTINGS, 0, 0), 20 * MEBIBYTE))],
    ["pings", (client) => send(client, repeated(frameOf(FrameType.PING, 0, 0, Buffer.alloc(8)), 20 * MEBIBYTE))],
    [
      "pings from a client that reads no responses",
      async (client) => {
        client.ignore(false);
        await send(client, repeated(frameOf(FrameType.PING, 0, 0, Buffer.alloc(8)), 100 * MEBIBYTE));
      },
    ],
    [
      "rejections that the client does not read",
      async (client) => {
        client.ignore(false);
        await send(client, requests(client, "Unknown", 100_000));
      },
    ],
    [
      "empty data frames",
      async (client) => {
        await client.write(client.request(1, "/test.Test/Echo"));
        await send(client, repeated(frameOf(FrameType.DATA, 0, 1), 20 * MEBIBYTE));
      },
    ],
    [
      "endless header blocks",
      async (client) => {
        await client.write(frameOf(FrameType.HEADERS, 0, 1));
        await send(client, repeated(frameOf(FrameType.CONTINUATION, 0, 1), MEBIBYTE));
        const goodbye = await client.find(({ type }) => type === FrameType.GOAWAY);
        expect(goodbye?.payload.readUInt32BE(4)).toBe(ErrorCode.ENHANCE_YOUR_CALM);
      },
    ],
    [
      "headers that expand a thousandfold",
      async (client) => {
        const large: Header = ["x-large", "v".repeat(3900)];
        const writer = new HeaderWriter();
        const first = writer.block([[":method", "POST"], [":scheme", "http"], [":path", "/"], large]);
        const again = writer.field(large);
        for (let streamId = 1; streamId < 400; streamId += 2) {
          const bomb = Buffer.concat([streamId === 1 ? first : Buffer.alloc(0), ...Array.from({ length: 12_000 }, () => again)]);
          await client.write(frameOf(FrameType.HEADERS, 5, streamId, bomb));
        }
        expect(await client.find(({ streamId }) => streamId === 399)).toMatchObject({ type: FrameType.HEADERS });
      },
    ],
    [
      "open calls that each have large headers",
      async (client) => {
        const large = new HeaderWriter().field(["x-large", "v".repeat(60_000)], "leave", false);
        for (let streamId = 1; streamId < 4000; streamId += 2) {
          const block = Buffer.concat([client.request(streamId, "/test.Test/Never").subarray(9), large]);
          // More than one frame may have.
          const parts = [0, 1, 2, 3].map((part) => block.subarray(part * 16_000, (part + 1) * 16_000));
          const frames = parts.map((part, index) =>
            frameOf(index === 0 ? FrameType.HEADERS : FrameType.CONTINUATION, index === 3 ? 4 : 0, streamId, part),
          );
          await client.write(Buffer.concat(frames));
        }
        await client.write(frameOf(FrameType.PING, 0, 0, Buffer.alloc(8)));
        expect(await client.find(({ type, flags }) => type === FrameType.PING && flags === 1)).not.toBeNull();
      },
    ],
    [
      "responses for which the client grants no flow control window",
      async (client) => {
        await client.write(
          frameOf(FrameType.SETTINGS, 0, 0, Buffer.concat([Buffer.from([0, Setting.INITIAL_WINDOW_SIZE]), number(0)])),
        );
        await send(client, requests(client, "Much", 500));
        expect(await client.find(({ type }) => type === FrameType.RST_STREAM)).not.toBeNull();
      },
    ],
    [
      "responses that the client requests and never reads",
      async (client) => {
        const window = Buffer.concat([Buffer.from([0, Setting.INITIAL_WINDOW_SIZE]), number(2 ** 31 - 1)]);
        await client.write(frameOf(FrameType.SETTINGS, 0, 0, window));
        await client.write(frameOf(FrameType.WINDOW_UPDATE, 0, 0, number(2 ** 30)));
        client.ignore(false);
        await send(client, requests(client, "Much", 500));
      },
    ],
  ])("%s", async (_name, attack) => {
    const before = memory();
    const client = await RawClient.open(port);
    let isOver = false;
    const attacked = attack(client).finally(() => {
      isOver = true;
    });
    let served = 0;
    while (!isOver || served === 0) {
      expect(await call(port, "/test.Test/Echo", frame(Buffer.from("hello")))).toMatchObject({ code: 0 });
      served += 1;
    }
    await attacked;
    client.frames.length = 0;
    // The engine gives buffers back in a thread of its own, which may be late.
    const isFree = (): boolean => memory() - before < ALLOWED_BYTES + MAX_UNREAD_BYTES;
    await until(isFree, () => `${memory() - before} bytes to be given back`, 20_000);
    client.socket.destroy();
  });
});

test("a client with many open calls may not keep changing their flow control windows", async () => {
  const client = await RawClient.open(port);
  await send(client, requests(client, "Never", 4000));
  const window = (bytes: number): Buffer =>
    frameOf(FrameType.SETTINGS, 0, 0, Buffer.concat([Buffer.from([0, Setting.INITIAL_WINDOW_SIZE]), number(bytes)]));
  await send(client, repeated(Buffer.concat([window(1), window(2)]), MEBIBYTE));
  const goodbye = await client.find(({ type }) => type === FrameType.GOAWAY);
  expect(goodbye?.payload.readUInt32BE(4)).toBe(ErrorCode.ENHANCE_YOUR_CALM);
});

test("a flood of no-op frames closes the connection, but the same number at a lower rate does not", () => {
  const slow = new IdleFrames();
  for (let frames = 0; frames < 100_000; frames++) slow.add(frames / 10);
  const quick = new IdleFrames();
  expect(() => {
    for (let frames = 0; frames < 100_000; frames++) quick.add(frames / 100);
  }).toThrow("more than 20000 frames in a second");
});
