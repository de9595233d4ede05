/** The interface between a host and the definitions in its option `objects`. machine/api/object-kind.ts implements it. */
import { isRecord } from "../../core/option-names.js";
import { invalid, invalidValue, shown } from "./given-options.js";
import { checkName } from "./options.js";
import type { StateMachine } from "./state-machine.js";

/** A symbol keeps it out of a definition's public methods. */
export const KIND: unique symbol = Symbol.for("quorate.objectKind");

export interface KindHooks<Calls = unknown> {
  /** Creates an instance with the initial state, for the object of this name. */
  create(name: string): StateMachine;
  /** Whether a command's result is a value, as opposed to an error. */
  isSuccess(result: Uint8Array): boolean;
  /** The `Rejection` in a result, if its command has a key. Otherwise null. */
  keyedRejection(command: Uint8Array, result: Uint8Array): Error | null;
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
    kinds.set(kind, hooks);
  }
  return kinds;
}
