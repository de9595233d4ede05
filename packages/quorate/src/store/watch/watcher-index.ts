/** Finds the watchers of a key without visiting all others. */
import { EventWriter } from "./event-writer.js";
import { IntervalTree } from "./interval-tree.js";
import type { Interest, PlacedWatcher } from "./watcher.js";

/** Watchers with the same interest. */
export class WatcherGroup {
  readonly interest: Interest;
  readonly members = new Set<PlacedWatcher>();
  /** The events collected for them since the last batch. */
  events: EventWriter | null = null;

  constructor(interest: Interest) {
    this.interest = interest;
  }

  collect(): EventWriter {
    this.events ??= new EventWriter();
    return this.events;
  }
}

export class WatcherIndex {
  private readonly keys = new Map<string, WatcherGroup[]>();
  private readonly ranges = new IntervalTree<WatcherGroup[]>();
  private readonly members = new Set<PlacedWatcher>();

  get size(): number {
    return this.members.size;
  }

  add(watcher: PlacedWatcher): void {
    const { interest } = watcher;
    let groups = this.groupsOf(interest);
    if (groups === undefined) {
      groups = [];
      if (interest.high === null) this.keys.set(interest.low, groups);
      else this.ranges.add(interest.low, interest.high, groups);
    }
    let group = groups.find((each) => isSameView(each.interest, interest));
    if (group === undefined) {
      group = new WatcherGroup(interest);
      groups.push(group);
    }
    group.members.add(watcher);
    this.members.add(watcher);
  }

  delete(watcher: PlacedWatcher): void {
    if (!this.members.delete(watcher)) return;
    const { interest } = watcher;
    const groups = this.groupsOf(interest);
    const index = groups?.findIndex((each) => isSameView(each.interest, interest)) ?? -1;
    const group = groups?.[index];
    if (groups === undefined || group === undefined) return;
    group.members.delete(watcher);
    if (group.members.size > 0) return;
    groups.splice(index, 1);
    if (groups.length > 0) return;
    if (interest.high === null) this.keys.delete(interest.low);
    else this.ranges.delete(interest.low, interest.high);
  }

  /** Calls `visit` for each group that watches the key, whatever events it wants. */
  each(key: string, visit: (group: WatcherGroup) => void): void {
    for (const group of this.keys.get(key) ?? []) visit(group);
    this.ranges.each(key, (groups) => {
      for (const group of groups) visit(group);
    });
  }

  /** Removes watchers, as many as the caller takes. */
  *take(): Generator<PlacedWatcher, void, void> {
    for (const watcher of this.members) {
      this.delete(watcher);
      yield watcher;
    }
  }

  private groupsOf({ low, high }: Interest): WatcherGroup[] | undefined {
    return high === null ? this.keys.get(low) : this.ranges.get(low, high);
  }
}

function isSameView(a: Interest, b: Interest): boolean {
  return a.puts === b.puts && a.deletes === b.deletes && a.previous === b.previous;
}
