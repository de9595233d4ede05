/**
 * Lets a member that is ahead serve the reads whose results its migrations cannot change. That is provable if the migrations only
 * assign new top-level keys, and the read touches none of them.
 */
import { saveBuiltIns } from "../drafts/built-ins.js";
import { localized } from "../values/realms.js";
import { isObject, isPromise, kindOf } from "../values/values.js";
import type { Migration } from "./options.js";

const TRAPS = Object.getOwnPropertyNames(Reflect);

/** All groups of a host share a definition, and need only one probe. */
const probed = new WeakMap<Migration, readonly string[] | null>();

/** The keys that the migrations add to `root`, or null if they may do anything else. */
export function keysAddedTo(root: object, migrations: readonly Migration[]): ReadonlySet<PropertyKey> | null {
  if (kindOf(root) !== "object") return null;
  const added = new Set<PropertyKey>();
  for (const migration of migrations) {
    const keys = probed.getOrInsertComputed(migration, probe);
    if (keys === null || keys.some((key) => key in root)) return null;
    for (const key of keys) added.add(key);
  }
  return added;
}

/**
 * Calls a migration on a state that can only be assigned to. Everything else throws, and is recorded in case the migration catches the
 * error. A migration that has learned nothing about the state assigns the same keys to every state.
 */
function probe(migration: Migration): readonly string[] | null {
  let doesMore = false;
  const refuse = (): never => {
    doesMore = true;
    throw new Error("this call only finds out whether the migration does more than add keys");
  };
  const refusing: ProxyHandler<object> = Object.fromEntries(TRAPS.map((trap) => [trap, refuse]));
  const assigned = new Map<string, unknown>();
  const set = (_target: object, key: string | symbol, value: unknown): boolean =>
    typeof key === "string" ? assigned.set(key, value).has(key) : refuse();
  const state = new Proxy({}, { ...refusing, set });
  const restoreBuiltIns = saveBuiltIns();
  try {
    const result = migration.call(new Proxy({}, refusing), state);
    // `(state) => (state.list = [])` returns a member of the state.
    if (isObject(result) && result !== state && ![...assigned.values()].includes(result))
      doesMore ||= isPromise(result) || kindOf(localized(result)) !== null;
  } catch {
    doesMore = true;
  }
  return restoreBuiltIns() || doesMore ? null : [...assigned.keys()];
}

/** A view of the state that calls `refuse` on any access to one of `keys`. Enumerating the state touches them all. */
export function without<State extends object>(state: State, keys: ReadonlySet<PropertyKey>, refuse: () => never): State {
  if (keys.size === 0) return state;
  return new Proxy(state, {
    get: (target, key) => (keys.has(key) ? refuse() : Reflect.get(target, key)),
    has: (target, key) => (keys.has(key) ? refuse() : Reflect.has(target, key)),
    getOwnPropertyDescriptor: (target, key) => (keys.has(key) ? refuse() : Reflect.getOwnPropertyDescriptor(target, key)),
    ownKeys: refuse,
  });
}
