/**
 * Makes text safe to show. Names, keys and error messages come from users and peers, and could otherwise forge a log line or
 * control a terminal.
 */

/** Longer than any message of ours, and below the 16 KiB at which Docker splits a line. */
const MAX_LINE_LENGTH = 8000;
/** The end of a long message is kept too, because it has the remedy. */
const TAIL_LENGTH = 1000;

/** Escapes the characters that break a line, control a terminal or reorder text. The escapes are valid in JSON. */
export function printable(text: string): string {
  return text.replaceAll(
    /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu,
    (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/**
 * Turns a message into one line of bounded length. Call it where the line is written, so that the code that composes messages
 * need not escape anything. A second call changes nothing.
 */
export function logLine(message: string): string {
  const line = printable(message.trimEnd());
  if (line.length <= MAX_LINE_LENGTH) return line;
  const shortened = `${line.slice(0, MAX_LINE_LENGTH - TAIL_LENGTH - 1)}…${line.slice(-TAIL_LENGTH)}`;
  // Either cut may have split a surrogate pair.
  return shortened.replaceAll(/\p{Surrogate}/gu, "");
}
