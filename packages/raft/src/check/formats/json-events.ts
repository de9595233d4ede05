/** The events in a JSON text: one in each line, spread over several lines as `jq` prints them, or all in one array. */
import { HistoryError } from "../history.js";

/** An event as it appears in the text. */
export interface EventText {
  readonly content: string;
  /** The line where it begins. */
  readonly line: number;
  /** Its position among the events, from 1. */
  readonly position: number;
}

/** Throws a `HistoryError` that names the line. */
export function eventTexts(text: string): Iterable<EventText> {
  const first = /^\s*(.*)/.exec(text)?.[1] ?? "";
  return first.startsWith("{") && isWhole(first) ? eachLine(text) : spreadEvents(text);
}

/**
 * Distinguishes a malformed one-line event from an event that continues on the next line. Only the former ends with a closing
 * bracket.
 */
function isWhole(line: string): boolean {
  return line.trimEnd().endsWith("}") || isJson(line);
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

function* eachLine(text: string): Generator<EventText> {
  for (const [at, content] of text.split("\n").entries()) {
    if (content.trim() !== "") yield { content, line: at + 1, position: at + 1 };
  }
}

/** Matches brackets, newlines, and strings, whose brackets must be skipped. */
const PART = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}\n]/gs;

function* spreadEvents(text: string): Generator<EventText> {
  const inArray = text.trimStart().startsWith("[");
  const outer = inArray ? 1 : 0;
  let depth = 0;
  let line = 1;
  let begin = { at: 0, line: 1 };
  /** Where the last event ended. */
  let end = 0;
  let position = 0;
  const checkBetween = (at: number, isLast: boolean): void => {
    const between = text.slice(end, at).trim();
    const expected = inArray && position > 0 && !isLast ? "," : "";
    if (between === expected) return;
    // Names the line on which the stray text starts, which may be well above the next event.
    const rest = text.slice(end, at).trimStart();
    const stray = expected === "" ? rest : rest.replace(/^,\s*/, "");
    throw new HistoryError(misplaced(between, expected), line - (stray.split("\n").length - 1));
  };
  for (const { 0: part, index } of text.matchAll(PART)) {
    if (part === "\n") line += 1;
    else if (part === "[" || part === "{") {
      if (depth === outer) {
        checkBetween(index, false);
        begin = { at: index, line };
      }
      depth += 1;
      if (depth === outer) end = index + 1;
    } else if (part === "]" || part === "}") {
      depth -= 1;
      if (depth === outer) {
        end = index + 1;
        position += 1;
        yield { content: text.slice(begin.at, end), line: begin.line, position };
      } else if (depth < outer) {
        checkBetween(index, true);
        if (text.slice(index + 1).trim() !== "") throw new HistoryError("unexpected input after the end of the array", line);
        return;
      }
    }
  }
  if (depth > 0) throw new HistoryError(`not JSON: the value that begins on line ${begin.line} is never closed`, begin.line);
  checkBetween(text.length, true);
}

function misplaced(found: string, expected: string): string {
  if (found === "") return "not JSON: a comma is missing between two events";
  if (expected === "" && found === ",") return "not JSON: a comma is not followed by an event";
  const shown = found.slice(0, 40);
  return isJson(found) ? `${shown} is not an event: it must be a JSON object` : `not JSON: ${shown}`;
}
