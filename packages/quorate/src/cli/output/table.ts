/** Aligns text in columns, and wraps long lines. */
import { printable } from "@quorate/raft/internal";

/** The headings, followed by the rows. The last column is not padded. */
export function alignColumns(
  headings: readonly string[],
  rows: readonly (readonly string[])[],
  rightAligned: ReadonlySet<string>,
): string[] {
  const all = [headings, ...rows];
  const widths = headings.map((_, at) => Math.max(...all.map((row) => (row[at] ?? "").length)));
  return all.map((row) =>
    row
      .map((cell, at) => (rightAligned.has(headings[at] ?? "") ? cell.padStart(widths[at] ?? 0) : cell.padEnd(widths[at] ?? 0)))
      .join("  ")
      .trimEnd(),
  );
}

/** Writes 1234567 as 1,234,567. */
export function grouped(value: number): string {
  return String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ",");
}

/** Wraps a line after a word or a comma. Continuation lines are indented by `indent`. */
export function foldLine(line: string, columns: number, indent: number): string[] {
  const lines: string[] = [];
  let rest = line;
  while (rest.length > columns) {
    const fits = rest.slice(0, columns + 1);
    const indented = lines.length === 0 ? 0 : indent;
    // Words are separated by spaces, addresses by commas. Text with neither is broken at the edge.
    const end = Math.max(fits.lastIndexOf(" "), fits.slice(0, columns).lastIndexOf(",") + 1);
    const at = end > indented ? end : columns;
    lines.push(rest.slice(0, at).trimEnd());
    const left = rest.slice(at).trimStart();
    if (left === "") return lines;
    rest = `${" ".repeat(Math.min(indent, columns - 1))}${left}`;
  }
  return [...lines, rest];
}

/** One line of JSON for a terminal. `JSON.stringify` leaves some control characters in place, and their escapes are valid JSON too. */
export function printableJson(value: object): string {
  return printable(JSON.stringify(value));
}
