/** Presents a draft to a user's function as an ordinary object, array, Map or Set. */

import { shown } from "../../runtime/api/given-options.js";
import { siteOfCaller } from "../values/caller.js";
import { temporalTypeOf } from "../values/temporal.js";
import { ABSENT, arrayIndex, InvalidValue, isObject, type Kind, kindOf } from "../values/values.js";
import { ArrayDraft } from "./array-draft.js";
import { ARRAY_METHODS } from "./array-methods.js";
import { cursor, MapCursor } from "./cursor.js";
import { Draft, type Scope } from "./draft.js";
import { inherited, readOnly } from "./inherited.js";
import type { Pending } from "./pending-tree.js";
import { contents, DRAFT, draftBehind, INSPECT, targetFor } from "./targets.js";

export interface ViewScope extends Scope {
  /** Called before the function gets anything that leads to the built-in classes. */
  exposeBuiltIns(): void;
  /** Called when a command reads a key that an object only inherits. */
  readInherited(draft: Draft, key: string): void;
  /** Throws the error, and fails the call even if the function catches it. */
  fail(error: Error): never;
  /** Aborts the call, so that it is repeated with a real copy of the draft. */
  needsCopy(draft: Draft): never;
}

/** Listing an object's keys copies bytes up to this length. */
const MAX_LISTED_BYTES = 1024;
/** Array methods may write beyond the end before they fill the gap, but never this far. It bounds the work of truncating. */
const MAX_GAP = 2 ** 20;

const [OBJECT, DICTIONARY, ARRAY, MAP, SET] = [Object.prototype, null, Array.prototype, Map.prototype, Set.prototype].map(
  targetFor,
) as [object, object, object, object, object];

export function proxyOf(kind: Kind, base: object, scope: ViewScope, parent: Draft | null, key: unknown): object {
  if (kind === "object") return new ObjectHandler(base instanceof Object ? OBJECT : DICTIONARY, base, scope, parent, key).view;
  if (kind === "array") return new ArrayHandler(ARRAY, base, scope, parent, key).view;
  return new CollectionHandler(kind === "map" ? MAP : SET, base, scope, parent, key).view;
}

export function createDraft(
  view: object,
  base: object,
  pending: Pending | null,
  scope: Scope,
  parent: Draft | null,
  key: unknown,
): Draft {
  return Array.isArray(base)
    ? new ArrayDraft(view, base, pending, scope, parent, key)
    : new Draft(view, base, pending, scope, parent, key);
}

/** The changes of earlier commands to a member of a draft, or to the root. */
export function pendingOf(scope: Scope, parent: Draft | null, key: unknown): Pending | null {
  return parent === null ? scope.pending : parent.pendingIn(key);
}

export function draftOfView(value: unknown): Draft | undefined {
  return draftBehind(value) as Draft | undefined;
}

/**
 * Blocks every operation that would otherwise reach the shared target. A scan creates one for each record, so it is not a subclass and
 * has no field initializers, each of which would add a call.
 */
class ObjectHandler implements ProxyHandler<object> {
  declare readonly view: object;
  declare protected readonly scope: ViewScope;
  /** The container, until its draft is needed. A scan that only reads primitives creates no drafts, which halves its time. */
  declare private subject: object | Draft;
  declare private readonly pending: Pending | null;
  declare private readonly parent: Draft | null;
  declare private readonly key: unknown;

  constructor(target: object, base: object, scope: ViewScope, parent: Draft | null, key: unknown) {
    this.view = new Proxy(target, this);
    this.scope = scope;
    this.subject = base;
    this.pending = pendingOf(scope, parent, key);
    this.parent = parent;
    this.key = key;
  }

  get draft(): Draft {
    if (!(this.subject instanceof Draft))
      this.subject = createDraft(this.view, this.subject, this.pending, this.scope, this.parent, this.key);
    return this.subject as Draft;
  }

  get path(): string {
    return this.draft.path;
  }

  defineProperty(): boolean {
    return this.refuse("Object.defineProperty");
  }

  setPrototypeOf(): boolean {
    return this.refuse("Object.setPrototypeOf");
  }

  preventExtensions(): boolean {
    if (this.scope.purpose === "query") this.scope.needsCopy(this.draft);
    // Freezing changes no data, so a function may catch this error.
    throw unsupported(this.draft, "freezing or sealing");
  }

  /** Libraries compare classes and the methods of `Object.prototype` by identity, so those get no stand-ins. */
  protected inherited(prototype: object | null, key: PropertyKey): unknown {
    const { scope } = this;
    if (prototype === null || !(key in Object.prototype)) return inherited(prototype, key);
    scope.exposeBuiltIns();
    if (prototype === Object.prototype) scope.readInherited(this.draft, key as string);
    return key === "__proto__" ? prototype : Reflect.get(prototype, key);
  }

