/** Phrases that several explanations share. */
import { memberName } from "./raft.js";

/** A member ID ends with a random incarnation, which would only distract. */
export function nameOf(id: string): string {
  return memberName(id) || id;
}

/** "a", "a and b", or "a, b and c". */
export function listOf(ids: readonly string[]): string {
  return joined(ids.map(nameOf).sort());
}

/** The same list for an explanation, in which names are marked (see views/prose.tsx). */
export function mentionsOf(ids: readonly string[]): string {
  return joined(ids.map((id) => `‹${nameOf(id)}›`).sort());
}

function joined(names: readonly string[]): string {
  return names.length < 2 ? (names[0] ?? "none") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

export function entriesText(first: number, last: number): string {
  return first === last ? `entry ${first}` : `entries ${first}–${last}`;
}

export function sentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith(".") ? "" : "."}`;
}
