/**
 * Strict UTF-8 (RFC 3629), implemented here because the pure modules cannot use TextEncoder. It must be fast, because every batch
 * contains a text.
 */

/** Returns null if the text contains a lone surrogate, which UTF-8 cannot encode. */
export function encodeUtf8(text: string): Uint8Array | null {
  const ascii = encodeAscii(text);
  if (ascii !== null) return ascii;
  const bytes: number[] = [];
  for (const letter of text) {
    const point = letter.codePointAt(0) ?? 0;
    if (point < 0x80) bytes.push(point);
    else if (point < 0x800) bytes.push(0xc0 | (point >> 6), 0x80 | (point & 63));
    else if (point < 0x10000) {
      if (point >= 0xd800 && point <= 0xdfff) return null;
      bytes.push(0xe0 | (point >> 12), 0x80 | ((point >> 6) & 63), 0x80 | (point & 63));
    } else bytes.push(0xf0 | (point >> 18), 0x80 | ((point >> 12) & 63), 0x80 | ((point >> 6) & 63), 0x80 | (point & 63));
  }
  return Uint8Array.from(bytes);
}

/** @internal Encodes a string as UTF-8. Like `TextEncoder`, it replaces an unpaired surrogate with U+FFFD. */
export function encodeUtf8Lossy(text: string): Uint8Array {
  return encodeUtf8(text) ?? encodeUtf8Lossy(text.replace(/\p{Surrogate}/gu, "\ufffd"));
}

function encodeAscii(text: string): Uint8Array | null {
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    if (code >= 0x80) return null;
    bytes[at] = code;
  }
  return bytes;
}

/** @internal Decodes UTF-8. Returns null for an overlong or truncated sequence, a surrogate, or a code point beyond U+10FFFF. */
export function decodeUtf8(bytes: Uint8Array): string | null {
  let text = "";
  for (let at = 0; at < bytes.length;) {
    const first = bytes[at] ?? 0;
    const length = first < 0x80 ? 1 : first < 0xc2 ? 0 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : first < 0xf5 ? 4 : 0;
    if (length === 0 || at + length > bytes.length) return null;
    let point = length === 1 ? first : first & (0x7f >> length);
    for (let next = 1; next < length; next += 1) {
      const byte = bytes[at + next] ?? 0;
      if ((byte & 0xc0) !== 0x80) return null;
      point = (point << 6) | (byte & 63);
    }
    if (length === 3 && (point < 0x800 || (point >= 0xd800 && point <= 0xdfff))) return null;
    if (length === 4 && (point < 0x10000 || point > 0x10ffff)) return null;
    text += String.fromCodePoint(point);
    at += length;
  }
  return text;
}
