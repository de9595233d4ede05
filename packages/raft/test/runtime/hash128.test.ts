/** Checks the 128-bit hash against its published verification value, and on inputs whose CRC-32C collides. */
import { expect, test } from "vitest";
import { crc32c } from "../../src/runtime/crc32c.js";
import { hash128 } from "../../src/runtime/hash128.js";

const hex = (bytes: Uint8Array): string => [...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join("");

/** SMHasher, VerificationTest: 256 keys of 0 to 255 bytes with seeds from 256 down to 1, and the hash of all their hashes. */
test("matches the published verification value of MurmurHash3_x86_128", () => {
  const hashes = new Uint8Array(16 * 256);
  for (let length = 0; length < 256; length += 1) {
    const key = Uint8Array.from({ length }, (_, index) => index);
    hashes.set(hash128(key, 256 - length), 16 * length);
  }
  expect(new DataView(hash128(hashes).buffer).getUint32(0, true)).toBe(0xb3ece62a);
});

test("a view into a larger buffer hashes only its own bytes, at any offset", () => {
  const bytes = Uint8Array.from({ length: 100 }, (_, index) => (index * 167 + 13) & 255);
  for (let start = 0; start < 20; start += 1)
    expect(hex(hash128(bytes.subarray(start, start + 70)))).toBe(hex(hash128(bytes.slice(start, start + 70))));
});

/** A CRC of 32 bits can't tell these apart: their difference is a multiple of its polynomial. */
test("bytes that have the same CRC-32C have different hashes", () => {
  const one = new Uint8Array(64);
  const other = new Uint8Array(64);
  // The polynomial itself, bit by bit in the order in which the checksum takes them: 1, then 0x1EDC6F41.
  const bits = [1, ...Array.from({ length: 32 }, (_, index) => (0x1edc6f41 >>> (31 - index)) & 1)];
  for (const [index, bit] of bits.entries()) {
    const at = 80 + index;
    other[at >> 3] = (other[at >> 3] ?? 0) | (bit << (at & 7));
  }
  expect(hex(other)).not.toBe(hex(one));
  expect(crc32c(other)).toBe(crc32c(one));
  expect(hex(hash128(other))).not.toBe(hex(hash128(one)));
});
