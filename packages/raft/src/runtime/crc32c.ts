/**
 * CRC-32C (Castagnoli, polynomial 0x1EDC6F41 reflected), as iSCSI and ext4 use it (RFC 3720, appendix B.4). Sixteen tables, sixteen
 * bytes a step: fast enough for small inputs in plain JavaScript, and the same in a browser. The platform can speed up large ones.
 */

const POLYNOMIAL = 0x82f63b78;

/** The input size from which creating a DataView pays off. */
const LONG_BYTES = 64;
const STEP_BYTES = 16;

/** TABLES[k * 256 + b] is the contribution of byte b to the checksum when k more bytes follow it in the step. */
const TABLES = buildTables();

function buildTables(): Int32Array {
  const tables = new Int32Array(STEP_BYTES * 256);
  for (let byte = 0; byte < 256; byte += 1) {
    let value = byte;
    for (let bit = 0; bit < 8; bit += 1) value = (value & 1) === 1 ? (value >>> 1) ^ POLYNOMIAL : value >>> 1;
    tables[byte] = value;
  }
  for (let index = 256; index < tables.length; index += 1) {
    const before = tables[index - 256] ?? 0;
    tables[index] = (before >>> 8) ^ (tables[before & 255] ?? 0);
  }
  return tables;
}

/** The signature of `zlib.crc32c`. The seed and the result are unsigned. */
export type NativeCrc32c = (input: Uint8Array, seed: number) => number;

/** The input size from which a native call pays off. */
const NATIVE_BYTES = 512;
let native: NativeCrc32c | undefined;

/** Offers a faster way to process large inputs. It applies to the whole process, which is safe because no result changes. */
export function accelerateCrc32c(implementation: NativeCrc32c | undefined): void {
  native = implementation;
}

// The code below is inlined by hand. Until V8 has optimized it, as in a new or idle process, helper calls for each byte would
// account for half of all function calls made for a small command.

/**
 * The checksum of `bytes[start, end)` as an unsigned 32-bit integer; `seed` is the checksum of what came before it, signed or not.
 * @internal
 */
export function crc32c(bytes: Uint8Array, start = 0, end = bytes.length, seed = 0): number {
  if (end - start >= LONG_BYTES)
    return crc32cOfView(new DataView(bytes.buffer, bytes.byteOffset, bytes.length), start, end, seed | 0) >>> 0;
  const t = TABLES;
  let crc = ~seed;
  for (let at = start; at < end; at += 1) crc = (crc >>> 8) ^ (t[(crc ^ (bytes[at] as number)) & 255] as number);
  return ~crc >>> 0;
}

/**
 * Like `crc32c`, for callers that already have a DataView. Reading four bytes at a time is several times faster. The result is
 * signed, because V8 would box half of all unsigned values.
 */
export function crc32cOfView(view: DataView, start: number, end: number, seed = 0): number {
  // A range that exceeds the view must throw below, instead of reading the rest of the buffer.
  if (end - start >= NATIVE_BYTES && native !== undefined && start >= 0 && end <= view.byteLength)
    return native(new Uint8Array(view.buffer, view.byteOffset + start, end - start), seed >>> 0) | 0;
  const t = TABLES;
  let crc = ~seed;
  let at = start;
  const steps = start + ((end - start) & (STEP_BYTES - 1));
  for (const last = steps - 4; at <= last; at += 4) {
    const word = crc ^ view.getInt32(at, true);
    crc =
      (t[768 + (word & 255)] as number) ^
      (t[512 + ((word >>> 8) & 255)] as number) ^
      (t[256 + ((word >>> 16) & 255)] as number) ^
      (t[word >>> 24] as number);
  }
  for (; at < steps; at += 1) crc = (crc >>> 8) ^ (t[(crc ^ view.getUint8(at)) & 255] as number);
  // Nothing may be computed after the long loop. V8 optimizes it during the first large input, when later code has never run, and
  // would then deoptimize at the end of every call. So the remainder comes first, and each step leaves a finished checksum.
  for (crc = ~crc; at < end; at += STEP_BYTES) {
    const first = crc ^ ~view.getInt32(at, true);
    const second = view.getInt32(at + 4, true);
    const third = view.getInt32(at + 8, true);
    const fourth = view.getInt32(at + 12, true);
    // Combine the first word last, because only it depends on the previous step.
    crc =
      ~(t[fourth >>> 24] as number) ^
      (t[256 + ((fourth >>> 16) & 255)] as number) ^
      (t[512 + ((fourth >>> 8) & 255)] as number) ^
      (t[768 + (fourth & 255)] as number) ^
      (t[1024 + (third >>> 24)] as number) ^
      (t[1280 + ((third >>> 16) & 255)] as number) ^
      (t[1536 + ((third >>> 8) & 255)] as number) ^
      (t[1792 + (third & 255)] as number) ^
      (t[2048 + (second >>> 24)] as number) ^
      (t[2304 + ((second >>> 16) & 255)] as number) ^
      (t[2560 + ((second >>> 8) & 255)] as number) ^
      (t[2816 + (second & 255)] as number) ^
      (t[3072 + (first >>> 24)] as number) ^
      (t[3328 + ((first >>> 16) & 255)] as number) ^
      (t[3584 + ((first >>> 8) & 255)] as number) ^
      (t[3840 + (first & 255)] as number);
  }
  return crc;
}

/** Every length fits in this many bits. */
const LENGTH_BITS = 31;
/** Four tables for each bit of a length. They give the effect of appending that many zero bytes on each byte of a checksum. */
let zeros: Int32Array | null = null;

function buildZeros(): Int32Array {
  const built = new Int32Array(LENGTH_BITS * 1024);
  for (let index = 0; index < 1024; index += 1) {
    const value = (index & 255) << (8 * (index >>> 8));
    built[index] = (value >>> 8) ^ (TABLES[value & 255] as number);
  }
  // Appending 2n zeros is the same as appending n zeros twice.
  for (let index = 1024; index < built.length; index += 1)
    built[index] = afterZeros(built, (index & ~1023) - 1024, built[index - 1024] as number);
  return built;
}

function afterZeros(t: Int32Array, at: number, crc: number): number {
  return (
    (t[at + (crc & 255)] as number) ^
    (t[at + 256 + ((crc >>> 8) & 255)] as number) ^
    (t[at + 512 + ((crc >>> 16) & 255)] as number) ^
    (t[at + 768 + (crc >>> 24)] as number)
  );
}

/** The checksum of two concatenated inputs, from their checksums and the second one's length. Signed, as from `crc32cOfView`. */
export function joinedCrc32c(first: number, second: number, secondLength: number): number {
  zeros ??= buildZeros();
  let crc = first | 0;
  for (let left = secondLength | 0; left !== 0; left &= left - 1)
    crc = afterZeros(zeros, (31 - Math.clz32(left & -left)) << 10, crc);
  return crc ^ second;
}
