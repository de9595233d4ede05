/** Fuzzes one connection with random bytes and corrupted traffic. It must keep working, or close with a client error code. */
import { Duplex } from "node:stream";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { ErrorCode, FrameType } from "../../src/transport/http2/frames.js";
import { HeaderBlockError, HeaderDecoder } from "../../src/transport/http2/hpack/decoder.js";
import type { HeaderField } from "../../src/transport/http2/hpack/field.js";
import { Connection, PreparedHeaders } from "../../src/transport/index.js";
import { HeaderWriter } from "./header-writer.js";
import { frameOf, number, PREFACE } from "./raw-client.js";

const HEADERS = new PreparedHeaders([{ name: ":status", value: "200", isCommon: true }]);
const TRAILERS = new PreparedHeaders([{ name: "grpc-status", value: "0", isCommon: true }]);
const BODY = new Uint8Array(100);

/** The server's response to these bytes. */
async function answerTo(chunks: readonly Uint8Array[]): Promise<Buffer> {
  const sent: Buffer[] = [];
  const socket = new Duplex({
    read: () => {},
    write: (chunk: Buffer, _encoding, done) => {
      sent.push(chunk);
      done();
    },
  });
  let open = 0;
  new Connection<null>(
    socket,
    {
      head: () => null,
      request: (stream) => {
        open += 1;
        stream.listener = {
          data: () => {},
          halfClosed: () => stream.respondWhole(HEADERS, BODY, BODY, BODY.length, TRAILERS),
          drained: () => {},
          closed: () => {
            open -= 1;
          },
        };
      },
      closed: () => {},
    },
    { maxConcurrentStreams: 10, streamWindowBytes: 65_535, connectionWindowBytes: 65_536, idleMs: 60_000, pingTimeoutMs: 20_000 },
  );
  for (const chunk of chunks) {
    socket.push(Buffer.from(chunk));
    await new Promise((resolve) => setImmediate(resolve));
  }
  socket.destroy();
  await new Promise((resolve) => socket.once("close", resolve));
  expect(open).toBe(0);
  return Buffer.concat(sent);
}

/** The error code with which the server closed the connection, or null. Fails unless the response consists of complete frames. */
function codeOf(answer: Buffer): number | null {
  let code: number | null = null;
  let at = 0;
  while (at < answer.length) {
    const end = at + 9 + answer.readUIntBE(at, 3);
    if (answer[at + 3] === FrameType.GOAWAY) code = answer.readUInt32BE(at + 13);
    at = end;
  }
  expect(at).toBe(answer.length);
  return code;
}

const payload = fc.uint8Array({ maxLength: 40 });
const anyFrame = fc
  .tuple(fc.integer({ min: 0, max: 11 }), fc.integer({ min: 0, max: 255 }), fc.integer({ min: 0, max: 12 }), payload)
  .map(([type, flags, streamId, bytes]) => frameOf(type, flags, streamId, bytes));
const goodFrame = fc.oneof(
  fc.integer({ min: 0, max: 6 }).map((index) => {
    const block = new HeaderWriter().block([
      [":method", "POST"],
      [":scheme", "http"],
      [":path", "/"],
      ["x-some", "thing"],
    ]);
    return frameOf(FrameType.HEADERS, 5, 2 * index + 1, block);
  }),
  fc
    .tuple(fc.integer({ min: 0, max: 13 }), fc.integer({ min: 1, max: 2 ** 31 - 1 }))
    .map(([streamId, bytes]) => frameOf(FrameType.WINDOW_UPDATE, 0, streamId, number(bytes))),
  fc.constantFrom(frameOf(FrameType.SETTINGS, 0, 0), frameOf(FrameType.PING, 0, 0, Buffer.alloc(8))),
);

/** Blocks as clients write them, in which some bytes are others. */
const spoiled = fc
  .tuple(
    fc.array(fc.tuple(fc.constantFrom(":path", "te", "x-some"), fc.string({ unit: "binary-ascii", maxLength: 80 })), {
      maxLength: 9,
    }),
    fc.array(fc.tuple(fc.nat(), fc.integer({ min: 0, max: 255 })), { maxLength: 4 }),
  )
  .map(([headers, changes]) => {
    const block = new HeaderWriter().block(headers);
    for (const [offset, byte] of changes) if (block.length > 0) block[offset % block.length] = byte;
    return block;
  });

test("any header block is either decoded or rejected, and yields no spurious field", async () => {
  await fc.assert(
    fc.property(fc.array(fc.oneof(spoiled, fc.uint8Array({ maxLength: 200 })), { maxLength: 6 }), (blocks) => {
      const decoder = new HeaderDecoder();
      try {
        for (const block of blocks) {
          const fields: HeaderField[] = [];
          const bytes = decoder.decode(Buffer.from(block), 0, block.length, fields, 1000);
          const kept = fields.reduce((sum, field) => sum + field.name.length + field.value.length + 32, 0);
          expect(kept).toBeLessThanOrEqual(Math.min(1000, bytes));
        }
      } catch (error) {
        expect(error).toBeInstanceOf(HeaderBlockError);
      }
    }),
    { seed: 1, numRuns: 5000 },
  );
});

test.each([
  ["rubbish", fc.array(payload, { maxLength: 5 }).map((chunks) => [PREFACE, ...chunks])],
  ["frames of any kind", fc.array(fc.oneof(anyFrame, goodFrame), { maxLength: 12 }).map((frames) => [PREFACE, ...frames])],
  [
    "valid frames with a corrupt byte",
    fc
      .tuple(fc.array(goodFrame, { minLength: 1, maxLength: 12 }), fc.nat(), fc.integer({ min: 0, max: 255 }))
      .map(([frames, offset, byte]) => {
        const whole = Buffer.concat(frames);
        whole[offset % whole.length] = byte;
        return [PREFACE, whole];
      }),
  ],
])("%s", async (_name, traffic) => {
  await fc.assert(
    fc.property(traffic, async (chunks) => {
      expect(codeOf(await answerTo(chunks))).not.toBe(ErrorCode.INTERNAL_ERROR);
    }),
    { seed: 1, numRuns: 150 },
  );
});