  refuse(operation: string): never {
    if (this.scope.purpose === "query") this.scope.needsCopy(this.draft);
    return this.scope.fail(unsupported(this.draft, operation));
  }

  get(base: object, key: PropertyKey): unknown {
    const { subject, scope } = this;
    if (key !== DRAFT && !(subject instanceof Draft) && this.pending?.isEdited !== true) {
      const value = (subject as Record<PropertyKey, unknown>)[key];
      if (typeof value === "string" || typeof value === "number" || typeof value === "boolean") {
        scope.count(this);
        return value;
      }
    }
    const { draft } = this;
    if (key === DRAFT) return draft;
    const value = draft.read(key);
    if (value !== ABSENT) return value;
    return this.inherited(Reflect.getPrototypeOf(base), key);
  }

  has(base: object, key: PropertyKey): boolean {
    return this.draft.has(key) || key in (Object.getPrototypeOf(base) ?? Object.create(null));
  }

  set(_base: object, key: PropertyKey, value: unknown, receiver: unknown): boolean {
    // An assignment to an object that inherits from the view creates a property of that object.
    if (receiver !== this.view && Object.prototype.isPrototypeOf.call(this.view, receiver as object))
      return Reflect.defineProperty(receiver as object, key, { value, writable: true, enumerable: true, configurable: true });
    this.assign(key, value);
    return true;
  }

  protected assign(key: PropertyKey, value: unknown): void {
    if (typeof key === "symbol") this.refuse("symbols as keys");
    this.draft.set(key, value);
  }

  deleteProperty(_base: object, key: PropertyKey): boolean {
    this.draft.delete(key);
    return true;
  }

  ownKeys(): string[] {
    return this.draft.properties();
  }

  getOwnPropertyDescriptor(_base: object, key: PropertyKey): PropertyDescriptor | undefined {
    const { draft } = this;
    if (!draft.has(key)) return undefined;
    if (isCostlyToRead(draft.peek(key))) return { get: () => draft.get(key), enumerable: true, configurable: true };
    return { value: draft.get(key), writable: true, enumerable: true, configurable: true };
  }
}

function unsupported({ path, kind }: Draft, operation: string): Error {
  return new InvalidValue(`${path} is a replicated ${kind}, which does not support ${operation}`);
}

/** Listing the keys of an object asks for their descriptors, and must neither copy large values nor run the codec. */
function isCostlyToRead(value: unknown): boolean {
  if (!isObject(value) || kindOf(value) !== null || value instanceof Date) return false;
  return value instanceof Uint8Array ? value.length > MAX_LISTED_BYTES : temporalTypeOf(value) === null;
}

class ArrayHandler extends ObjectHandler {
  override get(base: object, key: PropertyKey): unknown {
    const draft = this.draft as ArrayDraft;
    if (key === DRAFT) return draft;
    if (key === "length") return draft.length;
    const index = arrayIndex(key);
    if (index >= 0) return draft.at(index);
    const method = ARRAY_STAND_INS.get(key);
    if (method !== undefined) return method;
    this.scope.count(draft);
    return this.inherited(Reflect.getPrototypeOf(base), key);
  }

  protected override assign(key: PropertyKey, value: unknown): void {
    const draft = this.draft as ArrayDraft;
    if (key === "length") return this.#truncate(Number(value));
    if (arrayIndex(key) < 0 || Number(key) > draft.length + MAX_GAP) this.refuse(`setting the property ${String(key)}`);
    draft.set(key, value);
    draft.length = Math.max(draft.length, Number(key) + 1);
  }

  override deleteProperty(base: object, key: PropertyKey): boolean {
    return key !== "length" && super.deleteProperty(base, key);
  }

  override ownKeys(): string[] {
    return [...super.ownKeys(), "length"];
  }

  override getOwnPropertyDescriptor(base: object, key: PropertyKey): PropertyDescriptor | undefined {
    return key === "length"
      ? { value: (this.draft as ArrayDraft).length, writable: true }
      : super.getOwnPropertyDescriptor(base, key);
  }

  #truncate(length: number): void {
    const draft = this.draft as ArrayDraft;
    if (!Number.isInteger(length) || length < 0 || length > draft.length) this.refuse(`setting its length to ${length}`);
    for (let index = length; index < draft.length; index += 1) draft.delete(String(index));
    draft.length = length;
  }
}

