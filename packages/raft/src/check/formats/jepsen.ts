/**
 * Histories as Jepsen prints them. Either as EDN, with a map for each event, on lines of their own or in one vector:
 *
 *     {:process 2, :type :invoke, :f :cas, :value [0 3], :time 123, :index 0}
 *
 * or as lines of a log, with any text before the event, or as a table:
 *
 *     INFO  jepsen.util - 2 :invoke :cas [0 3]
 *
 * - Processes are numbers. Events of others (`:nemesis`) are skipped.
 * - The order of the events counts, not `:time`, which threads read before they add the event. The times of operations are the
 *   positions of their events, counted from 1; in a log, the lines.
 * - `:fail` means that the operation did not happen; see `failedCas`. `:info`, or the end of the text, leaves the outcome open.
 * - With several keys, each value is `[key value]`, as jepsen.independent writes it (see `keyed`), or the event has a `:key`.
 * - In a log, lines without an event are skipped.
 */

import { HistoryError, type Key, type Operation } from "../history.js";
import { canonicalText } from "../values.js";
import { readEdnForms, readFirstEdnForm } from "./edn.js";
import { withPlainLineEnds } from "./line-ends.js";
import { type EventType, type HistoryEvent, type PairingOptions, pairEvents, quoted } from "./pairing.js";

/** Options for histories that Jepsen wrote. */
export interface JepsenOptions extends PairingOptions {
  /**
   * Whether each value is `[key value]`. Default: true if every invocation has such a value, and each `cas` has `[key [expected
   * value]]`.
   */
  readonly keyed?: boolean;
  /** @internal Called with the line of the first invocation if all invocations were skipped, because no process is a number. */
  readonly onAllSkipped?: (line: number) => void;
}

const TYPES: readonly string[] = ["invoke", "ok", "fail", "info"];

/** Throws a `HistoryError` that names the line. */
export function parseJepsenEdn(text: string, options: JepsenOptions = {}): Operation[] {
  const events: HistoryEvent[] = [];
  let firstInvocation: number | null = null;
  let position = 0;
  let lastIndex = Number.NEGATIVE_INFINITY;
  for (const { value, line } of readEdnForms(withPlainLineEnds(text))) {
    position += 1;
    const fields = asMap(value, line);
    const index = fields["index"];
    if (typeof index === "number") {
      if (index < lastIndex) throw new HistoryError(`:index is ${index} after ${lastIndex}: events must be in order`, line);
      lastIndex = index;
    }
    if (fields["type"] === "invoke") firstInvocation ??= line;
    const event = eventOf(fields, line, position);
    if (event !== null) events.push(event);
  }
  return operationsOf(events, firstInvocation, options);
}

/** Throws a `HistoryError` that names the line. */
export function parseJepsenLog(text: string, options: JepsenOptions = {}): Operation[] {
  const events: HistoryEvent[] = [];
  let firstInvocation: number | null = null;
  for (const [at, content] of withPlainLineEnds(text).split("\n").entries()) {
    if (firstInvocation === null && /\s:invoke\s/.test(content)) firstInvocation = at + 1;
    const event = logEvent(content.trimEnd(), at + 1);
    if (event !== null) events.push(event);
  }
  return operationsOf(events, firstInvocation, options);
}

function operationsOf(events: readonly HistoryEvent[], firstInvocation: number | null, options: JepsenOptions): Operation[] {
  if (events.length === 0 && firstInvocation !== null) options.onAllSkipped?.(firstInvocation);
  return pairEvents(splitKeys(events, options.keyed), options);
}

/** Process, type, function, and the rest. */
const LOG_EVENT = /(?:^|\s)(\S+)\s+:(invoke|ok|fail|info)\s+:(\S+)(?:\s+(.*))?$/;

function logEvent(content: string, line: number): HistoryEvent | null {
  const [, client = "", type = "", f = "", rest = ""] = LOG_EVENT.exec(content) ?? [];
  if (type === "") {
    if (!/\s:(invoke|ok|fail|info)(\s|$)/.test(content)) return null;
    throw new HistoryError("an event must have the form: process, :type, :function, value", line);
  }
  if (client.startsWith(":")) return null;
  if (!/^\d+$/.test(client)) throw new HistoryError(`the process is ${client}: it must be a number`, line);
  const value = rest.trim() === "" ? null : readFirstEdnForm(rest, line);
  return { line, process: Number(client), type: type as EventType, f, key: undefined, value, time: line };
}

function asMap(value: unknown, line: number): Readonly<Record<string, unknown>> {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) return value as Readonly<Record<string, unknown>>;
  throw new HistoryError("an event must be a map: {:process 0, :type :invoke, :f :read, :value nil}", line);
}

function eventOf(fields: Readonly<Record<string, unknown>>, line: number, position: number): HistoryEvent | null {
  const { process: client, type, f, value = null, key } = fields;
  if (typeof client === "string") return null;
  if (!Number.isSafeInteger(client) || (client as number) < 0) {
    const remedy = "it must be a number of at least 0, or a name for a process that is not a client";
    throw new HistoryError(`:process is ${quoted(client)}: ${remedy}`, line);
  }
  if (typeof type !== "string" || !TYPES.includes(type))
    throw new HistoryError(`:type is ${quoted(type)}: it must be :invoke, :ok, :fail or :info`, line);
  if (f !== undefined && typeof f !== "string") throw new HistoryError(`:f is ${quoted(f)}: it must be a keyword`, line);
  const known = key === undefined ? undefined : asKey(key);
  return { line, process: client as number, type: type as EventType, f, key: known, value, time: position };
}

function asKey(value: unknown): Key {
  return value === null || typeof value === "string" || typeof value === "number" ? value : canonicalText(value);
}

/** Splits `[key value]` pairs into separate fields, if the history uses them. */
function splitKeys(events: readonly HistoryEvent[], keyed: boolean | undefined): readonly HistoryEvent[] {
  if (!(keyed ?? looksKeyed(events))) return events;
  return events.map((event) => {
    // A `fail` or `info` event may carry any value, such as an error.
    if (event.type === "fail" || event.type === "info") return event;
    if (!isPair(event.value)) throw new HistoryError("the value must be [key value], as in the other events", event.line);
    const [key, value] = event.value;
    return { ...event, key: asKey(key), value };
  });
}

function looksKeyed(events: readonly HistoryEvent[]): boolean {
  const invocations = events.filter(({ type }) => type === "invoke");
  return (
    invocations.length > 0 &&
    invocations.every(({ f, key, value }) => {
      return key === undefined && isPair(value) && typeof value[0] !== "object" && (f !== "cas" || isPair(value[1]));
    })
  );
}

function isPair(value: unknown): value is readonly [unknown, unknown] {
  return Array.isArray(value) && value.length === 2;
}
