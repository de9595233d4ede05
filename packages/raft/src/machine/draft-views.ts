/** Presents a draft to a command as an ordinary object, array, Map or Set. */
import type { Draft } from "./draft.js";
import { inherited } from "./inherited.js";
import { copyTree, InvalidValue } from "./values.js";

/** Array methods may write beyond the end before they fill the gap, but never this far. It bounds the work of truncating. */
const MAX_GAP = 2 ** 20;
const INDEX = /^(0|[1-9]\d*)$/;

/**
 * The targets of the proxies, by prototype. The real container cannot be the target, because a proxy must report the contents of a
 * frozen target unchanged. `console.log` bypasses the handler, so each target tells it what to show.
 */
const TARGETS = new Map(
  [{}, Object.create(null) as object, [], new Map(), new Set()].map((target) => [
    Reflect.getPrototypeOf(target),
    Object.defineProperty(target, Symbol.for("nodejs.util.inspect.custom"), { value: contents, configurable: true }),
  ]),
);

function contents(this: unknown): unknown {
  return copyTree(this, "state");
}

export function viewOf(draft: Draft): unknown {
  const target = TARGETS.get(Reflect.getPrototypeOf(draft.base)) as object;
  if (draft.kind === "map") return new Proxy(target, new CollectionHandler(draft, MAP_METHODS));
  if (draft.kind === "set") return new Proxy(target, new CollectionHandler(draft, SET_METHODS));
  return new Proxy(target, draft.kind === "array" ? new ArrayHandler(draft) : new ObjectHandler(draft));
}

/** Blocks every operation that would otherwise reach the shared target. */
class Handler implements ProxyHandler<object> {
  readonly draft: Draft;

  constructor(draft: Draft) {
    this.draft = draft;
  }

  set(_base: object, key: PropertyKey, _value: unknown): boolean {
    return this.refuse(`setting the property ${String(key)}`);
  }

  deleteProperty(_base: object, key: PropertyKey): boolean {
    return this.refuse(`deleting the property ${String(key)}`);
  }

  defineProperty(): boolean {
    return this.refuse("Object.defineProperty");
  }

  setPrototypeOf(): boolean {
    return this.refuse("Object.setPrototypeOf");
  }

  preventExtensions(): boolean {
    return this.refuse("freezing or sealing");
  }

  refuse(operation: string): never {
    throw new InvalidValue(`${this.draft.path} is a replicated ${this.draft.kind}, which does not support ${operation}`);
  }
}

class ObjectHandler extends Handler {
  get(base: object, key: PropertyKey): unknown {
    return this.draft.has(key) ? this.draft.get(key) : inherited(Reflect.getPrototypeOf(base), key);
  }

  has(base: object, key: PropertyKey): boolean {
    return this.draft.has(key) || key in (Object.getPrototypeOf(base) ?? Object.create(null));
  }

  override set(_base: object, key: PropertyKey, value: unknown): boolean {
    if (typeof key === "symbol") this.refuse("symbols as keys");
    this.draft.set(key, value);
    return true;
  }

  override deleteProperty(_base: object, key: PropertyKey): boolean {
    this.draft.delete(key);
    return true;
  }

  ownKeys(): string[] {
    // A real object lists integer keys first, in ascending order.
    return Object.keys(Object.fromEntries(Array.from(this.draft.keys(), (key) => [String(key), null] as const)));
  }

  getOwnPropertyDescriptor(_base: object, key: PropertyKey): PropertyDescriptor | undefined {
    // A getter, so that listing the keys does not create a draft for each value.
    return this.draft.has(key) ? { get: () => this.draft.get(key), enumerable: true, configurable: true } : undefined;
  }
}

class ArrayHandler extends ObjectHandler {
  override get(base: object, key: PropertyKey): unknown {
    return key === "length" ? this.draft.length : super.get(base, key);
  }

  override set(_base: object, key: PropertyKey, value: unknown): boolean {
    const { draft } = this;
    if (key === "length") return this.#truncate(Number(value));
    if (typeof key !== "string" || !INDEX.test(key) || Number(key) > draft.length + MAX_GAP)
      this.refuse(`setting the property ${String(key)}`);
    draft.set(key, value);
    draft.length = Math.max(draft.length, Number(key) + 1);
    return true;
  }

  override deleteProperty(base: object, key: PropertyKey): boolean {
    return key !== "length" && super.deleteProperty(base, key);
  }

  override ownKeys(): string[] {
    return [...super.ownKeys(), "length"];
  }

  override getOwnPropertyDescriptor(base: object, key: PropertyKey): PropertyDescriptor | undefined {
    return key === "length" ? { value: this.draft.length, writable: true } : super.getOwnPropertyDescriptor(base, key);
  }

  #truncate(length: number): boolean {
    const { draft } = this;
    if (!Number.isInteger(length) || length < 0 || length > draft.length) this.refuse(`setting its length to ${length}`);
    for (let index = length; index < draft.length; index += 1) draft.delete(String(index));
    draft.length = length;
    return true;
  }
}

type Method = (draft: Draft, ...args: never[]) => unknown;
type Methods = ReadonlyMap<PropertyKey, Method>;

class CollectionHandler extends Handler {
  readonly #methods: Methods;

  constructor(draft: Draft, methods: Methods) {
    super(draft);
    this.#methods = methods;
  }

  /** A built-in method that is not listed throws when it is called on the proxy, so it cannot bypass the draft. */
  get(base: object, key: PropertyKey): unknown {
    if (key === "size") return this.draft.size;
    const method = this.#methods.get(key);
    if (method !== undefined) return (...args: never[]) => method(this.draft, ...args);
    return key === "__proto__" ? undefined : Reflect.get(base, key);
  }
}

/** The methods that maps and sets share. `valueAt` returns the value for a key, which in a set is the key itself. */
function collectionMethods(valueAt: (draft: Draft, key: unknown) => unknown) {
  return {
    has: (draft: Draft, key: unknown) => draft.has(key),
    delete: (draft: Draft, key: unknown) => draft.delete(key),
    keys: (draft: Draft) => draft.keys(),
    clear(draft: Draft): void {
      for (const key of draft.keys()) draft.delete(key);
    },
    *values(this: void, draft: Draft): Generator {
      for (const key of draft.keys()) yield valueAt(draft, key);
    },
    *entries(this: void, draft: Draft): Generator {
      for (const key of draft.keys()) yield [key, valueAt(draft, key)];
    },
    forEach(draft: Draft, visit: (...args: unknown[]) => void, self: unknown): void {
      for (const key of draft.keys()) visit.call(self, valueAt(draft, key), key, draft.view);
    },
  };
}

function put(draft: Draft, key: unknown, value?: unknown): unknown {
  draft.set(key, value);
  return draft.view;
}

const ofMap = collectionMethods((draft, key) => draft.get(key));
const MAP_METHODS: Methods = new Map<PropertyKey, Method>([
  ...Object.entries(ofMap),
  [Symbol.iterator, ofMap.entries],
  ["get", (draft, key: unknown) => draft.get(key)],
  ["set", put],
]);

const ofSet = collectionMethods((_draft, key) => key);
const SET_METHODS: Methods = new Map<PropertyKey, Method>([
  ...Object.entries(ofSet),
  [Symbol.iterator, ofSet.values],
  ["add", put],
]);
