/** An HTTP/2 connection whose client is slow or silent. */
import { Duplex } from "node:stream";
import { setTimeout } from "node:timers/promises";
import { until } from "@quorate/test-support";
import { expect, test } from "vitest";
import { FrameType, Setting } from "../../src/transport/http2/frames.js";
import { Connection, PreparedHeaders } from "../../src/transport/index.js";
import { HeaderWriter } from "./header-writer.js";
import { frameOf, number, PREFACE } from "./raw-client.js";

const HEADERS = new PreparedHeaders([{ name: ":status", value: "200" }]);
const TRAILERS = new PreparedHeaders([{ name: "grpc-status", value: "0" }]);
const NOTHING = new Uint8Array(0);

interface Opened {
  readonly connection: Connection<null>;
  readonly socket: Duplex;
  /** Bytes that the client took. */
  readonly taken: () => number;
}

/** Every request gets `answer`. The client reads one chunk every `pieceMs`, and is pinged after `idleMs`. */
function open(answer: Uint8Array, pieceMs: number, idleMs: number): Opened {
  let taken = 0;
  const socket = new Duplex({
    read: () => {},
    write: (chunk: Buffer, _encoding, done) => {
      void setTimeout(pieceMs).then(() => {
        taken += chunk.length;
        done();
      });
    },
  });
  const connection = new Connection<null>(
    socket,
    {
      head: () => null,
      request: (stream) => stream.respondWhole(HEADERS, NOTHING, answer, answer.length, TRAILERS),
      closed: () => {},
    },
    { maxConcurrentStreams: 10, streamWindowBytes: 65_535, connectionWindowBytes: 65_536, idleMs, pingTimeoutMs: 60_000 },
  );
  const all = Buffer.concat([Buffer.from([0, Setting.INITIAL_WINDOW_SIZE]), number(2 ** 30)]);
  const request = new HeaderWriter().block([
    [":method", "POST"],
    [":scheme", "http"],
    [":path", "/"],
  ]);
  socket.push(
    Buffer.concat([
      PREFACE,
      frameOf(FrameType.SETTINGS, 0, 0, all),
      frameOf(FrameType.WINDOW_UPDATE, 0, 0, number(2 ** 30)),
      frameOf(FrameType.HEADERS, 5, 1, request),
    ]),
  );
  return { connection, socket, taken: () => taken };
}

test("a client that slowly reads a long response counts as alive, although it sends nothing", async () => {
  const answer = new Uint8Array(2 * 1024 * 1024);
  const { connection, socket, taken } = open(answer, 20, 60_000);
  await until(
    () => taken() > 0,
    () => "the first piece to be taken",
  );
  const heardAt = connection.receivedAt;
  await until(
    () => taken() > answer.length,
    () => `the answer to be taken, of which ${taken()} bytes are`,
  );
  expect(connection.receivedAt).toBeGreaterThan(heardAt);
  socket.destroy();
});

test("pings do not interrupt a long response", async () => {
  const answer = new Uint8Array(2 * 1024 * 1024);
  const { socket, taken } = open(answer, 20, 60_000);
  let pings = 0;
  let takenAtPing = 0;
  await until(
    () => {
      if (pings < 10 && taken() > takenAtPing) {
        pings += 1;
        takenAtPing = taken();
        socket.push(frameOf(FrameType.PING, 0, 0, Buffer.alloc(8)));
      }
      return taken() > answer.length || socket.destroyed;
    },
    () => `the answer to be taken, of which ${taken()} bytes are`,
  );
  expect(taken()).toBeGreaterThan(answer.length);
  socket.destroy();
});

test("an idle connection keeps no large buffer", async () => {
  const answer = new Uint8Array(300_000);
  const { connection, socket, taken } = open(answer, 0, 50);
  const { output } = connection.sender;
  await until(
    () => taken() > answer.length && output.buffer.length <= 4096,
    () => `a buffer of ${output.buffer.length} bytes to be let go`,
  );
  socket.destroy();
});
