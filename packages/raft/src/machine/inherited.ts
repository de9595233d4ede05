/**
 * What a command finds when it reads a property that an object or array of the state only inherits. Callers often choose keys, and
 * `state[group][key] = value` must not modify a built-in such as `Object`: that change would be missing from snapshots, and could
 * break every member.
 */
import { InvalidValue, isObject } from "./values.js";

const readOnlyMethods = new WeakMap<object, object>();

function refuse(method: { readonly name: string }): never {
  throw new InvalidValue(`it modified the built-in method ${method.name}: use a Map for keys that callers choose`);
}

const READ_ONLY: ProxyHandler<() => unknown> = {
  get: (method, key) => inherited(method, key),
  set: refuse,
  deleteProperty: refuse,
  defineProperty: refuse,
};

export function inherited(prototype: object | null, key: PropertyKey): unknown {
  if (prototype === null || key === "__proto__" || key === "constructor") return undefined;
  const value: unknown = Reflect.get(prototype, key);
  if (typeof value !== "function" || typeof key === "symbol") return value;
  if (!readOnlyMethods.has(value)) readOnlyMethods.set(value, new Proxy(value as () => unknown, READ_ONLY));
  return readOnlyMethods.get(value);
}

/**
 * Answers reads of `constructor`. Libraries compare it with `Object`, so they need the real one. A function that looks up a key
 * chosen by its caller must not get the real one, because it may write to it. A trial with a read-only stand-in tells them apart.
 */
export class ConstructorReads {
  readonly #mode: "trial" | "real" | "hidden";
  #wasRead = false;
  #wasWritten = false;

  constructor(mode: "trial" | "real" | "hidden") {
    this.#mode = mode;
  }

  read(prototype: object | null): unknown {
    if (prototype === null || this.#mode === "hidden") return undefined;
    this.#wasRead = true;
    return this.#mode === "real" ? prototype.constructor : this.#standIn(prototype.constructor);
  }

  /** Records that the function uses `constructor` as a key of its own. */
  write(): void {
    this.#wasWritten = true;
  }

  /** Returns another instance if the function has to be called again with it. */
  next(): ConstructorReads {
    return this.#mode === "trial" && this.#wasRead ? new ConstructorReads(this.#wasWritten ? "hidden" : "real") : this;
  }

  #standIn(value: unknown): unknown {
    if (typeof value !== "function" && !isObject(value)) return value;
    const write = (): never => {
      this.write();
      throw new InvalidValue("it modified a built-in object: use a Map for keys that callers choose");
    };
    // The real object cannot be the target, because a proxy must report `Object.prototype` unchanged.
    return new Proxy(typeof value === "function" ? Object.bind(null) : {}, {
      get: (_, key) => (typeof key === "symbol" ? Reflect.get(value, key) : this.#standIn(Reflect.get(value, key))),
      has: (_, key) => key in value,
      apply: (_, self, args) => Reflect.apply(value as () => unknown, self, args),
      construct: (_, args) => Reflect.construct(value as new () => object, args),
      set: write,
      deleteProperty: write,
      defineProperty: write,
      setPrototypeOf: write,
      preventExtensions: write,
    });
  }
}
