/** Recognizes the data of a versioned state machine (machine/versioned), without an instance of it. */
import { encodeUtf8Lossy } from "../../core/utf8.js";

export const SNAPSHOT_PREFIX = Uint8Array.of(0xff, ...encodeUtf8Lossy("QuorateMachine"));

/**
 * A part looks like a command (0xc1) that no machine has, because its name is not valid UTF-8. A part is always the first entry of a
 * versioned machine, so a classic member of an earlier release stops there.
 */
const PART_NAME = [...encodeUtf8Lossy("versioned state"), 0xff];
export const PART_PREFIX = Uint8Array.of(0xc1, PART_NAME.length, ...PART_NAME);

export function isVersionedSnapshot(firstChunk: Uint8Array): boolean {
  return SNAPSHOT_PREFIX.every((byte, index) => firstChunk[index] === byte);
}

export function isPartEntry(data: Uint8Array): boolean {
  return PART_PREFIX.every((byte, index) => data[index] === byte);
}
