/** Describes an entry's changes to the state, for tools that display the log. */

import { inspect } from "node:util";
import { printable } from "../../runtime/printable.js";
import type { Change } from "../values/change.js";
import { describeTemporal } from "../values/temporal.js";
import { copyTree } from "../values/values.js";

type Limits = Readonly<Record<"edits" | "pathLength" | "valueLength" | "depth", number>>;

const UNLIMITED = Number.POSITIVE_INFINITY;
/** Fits into one short line. */
export const BRIEF: Limits = { edits: 5, pathLength: 80, valueLength: 60, depth: 2 };
/** Includes whole values, because the key that somebody searches for may be inside one. */
export const COMPLETE: Limits = { edits: UNLIMITED, pathLength: UNLIMITED, valueLength: UNLIMITED, depth: UNLIMITED };

/** Returns null if `decode` throws or returns something else than changes, as it does for the bytes of most custom codecs. */
export function describeChanges(decode: () => readonly Change[], limits: Limits): string[] | null {
  try {
    const described: string[] = [];
    let count = 0;
    for (const change of decode())
      for (const edit of editsOf(change, limits)) {
        count += 1;
        if (count <= limits.edits) described.push(edit());
      }
    if (count > limits.edits) described.push(`and ${count - limits.edits} more`);
    return count === 0 ? null : described;
  } catch {
    return null;
  }
}

/** Each edit is formatted only if it is shown. The log does not record a container's kind, so Map keys look like properties. */
function* editsOf({ path, deleted, members, length, moves = [] }: Change, limits: Limits): Generator<() => string, void> {
  const to = (key: unknown): string =>
    shortened(`state${[...path, key].map((each) => accessor(each, limits)).join("")}`, limits.pathLength);
  for (const key of deleted) yield () => `delete ${to(key)}`;
  for (const [index, from, count] of moves) yield () => `move ${count} from ${to(String(from))} to [${index}]`;
  // The members of a Set have no value.
  for (const [key, value] of members)
    yield () => (value === undefined ? `add ${to(key)}` : `${to(key)} = ${literal(value, limits)}`);
  // An array's length is shown unless its last element implies it. Only an emptied array has a change without any keys.
  const showsLength =
    length > 0 ? !members.some(([key]) => key === String(length - 1)) : deleted.length === 0 && members.length === 0;
  if (showsLength) yield () => `${to("length")} = ${length}`;
}

function accessor(key: unknown, limits: Limits): string {
  if (typeof key === "string" && /^[A-Za-z_$][\w$]*$/.test(key)) return `.${key}`;
  return `[${typeof key === "string" && /^\d+$/.test(key) ? key : literal(key, limits)}]`;
}

function literal(value: unknown, { valueLength, depth }: Limits): string {
  const text = inspect(copyTree(value, "", 0, inspectable), {
    breakLength: Number.POSITIVE_INFINITY,
    compact: true,
    depth,
    maxArrayLength: valueLength,
    maxStringLength: valueLength,
  });
  // `inspect` escapes most control characters, but not those that reorder or break a line.
  return shortened(printable(text), valueLength);
}

function inspectable(value: object): object | undefined {
  const text = describeTemporal(value);
  return text === null ? undefined : { [inspect.custom]: () => text };
}

export function shortened(text: string, maxLength: number): string {
  return text.length <= maxLength ? text : `${text.slice(0, maxLength - 1).replace(/\p{Surrogate}$/u, "")}…`;
}
