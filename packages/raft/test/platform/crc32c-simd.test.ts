/** The SIMD path of CRC-32C against the tables, which crc32c.test.ts checks against published values. */
import { afterEach, expect, test, vi } from "vitest";
import { createSimdFolder } from "../../src/platform/crc32c-simd.js";
import { accelerateCrc32c, type Crc32cFolder, crc32c } from "../../src/runtime/crc32c.js";

const bytes = Uint8Array.from({ length: 300_000 }, (_, index) => Math.imul(index ^ (index >>> 7), 0x9e3779b1) >>> 24);

/** Parts of this size are never folded. */
function withTables(input: Uint8Array, seed: number): number {
  let crc = seed;
  for (let at = 0; at < input.length; at += 1000) crc = crc32c(input, at, Math.min(at + 1000, input.length), crc);
  return crc;
}

afterEach(() => void vi.unstubAllGlobals());

test("the SIMD path matches the tables at any length, alignment and seed", () => {
  const folder = vi.fn<Crc32cFolder>(createSimdFolder() ?? expect.unreachable("WebAssembly SIMD is unavailable"));
  accelerateCrc32c(() => folder);
  const lengths = [8192, 32_750, 65_530, 290_000].flatMap((from) => Array.from({ length: 36 }, (_, more) => from + more));
  for (const [index, length] of lengths.entries()) {
    const start = index % 19;
    const seed = Math.imul(index, 0x85ebca6b) >>> 0;
    const expected = withTables(bytes.subarray(3 + start, 3 + start + length), seed);
    expect(crc32c(bytes.subarray(3), start, start + length, seed), `${length} bytes`).toBe(expected);
  }
  expect(folder).toHaveBeenCalledTimes(lengths.length);
  expect(() => crc32c(bytes.subarray(0, 10_000), 0, 10_016)).toThrow(RangeError);
});

test("without WebAssembly, large inputs use the tables", async () => {
  vi.stubGlobal("WebAssembly", undefined);
  vi.resetModules();
  const fresh = await import("../../src/runtime/crc32c.js");
  const create = vi.fn<typeof createSimdFolder>(createSimdFolder);
  fresh.accelerateCrc32c(create);
  expect([fresh.crc32c(bytes), fresh.crc32c(bytes)]).toEqual([withTables(bytes, 0), withTables(bytes, 0)]);
  expect(create).toHaveBeenCalledTimes(1);
  expect(create).toHaveReturnedWith(null);
});
