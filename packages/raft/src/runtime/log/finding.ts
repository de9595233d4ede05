/**
 * The severity of a problem in a data directory.
 *
 * - `note`: informational only.
 * - `torn`: an unfinished write. It was never acknowledged, and startup discards it.
 * - `doubtful`: the last write is unreadable, with no sign that it was torn. It may have been acknowledged.
 * - `damage`: durable data has been lost.
 */
export type Degree = "note" | "torn" | "doubtful" | "damage";

/** A problem in a data directory, or an informational note. */
export interface Finding {
  readonly degree: Degree;
  /** The file, and the byte offset if it is known. */
  readonly place: string;
  readonly what: string;
  /** The entries that this problem made unreadable, as far as they can be identified. */
  readonly lost?: readonly { readonly index: number; readonly term: number }[];
}

const SEVERITIES: readonly Degree[] = ["note", "torn", "doubtful", "damage"];

/** The highest severity among the findings, or `note` if there are none. */
export function worstOf(findings: readonly Finding[]): Degree {
  return SEVERITIES[Math.max(0, ...findings.map(({ degree }) => SEVERITIES.indexOf(degree)))] ?? "note";
}
