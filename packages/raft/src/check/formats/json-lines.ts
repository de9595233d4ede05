/**
 * Histories as text: one event per line, each a JSON object.
 *
 *     {"process": 0, "type": "invoke", "f": "write", "key": "a", "value": 1, "time": 10}
 *     {"process": 0, "type": "ok", "f": "write", "key": "a", "value": 1, "time": 20}
 *
 * - `process`: the client, an integer of at least 0. It has one operation at a time.
 * - `type`: `invoke` begins an operation; `ok` ends it; `fail` ends it and means that it did not happen; `info` ends it and means
 *   that the outcome is unknown. The outcome of an operation without an end is unknown too.
 * - `f`: the name of the operation, a string. Optional in the line that ends the operation.
 * - `key`: a string or a number, if the model has keys. Optional in the line that ends the operation.
 * - `value`: the input for `invoke`, the output for `ok`. Default null.
 * - `time`: in nanoseconds or any other unit, on one clock. Either all lines have it or none; without times, the order of the
 *   lines counts. Times that are too large for JavaScript to tell apart are equal, which makes the operations concurrent.
 *
 * Other fields are ignored, and so are empty lines and events whose process is "nemesis". The events may also be in one array, or
 * each spread over several lines.
 */

import { HistoryError, type Operation } from "../history.js";
import { eventTexts } from "./json-events.js";
import { withPlainLineEnds } from "./line-ends.js";
import { type HistoryEvent, type PairingOptions, pairEvents, quoted, wrongValue } from "./pairing.js";

/** An event whose time may be missing. */
type Event = Omit<HistoryEvent, "time"> & { readonly time: number | undefined };

/** The operations in the order of their invocations. Throws a `HistoryError` that names the line. */
export function parseJsonLines(text: string, options: PairingOptions = {}): Operation[] {
  return pairEvents(readEvents(withPlainLineEnds(text)), options);
}

function* readEvents(text: string): Generator<HistoryEvent> {
  let timed: boolean | null = null;
  for (const { content, line, position } of eventTexts(text)) {
    const event = readEvent(content, line);
    if (event === null) continue;
    timed ??= event.time !== undefined;
    if (timed !== (event.time !== undefined)) {
      throw new HistoryError("time must be present on every line or on none", event.line);
    }
    yield { ...event, time: event.time ?? position };
  }
}

/** Returns null for events that are not operations, such as those of the nemesis. */
function readEvent(content: string, line: number): Event | null {
  const fields = readObject(content, line);
  const { process: client, type, f, key, value = null, time } = fields;
  if (client === "nemesis") return null;
  if (!Number.isSafeInteger(client) || (client as number) < 0) {
    throw new HistoryError(`process is ${quoted(client)}: it must be an integer of at least 0`, line);
  }
  if (type !== "invoke" && type !== "ok" && type !== "fail" && type !== "info") {
    throw new HistoryError(`type is ${quoted(type)}: it must be invoke, ok, fail or info`, line);
  }
  if (f !== undefined && typeof f !== "string") throw new HistoryError(`f is ${quoted(f)}: it must be a string`, line);
  if (key !== undefined && key !== null && typeof key !== "string" && typeof key !== "number") {
    throw new HistoryError(`key is ${quoted(key)}: it must be a string or a number`, line);
  }
  if (time !== undefined && !(typeof time === "number" && Number.isFinite(time))) {
    throw new HistoryError(`time is ${quoted(time)}: it must be a finite number`, line);
  }
  const wrong = wrongValue(value);
  if (wrong !== null) throw new HistoryError(`value ${wrong}`, line);
  return { line, process: client as number, type, f, key, value, time };
}

function readObject(content: string, line: number): Partial<Record<keyof Event, unknown>> {
  let parsed: unknown;
  try {
    parsed = JSON.parse(content);
  } catch (error) {
    throw new HistoryError(`not JSON: ${error instanceof Error ? error.message : String(error)}`, line);
  }
  if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed)) {
    throw new HistoryError(`${quoted(parsed)} is not an event: it must be a JSON object`, line);
  }
  return parsed;
}
