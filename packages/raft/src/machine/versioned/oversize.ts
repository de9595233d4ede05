/** Explains why a command's entry is too large. */
import { headOf } from "../values/arrays.js";
import type { Change } from "../values/change.js";
import type { MachineCodec } from "../values/codec.js";
import { haveOneType, kindOf, memberOf, pathTo } from "../values/values.js";
import { shortened } from "./describe-changes.js";
import { type Effects, encodeChanges } from "./entries.js";

/** Keys come from callers, and can be of any length. */
const MAX_PATH_LENGTH = 200;
const SPLIT = "split the work into several commands";
/** A change can only append keys, so `{ [id]: row, ...rows }` moves every row. */
const KEEP_ORDER = ". In a copy, keep the order of the keys, and add new ones last";

/** The state that the command ran on. */
export interface Origin {
  readonly codec: MachineCodec;
  readonly root: object;
}

/** Names the part of the entry that takes the most space, and a remedy. */
export function describeOversize(origin: Origin, effects: Effects, changes: readonly Change[]): string {
  const [changeBytes, resultBytes] = [effects.changes.length, effects.result.length];
  const stepBytes = effects.steps.reduce((sum, step) => sum + (step.kind === "add" ? step.message.length : 0), 0);
  if (resultBytes >= Math.max(changeBytes, stepBytes))
    return `return less, and read the rest with a query, because the result takes ${resultBytes} bytes`;
  if (stepBytes >= changeBytes)
    return `${SPLIT}, or pass IDs instead of data, because its timers and events take ${stepBytes} bytes`;
  return describeLargest(origin, changes);
}

/** Finds the deepest path that accounts for more than half of the changes' bytes. */
function describeLargest({ codec, root }: Origin, changes: readonly Change[]): string {
  const sizeOf = (change: Change): number => encodeChanges(codec, [change], false).length;
  let inside = changes.map((change) => ({ change, bytes: sizeOf(change) }));
  let bytes = inside.reduce((sum, each) => sum + each.bytes, 0);
  const half = bytes / 2;
  let [container, path, depth] = [root, "state", 0];
  for (; ; depth += 1) {
    const byKey = new Map<unknown, number>();
    for (const { change, bytes: size } of inside)
      if (change.path.length > depth) byKey.set(change.path[depth], (byKey.get(change.path[depth]) ?? 0) + size);
    const largest = [...byKey].find(([, size]) => size > half);
    if (largest === undefined) break;
    const [key] = largest;
    const level = depth;
    inside = inside.filter(({ change }) => change.path.length > level && Object.is(change.path[level], key));
    [path, bytes] = [pathTo(path, kindOf(container), key), largest[1]];
    container = memberIn(container, key) as object;
  }
  // A container's own change comes after those that replace its cleared members.
  const own = inside.findLast(({ change }) => change.path.length === depth)?.change;
  // The members of a set have no path.
  if (own !== undefined && kindOf(container) !== "set")
    for (const member of own.members) {
      const size = sizeOf({ ...own, deleted: [], members: [member], moves: [] });
      if (size <= half) continue;
      const takes = `${shortened(pathTo(path, kindOf(container), member[0]), MAX_PATH_LENGTH)} takes ${size} bytes`;
      if (kindOf(member[1]) === null) return `${takes}, so store it in smaller parts, or raise maxEntryBytes on every node`;
      const mayBeCopy = haveOneType(memberIn(container, member[0]), member[1]);
      return `${takes}, because a container that is new or has moved is logged whole. Leave it in place and store its key instead, or fill it in several commands${mayBeCopy ? KEEP_ORDER : ""}`;
    }
  const deleted = new Set(own?.deleted);
  const isReordered = own?.members.some(([key]) => deleted.has(key)) === true;
  return `${SPLIT}, because the changes to ${shortened(path, MAX_PATH_LENGTH)} take ${bytes} bytes${isReordered ? KEEP_ORDER : ""}`;
}

function memberIn(container: object, key: unknown): unknown {
  return memberOf(container, Array.isArray(container) ? Number(key) + headOf(container) : key);
}
