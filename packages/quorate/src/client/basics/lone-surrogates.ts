/// <reference lib="es2024.string" />
/**
 * UTF-8 cannot encode a lone surrogate, such as the half of an emoji that `slice` leaves. An encoder writes U+FFFD instead, so
 * distinct strings would collide. `toWellFormed` makes the same replacement, and so reaches whatever was stored that way.
 */
import type { Log } from "./log.js";

/** Follows the subject of an error message. */
export const LONE_SURROGATE =
  "contains a lone surrogate, such as half an emoji, which UTF-8 cannot encode. Truncate text only at code point boundaries, or call toWellFormed()";

export function hasLoneSurrogate(given: unknown): boolean {
  return typeof given === "string" && !given.isWellFormed();
}

/** `subject` starts the sentence. It may contain the text, but `topic` must not, so that the number of warnings is bounded. */
export function warnOfLoneSurrogate(log: Log, topic: string, subject = topic): void {
  log.warnOnce(
    `${subject} contains a lone surrogate, such as half an emoji. It is encoded as U+FFFD, so distinct strings can collide: truncate text only at code point boundaries, as with [...text].slice(0, length).join("")`,
    `lone surrogate in ${topic}`,
  );
}
