/** Operations as text for the page: short enough for a bar, and escaped for HTML. */

import type { Operation } from "../history.js";
import { canonicalText, sameContent } from "../values.js";

/** Escapes text and double-quoted attributes. */
export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
}

export function shorten(text: string, longest: number): string {
  return text.length > longest ? `${text.slice(0, longest - 1)}…` : text;
}

/**
 * Formats a request and its result, as in `cas [1,2] → false`. Omits a result that is empty or repeats the request. For a
 * transaction, the result already includes the request.
 */
export function callText(operation: Operation): string {
  const { f, input, output, return: end } = operation;
  const asksNothing = input === null || input === undefined;
  const asked = asksNothing ? f : `${f} ${canonicalText(input)}`;
  if (end === null) return `${asked} → ?`;
  if (f === "txn" && Array.isArray(output)) return `${f} ${canonicalText(output)}`;
  if (output === undefined || (!asksNothing && (output === null || output === true || sameContent(input, output)))) return asked;
  return `${asked} → ${canonicalText(output)}`;
}

/** Like `callText`, but omits the quotes around short names and truncates to `longest` characters. */
export function labelText(operation: Operation, longest: number): string {
  return shorten(callText(operation).replace(/"([A-Za-z_][\w-]*)"/g, "$1"), longest);
}

export function timesText({ call, return: end }: Operation): string {
  return end === null ? `from ${call}, outcome unknown` : `${call} to ${end}`;
}
