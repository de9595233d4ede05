/**
 * Shortens a long input to about 3 KiB with the same CRC-32C, using only XOR on 16-byte words. JavaScript has no access to the
 * processor's CRC instructions, but WebAssembly has SIMD, and this is several times as fast as table lookups.
 *
 * A CRC is the remainder of a polynomial division, so adding a multiple of the divisor does not change it. One multiple of the
 * CRC-32C polynomial is x^209 + x^144 + x^54 + x^39 + x^14 + 1. Squaring over GF(2) doubles every exponent, so it remains a
 * multiple if x stands for a shift by 128 bits. The first word of an input can therefore be dropped after XORing it into five
 * later words. The method is known as Chorba (Sam Russell, 2024).
 */
import { readFileSync } from "node:fs";
import type { Crc32cFolder } from "../runtime/crc32c.js";

const WORD_BYTES = 16;
/** The distances in bytes from a word to the words that it is folded into. */
const DISTANCES = [144, 54, 39, 14, 0].map((exponent) => (209 - exponent) * WORD_BYTES);
const REACH_BYTES = Math.max(...DISTANCES);
/** Input is copied into the module's memory in windows that fit in the first-level cache. */
const WINDOW_BYTES = 32 * 1024;

// ---- The module, in the binary format of the WebAssembly specification (chapter 5) ----

type Code = readonly number[];

/** LEB128. */
const unsigned = (value: number): Code => (value < 128 ? [value] : [(value & 127) | 128, ...unsigned(value >>> 7)]);
const sized = (bytes: Code): Code => [...unsigned(bytes.length), ...bytes];
const vector = (...items: Code[]): Code => [...unsigned(items.length), ...items.flat()];
const section = (id: number, ...items: Code[]): Code => [id, ...sized(vector(...items))];
const name = (text: string): Code => sized([...Buffer.from(text)]);

const SECTION = { type: 1, function: 3, memory: 5, export: 7, code: 10 };
const TYPE = { i32: 0x7f, v128: 0x7b, function: 0x60, none: 0x40 };
const END = 0x0b;

// Each instruction takes the code of its operands, as in the folded text format.
const get = (local: number): Code => [0x20, local];
const set = (local: number, value: Code): Code => [...value, 0x21, local];
/** For values from 0 to 63, which take one byte. */
const constant = (value: number): Code => [0x41, value];
const add = (left: Code, right: Code): Code => [...left, ...right, 0x6a];
const isBelow = (left: Code, right: Code): Code => [...left, ...right, 0x49];
const load = (address: Code, offset: number): Code => [...address, 0xfd, 0x00, 0, ...unsigned(offset)];
const store = (address: Code, offset: number, value: Code): Code => [...address, ...value, 0xfd, 0x0b, 0, ...unsigned(offset)];
const xor = (left: Code, right: Code): Code => [...left, ...right, 0xfd, 0x51];
/** `loop`, with a `br_if` back to its start. */
const doWhile = (body: Code[], condition: Code): Code => [0x03, TYPE.none, ...body.flat(), ...condition, 0x0d, 0, END];

/** Exports one page of `memory`, and `fold(end)`, which folds each word before the offset `end` into the later ones. */
function assemble(): Uint8Array {
  const [end, at, word] = [0, 1, 2];
  const locals = vector([1, TYPE.i32], [1, TYPE.v128]);
  const fold = doWhile(
    [
      set(word, load(get(at), 0)),
      ...DISTANCES.map((distance) => store(get(at), distance, xor(load(get(at), distance), get(word)))),
      set(at, add(get(at), constant(WORD_BYTES))),
    ],
    isBelow(get(at), get(end)),
  );
  return Uint8Array.from([
    ...Buffer.from("\0asm\x01\0\0\0"),
    ...section(SECTION.type, [TYPE.function, ...vector([TYPE.i32]), ...vector()]),
    ...section(SECTION.function, [0]),
    ...section(SECTION.memory, [0, 1]),
    ...section(SECTION.export, [...name("fold"), 0, 0], [...name("memory"), 2, 0]),
    ...section(SECTION.code, sized([...locals, ...fold, END])),
  ]);
}

interface Kernel {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly fold: (end: number) => void;
}

/** TypeScript declares this global only for browsers. */
declare const WebAssembly: {
  readonly Module: new (bytes: Uint8Array) => object;
  readonly Instance: new (module: object) => { readonly exports: Kernel };
};

/**
 * V8 reserves 10 GiB of address space for each WebAssembly memory, however small. That is free only if address space is unlimited.
 * Under any `ulimit -v`, the application may need it, for example for the HTTP parser of `fetch`.
 */
function hasUnlimitedAddressSpace(): boolean {
  // These systems enforce no such limit.
  if (process.platform === "darwin" || process.platform === "win32") return true;
  return /^Max address space +unlimited /m.test(readFileSync("/proc/self/limits", "latin1"));
}

/** Returns null if address space is limited or the limit is unknown, or if WebAssembly SIMD is unavailable, as with `--jitless`. */
export function createSimdFolder(): Crc32cFolder | null {
  let kernel: Kernel;
  try {
    if (!hasUnlimitedAddressSpace()) return null;
    kernel = new WebAssembly.Instance(new WebAssembly.Module(assemble())).exports;
  } catch {
    return null;
  }
  const window = new Uint8Array(kernel.memory.buffer);
  const view = new DataView(window.buffer);
  return (input, register) => {
    let held = 0;
    for (let at = 0; at < input.length; at += WINDOW_BYTES) {
      const part = input.subarray(at, at + WINDOW_BYTES);
      window.set(part, held);
      if (at === 0) view.setInt32(0, view.getInt32(0, true) ^ register, true);
      held += part.length;
      const folded = (held - REACH_BYTES) & -WORD_BYTES;
      if (folded <= 0) continue;
      kernel.fold(folded);
      window.copyWithin(0, folded, held);
      held -= folded;
    }
    return new DataView(window.buffer, 0, held);
  };
}
