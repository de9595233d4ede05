/** Clients that watch keys while servers fail and return, and record the events that they receive. */

import { pause } from "@quorate/test-support";
import { connect, type Keys, type Store } from "quorate";

/** The prefix that the watchers watch. */
export const WATCHED = "w/";
export const KEYS = Array.from({ length: 10 }, (_, index) => `${WATCHED}${index}`);
/** The last value of each key. */
const END = "end";

export interface Watcher {
  readonly keys: Keys;
  /** In the order in which they came. */
  readonly seen: readonly string[];
  /** Resolves when it has seen the end. */
  readonly ended: Promise<void>;
}

/** Half watch everything, and half one key; one of ten reads slowly. Those of one store share its connection. */
export function startWatchers(stores: readonly Store[], number: number, after: number): readonly Watcher[] {
  return Array.from({ length: number }, (_, index) => {
    const store = stores[index % stores.length] as Store;
    const keys = index % 2 === 0 ? WATCHED : (KEYS[(index >> 1) % KEYS.length] ?? WATCHED);
    return watch(store, keys, after, index % 10 === 0 ? 2 : 0);
  });
}

function watch(store: Store, keys: Keys, after: number, slownessMs: number): Watcher {
  const seen: string[] = [];
  const last = keys === WATCHED ? KEYS.at(-1) : keys;
  const follow = async (): Promise<void> => {
    for await (const change of store.watch(keys, { after })) {
      seen.push(`${change.revision} ${change.type} ${change.key} ${change.value ?? ""}`);
      if (change.key === last && change.value === END) return;
      if (slownessMs > 0) await pause(slownessMs);
    }
  };
  return { keys, seen, ended: follow() };
}

/** To be called when nobody writes any more. */
export async function writeEnd(store: Store): Promise<void> {
  for (const key of KEYS) await store.put(key, END);
}

/** The whole history as one server has it. */
export async function historyOf(endpoint: string, after: number): Promise<readonly string[]> {
  await using store = connect({ endpoints: endpoint });
  const { seen, ended } = watch(store, WATCHED, after, 0);
  await ended;
  return seen;
}

/** What is wrong with what a watcher has seen; null: nothing. */
export function complaintOf({ keys, seen }: Watcher, history: readonly string[]): string | null {
  const expected = keys === WATCHED ? history : history.filter((change) => change.split(" ")[2] === keys);
  const at = expected.findIndex((change, index) => change !== seen[index]);
  if (at === -1 && seen.length === expected.length) return null;
  const index = at === -1 ? expected.length : at;
  return `watching ${JSON.stringify(keys)}: change ${index} of ${expected.length} is "${seen[index]}" and not "${expected[index]}"`;
}
