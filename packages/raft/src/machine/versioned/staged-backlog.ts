/** The timers and events as a leader's commands see them: the applied ones, and the effects of the unapplied entries. */

import type { Applied } from "./applied.js";
import type { Item } from "./backlog.js";
import type { CommandScope } from "./definition.js";
import type { BacklogName, Step } from "./entries.js";

const MAX_BACKLOG_BYTES = 256 * 1024 * 1024;

/** A command would exceed the limit on timers or events. */
export class BacklogFull extends Error {}

/** What has been added to a backlog and removed from it. */
class Edits {
  readonly added: Item[] = [];
  readonly ended = new Set<number>();
  /** The net change. */
  bytes = 0;
}

export class StagedBacklog {
  /** The earliest deadline of a timer that is not applied yet. */
  firstDeadline = Number.POSITIVE_INFINITY;
  readonly applied: Applied;
  readonly #edits = { timers: new Edits(), events: new Edits() };

  constructor(applied: Applied) {
    this.applied = applied;
  }

  get(backlog: BacklogName, id: number): Item | undefined {
    const { items, nextId } = this.applied[backlog];
    const { added, ended } = this.#edits[backlog];
    if (!Number.isInteger(id) || ended.has(id)) return undefined;
    return id < nextId ? items.get(id) : added[id - nextId];
  }

  nextId(backlog: BacklogName): number {
    return this.applied[backlog].nextId + this.#edits[backlog].added.length;
  }

  count(backlog: BacklogName): number {
    const { added, ended } = this.#edits[backlog];
    return this.applied[backlog].items.size + added.length - ended.size;
  }

  bytes(backlog: BacklogName): number {
    return this.applied[backlog].bytes + this.#edits[backlog].bytes;
  }

  /** Records the steps of the entry that has this stamp. */
  record(steps: readonly Step[], stamp: number): void {
    for (const step of steps) {
      if (step.kind !== "add" && step.kind !== "remove") continue;
      const edits = this.#edits[step.backlog];
      if (step.kind === "add") {
        edits.added.push({ id: this.nextId(step.backlog), at: step.at, stamp, message: step.message });
        edits.bytes += step.message.length;
        if (step.backlog === "timers") this.firstDeadline = Math.min(this.firstDeadline, step.at);
        continue;
      }
      // An event may be acknowledged twice.
      const item = this.get(step.backlog, step.id);
      if (item === undefined) continue;
      edits.ended.add(item.id);
      edits.bytes -= item.message.length;
    }
  }

  *pending(backlog: BacklogName): Generator<Item, void> {
    const { added, ended } = this.#edits[backlog];
    for (const items of [this.applied[backlog].items.values(), added])
      for (const item of items) if (!ended.has(item.id)) yield item;
  }

  /** Collects the steps of one command, after those in `before`. */
  scope(before: readonly Step[]): Scope {
    return new Scope(this, before);
  }
}

/** What one call has done to a backlog. */
interface Own {
  added: number;
  readonly ended: Set<number>;
  /** The net change. */
  bytes: number;
}

/** What one call of a command, a migration or a repair has done through `this`. */
export class Scope implements CommandScope {
  readonly steps: Step[] = [];
  hasReadVersion = false;
  readonly #staged: StagedBacklog;
  /** Created on first use, because most commands have neither timers nor events. */
  #own: Partial<Record<BacklogName, Own>> | null = null;

  constructor(staged: StagedBacklog, before: readonly Step[]) {
    this.#staged = staged;
    for (const step of before) if (step.kind === "remove") this.remove(step.backlog, step.id);
  }

  #ownOf(backlog: BacklogName): Own {
    this.#own ??= {};
    this.#own[backlog] ??= { added: 0, ended: new Set(), bytes: 0 };
    return this.#own[backlog];
  }

  version(): number {
    this.hasReadVersion = true;
    return this.#staged.applied.header.version;
  }

  /** A command may always replace the items that it ends. Otherwise, recurring timers that reach a limit could never fire again. */
  add(backlog: BacklogName, delayMs: number, message: Uint8Array): number {
    const staged = this.#staged;
    const own = this.#ownOf(backlog);
    const count = staged.count(backlog) + own.added;
    if (own.added >= own.ended.size && count >= staged.applied.definition.versioning.limits[backlog])
      throw new BacklogFull(`${count} ${backlog} are pending (limits.${backlog}): try again later`);
    const bytes = own.bytes + message.length;
    if (bytes > 0 && staged.bytes(backlog) + bytes > MAX_BACKLOG_BYTES)
      throw new BacklogFull(`the pending ${backlog} would take more than 256 MiB: try again later`);
    own.bytes = bytes;
    this.steps.push({ kind: "add", backlog, at: Math.max(0, Math.ceil(Date.now() + delayMs)), message });
    return staged.nextId(backlog) + own.added++;
  }

  remove(backlog: BacklogName, id: number): boolean {
    const own = this.#ownOf(backlog);
    const item = this.#staged.get(backlog, id);
    const nextId = this.#staged.nextId(backlog);
    const isOwn = Number.isInteger(id) && id >= nextId && id < nextId + own.added;
    if ((item === undefined && !isOwn) || own.ended.has(id)) return false;
    own.ended.add(id);
    own.bytes -= item?.message.length ?? 0;
    this.steps.push({ kind: "remove", backlog, id });
    return true;
  }

  *pending(backlog: BacklogName): Generator<Item, void> {
    const { ended } = this.#ownOf(backlog);
    for (const item of this.#staged.pending(backlog)) if (!ended.has(item.id)) yield item;
  }
}
