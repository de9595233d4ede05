/**
 * Read-only stand-ins for the methods that a container of the state inherits. Callers often choose keys, and
 * `state[group][key] = value` must not modify a built-in such as `Object`: that change would be missing from snapshots, and could
 * break every member. Functions get them where libraries cannot tell.
 */
import { InvalidValue } from "../values/values.js";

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
  if (!readOnlyMethods.has(value)) readOnlyMethods.set(value, readOnly(value));
  return readOnlyMethods.get(value);
}

export function readOnly<Method extends object>(method: Method): Method {
  return new Proxy(method as () => unknown, READ_ONLY) as Method;
}
