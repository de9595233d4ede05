/** Notes below the options in the help of a command. */
import { foldLine } from "../output/table.js";

const DEFAULT_COLUMNS = 80;

/**
 * Formats text for `addHelpText`. Paragraphs are wrapped to the terminal's width. Indented lines are examples, and are left
 * unchanged.
 */
export function notes(text: string): () => string {
  return () => foldNotes(text, process.stdout.columns || DEFAULT_COLUMNS);
}

export function foldNotes(text: string, columns: number): string {
  const lines: string[] = [];
  for (const line of text.split("\n")) {
    const before = lines.at(-1) ?? "";
    if (isProse(line) && isProse(before)) lines.push(`${lines.pop()} ${line}`);
    else lines.push(line);
  }
  return lines.flatMap((line) => (isProse(line) ? foldLine(line, columns, 0) : line)).join("\n");
}

function isProse(line: string): boolean {
  return /^\S/.test(line);
}
