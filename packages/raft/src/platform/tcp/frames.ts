/**
 * Frames payloads for a socket. Small frames are coalesced into one buffer to save system calls. Large payloads are written
 * directly, because copying them would cost more than it saves.
 */
import { FRAME_HEADER_BYTES, writeFrameHeader } from "../../runtime/wire/frame.js";

/** Payloads of at least this size are not copied. */
const LARGE_BYTES = 16 * 1024;

/** The frames of `payloads`, in order. */
export function joinFrames(payloads: readonly Uint8Array[]): Uint8Array[] {
  const isLarge = (payload: Uint8Array): boolean => payload.length >= LARGE_BYTES;
  const copied = payloads.reduce((sum, payload) => sum + (isLarge(payload) ? 0 : payload.length), 0);
  const joined = Buffer.allocUnsafe(copied + payloads.length * FRAME_HEADER_BYTES);
  const view = new DataView(joined.buffer, joined.byteOffset);
  const chunks: Uint8Array[] = [];
  let start = 0;
  let at = 0;
  for (const payload of payloads) {
    writeFrameHeader(payload, view, at);
    at += FRAME_HEADER_BYTES;
    if (isLarge(payload)) {
      chunks.push(joined.subarray(start, at), payload);
      start = at;
    } else {
      joined.set(payload, at);
      at += payload.length;
    }
  }
  if (at > start) chunks.push(start === 0 ? joined : joined.subarray(start));
  return chunks;
}
