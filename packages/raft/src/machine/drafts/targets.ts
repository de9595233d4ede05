/** What all proxies of the state have in common. */
import { copyTree, isObject, keysOf } from "../values/values.js";

/** The key under which a view reveals its draft. */
export const DRAFT = Symbol("draft");
export const INSPECT = Symbol.for("nodejs.util.inspect.custom");

const TARGETS = new Map(
  [{}, Object.create(null) as object, [], new Map(), new Set()].map((target) => [
    Reflect.getPrototypeOf(target),
    Object.defineProperty(target, INSPECT, { value: contents, configurable: true }),
  ]),
);

/**
 * The real container cannot be the target, because a proxy must report the contents of a frozen target unchanged. `console.log`
 * bypasses the handler, so each target tells it what to show.
 */
export function targetFor(prototype: object | null): object {
  return TARGETS.get(prototype) as object;
}

export function contents(this: unknown): unknown {
  return copyTree(this, "state");
}

export function draftBehind(value: unknown): object | undefined {
  const draft = isObject(value) ? (value as { [DRAFT]?: { readonly view: object } })[DRAFT] : undefined;
  // An object may have a view as its prototype.
  return draft?.view === value ? draft : undefined;
}

/** Like `keysOf`. Asking a draft is several times faster than asking its proxy. */
export function keysOfView(value: object): readonly PropertyKey[] {
  return (draftBehind(value) as { properties(): readonly string[] } | undefined)?.properties() ?? keysOf(value);
}
