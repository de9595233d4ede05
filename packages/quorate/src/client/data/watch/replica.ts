/** Follows a range for a local copy: a snapshot, then its changes, and a new snapshot whenever the watch cannot continue. */
import type { KeyValue } from "../../../protocol/index.js";
import type { WatchEvent } from "../../../protocol/watch-client.js";
import { hasCode, isRefusal, messageOf } from "../../basics/errors.js";
import type { Calls } from "../../calls/calls.js";
import { type Page, type PageOptions, readPages } from "../entries.js";
import { type KeyRange, keyText } from "../keys.js";
import type { Watches } from "./watches.js";

const RETRY_MS = 1000;

/** All pages of a range, joined into one. */
type Snapshot = Page;

export interface Replica {
  /** Replaces the whole copy. The revision is lower than before if the cluster was restored. */
  reset(snapshot: Snapshot): void | Promise<void>;
  /** Applies the events of one or more whole revisions. */
  apply(events: readonly WatchEvent[]): void | Promise<void>;
}

export async function readSnapshot(calls: Calls, range: KeyRange, options: PageOptions): Promise<Snapshot> {
  for (;;) {
    try {
      const keyValues: KeyValue[] = [];
      let position = { revision: 0, clusterId: 0n };
      for await (const { keyValues: page, ...at } of readPages(calls, range, options)) {
        keyValues.push(...page);
        position = at;
      }
      return { keyValues, ...position };
    } catch (error) {
      if (!hasCode(error, "compacted")) throw error;
    }
  }
}

/**
 * Runs until the signal is aborted or the store is closed, and never rejects. `start` is the position of the snapshot that the
 * replica already has, if any.
 */
export async function replicate(
  { calls, watches }: { readonly calls: Calls; readonly watches: Watches },
  range: KeyRange,
  replica: Replica,
  signal: AbortSignal,
  start?: Omit<Snapshot, "keyValues">,
): Promise<void> {
  const load = async (): Promise<Omit<Snapshot, "keyValues">> => {
    const snapshot = await readSnapshot(calls, range, { signal });
    calls.check(signal);
    await replica.reset(snapshot);
    return { revision: snapshot.revision, clusterId: snapshot.clusterId };
  };
  for (let position = start; !signal.aborted && !watches.closing.aborted; position = undefined) {
    try {
      for await (const events of watches.follow(range, position ?? (await load()), signal)) await replica.apply(events);
    } catch (error) {
      if (hasCode(error, "compacted")) continue;
      if (isRefusal(error))
        calls.log.warnOnce(`cannot follow the keys at "${keyText(range.key)}", retrying every second: ${messageOf(error)}`);
      await calls.pause(RETRY_MS, signal, watches.isBackground);
    }
  }
}
