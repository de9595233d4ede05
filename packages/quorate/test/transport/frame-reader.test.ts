/** The frame reader must handle input that is split at any byte. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { FrameReader } from "../../src/transport/http2/frame-reader.js";
import { paddingOf, writeFrameHeader } from "../../src/transport/http2/frames.js";

const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");

function frameOf(payload: Uint8Array, type: number): Buffer {
  const frame = Buffer.alloc(9 + payload.length);
  writeFrameHeader(frame, 0, payload.length, type, 0, 1);
  frame.set(payload, 9);
  return frame;
}

test("the same frames are read however the bytes are split", async () => {
  const payloads = fc.array(fc.uint8Array({ maxLength: 60 }), { maxLength: 12 });
  const cuts = fc.array(fc.integer({ min: 0, max: 40 }), { minLength: 1, maxLength: 50 });
  await fc.assert(
    fc.property(payloads, cuts, (sent, lengths) => {
      const got: string[] = [];
      const reader = new FrameReader({
        frame: (buffer, at, length) => got.push(buffer.toString("hex", at, at + 9 + length)),
      });
      const frames = sent.map((payload, index) => frameOf(payload, index));
      const whole = Buffer.concat([PREFACE, ...frames]);
      for (let at = 0, index = 0; at < whole.length; index++) {
        // At the end all that is left, so that it does end.
        const length = lengths[index] ?? whole.length;
        reader.push(Buffer.from(whole.subarray(at, at + length)));
        at += length;
      }
      expect(got).toEqual(frames.map((frame) => frame.toString("hex")));
    }),
    { seed: 1 },
  );
});

test("a connection without the preface is rejected at its first wrong byte", () => {
  const reader = new FrameReader({ frame: () => {} });
  reader.push(Buffer.from("PRI * "));
  expect(() => reader.push(Buffer.from("HTTP/1"))).toThrow("preface");
});

test("a frame with an oversized length is rejected before its payload arrives", () => {
  const reader = new FrameReader({ frame: () => {} });
  reader.push(PREFACE);
  expect(() => reader.push(Buffer.from([0, 0x40, 1, 0, 0, 0, 0, 0, 1]))).toThrow("16385 bytes");
});

test("a padded frame without a payload is rejected, even if nothing follows it", () => {
  const frame = frameOf(new Uint8Array(0), 0);
  expect(() => paddingOf(frame, 9, 9)).toThrow("does not say how much padding");
});
