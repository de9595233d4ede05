/** The timers and events as a leader's commands see them: the applied ones, and the effects of the unapplied entries. */

import { NONE } from "../values/change.js";
import type { Applied } from "./applied.js";
import type { Backlog, Item } from "./backlog.js";
import type { CommandScope } from "./definition.js";
import type { BacklogName, Step } from "./entries.js";

const MAX_BACKLOG_BYTES = 256 * 1024 * 1024;
/** How many more items than it has ended a call may add before the limit is checked. */
const MAX_TRANSIENT_ITEMS = 100_000;
const BACKLOGS: readonly BacklogName[] = ["timers", "events"];

/** A command would exceed the limit on timers or events. */
export class BacklogFull extends Error {}

/** One backlog as it will be once the unapplied entries are applied. */
class Staged {
  nextId: number;
  count: number;
  bytes: number;
  /** The unapplied items, whose IDs are consecutive. */
  readonly added: Item[] = [];
  readonly ended = new Set<number>();
  /** The same IDs, in the order in which their removal is applied. */
  readonly endedInOrder: number[] = [];

  constructor({ nextId, items, bytes }: Backlog) {
    this.nextId = nextId;
    this.count = items.size;
    this.bytes = bytes;
  }

  expire({ nextId, items }: Backlog): void {
    dropWhile(this.added, ({ id }) => id < nextId);
    for (const id of dropWhile(this.endedInOrder, (each) => each < nextId && !items.has(each))) this.ended.delete(id);
  }
}

/** Removes and returns leading items. */
function dropWhile<Each>(list: Each[], isDropped: (each: Each) => boolean): readonly Each[] {
  let count = 0;
  while (count < list.length && isDropped(list[count] as Each)) count += 1;
  return count === 0 ? NONE : list.splice(0, count);
}

export class StagedBacklog {
  readonly applied: Applied;
  readonly #staged: Readonly<Record<BacklogName, Staged>>;
  /** The unapplied timers that are due before all later ones. */
  readonly #earliest: Item[] = [];

  constructor(applied: Applied) {
    this.applied = applied;
    this.#staged = { timers: new Staged(applied.timers), events: new Staged(applied.events) };
  }

  /** The earliest deadline of a timer that is not applied yet. */
  get firstDeadline(): number {
    return this.#earliest[0]?.at ?? Number.POSITIVE_INFINITY;
  }

  get(backlog: BacklogName, id: number): Item | undefined {
    const { items, nextId } = this.applied[backlog];
    const { added, ended } = this.#staged[backlog];
    if (!Number.isInteger(id) || ended.has(id)) return undefined;
    return id < nextId ? items.get(id) : added[id - nextId];
  }

  nextId(backlog: BacklogName): number {
    return this.#staged[backlog].nextId;
  }

  count(backlog: BacklogName): number {
    return this.#staged[backlog].count;
  }

  bytes(backlog: BacklogName): number {
    return this.#staged[backlog].bytes;
  }

