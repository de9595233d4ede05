/** Decodes UTF-8. */

/** Up to this length, a loop is faster than a call into the runtime, which also moves a short array off V8's heap. */
const MAX_SHORT_BYTES = 24;

const decoder = new TextDecoder();
/** A reusable list of character codes for each length. */
const CODES = Array.from({ length: MAX_SHORT_BYTES + 1 }, (_, length) => Array.from({ length }, () => 0));

export function decodeText(bytes: Uint8Array, start = 0, end = bytes.length): string {
  if (end - start <= MAX_SHORT_BYTES) {
    const codes = CODES[end - start] as number[];
    let bits = 0;
    for (let index = start; index < end; index += 1) {
      const code = bytes[index] as number;
      codes[index - start] = code;
      bits |= code;
    }
    if (bits < 0x80) return String.fromCharCode(...codes);
  }
  return decoder.decode(end - start === bytes.length ? bytes : bytes.subarray(start, end));
}
