/** The interface between a host and the definitions in its option `objects`. machine/api/object-kind.ts implements it. */
import { isRecord } from "../../core/option-names.js";
import { invalid, invalidValue, shown } from "./given-options.js";
import { checkName } from "./options.js";
import type { StateMachine } from "./state-machine.js";

/** A symbol keeps it out of a definition's public methods. */
export const KIND: unique symbol = Symbol.for("quorate.objectKind");

const DEFAULT_SHARDS = 16;
const MAX_SHARDS = 1024;

export interface KindHooks<Calls = unknown> {
  /** Creates an instance with the initial state, for an object that has a group of its own. */
  create(name: string): StateMachine;
  /** Creates an empty shard. `budget` returns how much memory its unpacked objects may take, in bytes. */
  createShard(budget: () => number): StateMachine;
  /** True if it has `holdAtVersion`, but no initial state of that version. */
  readonly lacksHeldInitial: boolean;
  /** Whether a command's result is a value, as opposed to an error. */
  isSuccess(result: Uint8Array): boolean;
  hasKey(command: Uint8Array): boolean;
  /** The `Rejection` in a result, or null. */
  rejectionIn(result: Uint8Array): Error | null;
  /** Returns the kind's property of `host.objects`, given what the host provides. */
  bind(port: never): Calls;
}

/** The option `objects`: a result of `defineMachine` for each kind. */
export type ObjectKinds = Readonly<Record<string, { readonly [KIND]: KindHooks }>>;

/** The type of `host.objects`: an `ObjectKind` for each definition. */
export type HostObjects<Kinds extends ObjectKinds> = {
  readonly [Kind in keyof Kinds]: Kinds[Kind][typeof KIND] extends KindHooks<infer Calls> ? Calls : never;
};

/** Throws a RaftError if the option is invalid. */
export function readKinds(given: ObjectKinds | undefined): ReadonlyMap<string, KindHooks> {
  if (given === undefined || given === null) return new Map();
  if (!isRecord(given) || Object.keys(given).length === 0)
    throw invalidValue("objects", given, "it must have a result of defineMachine for each kind, as in { org, user }");
  const kinds = new Map<string, KindHooks>();
  for (const [kind, definition] of Object.entries(given)) {
    checkName("objects", kind, ": a kind");
    if (kind.includes("/"))
      throw invalid(`objects has the kind ${shown(kind)}: the name of a kind cannot contain "/"`, { option: "objects" });
    const hooks = (definition as Partial<ObjectKinds[string]> | null | undefined)?.[KIND];
    if (hooks === undefined) throw invalidValue(`objects.${kind}`, definition, "it must be a result of defineMachine");
    if (hooks.lacksHeldInitial)
      throw invalid(
        `objects.${kind} has holdAtVersion but no heldInitial, so a new shard could not be rolled back: set heldInitial to the initial state of the held version`,
        { option: "objects" },
      );
    kinds.set(kind, hooks);
  }
  return kinds;
}

/** Returns the number of shards of each kind. Throws a RaftError if the option `shards` is invalid. */
export function readShardCounts(given: unknown, kinds: ReadonlyMap<string, KindHooks>): ReadonlyMap<string, number> {
  if (given !== undefined && given !== null && !isRecord(given))
    throw invalidValue("shards", given, "it must have a number for some kinds, as in { cart: 64 }");
  const counts = new Map(Array.from(kinds.keys(), (kind) => [kind, DEFAULT_SHARDS]));
  for (const [kind, count] of Object.entries<unknown>(given ?? {})) {
    if (!kinds.has(kind))
      throw invalid(`shards has the kind ${shown(kind)}, but objects does not: correct the name, or remove it`, {
        option: "shards",
      });
    if (count === undefined || count === null) continue;
    if (!isShardCount(count)) throw invalidValue(`shards.${kind}`, count, `it must be a power of two from 1 to ${MAX_SHARDS}`);
    counts.set(kind, count);
  }
  return counts;
}

export function isShardCount(count: unknown): count is number {
  return typeof count === "number" && Number.isInteger(count) && count >= 1 && count <= MAX_SHARDS && (count & (count - 1)) === 0;
}