  /** Records the steps of a command in the entry that has this stamp. */
  record(steps: readonly Step[], stamp: number): void {
    for (const step of steps) {
      if (step.kind !== "add" && step.kind !== "remove") continue;
      const staged = this.#staged[step.backlog];
      if (step.kind === "add") {
        const item = { id: staged.nextId++, at: step.at, stamp, message: step.message };
        staged.added.push(item);
        staged.count += 1;
        staged.bytes += item.message.length;
        if (step.backlog === "events") continue;
        while ((this.#earliest.at(-1)?.at ?? -1) >= item.at) this.#earliest.pop();
        this.#earliest.push(item);
        continue;
      }
      // An event may be acknowledged twice.
      const item = this.get(step.backlog, step.id);
      if (item === undefined) continue;
      staged.ended.add(item.id);
      staged.endedInOrder.push(item.id);
      staged.count -= 1;
      staged.bytes -= item.message.length;
    }
  }

  /** Forgets the steps that have been applied. */
  expire(): void {
    const { timers, events } = this.applied;
    this.#staged.timers.expire(timers);
    this.#staged.events.expire(events);
    dropWhile(this.#earliest, ({ id }) => id < timers.nextId);
  }

  *pending(backlog: BacklogName): Generator<Item, void> {
    const { added, ended } = this.#staged[backlog];
    for (const items of [this.applied[backlog].items.values(), added])
      for (const item of items) if (!ended.has(item.id)) yield item;
  }

  /** Collects the steps of one command, after those in `before`. With `refusesEarly`, the first item beyond a limit is refused. */
  scope(before: readonly Step[], refusesEarly = false): Scope {
    return new Scope(this, before, refusesEarly);
  }
}

/** What one call has done to a backlog. */
interface Own {
  /** The size of each item that it has added. */
  readonly added: number[];
  readonly ended: Set<number>;
  /** The net change. */
  bytes: number;
}

/** What one call of a command, a migration or a repair has done through `this`. */
export class Scope implements CommandScope {
  readonly steps: Step[] = [];
  hasReadVersion = false;
  readonly #staged: StagedBacklog;
  readonly #refusesEarly: boolean;
  /** Created on first use, because most commands have neither timers nor events. */
  #own: Partial<Record<BacklogName, Own>> | null = null;

  constructor(staged: StagedBacklog, before: readonly Step[], refusesEarly: boolean) {
    this.#refusesEarly = refusesEarly;
    this.#staged = staged;
    for (const step of before) if (step.kind === "remove") this.remove(step.backlog, step.id);
  }

  #ownOf(backlog: BacklogName): Own {
    this.#own ??= {};
    this.#own[backlog] ??= { added: [], ended: new Set(), bytes: 0 };
    return this.#own[backlog];
  }

  get objectName(): string | undefined {
    return this.#staged.applied.objectName;
  }

  version(): number {
    this.hasReadVersion = true;
    return this.#staged.applied.header.version;
  }

  add(backlog: BacklogName, delayMs: number, message: Uint8Array): number {
    const own = this.#ownOf(backlog);
    const [count, bytes] = [own.added.length - own.ended.size + 1, own.bytes + message.length];
    // The call may still end other items, so normally only an endless loop is stopped here.
    const mayFit = !this.#refusesEarly && count <= MAX_TRANSIENT_ITEMS && bytes <= MAX_BACKLOG_BYTES;
    const excess = mayFit ? null : this.#excess(backlog, count, bytes);
    if (excess !== null) throw excess;
    own.bytes = bytes;
    this.steps.push({ kind: "add", backlog, at: Math.max(0, Math.ceil(Date.now() + delayMs)), message });
    return this.#staged.nextId(backlog) + own.added.push(message.length) - 1;
  }

  /** The error if the call leaves too many items behind. The order in which it has added and ended them does not matter. */
  get excess(): BacklogFull | null {
    if (this.#own === null) return null;
    for (const backlog of BACKLOGS) {
      const own = this.#own[backlog];
      const excess = own === undefined ? null : this.#excess(backlog, own.added.length - own.ended.size, own.bytes);
      if (excess !== null) return excess;
    }
    return null;
  }

  /** A call may always replace the items that it ends. Otherwise, recurring timers that reach a limit could never fire again. */
  #excess(backlog: BacklogName, moreItems: number, moreBytes: number): BacklogFull | null {
    const staged = this.#staged;
    const limit = staged.applied.definition.versioning.limits[backlog];
    if (moreItems > 0 && staged.count(backlog) + moreItems > limit)
      return new BacklogFull(`more than ${limit} ${backlog} would be pending (limits.${backlog}): try again later`);
    if (moreBytes > 0 && staged.bytes(backlog) + moreBytes > MAX_BACKLOG_BYTES)
      return new BacklogFull(`the pending ${backlog} would take more than 256 MiB: try again later`);
    return null;
  }

  remove(backlog: BacklogName, id: number): boolean {
    const own = this.#ownOf(backlog);
    const bytes = Number.isInteger(id)
      ? (this.#staged.get(backlog, id)?.message.length ?? own.added[id - this.#staged.nextId(backlog)])
      : undefined;
    if (bytes === undefined || own.ended.has(id)) return false;
    own.ended.add(id);
    own.bytes -= bytes;
    this.steps.push({ kind: "remove", backlog, id });
    return true;
  }

  *pending(backlog: BacklogName): Generator<Item, void> {
    const { ended } = this.#ownOf(backlog);
    for (const item of this.#staged.pending(backlog)) if (!ended.has(item.id)) yield item;
  }
}
