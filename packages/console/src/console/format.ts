/** Numbers, times and bytes as text. */

export const NONE = "–";

export function formatCount(count: number | null | undefined): string {
  return count === null || count === undefined ? NONE : count.toLocaleString("en-US");
}

export function plural(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? "" : "s"}`;
}

function rounded(value: number): string {
  return String(Number(value.toFixed(value < 1 ? 2 : value < 10 ? 1 : 0)));
}

export function formatBytes(bytes: number | null | undefined): string {
  if (bytes === null || bytes === undefined) return NONE;
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${rounded(bytes / 1024 ** power)} ${units[power]}`;
}

export function formatDuration(ms: number | null | undefined): string {
  if (ms === null || ms === undefined || Number.isNaN(ms)) return NONE;
  if (ms < 1000) return `${rounded(ms)} ms`;
  if (ms < 120_000) return `${rounded(ms / 1000)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)} h` : `${Math.round(ms / 86_400_000)} d`;
}

/** "3 min ago" or "in 3 min". */
export function formatRelative(time: string | null, nowMs: number): string {
  const ms = Date.parse(time ?? "") - nowMs;
  if (Number.isNaN(ms)) return NONE;
  const distance = formatDuration(Math.max(1, Math.round(Math.abs(ms) / 1000)) * 1000);
  return ms > 0 ? `in ${distance}` : `${distance} ago`;
}

const MAX_NAMES = 4;

/** "a, b and c", with a count in place of a long list's end. */
export function formatNames(names: readonly string[]): string {
  const shown = names.length > MAX_NAMES ? [...names.slice(0, MAX_NAMES - 1), `${names.length - MAX_NAMES + 1} more`] : names;
  return shown.length < 2 ? shown.join("") : `${shown.slice(0, -1).join(", ")} and ${shown.at(-1)}`;
}

/** Turns a message of the server into a sentence, without changing a name or URL at its start. */
export function sentence(message: string): string {
  const text = message
    .replace(/^etcdserver: /, "")
    .replace(/^(the|this|it|an|another|no|not|only|too|without|waiting|discovery|context|request|invalid)(?= )/, capitalized);
  return /[.?!]$/.test(text) ? text : `${text}.`;
}

export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

export function toBase64(text: string): string {
  return btoa(utf8Of(text));
}

/** The result has one character per byte. */
function utf8Of(text: string): string {
  return Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
}

/** Returns null unless the bytes are UTF-8. A byte order mark is kept. An excerpt may end in the middle of a character. */
export function decodeText(base64: string, isExcerpt = false): string | null {
  try {
    const bytes = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: isExcerpt });
  } catch {
    return null;
  }
}

const ESCAPES: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t", "\\": "\\\\" };

function escapedByte(byte: string): string {
  return ESCAPES[byte] ?? `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
}

/** `\x` always stands for one byte, so that `parseKey` can tell a binary key from text. */
function escaped(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  if (code < 0x80) return escapedByte(character);
  return code > 0xffff ? `\\u{${code.toString(16)}}` : `\\u${code.toString(16).padStart(4, "0")}`;
}

/** Escapes characters that are invisible or reorder the text around them. */
export function visible(text: string, multiline = false): string {
  return text.replaceAll(/\r\n|[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\ufeff]/gu, (found) =>
    multiline && ["\r\n", "\n", "\t"].includes(found) ? found : Array.from(found, escaped).join(""),
  );
}

/** Backslashes, characters without a glyph, and all whitespace except a single space between two words. */
const AMBIGUOUS = /[\\\p{Cc}\p{Default_Ignorable_Code_Point}]|[^\S ]|(?<!\S) | (?!\S)/gu;
/** How much of a name a list or a title shows. */
const BRIEF_LENGTH = 200;

/** Escapes the name of a key, a lock or a job, so that it cannot pose as another. */
export function formatName(name: string): string {
  return name.replaceAll(AMBIGUOUS, escaped);
}

export function formatKey(base64: string, isExcerpt = false): string {
  const text = decodeText(base64, isExcerpt);
  return text === null ? binary(atob(base64).replaceAll(AMBIGUOUS, escapedByte)) : formatName(text);
}

const ESCAPE = /(\\(?:[nrt\\]|x\p{AHex}{2}|u\p{AHex}{4}|u\{(?:10|\p{AHex})?\p{AHex}{1,4}\}))/u;

/** The inverse of `formatKey`, for filters. A backslash that starts no escape stands for itself. */
export function parseKey(shown: string): string {
  const bytesOf = (sequence: string): string => {
    const named = Object.keys(ESCAPES).find((character) => ESCAPES[character] === sequence);
    const code = Number.parseInt(sequence.slice(2).replace("{", ""), 16);
    return named ?? (sequence.startsWith("\\x") ? String.fromCharCode(code) : utf8Of(String.fromCodePoint(code)));
  };
  const parts = shown.split(ESCAPE).map((part, at) => (at % 2 === 0 ? utf8Of(part) : bytesOf(part)));
  return btoa(parts.join(""));
}

/** The inverse of `formatName`. Text that is not valid UTF-8 is returned as it is. */
export function parseName(shown: string): string {
  return decodeText(parseKey(shown)) ?? shown;
}

/** Shortens text for a list or a title. */
export function brief(text: string): string {
  const characters = Array.from(text.slice(0, 2 * BRIEF_LENGTH + 1));
  return characters.length > BRIEF_LENGTH ? `${characters.slice(0, BRIEF_LENGTH).join("")}…` : text;
}

/** `bytes` has one character per byte. */
function binary(bytes: string): string {
  return bytes.replaceAll(/[^ -~]/g, escapedByte);
}

/** Shows text as it is, and binary data with escapes. */
export function formatValue({ bytes, size }: { readonly bytes: string; readonly size: number }, multiline = false): string {
  const isExcerpt = atob(bytes).length < size;
  const text = decodeText(bytes, isExcerpt);
  const shown = text === null ? binary(atob(bytes)) : visible(text, multiline);
  return isExcerpt ? `${shown}…` : shown;
}

/**
 * Prepares a value for a text area, which turns every line ending into \n. `restore` converts them back. Returns null if editing
 * would change bytes that the user did not touch: for binary data and mixed line endings.
 */
export function editable(base64: string): { readonly text: string; readonly restore: (edited: string) => string } | null {
  const original = decodeText(base64);
  if (original === null) return null;
  const text = original.replaceAll(/\r\n?/g, "\n");
  const restore = (edited: string): string => (original.includes("\r\n") ? edited.replaceAll("\n", "\r\n") : edited);
  return restore(text) === original ? { text, restore } : null;
}
