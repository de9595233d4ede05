/** Stored bytes as text for the page. */
import type { Excerpt } from "./wire.js";

const MAX_TEXT = 300;

export function text(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("utf8");
}

export function excerptOf(bytes: Uint8Array, maxBytes = MAX_TEXT): Excerpt {
  return { bytes: bytes.subarray(0, maxBytes).toBase64(), size: bytes.length };
}

export function shortened(full: string, maxLength = MAX_TEXT): string {
  return full.length > maxLength ? `${full.slice(0, maxLength)}…` : full;
}
