/**
 * Computes the checksum of an AppendEntries message by combining the checksums of its commands. The log and applied-checksums.ts
 * need the same per-command checksums, so each command is read once instead of three times. That saves a tenth of the CPU time
 * per command.
 */
import type { Entry } from "../../core/types.js";
import { crc32cOfView, joinedCrc32c } from "../crc32c.js";

/** The message's kind, which is its first byte (messages.ts). */
const APPEND_ENTRIES = 5;
/** Kind, group, term, previous index and term, commit index, leases and count. */
const HEADER_BYTES = 42;
const COUNT_AT = 38;
/** Term, type and length before an entry's data. */
export const ENTRY_HEADER_BYTES = 13;

/** The checksums of each entry's data, for messages that have been received but not yet decoded. */
const received = new WeakMap<Uint8Array, Int32Array>();

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

/** The checksum of an outgoing message with these entries. */
export function checksumOfAppend(payload: Uint8Array, entries: readonly Entry[]): number {
  const view = viewOf(payload);
  let checksum = 0;
  let end = 0;
  let start = HEADER_BYTES;
  for (const entry of entries) {
    start += ENTRY_HEADER_BYTES;
    const { length } = entry.data;
    const own = entry.checksum ?? crc32cOfView(view, start, start + length);
    if (entry.checksum === undefined) entry.checksum = own;
    checksum = joinedCrc32c(crc32cOfView(view, end, start, checksum), own, length);
    end = start + length;
    start = end;
  }
  return checksum >>> 0;
}

/**
 * Returns null if the payload is not an AppendEntries with valid lengths. The data is still unverified, so each length is checked
 * before use.
 */
export function checksumOfReceived(payload: Uint8Array): number | null {
  if (payload[0] !== APPEND_ENTRIES || payload.length < HEADER_BYTES) return null;
  const view = viewOf(payload);
  const count = view.getUint32(COUNT_AT, true);
  if (count * ENTRY_HEADER_BYTES > payload.length) return null;
  const checksums = new Int32Array(count);
  let checksum = 0;
  let end = 0;
  let start = HEADER_BYTES;
  for (let position = 0; position < count; position += 1) {
    start += ENTRY_HEADER_BYTES;
    if (start > payload.length) return null;
    const length = view.getUint32(start - 4, true);
    if (length > payload.length - start) return null;
    const own = crc32cOfView(view, start, start + length);
    checksums[position] = own;
    checksum = joinedCrc32c(crc32cOfView(view, end, start, checksum), own, length);
    end = start + length;
    start = end;
  }
  if (end !== payload.length) return null;
  received.set(payload, checksums);
  return checksum >>> 0;
}

/** Attaches the cached checksums to the entries of a received message. */
export function cacheChecksums(payload: Uint8Array, entries: readonly Entry[]): void {
  const checksums = received.get(payload);
  if (checksums === undefined) return;
  let position = 0;
  for (const entry of entries) {
    entry.checksum = checksums[position];
    position += 1;
  }
}
