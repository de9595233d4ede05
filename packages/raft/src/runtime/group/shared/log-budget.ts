/**
 * One budget for the logs of all groups of a host. The usual limits apply to each group, so a thousand small groups could hold a
 * thousand times the log of one.
 *
 * Each group reports its *excess*: the log that it holds beyond what its snapshot justifies (log-share.ts). While the sum exceeds
 * `snapshotLogBytes + maxTrailingBytes`, the largest holders reduce their logs. A group below an equal share is never asked, so one
 * that cannot reduce its log, because a follower needs it, does not make the others take a snapshot after every entry.
 *
 * The budget never delays a write, so a host that writes faster than it can take snapshots exceeds it for that time. The trailing
 * entries of on-disk state machines exceed it too, and so do those of groups that have moved away, until they are deleted. A
 * restart loads at most twice what the host keeps in memory, plus one segment.
 *
 * With a thousand groups and commands of several kilobytes, these snapshots lower peak throughput. Raising a retention option
 * therefore turns the budget off, so that every group keeps its own limits.
 */

import type { Micros } from "../../../core/types.js";
import { asksForLongLog, type NodeOptions } from "../../api/options.js";
import type { Clock, Ports } from "../../ports.js";
import { type Timer, Timers } from "../../timers.js";

const REVIEW_MICROS: Micros = 50_000;
/** Each reduction holds descriptors, and its syncs compete with those of the log. */
const MAX_REDUCING = 16;
/**
 * Caps the budget of a small host. A log takes twice its size in memory, a restart loads two budgets, and objects may take a third of the
 * memory (host/objects/object-memory.ts).
 */
const MAX_MEMORY_SHARE = 1 / 16;

export interface LogHolder {
  /** In bytes. */
  excess(): number;
  /** Starts to reduce the excess. Returns false, and does not call `done`, if that is not possible now. */
  reduce(done: () => void): boolean;
}

/**
 * The log on disk extends back to a group's older snapshot, and a restart loads all of it. The part that has left memory therefore
 * has a budget of the same size. Busy groups release it with their next snapshot, so mainly those that fall silent are asked to.
 */
export interface LogBudgets {
  readonly inMemory: LogBudget;
  readonly onlyOnDisk: LogBudget;
  /** The groups that retain more segments than `maxSharedLogOnDisk` allows. It tolerates no excess, and only schedules them. */
  readonly segments: LogBudget;
  /** The total size of the groups' newest snapshots. For an on-disk state, the entries that it would rewrite count instead. */
  snapshotBytes: number;
}

export function createLogBudgets({ clock, heap }: Pick<Ports, "clock" | "heap">, options: NodeOptions): LogBudgets | null {
  if (asksForLongLog(options)) return null;
  const memoryLimit = heap?.memoryLimit ?? Number.POSITIVE_INFINITY;
  const limit = Math.min(options.snapshotLogBytes + options.maxTrailingBytes, MAX_MEMORY_SHARE * memoryLimit);
  return {
    inMemory: new LogBudget(clock, limit),
    onlyOnDisk: new LogBudget(clock, limit),
    segments: new LogBudget(clock, 0),
    snapshotBytes: 0,
  };
}

class LogBudget {
  readonly #limit: number;
  /** The excess that each holder last reported. */
  readonly #holders = new Map<LogHolder, number>();
  #total = 0;
  readonly #reducing = new Set<LogHolder>();
  readonly #timer: Timer;

  constructor(clock: Clock, limit: number) {
    this.#timer = new Timers(clock).create();
    this.#limit = limit;
  }

  get holderCount(): number {
    return this.#holders.size;
  }

  /** Must be called whenever a holder's excess may have changed. */
  update(holder: LogHolder): void {
    const excess = holder.excess();
    this.#total += excess - (this.#holders.get(holder) ?? 0);
    this.#holders.set(holder, excess);
    this.#schedule();
  }

  remove(holder: LogHolder): void {
    this.#total -= this.#holders.get(holder) ?? 0;
    this.#holders.delete(holder);
    this.#reducing.delete(holder);
    if (this.#total <= this.#limit) this.#timer.cancel();
  }

  #schedule(): void {
    if (this.#total > this.#limit) this.#timer.startIfIdle(REVIEW_MICROS, () => this.#review());
  }

  #review(): void {
    this.#schedule();
    let surplus = this.#total - this.#limit;
    for (const holder of this.#reducing) surplus -= this.#holders.get(holder) ?? 0;
    if (surplus <= 0 || this.#reducing.size >= MAX_REDUCING) return;
    const share = this.#limit / this.#holders.size;
    const large = [...this.#holders].filter(([holder, excess]) => excess > share && !this.#reducing.has(holder));
    for (const [holder, excess] of large.sort(([, a], [, b]) => b - a)) {
      if (surplus <= 0 || this.#reducing.size >= MAX_REDUCING) return;
      this.#reducing.add(holder);
      if (holder.reduce(() => this.#reducing.delete(holder))) surplus -= excess;
      else this.#reducing.delete(holder);
    }
  }
}
