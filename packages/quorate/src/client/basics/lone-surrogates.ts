/**
 * UTF-8 cannot encode a lone surrogate, such as the half of an emoji that `slice` leaves. An encoder writes U+FFFD instead, so
 * distinct strings would collide. `toWellFormed` makes the same replacement, and so reaches whatever was stored that way.
 */

/** Follows the subject of an error message. */
export const LONE_SURROGATE =
  "contains a lone surrogate, such as half an emoji, which UTF-8 cannot encode. Truncate text only at code point boundaries, or call toWellFormed()";

export function hasLoneSurrogate(given: unknown): boolean {
  return typeof given === "string" && !given.isWellFormed();
}
