/**
 * Delivers the store's events to watchers in complete revisions, exactly once and in order. Memory is bounded because nothing is
 * buffered for a slow watcher: its events are read from the history again, or it is canceled if they were compacted.
 *
 * Two scans read the history (scan.ts). The front scan follows the latest revision, for all watchers that are caught up. The
 * other scan serves lagging watchers: it starts at the oldest revision that one of them needs, reads up to the latest, and starts
 * over. One pass thus serves many watchers that reconnect at the same time, and no watcher waits longer than two passes.
 */
import type { History, HistoryObserver } from "./history.js";
import { SCAN_LIMITS, Scan, type ScanLimits } from "./scan.js";
import { type Interest, PlacedWatcher, type Watcher, type WatchListener } from "./watcher.js";

/** The revision of an empty store. */
const FIRST_REVISION = 1;

export class WatchHub implements HistoryObserver {
  private readonly front: Scan;
  private readonly behind: Scan;
  private readonly wake: () => void;
  private history: History | null = null;

  /** `wake` is called whenever there is work. Then call `step` soon, and again until it returns false. */
  constructor(wake: () => void, limits: Partial<ScanLimits> = {}) {
    this.wake = wake;
    this.front = new Scan({ ...SCAN_LIMITS, ...limits });
    this.behind = new Scan({ ...SCAN_LIMITS, ...limits });
  }

  get currentRevision(): number {
    return this.history?.currentRevision ?? FIRST_REVISION;
  }

  changed(history: History): void {
    this.history = history;
    if (!this.front.isEmpty || !this.behind.isEmpty) this.wake();
  }

  /** Delivers nothing to the listener before the next `step`. `startRevision`: 0 means after the current one. */
  add(interest: Interest, startRevision: number, listener: WatchListener): Watcher {
    const next = startRevision === 0 ? this.currentRevision + 1 : startRevision;
    const watcher = new PlacedWatcher(interest, startRevision, next, listener);
    this.enter(watcher);
    return watcher;
  }

  remove(watcher: Watcher): void {
    placed(watcher).end();
  }

  /** Resumes delivery to a watcher whose listener had rejected events. */
  resume(watcher: Watcher): void {
    if (placed(watcher).owner === null && !placed(watcher).over) this.enter(placed(watcher));
  }

  /** Whether the watcher has received everything up to the current revision, and has reached the revision that it asked for. */
  isCurrent(watcher: Watcher): boolean {
    const { currentRevision } = this;
    return watcher.startRevision <= currentRevision && this.front.hasGiven(placed(watcher), currentRevision);
  }

  /** Does a few milliseconds of work. Returns false when all watchers are caught up. */
  step(): boolean {
    const { history } = this;
    if (history === null) return false;
    const more = this.front.step(history);
    if (this.behind.isEmpty) return more;
    if (!this.behind.step(history)) for (const watcher of this.behind.release()) this.enter(watcher);
    return more || !this.behind.isEmpty;
  }

  private enter(watcher: PlacedWatcher): void {
    if (this.history !== null) this.front.skip(this.history);
    if (watcher.next >= this.front.joinableFrom) this.front.admit(watcher);
    else this.behind.admit(watcher);
    this.wake();
  }
}

function placed(watcher: Watcher): PlacedWatcher {
  if (!(watcher instanceof PlacedWatcher)) throw new TypeError("this watcher is not of a hub");
  return watcher;
}
