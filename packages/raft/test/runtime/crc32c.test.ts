/** CRC-32C against published values and against a bit-by-bit division. */
import { expect, test } from "vitest";
import { crc32c, joinedCrc32c } from "../../src/runtime/crc32c.js";

const ascii = (text: string): Uint8Array => Uint8Array.from(text, (letter) => letter.charCodeAt(0));

function slowly(bytes: Uint8Array): number {
  let crc = 0xffffffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit += 1) crc = (crc & 1) === 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  }
  return ~crc >>> 0;
}

test("matches the test vectors of RFC 3720, appendix B.4", () => {
  expect(crc32c(ascii("123456789"))).toBe(0xe3069283);
  expect(crc32c(new Uint8Array(32))).toBe(0x8a9136aa);
  expect(crc32c(new Uint8Array(32).fill(0xff))).toBe(0x62a8ab43);
  expect(crc32c(Uint8Array.from({ length: 32 }, (_, index) => index))).toBe(0x46dd794e);
  expect(crc32c(new Uint8Array(0))).toBe(0);
});

test("long inputs, which are read four bytes at a time, are correct at any alignment", () => {
  const bytes = Uint8Array.from({ length: 3000 }, (_, index) => (index * 167 + (index >> 3) * 13) & 255);
  for (const [start, end] of [
    [0, 1023],
    [0, 1024],
    [1, 1025],
    [3, 1034],
    [7, 3000],
    [0, 2999],
  ] as const) {
    expect(crc32c(bytes, start, end)).toBe(slowly(bytes.subarray(start, end)));
    expect(crc32c(bytes.subarray(5), start, end - 5)).toBe(slowly(bytes.subarray(5 + start, end)));
    expect(crc32c(bytes, start + 9, end, crc32c(bytes, start, start + 9))).toBe(crc32c(bytes, start, end));
  }
});

test("matches a bitwise implementation for every length and offset, in one part or two", () => {
  const bytes = Uint8Array.from({ length: 100 }, (_, index) => (index * 167 + 13) & 255);
  for (let start = 0; start < 20; start += 1) {
    for (let end = start; end <= 100; end += 1) {
      const whole = crc32c(bytes, start, end);
      expect(whole).toBe(slowly(bytes.subarray(start, end)));
      const middle = (start + end) >> 1;
      expect(crc32c(bytes, middle, end, crc32c(bytes, start, middle))).toBe(whole);
    }
  }
});

test("the checksums of two chunks can be combined into that of their concatenation", () => {
  const bytes = Uint8Array.from({ length: 70_000 }, (_, index) => (index * 167 + (index >> 5) * 13) & 255);
  for (const [middle, end] of [
    [0, 0],
    [0, 5],
    [5, 5],
    [1, 2],
    [100, 356],
    [3, 1034],
    [300, 70_000],
    [4464, 70_000],
  ] as const) {
    const [first, second] = [crc32c(bytes, 0, middle), crc32c(bytes, middle, end)];
    expect(joinedCrc32c(first, second, end - middle) >>> 0).toBe(crc32c(bytes, 0, end));
  }
});
