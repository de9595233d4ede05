/** Limits on the resources that gRPC clients can tie up with unread responses and dead connections. */
import { type ClientHttp2Session, connect } from "node:http2";
import { createServer, type Server } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { afterEach, expect, test, vi } from "vitest";
import { type GrpcLimits, GrpcServer } from "../../src/transport/grpc/server.js";
import { FrameType } from "../../src/transport/http2/frames.js";
import { frameOf, RawClient } from "../transport/raw-client.js";
import { frame } from "./single.js";

const MEBIBYTE = 1024 * 1024;
const ends: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

/** A server that answers each call with a mebibyte. */
async function open(limits: Partial<GrpcLimits>): Promise<{ readonly grpc: GrpcServer; readonly port: number }> {
  const grpc = new GrpcServer({
    routes: new Map([["/test.Test/Get", { kind: "unary", handle: () => new Uint8Array(MEBIBYTE) }]]),
    limits,
  });
  const server: Server = createServer((socket) => grpc.adopt(socket));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  ends.push(() => {
    server.close();
    return grpc.stop(0);
  });
  const address = server.address();
  if (address === null || typeof address === "string") throw new Error("no port");
  return { grpc, port: address.port };
}

function session(port: number): ClientHttp2Session {
  const opened = connect(`http://127.0.0.1:${port}`);
  opened.on("error", () => {});
  ends.push(() => opened.destroy());
  return opened;
}

interface Called {
  readonly read: () => void;
  /** The bytes that came, and the reason of a reset. */
  readonly ended: Promise<{ readonly bytes: number; readonly reset: number }>;
}

function get(client: ClientHttp2Session): Called {
  const stream = client.request({ ":method": "POST", ":path": "/test.Test/Get", "content-type": "application/grpc" });
  stream.on("error", () => {});
  let bytes = 0;
  const ended = new Promise<{ bytes: number; reset: number }>((resolve) => {
    stream.once("close", () => resolve({ bytes, reset: stream.rstCode }));
  });
  stream.end(frame(new Uint8Array(0)));
  return {
    ended,
    read: () =>
      stream.on("data", (chunk: Buffer) => {
        bytes += chunk.length;
      }),
  };
}

test("unread responses use bounded memory, and the oldest are dropped", async () => {
  const { grpc, port } = await open({ maxUnreadBytes: 8 * MEBIBYTE });
  const silent = session(port);
  const unread = Array.from({ length: 40 }, () => get(silent));
  await Promise.all(unread.slice(0, 32).map(({ ended }) => ended));
  expect(grpc.calls).toBe(8);
  // Another client is served, and so are those that begin to read.
  const reader = get(session(port));
  reader.read();
  expect(await reader.ended).toEqual({ bytes: MEBIBYTE + 5, reset: 0 });
  const late = unread.slice(-7);
  for (const { read } of late) read();
  for (const { ended } of late) expect(await ended).toEqual({ bytes: MEBIBYTE + 5, reset: 0 });
});

test("an idle connection is pinged until it stops responding, even if its responses arrive while this process is paused", async () => {
  const { port } = await open({ idleMs: 1000, pingTimeoutMs: 2000 });
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  ends.push(() => void vi.useRealTimers());
  const client = await RawClient.open(port);
  ends.push(() => void client.socket.destroy());
  /** Null if the connection was closed. */
  const nextPing = async (): Promise<unknown> => {
    const ping = await client.find(({ type, flags }) => type === FrameType.PING && flags === 0);
    client.frames.length = 0;
    return ping;
  };
  await client.find(({ type, flags }) => type === FrameType.SETTINGS && flags === 1);
  for (let answered = 0; answered < 20; answered++) {
    vi.advanceTimersByTime(1000);
    expect(await nextPing()).not.toBeNull();
    // As after a pause, the timeout fires before the event loop polls the socket that holds the response.
    await nextTurn();
    client.socket.write(frameOf(FrameType.PING, 1, 0, Buffer.alloc(8)));
    vi.advanceTimersByTime(2000);
    await nextTurn();
  }
  vi.advanceTimersByTime(1000);
  expect(await nextPing()).not.toBeNull();
  vi.advanceTimersByTime(2000);
  expect(await nextPing()).toBeNull();
});
