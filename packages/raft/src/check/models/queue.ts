/**
 * A queue: first in, first out.
 *
 * - `enqueue`: the input is the value, which must not be null. The output is ignored.
 * - `dequeue`: the output is the value, or null if the queue was empty.
 *
 * Values are plain data, compared by content. The queue is empty at first.
 */

import type { Operation } from "../history.js";
import { canonicalText } from "../values.js";
import { type Model, unknownFunction } from "./model.js";
import { type Footprint, simplifyByObservation } from "./observation.js";
import { closeUnknown, sameRequest } from "./one-value.js";
import { orderEnqueues } from "./queue-order.js";

/** The values in order, each as a text followed by a newline, which the texts never contain. */
export interface QueueState {
  readonly lines: string;
}

const FUNCTIONS = ["enqueue", "dequeue"];

/** A queue: first in, first out. */
export const queue: Model<QueueState> = {
  name: "queue",
  init: () => ({ lines: "" }),
  step,
  identity: ({ lines }) => lines,
  describe: ({ lines }) => `[${lines.trimEnd().replaceAll("\n", ", ")}]`,
  validate,
  simplify: (operations) =>
    orderEnqueues(simplifyByObservation(operations, { isInitial: (value) => value === TAKEN, footprint, close: closeUnknown })),
  alike: sameRequest,
};

function step({ lines }: QueueState, operation: Operation): QueueState | null {
  if (operation.f === "enqueue") return { lines: `${lines}${canonicalText(operation.input)}\n` };
  const end = lines.indexOf("\n");
  // An open dequeue took the first value.
  if (operation.return === null) return end === -1 ? { lines } : { lines: lines.slice(end + 1) };
  if (operation.output === null) return end === -1 ? { lines } : null;
  const line = `${canonicalText(operation.output)}\n`;
  return lines.startsWith(line) ? { lines: lines.slice(line.length) } : null;
}

function validate({ f, input, output, return: end }: Operation): string | null {
  if (!FUNCTIONS.includes(f)) return unknownFunction(f, "queue", FUNCTIONS);
  if (f === "enqueue" && (input === undefined || input === null))
    return "the input of an enqueue must be a value other than null";
  if (f === "dequeue" && end !== null && output === undefined) {
    return "the output of a dequeue is missing: set it to the value removed, or null if the queue was empty";
  }
  return null;
}

/** The result of an open dequeue. It is never observed, but can affect every later operation. */
const TAKEN = "taken";

function footprint({ f, input, output, return: end }: Operation): Footprint {
  if (f === "enqueue") return { observes: [], writes: [canonicalText(input)], blind: false };
  if (end === null) return { observes: [], writes: [TAKEN], blind: false };
  return { observes: output === null ? [] : [canonicalText(output)], writes: [], blind: false };
}
