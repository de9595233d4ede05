/**
 * Runs the query of `node.read`, which is meant for scans, and therefore gets the read-only state itself. Two things need more:
 *
 * - Bytes and class instances cannot be made read-only. The parts of the state that hold any are read through drafts.
 * - Maps, sets and large objects change in place. Those that the result refers to are *kept*: the next change goes to a copy.
 */
import { types } from "node:util";
import { AFTER_ITS_CALL, callWithDrafts } from "../drafts/call.js";
import { copyOut } from "../drafts/plain-copy.js";
import { withCloneableDrafts } from "../drafts/structured-clone.js";
import type { MachineCodec } from "../values/codec.js";
import { HeapMeter, withinHeap } from "../values/heap-meter.js";
import { copyDateOrBytes, isTemporal } from "../values/leaves.js";
import { unguarded } from "../values/read-only.js";
import type { StateTree } from "../values/state-tree.js";
import { isObject, kindOf, MAX_DEPTH } from "../values/values.js";
import { PROXIED_READS } from "./query.js";

/** Beyond this many values, or this many containers to keep, it is cheaper to keep everything. */
const MAX_SEARCHED = 1_000_000;
const MAX_KEPT = 1000;

/** `query` receives the draft that stands for the state, or null if the state needs none. */
export function lendState<Result>(codec: MachineCodec, tree: StateTree, query: (draft: object | null) => Result): Result {
  try {
    const result = tree.isProtected ? withCloneableDrafts(() => query(null)) : readWithDrafts(codec, tree, query);
    keepContainersOf(result, tree);
    return result;
  } catch (error) {
    keepContainersOf(error, tree);
    throw error;
  }
}

function readWithDrafts<Result>(codec: MachineCodec, tree: StateTree, query: (draft: object) => Result): Result {
  const isLent = (key: unknown): boolean => tree.isProtectedAt(key);
  const outcome = callWithDrafts(tree.queryBase, { codec, purpose: "query", proxiedReads: PROXIED_READS, isLent }, query);
  try {
    if (!outcome.ok) throw outcome.error;
    return withinHeap(() => copyOut(outcome.result, "the query's result", copyDateOrBytes, new HeapMeter()));
  } finally {
    outcome.drafts.close(AFTER_ITS_CALL, () => true);
  }
}

/** What cannot be searched, such as an iterator, a function or a class instance, may refer to any container. */
function keepContainersOf(outcome: unknown, tree: StateTree): void {
  if (!isObject(outcome) && typeof outcome !== "function") return;
  const found: object[] = [];
  let searched = 0;
  const search = (value: unknown, depth: number): boolean => {
    if (!isObject(value)) return typeof value !== "function";
    if (depth > MAX_DEPTH || found.length > MAX_KEPT) return false;
    const target = unguarded(value);
    if (types.isProxy(target)) return false;
    const kind = target instanceof Error ? "object" : kindOf(target);
    if (kind === null) return target instanceof Date || ArrayBuffer.isView(target) || isTemporal(target);
    if (target !== value || kind === "map" || kind === "set") found.push(value);
    const members = kind === "object" ? membersOf(target, target !== value) : (target as Iterable<unknown>);
    for (const member of members) if (++searched > MAX_SEARCHED || !search(member, depth + 1)) return false;
    return true;
  };
  if (search(outcome, 0)) for (const container of found) tree.keep(container);
  else tree.keepAll();
}

/** A getter is not called, and counts as a function. The state's own objects have only enumerable data properties. */
function membersOf(object: object, isGuarded: boolean): readonly unknown[] {
  if (isGuarded) return Object.values(object);
  return Reflect.ownKeys(object).map((key): unknown => {
    const property: { readonly get?: unknown; readonly value?: unknown } = Reflect.getOwnPropertyDescriptor(object, key) ?? {};
    // V8 gives every error a getter for its stack.
    return key === "stack" && object instanceof Error ? undefined : (property.get ?? property.value);
  });
}

/** A view of a machine for one query. It cannot apply anything, and shows no state once `isOver` returns true. */
export function lentMachine<Machine extends object>(machine: Machine, isOver: () => boolean): Machine {
  return new Proxy(machine, {
    get(_, key): unknown {
      if (key === "apply" || key === "applyInSteps" || key === "restore")
        throw new TypeError(`a query cannot call ${key}, because it must not change the state: use a command`);
      if ((key === "state" || key === "read") && isOver())
        throw new TypeError(`the machine's ${key} was used after the query had returned: take it first, as in ({ state }) => …`);
      const member: unknown = Reflect.get(machine, key);
      // The methods use private fields.
      return typeof member === "function" ? (member.bind(machine) as unknown) : member;
    },
  });
}
