/** The byte writer and reader: values round-trip with any initial capacity, and reads never pass the end of the input. */
import { expect, test } from "vitest";
import { ByteReader, ByteWriter, DecodeError, decoding } from "../../src/core/bytes.js";
import { decodeUtf8, encodeUtf8, encodeUtf8Lossy } from "../../src/core/utf8.js";

test("a writer loses no data when its buffer grows in the middle of a field", () => {
  for (let capacity = 0; capacity < 64; capacity += 1) {
    const writer = new ByteWriter(capacity);
    writer.u8(200);
    writer.u16(60_000);
    writer.u32(4_000_000_000);
    writer.u64(Number.MAX_SAFE_INTEGER);
    writer.big64(2n ** 64n - 2n);
    writer.raw(Uint8Array.of(1, 2, 3));
    writer.blob(Uint8Array.of(4, 5));
    writer.text("größe 🙂");
    const reader = new ByteReader(writer.finish());
    expect([reader.u8(), reader.u16(), reader.u32(), reader.u64(), reader.big64()]).toEqual([
      200,
      60_000,
      4_000_000_000,
      Number.MAX_SAFE_INTEGER,
      2n ** 64n - 2n,
    ]);
    expect(Array.from(reader.raw(3))).toEqual([1, 2, 3]);
    expect(Array.from(reader.blob())).toEqual([4, 5]);
    expect(reader.text(40)).toBe("größe 🙂");
    reader.end();
  }
});

test("a reader rejects truncated, oversized and malformed values", () => {
  const reading = (bytes: number[], read: (reader: ByteReader) => unknown): boolean =>
    decoding(() => read(new ByteReader(Uint8Array.from(bytes)))).ok;
  expect(reading([1, 2, 3], (reader) => reader.u32())).toBe(false);
  expect(reading([0, 0, 0, 0, 0, 0, 0x20, 0], (reader) => reader.u64())).toBe(false);
  expect(reading([255, 255, 255, 255, 255, 255, 0x1f, 0], (reader) => reader.u64())).toBe(true);
  expect(reading([2], (reader) => reader.flag())).toBe(false);
  expect(reading([255, 255, 255, 255, 1], (reader) => reader.blob())).toBe(false);
  expect(reading([2, 0, 0xc3, 0x28], (reader) => reader.text(9))).toBe(false);
  expect(reading([5, 0, 65, 65, 65, 65, 65], (reader) => reader.text(4))).toBe(false);
  expect(reading([9, 0, 0, 0, 1, 2], (reader) => reader.count(1, 100))).toBe(false);
  expect(reading([1], (reader) => reader.end())).toBe(false);
  expect(() =>
    decoding(() => {
      throw new TypeError("a bug");
    }),
  ).toThrow(TypeError);
  expect(new DecodeError("x").name).toBe("DecodeError");
});

test("UTF-8 encoding matches the platform's, and invalid sequences are rejected", () => {
  for (const text of ["", "a", "é", "€", "🙂", "\u0000\u07ff\u0800\uffff\u{10000}\u{10ffff}"]) {
    const bytes = encodeUtf8(text);
    expect(Array.from(bytes ?? [])).toEqual(Array.from(new TextEncoder().encode(text)));
    expect(decodeUtf8(bytes ?? new Uint8Array(0))).toBe(text);
  }
  expect(encodeUtf8("\ud800")).toBeNull();
  for (const text of ["", "näme 🗳", "\ud800", "a\udc00🗳\ud83d"])
    expect(encodeUtf8Lossy(text)).toEqual(new TextEncoder().encode(text));
  for (const wrong of [
    [0x80],
    [0xc0, 0x80],
    [0xe0, 0x80, 0x80],
    [0xed, 0xa0, 0x80],
    [0xf4, 0x90, 0x80, 0x80],
    [0xf5, 0x80, 0x80, 0x80],
    [0xe2, 0x82],
    [0xff],
  ]) {
    expect(decodeUtf8(Uint8Array.from(wrong))).toBeNull();
  }
});

test("the smallest number that needs more than 32 bits round-trips", () => {
  const writer = new ByteWriter();
  writer.u64(2 ** 32);
  expect(new ByteReader(writer.finish()).u64()).toBe(2 ** 32);
});

test("a writer refuses a string that could not be read back", () => {
  for (const text of ["\ud800", "x".repeat(2 ** 16)]) expect(() => new ByteWriter().text(text)).toThrow(RangeError);
});

test("a reader checks each field against the bytes that remain, and a count against its limit", () => {
  const reader = (start = 0): ByteReader => new ByteReader(Uint8Array.of(2, 0, 0, 0, 1, 2), start);
  expect(reader().count(1, 2)).toBe(2);
  expect(() => reader().count(1, 1)).toThrow(DecodeError);
  expect(() => reader().count(2, 2)).toThrow(DecodeError);
  expect(() => reader(3).u32()).toThrow(DecodeError);
});

test("UTF-8 is exact at the edges of its ranges", () => {
  expect([encodeUtf8("\u0080"), decodeUtf8(Uint8Array.of(0xc2, 0x80))]).toEqual([Uint8Array.of(0xc2, 0x80), "\u0080"]);
  expect(encodeUtf8("\udfff")).toBeNull();
  expect([Uint8Array.of(0xed, 0xbf, 0xbf), Uint8Array.of(0xf0, 0x8f, 0xbf, 0xbf)].map(decodeUtf8)).toEqual([null, null]);
});
