/** A frame's checksum is combined from the checksums of its commands, so that the log can reuse them. */
import { expect, test } from "vitest";
import type { AppendEntries } from "../../../src/core/message.js";
import type { Entry } from "../../../src/core/types.js";
import { crc32c } from "../../../src/runtime/crc32c.js";
import { FrameDecoder, writeFrameHeader } from "../../../src/runtime/wire/frame.js";
import { encodeMessage } from "../../../src/runtime/wire/messages.js";
import { decodePayload } from "../../../src/runtime/wire/payload.js";

const HEADER = 8;

function append(lengths: readonly number[]): AppendEntries {
  const entries = lengths.map(
    (length, position): Entry => ({
      index: 8 + position,
      term: 3,
      type: "command",
      data: new Uint8Array(length).map((_, at) => at * 31 + position),
    }),
  );
  return { type: "AppendEntries", term: 3, prevLogIndex: 7, prevLogTerm: 2, entries, leaderCommit: 6, leases: false };
}

function frameOf(payload: Uint8Array): Uint8Array {
  const frame = new Uint8Array(HEADER + payload.length);
  writeFrameHeader(payload, new DataView(frame.buffer), 0);
  frame.set(payload, HEADER);
  return frame;
}

test("the frame checksum covers the whole payload, and sender and receiver both get each command's checksum", () => {
  for (const lengths of [[5000], [0, 1, 4096, 0], Array.from({ length: 300 }, (_, index) => index)]) {
    const message = append(lengths);
    const payload = encodeMessage(1, message);
    const frame = frameOf(payload);
    expect(new DataView(frame.buffer).getUint32(4, true)).toBe(crc32c(payload.slice()));
    const [received] = new FrameDecoder().push(frame);
    const decoded = decodePayload(received ?? new Uint8Array(0));
    if (!decoded.ok || decoded.kind !== "message" || decoded.message.type !== "AppendEntries") throw new Error("another kind");
    const expected = message.entries.map(({ data }) => crc32c(data) | 0);
    expect(message.entries.map(({ checksum }) => checksum)).toEqual(expected);
    expect(decoded.message.entries.map(({ checksum }) => checksum)).toEqual(expected);
  }
});

test("corruption is detected anywhere, including in the entry count and lengths", () => {
  const frame = frameOf(encodeMessage(1, append([2000, 0, 3000])));
  const offsets = [
    ...Array.from({ length: HEADER + 60 }, (_, at) => at).filter((at) => at >= HEADER),
    2064,
    2068,
    2080,
    frame.length - 1,
  ];
  for (const at of offsets)
    for (const bit of [1, 128]) {
      const damaged = frame.slice();
      damaged[at] = (damaged[at] ?? 0) ^ bit;
      const decoder = new FrameDecoder();
      expect(decoder.push(damaged)).toEqual([]);
      expect(decoder.failure).toMatch(/is damaged/);
    }
});

test("data that a state machine has seen is checksummed again each time it is sent", () => {
  const message = append([5000]);
  const [entry] = message.entries;
  if (entry === undefined) throw new Error("no entry");
  entry.checksum = null;
  encodeMessage(1, message);
  entry.data.fill(9);
  const frame = frameOf(encodeMessage(1, message));
  expect(entry.checksum).toBeNull();
  expect(new FrameDecoder().push(frame).length).toBe(1);
});
