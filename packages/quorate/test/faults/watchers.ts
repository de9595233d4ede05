/** Actors that watch keys, and record the events. Watches must survive every fault, so an error fails the seed. */
import type { SeededRandom } from "@quorate/raft/sim";
import type { Store } from "quorate";
import { CLIENTS, type ClientName, pick } from "./plan.js";
import { eventOf, type Session } from "./records.js";
import { END, type Workload } from "./workload.js";

interface Watcher {
  readonly name: string;
  readonly isSingleKey?: boolean;
  readonly includeLockKeys?: boolean;
  /** Starts with a listing instead of after a revision. */
  readonly lists?: boolean;
  readonly isSlow?: boolean;
  /** Leaves the loop every few changes, and resumes at `resumeAfter`. */
  readonly resumes?: boolean;
}

const WATCHERS: readonly Watcher[] = [
  { name: "prefix", lists: true },
  { name: "single key", isSingleKey: true, lists: true },
  { name: "after, with lock keys", includeLockKeys: true },
  { name: "slow", isSlow: true },
  { name: "resuming", resumes: true, lists: true },
];

/** `start` is a revision before the seed's first write. */
export function startWatchers(workload: Workload, stores: Readonly<Record<ClientName, Store>>, start: number): void {
  for (const watcher of WATCHERS)
    workload.spawn(`watch "${watcher.name}"`, (random) => watch(workload, stores[pick(random, CLIENTS)], watcher, start, random));
}

async function watch(workload: Workload, store: Store, watcher: Watcher, start: number, random: SeededRandom): Promise<void> {
  const { name, isSingleKey = false, includeLockKeys = false, lists = false, isSlow = false, resumes = false } = watcher;
  const { hotKey, watched, data } = workload;
  const covers = (key: string): boolean => (isSingleKey ? key === hotKey : key.startsWith(includeLockKeys ? watched : data));
  const sessions: Session[] = [];
  workload.records.watches.push({ name, covers, sessions });
  await workload.think(random.below(3000));
  let after = lists ? undefined : start;
  for (;;) {
    const session: Session = { after, acknowledged: workload.acknowledged, events: [] };
    sessions.push(session);
    const limit = resumes ? random.between(1, 12) : Number.POSITIVE_INFINITY;
    let hasLeft = false;
    for await (const change of store.watch(isSingleKey ? hotKey : watched, { after, includeLockKeys })) {
      session.events.push(eventOf(change));
      if (change.value === END) return;
      after = change.resumeAfter;
      if (isSlow) await workload.think(random.chance(30) ? 3000 : random.below(30));
      hasLeft = session.events.length >= limit && !workload.isRecovering;
      if (hasLeft) break;
    }
    if (workload.isAbandoned) return;
    if (!hasLeft) throw new Error("the loop ended although the store is open");
    await workload.think(random.below(300));
  }
}
