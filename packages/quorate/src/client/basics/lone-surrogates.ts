/// <reference lib="es2024.string" />
/**
 * UTF-8 cannot encode a lone surrogate, such as the half of an emoji that `slice` leaves, so the store writes U+FFFD instead. Another
 * encoding would make stored data unreachable, and an error would stop programs that work, so the store warns.
 */
import type { Log } from "./log.js";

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
