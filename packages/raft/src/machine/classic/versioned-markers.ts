/** How the entries and snapshots of a versioned machine begin. A classic machine must recognize them, and stop. */
import { COMMAND } from "../values/messages.js";

/**
 * A part looks like a command that no machine has, because its name is not valid UTF-8. A part is always the first entry of a versioned
 * machine, so a member without `version` stops there, even in releases that know nothing of versions.
 */
const PART_NAME = [...Buffer.from("versioned state"), 0xff];
export const PART_PREFIX = Uint8Array.of(COMMAND, PART_NAME.length, ...PART_NAME);
export const SNAPSHOT_PREFIX = Uint8Array.of(0xff, ...Buffer.from("QuorateMachine"));

export function isPartEntry(data: Uint8Array): boolean {
  return PART_PREFIX.every((byte, index) => data[index] === byte);
}

export function isVersionedSnapshot(firstChunk: Uint8Array): boolean {
  return SNAPSHOT_PREFIX.every((byte, index) => firstChunk[index] === byte);
}

/** Format 1, and a header record of 40 bytes whose version and stamp are 0 (versioned/snapshot.ts). */
const PRISTINE_PREFIX = Uint8Array.of(...SNAPSHOT_PREFIX, 1, 1, 40, 0, 0, 0, ...new Uint8Array(16));

/** Whether a versioned machine took the snapshot before its first entry. Such a snapshot has no state, and stands for `initial`. */
export function isPristineSnapshot(firstChunk: Uint8Array): boolean {
  return PRISTINE_PREFIX.every((byte, index) => firstChunk[index] === byte);
}
