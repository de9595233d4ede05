/**
 * The Huffman code of header texts. It is canonical: codes of one length are numbered in the order of their symbols, so the
 * lengths determine the code.
 *
 * Source: RFC 7541, section 5.2 and appendix B.
 */

/** By symbol. The last one is the end of the text, which is never sent completely. */
const CODE_LENGTHS: readonly number[] = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
  6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7,
  7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5,
  6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22,
  23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22,
  21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26,
  27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26,
  26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
];
const END_OF_TEXT = 256;
const MAX_CODE_BITS = 30;

export interface HuffmanCode {
  readonly bits: number;
  readonly length: number;
}

/** The codes by symbol. */
export const HUFFMAN_CODES: readonly HuffmanCode[] = numberCodes();

function numberCodes(): HuffmanCode[] {
  const codes: HuffmanCode[] = [];
  let next = 0;
  for (let length = 1; length <= MAX_CODE_BITS; length++) {
    next *= 2;
    for (let symbol = CODE_LENGTHS.indexOf(length); symbol !== -1; symbol = CODE_LENGTHS.indexOf(length, symbol + 1))
      codes[symbol] = { bits: next++, length };
  }
  return codes;
}

/**
 * For every node of the code tree and every four bits: the next node (the low byte), the symbol completed on the way (the next
 * byte; there is at most one, because the shortest code has five bits), and flags.
 */
const STEPS = new Uint32Array(256 * 16);
const HAS_SYMBOL = 1 << 16;
const IS_WRONG = 1 << 17;
/** Nodes at which a text may end: after a complete symbol and at most seven bits of padding, all 1. */
const MAY_END = new Uint8Array(256);
buildSteps();

function buildSteps(): void {
  // A branch is the number of a node, or -1 - symbol.
  const branches: [number, number][] = [[0, 0]];
  for (const [symbol, { bits, length }] of HUFFMAN_CODES.entries()) {
    let state = 0;
    for (let left = length - 1; left >= 0; left--) {
      const branch = branches[state] as [number, number];
      const bit = ((bits >>> left) & 1) as 0 | 1;
      if (left === 0) branch[bit] = -1 - symbol;
      else if (branch[bit] === 0) branch[bit] = branches.push([0, 0]) - 1;
      state = branch[bit];
    }
  }
  for (let state = 0; state < branches.length; state++) {
    for (let bits = 0; bits < 16; bits++) STEPS[state * 16 + bits] = stepFrom(branches, state, bits);
  }
  for (let state = 0, padding = 0; padding < 8; padding++) {
    MAY_END[state] = 1;
    state = (branches[state] as [number, number])[1];
  }
}

function stepFrom(branches: readonly (readonly [number, number])[], from: number, bits: number): number {
  let state = from;
  let found = 0;
  for (let left = 3; left >= 0; left--) {
    state = (branches[state] as readonly [number, number])[((bits >>> left) & 1) as 0 | 1];
    if (state >= 0) continue;
    const symbol = -1 - state;
    if (symbol === END_OF_TEXT) return IS_WRONG;
    found = HAS_SYMBOL | (symbol << 8);
    state = 0;
  }
  return found | state;
}

/** Decodes the text into `into`, which must have room for 8/5 of the code. Returns its length, or -1 if the code is invalid. */
export function decodeHuffman(code: Uint8Array, start: number, end: number, into: Uint8Array): number {
  let state = 0;
  let length = 0;
  for (let at = start; at < end; at++) {
    const byte = code[at] as number;
    const first = STEPS[state * 16 + (byte >>> 4)] as number;
    if ((first & HAS_SYMBOL) !== 0) into[length++] = first >>> 8;
    const second = STEPS[(first & 0xff) * 16 + (byte & 15)] as number;
    if ((second & HAS_SYMBOL) !== 0) into[length++] = second >>> 8;
    if (((first | second) & IS_WRONG) !== 0) return -1;
    state = second & 0xff;
  }
  return MAY_END[state] === 1 ? length : -1;
}
