/**
 * Decides when a member purges by itself. A scrub is due half a period after the last complete one began, so data that is
 * superseded just after a scrub still has half a period for the next one, and for its retries. The time is the wall clock's, and
 * is stored in the directory, so that restarts do not postpone a scrub.
 *
 * File: that time in milliseconds since 1970, as decimal text. Earlier releases ignore it.
 */

import { EMPTY_BYTES } from "../../../core/types.js";
import { decodeUtf8, encodeUtf8 } from "../../../core/utf8.js";
import { ifThere, readWhole } from "../../log/read.js";
import { replaceFile } from "../../log/replace-file.js";
import type { Clock, Disk } from "../../ports.js";
import type { Task } from "../../task.js";

const PATH = "purged";
const MAX_CHECK_MS = 60_000;

export function wallMs(clock: Clock): number {
  return clock.unixSeconds === undefined ? Math.floor(clock.now() / 1000) : clock.unixSeconds() * 1000;
}

/** The wall clock can jump, so it is polled. */
export function checkIntervalMs(periodMs: number): number {
  return Math.min(MAX_CHECK_MS, Math.ceil(periodMs / 16));
}

/** A clock that was set back says nothing about the time that has passed. */
export function isDue(periodMs: number, purgedAt: number, now: number): boolean {
  return now < purgedAt || now - purgedAt >= periodMs / 2;
}

/** The `purgedAt` that makes an incomplete scrub due again after an eighth of the period. */
export function forRetry(periodMs: number, now: number): number {
  return now - periodMs / 2 + periodMs / 8;
}

/** Null if there is no file. One that is damaged or unreadable makes a scrub due. */
export function* readPurgedAt(disk: Disk): Task<number | null> {
  try {
    const bytes = yield* ifThere(readWhole(disk, PATH, 32));
    if (bytes === null) return null;
    const text = decodeUtf8(bytes) ?? "";
    return /^\d+$/.test(text) ? Number(text) : Number.POSITIVE_INFINITY;
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}

export function writePurgedAt(disk: Disk, time: number): Task<void> {
  return replaceFile(disk, PATH, encodeUtf8(String(time)) ?? EMPTY_BYTES);
}
