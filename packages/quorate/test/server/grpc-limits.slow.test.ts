/** Limits on the resources that gRPC clients can tie up with unread responses and dead connections. */
import { type ClientHttp2Session, connect } from "node:http2";
import { createServer, type Server, connect as tcpConnect } from "node:net";
import { afterEach, expect, test } from "vitest";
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

test("an idle connection is pinged repeatedly, not just once", {
  timeout: 20_000,
}, async () => {
  const { port } = await open({ idleMs: 50, pingTimeoutMs: 100 });
  const ANSWERED = 20;
  let asked = 0;
  const socket = tcpConnect(port, "127.0.0.1");
  ends.push(() => void socket.destroy());
  const closed = new Promise<void>((resolve) => socket.once("close", () => resolve()));
  const SETTINGS = Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]);
  socket.write(Buffer.concat([Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), SETTINGS]));
  let rest = Buffer.alloc(0);
  socket.on("data", (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= 9 && rest.length >= 9 + rest.readUIntBE(0, 3)) {
      const whole = rest.subarray(0, 9 + rest.readUIntBE(0, 3));
      rest = rest.subarray(whole.length);
      const PING = 6;
      if (whole[3] !== PING) continue;
      asked += 1;
      const answer = Buffer.from(whole);
      answer[4] = 1;
      if (asked <= ANSWERED) socket.write(answer);
    }
  });
  await closed;
  expect(asked).toBe(ANSWERED + 1);
});

test("a ping response that arrived while this process was paused keeps the connection alive", async () => {
  const { port } = await open({ idleMs: 20, pingTimeoutMs: 40 });
  const client = await RawClient.open(port);
  ends.push(() => void client.socket.destroy());
  const isPing = ({ type, flags }: { type: number; flags: number }): boolean => type === FrameType.PING && flags === 0;
  for (let answered = 0; answered < 3; answered++) {
    expect(await client.find(isPing)).not.toBeNull();
    client.frames.length = 0;
    await new Promise((resolve) => client.socket.write(frameOf(FrameType.PING, 1, 0, Buffer.alloc(8)), resolve));
    for (const until = performance.now() + 100; performance.now() < until; );
  }
  expect(await client.find(isPing)).not.toBeNull();
});
