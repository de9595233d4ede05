/** The timers and events as the commands of a batch see them: the applied ones, and the effects of the batch so far. */

import type { Applied } from "./applied.js";
import type { Item } from "./backlog.js";
import type { CommandScope } from "./definition.js";
import type { BacklogName, Step } from "./entries.js";

const MAX_BACKLOG_BYTES = 256 * 1024 * 1024;

/** A command would exceed the limit on timers or events. */
export class BacklogFull extends Error {}

/** What one call of a command, a migration or a repair has done through `this`. */
export interface Scope extends CommandScope {
  readonly steps: readonly Step[];
  readonly hasReadVersion: boolean;
}

interface Amount {
  count: number;
  bytes: number;
}

export class StagedBacklog {
  readonly #applied: Applied;
  readonly #added = perBacklog(() => ({ items: [] as Item[], bytes: 0 }));
  readonly #ended = perBacklog(() => new Set<number>());

  constructor(applied: Applied) {
    this.#applied = applied;
  }

  has(backlog: BacklogName, id: number, addedByCommand = 0): boolean {
    const { items, nextId } = this.#applied[backlog];
    const isNew = Number.isInteger(id) && id >= nextId && id < nextId + this.#added[backlog].items.length + addedByCommand;
    return (isNew || items.has(id)) && !this.#ended[backlog].has(id);
  }

  /** Records the steps of the entry that has this stamp. */
  record(steps: readonly Step[], stamp: number): void {
    for (const step of steps) {
      if (step.kind === "remove") this.#ended[step.backlog].add(step.id);
      if (step.kind !== "add") continue;
      const added = this.#added[step.backlog];
      added.items.push({
        id: this.#applied[step.backlog].nextId + added.items.length,
        at: step.at,
        stamp,
        message: step.message,
      });
      added.bytes += step.message.length;
    }
  }

  *#pending(backlog: BacklogName, ended: ReadonlySet<number>): Generator<Item, void> {
    for (const items of [this.#applied[backlog].items.values(), this.#added[backlog].items])
      for (const item of items) if (!this.#ended[backlog].has(item.id) && !ended.has(item.id)) yield item;
  }

  /** Collects the steps of one command, after those in `before`. */
  scope(before: readonly Step[]): Scope {
    const { header, definition } = this.#applied;
    const steps = [...before];
    const own = perBacklog(nothing);
    const ended = perBacklog(() => new Set<number>());
    // A command may always replace the items that it ends. Otherwise, recurring timers that reach a limit could never fire again.
    const freed = perBacklog(nothing);
    const markRemoved = (backlog: BacklogName, id: number): void => {
      ended[backlog].add(id);
      count(freed[backlog], this.#applied[backlog].items.get(id)?.message.length ?? 0);
    };
    for (const step of before) if (step.kind === "remove") markRemoved(step.backlog, step.id);
    const scope = {
      steps,
      hasReadVersion: false,
      version: (): number => {
        scope.hasReadVersion = true;
        return header.version;
      },
      add: (backlog: BacklogName, delayMs: number, message: Uint8Array): number => {
        const { items, bytes, nextId } = this.#applied[backlog];
        const earlier = this.#added[backlog].items.length + own[backlog].count;
        if (own[backlog].count >= freed[backlog].count && items.size + earlier >= definition.versioning.limits[backlog])
          throw new BacklogFull(`${items.size + earlier} ${backlog} are pending (limits.${backlog}): try again later`);
        const ownBytes = own[backlog].bytes + message.length;
        if (ownBytes > freed[backlog].bytes && bytes + this.#added[backlog].bytes + ownBytes > MAX_BACKLOG_BYTES)
          throw new BacklogFull(`the pending ${backlog} would take more than 256 MiB: try again later`);
        count(own[backlog], message.length);
        steps.push({ kind: "add", backlog, at: Math.max(0, Math.ceil(Date.now() + delayMs)), message });
        return nextId + earlier;
      },
      remove: (backlog: BacklogName, id: number): boolean => {
        if (!this.has(backlog, id, own[backlog].count) || ended[backlog].has(id)) return false;
        markRemoved(backlog, id);
        steps.push({ kind: "remove", backlog, id });
        return true;
      },
      pending: (backlog: BacklogName) => this.#pending(backlog, ended[backlog]),
    };
    return scope;
  }
}

function perBacklog<Value>(create: () => Value): Record<BacklogName, Value> {
  return { timers: create(), events: create() };
}

function nothing(): Amount {
  return { count: 0, bytes: 0 };
}

function count(amount: Amount, bytes: number): void {
  amount.count += 1;
  amount.bytes += bytes;
}
