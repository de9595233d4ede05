/** The formats by name, and how to recognise them. */

import { refuseUnknownOptions } from "../../core/option-names.js";
import { HistoryError, type Operation } from "../history.js";
import { type JepsenOptions, parseJepsenEdn, parseJepsenLog } from "./jepsen.js";
import { parseJsonLines } from "./json-lines.js";
import { withPlainLineEnds } from "./line-ends.js";
import { quoted } from "./pairing.js";

/** The format of a history file. docs/guides/checker.md describes each format. */
export type HistoryFormat = "jsonl" | "edn" | "jepsen-log";

/** @internal The names of the formats. */
export const HISTORY_FORMATS: readonly HistoryFormat[] = ["jsonl", "edn", "jepsen-log"];

const LOG_EVENT = /\s:(invoke|ok|fail|info)\s/;

/** Options of `parseHistory`. */
export interface HistoryFormatOptions extends JepsenOptions {
  /** Default: recognised from the text. */
  readonly format?: HistoryFormat;
}

/** Parses a history in any supported format. Throws a `HistoryError`, with a line number where possible. */
export function parseHistory(text: string, options: HistoryFormatOptions = {}): Operation[] {
  checkOptions(options);
  // A recorder that saw no operations writes an empty file.
  if (text.trim() === "") return [];
  if (options.format !== undefined) return parseAs(options.format, text, options);
  const format = guessFormat(text);
  const preamble = format === "jsonl" ? null : preambleOf(withPlainLineEnds(text));
  let operations: Operation[];
  try {
    operations = parseAs(format, text, options);
  } catch (error) {
    // A leading comment can mislead format detection, and the wrong parser then blames a later line that is valid. Report the
    // comment instead, except for EDN, whose parser reports invalid comments itself.
    if (!(error instanceof HistoryError) || preamble === null || preamble.precedes === format) throw error;
    const remedy = preamble.precedes === "jsonl" ? "JSON has no comments, so remove it" : "EDN comments start with ;";
    throw new HistoryError(`${quoted(preamble.firstLine)} precedes the history: ${remedy}`, preamble.line);
  }
  // A comment can also make EDN look like a log without events, which would always pass as linearizable.
  const isMisread = format === "jepsen-log" && operations.length === 0 && preamble?.precedes === "edn";
  return isMisread ? parseJepsenEdn(preamble.blankedOut, options) : operations;
}

function checkOptions(options: HistoryFormatOptions): void {
  const choices = { format: ["jsonl", "edn", "jepsen-log"], keyed: [true, false], failedCas: ["not-done", "refused"] };
  refuseUnknownOptions("parseHistory", options, [...Object.keys(choices), "onAllSkipped"]);
  for (const [name, valid] of Object.entries<readonly unknown[]>(choices)) {
    const value: unknown = Reflect.get(options, name);
    if (value !== undefined && !valid.includes(value))
      throw new RangeError(`${name} is ${JSON.stringify(value)}: it must be one of ${valid.join(", ")}`);
  }
}

interface Preamble {
  readonly precedes: "jsonl" | "edn";
  /** Its first line that is not blank, and that line's number. */
  readonly firstLine: string;
  readonly line: number;
  /** The whole text with empty lines in place of the preamble, so that line numbers stay the same. */
  readonly blankedOut: string;
}

/** The lines before a JSON or EDN history. Null if there are none, or if they contain log events. */
function preambleOf(text: string): Preamble | null {
  const start = text.search(/^[ \t]*(?:(?:[[(]\s*)?(?:#[\w./-]+)?\{)/m);
  const preamble = text.slice(0, Math.max(0, start));
  if (preamble.trim() === "" || LOG_EVENT.test(preamble)) return null;
  const history = text.slice(start);
  const isJson = /^[\s[]*\{\s*"[^"]*":/.test(history.slice(0, 200));
  if (!isJson && !/^[^}]*:process\s/.test(history)) return null;
  const lines = preamble.split("\n");
  const at = lines.findIndex((line) => line.trim() !== "");
  return {
    precedes: isJson ? "jsonl" : "edn",
    firstLine: lines[at]?.trim() ?? "",
    line: at + 1,
    blankedOut: "\n".repeat(lines.length - 1) + history,
  };
}

function parseAs(format: HistoryFormat | null, text: string, options: HistoryFormatOptions): Operation[] {
  if (format === null) {
    throw new HistoryError(`the history matches none of the formats ${HISTORY_FORMATS.join(", ")}: specify its format`);
  }
  if (format === "jsonl") {
    if (options.keyed === true) throw new HistoryError("jsonl does not support keyed values: put the key in its own field");
    return parseJsonLines(text, options);
  }
  return format === "edn" ? parseJepsenEdn(text, options) : parseJepsenLog(text, options);
}

/**
 * Detects the format from the start of the text, or a Jepsen log from any line with an event. Returns null if no format matches.
 * @internal
 */
export function guessFormat(text: string): HistoryFormat | null {
  const begin = /^[\s,]*/.exec(text)?.[0].length ?? 0;
  const beginning = text.slice(begin, begin + 200);
  // In JSON, a colon follows the first key; in EDN, none does.
  if (/^\{\s*("|\}|$)/.test(beginning) || /^\[\s*\{\s*("[^"]*"\s*:|\})/.test(beginning)) return "jsonl";
  if (/^(\{|\(|#|;|\[\s*[{(#;\]])/.test(beginning)) return "edn";
  return LOG_EVENT.test(text) ? "jepsen-log" : null;
}