const ARRAY_STAND_INS = new Map(
  Array.from(ARRAY_METHODS, ([key, method]) => {
    // Unlike a function expression, a method has no `prototype`, which would lead to `Object.prototype`.
    const methods: { call: (...args: never[]) => unknown } = {
      call(this: unknown, ...args: never[]): unknown {
        const draft = draftOfView(this);
        return draft instanceof ArrayDraft
          ? method(draft, ...args)
          : Reflect.apply(Reflect.get([], key) as () => unknown, this, args);
      },
    };
    return [key, readOnly(methods.call)];
  }),
);

type Method = (draft: Draft, ...args: never[]) => unknown;
type Methods = ReadonlyMap<PropertyKey, Method>;

/** A map or set has no properties. */
class CollectionHandler extends ObjectHandler {
  /** The last method that was read, because a loop tends to read one again and again. */
  #last: readonly [key: PropertyKey, method: unknown] | undefined;

  override get(base: object, key: PropertyKey): unknown {
    const { draft } = this;
    if (key === DRAFT) return draft;
    if (key === this.#last?.[0]) return this.#last[1];
    if (key === "size") return draft.size;
    const method = (draft.kind === "map" ? MAP_METHODS : SET_METHODS).get(key);
    if (method !== undefined) {
      this.#last = [key, readOnly((...args: never[]) => method(draft, ...args))];
      return this.#last[1];
    }
    const prototype = Reflect.getPrototypeOf(base) as object;
    // Code that asks for the type tag, or for another method such as `union`, is about to look into the container in a way that a proxy
    // cannot follow.
    if (key !== "constructor" && Object.hasOwn(prototype, key)) this.scope.needsCopy(draft);
    // So is the runtime. `util.isDeepStrictEqual` reads nothing else from its second operand.
    if (key === "constructor" && siteOfCaller(Reflect.get(this, "get")).startsWith("node:")) this.scope.needsCopy(draft);
    return key === INSPECT ? contents : this.inherited(prototype, key);
  }

  override has(base: object, key: PropertyKey): boolean {
    return key in base;
  }

  override getOwnPropertyDescriptor(): undefined {
    return undefined;
  }

  override set(_base: object, key: PropertyKey): boolean {
    return this.refuse(`setting the property ${String(key)}`);
  }

  override deleteProperty(_base: object, key: PropertyKey): boolean {
    return this.refuse(`deleting the property ${String(key)}`);
  }
}

const SHARED_METHODS = Object.entries({
  has: (draft: Draft, key: unknown) => draft.has(key),
  delete: (draft: Draft, key: unknown) => draft.delete(key),
  keys,
  clear: (draft: Draft) => draft.clear(),
  entries,
  forEach(draft: Draft, visit: (...args: unknown[]) => void, self: unknown): void {
    for (const [key, value] of entries(draft) as IterableIterator<unknown[]>) visit.call(self, value, key, draft.view);
  },
});

function resumable(generator: Iterator<unknown>): Iterator<unknown> {
  return cursor(() => generator.next());
}

function keys(draft: Draft): Iterator<unknown> {
  return resumable(draft.keys());
}

function entries(draft: Draft): Iterator<unknown> {
  return draft.kind === "map" ? new MapCursor(draft, "entries") : resumable(entriesOfSet(draft));
}

function* entriesOfSet(draft: Draft): Generator {
  for (const key of draft.keys()) yield [key, key];
}

function put(draft: Draft, key: unknown, value?: unknown): unknown {
  draft.set(key, value);
  return draft.view;
}

function getOrInsertComputed(draft: Draft, key: unknown, create: (key: unknown) => unknown): unknown {
  if (typeof create !== "function") throw new TypeError(`${shown(create)} is not a function`);
  if (!draft.has(key)) draft.set(key, create(key));
  return draft.get(key);
}

/** Only newer runtimes have these. */
const UPSERTS: Methods = new Map<PropertyKey, Method>(
  Object.entries({
    getOrInsertComputed,
    getOrInsert: (draft: Draft, key: unknown, value: unknown) => getOrInsertComputed(draft, key, () => value),
  }).filter(([name]) => name in Map.prototype),
);

const MAP_METHODS: Methods = new Map<PropertyKey, Method>([
  ...SHARED_METHODS,
  [Symbol.iterator, entries],
  ["values", (draft) => new MapCursor(draft, "values")],
  ["get", (draft, key: unknown) => draft.get(key)],
  ["set", put],
  ...UPSERTS,
]);

const SET_METHODS: Methods = new Map<PropertyKey, Method>([
  ...SHARED_METHODS,
  [Symbol.iterator, keys],
  ["values", keys],
  ["add", put],
]);
