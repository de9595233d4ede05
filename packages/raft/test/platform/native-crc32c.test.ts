/** The native CRC-32C against the tables, which crc32c.test.ts checks against published values. */
import { expect, test, vi } from "vitest";
import { nativeCrc32c } from "../../src/platform/native-crc32c.js";
import { accelerateCrc32c, crc32c, crc32cOfView, type NativeCrc32c } from "../../src/runtime/crc32c.js";

const bytes = Uint8Array.from({ length: 300_000 }, (_, index) => Math.imul(index ^ (index >>> 7), 0x9e3779b1) >>> 24).subarray(3);
const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
const lengths = [512, 8192, 65_530, 290_000].flatMap((from) => Array.from({ length: 18 }, (_, more) => from + more));

function checksums(): number[] {
  return lengths.flatMap((length, index) => {
    const [start, seed] = [index % 19, Math.imul(index, 0x85ebca6b)];
    return [crc32c(bytes, start, start + length, seed >>> 0), crc32cOfView(view, start, start + length, seed)];
  });
}

test.runIf(nativeCrc32c !== undefined)("the native path matches the tables at any length, alignment and seed", () => {
  accelerateCrc32c(undefined);
  const expected = checksums();
  const native = vi.fn<NativeCrc32c>(nativeCrc32c);
  accelerateCrc32c(native);
  expect(checksums()).toEqual(expected);
  expect(native).toHaveBeenCalledTimes(expected.length);
  expect(() => crc32c(bytes.subarray(0, 10_000), 0, 10_016)).toThrow(RangeError);
});
