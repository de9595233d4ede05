/** The timers and events as the commands of a batch see them: the applied ones, and the effects of the batch so far. */
import type { CommandScope } from "./definition.js";
import type { LedgerName, Step } from "./entries.js";
import type { Item } from "./ledger.js";
import type { Applied } from "./machine.js";

const MAX_LEDGER_BYTES = 256 * 1024 * 1024;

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

export class Agenda {
  readonly #applied: Applied;
  readonly #added = perLedger(() => ({ items: [] as Item[], bytes: 0 }));
  readonly #ended = perLedger(() => new Set<number>());

  constructor(applied: Applied) {
    this.#applied = applied;
  }

  has(ledger: LedgerName, id: number, addedByCommand = 0): boolean {
    const { items, nextId } = this.#applied[ledger];
    const isNew = Number.isInteger(id) && id >= nextId && id < nextId + this.#added[ledger].items.length + addedByCommand;
    return (isNew || items.has(id)) && !this.#ended[ledger].has(id);
  }

  /** Records the steps of the entry that has this stamp. */
  record(steps: readonly Step[], stamp: number): void {
    for (const step of steps) {
      if (step.kind === "remove") this.#ended[step.ledger].add(step.id);
      if (step.kind !== "add") continue;
      const added = this.#added[step.ledger];
      added.items.push({ id: this.#applied[step.ledger].nextId + added.items.length, at: step.at, stamp, message: step.message });
      added.bytes += step.message.length;
    }
  }

  *#pending(ledger: LedgerName, ended: ReadonlySet<number>): Generator<Item, void> {
    for (const items of [this.#applied[ledger].items.values(), this.#added[ledger].items])
      for (const item of items) if (!this.#ended[ledger].has(item.id) && !ended.has(item.id)) yield item;
  }

  /** Collects the steps of one command, after those in `before`. */
  scope(before: readonly Step[]): Scope {
    const { header, definition } = this.#applied;
    const steps = [...before];
    const own = perLedger(nothing);
    const ended = perLedger(() => new Set<number>());
    // A command may always replace the items that it ends. Otherwise, recurring timers that reach a limit could never fire again.
    const freed = perLedger(nothing);
    const end = (ledger: LedgerName, id: number): void => {
      ended[ledger].add(id);
      count(freed[ledger], this.#applied[ledger].items.get(id)?.message.length ?? 0);
    };
    for (const step of before) if (step.kind === "remove") end(step.ledger, step.id);
    const scope = {
      steps,
      hasReadVersion: false,
      version: (): number => {
        scope.hasReadVersion = true;
        return header.version;
      },
      add: (ledger: LedgerName, delayMs: number, message: Uint8Array): number => {
        const { items, bytes, nextId } = this.#applied[ledger];
        const earlier = this.#added[ledger].items.length + own[ledger].count;
        if (own[ledger].count >= freed[ledger].count && items.size + earlier >= definition.versioning.limits[ledger])
          throw new BacklogFull(`${items.size + earlier} ${ledger} are pending (limits.${ledger}): try again later`);
        const ownBytes = own[ledger].bytes + message.length;
        if (ownBytes > freed[ledger].bytes && bytes + this.#added[ledger].bytes + ownBytes > MAX_LEDGER_BYTES)
          throw new BacklogFull(`the pending ${ledger} would take more than 256 MiB: try again later`);
        count(own[ledger], message.length);
        steps.push({ kind: "add", ledger, at: Math.max(0, Math.ceil(Date.now() + delayMs)), message });
        return nextId + earlier;
      },
      remove: (ledger: LedgerName, id: number): boolean => {
        if (!this.has(ledger, id, own[ledger].count) || ended[ledger].has(id)) return false;
        end(ledger, id);
        steps.push({ kind: "remove", ledger, id });
        return true;
      },
      pending: (ledger: LedgerName) => this.#pending(ledger, ended[ledger]),
    };
    return scope;
  }
}

function perLedger<Value>(create: () => Value): Record<LedgerName, Value> {
  return { timers: create(), events: create() };
}

function nothing(): Amount {
  return { count: 0, bytes: 0 };
}

function count(amount: Amount, bytes: number): void {
  amount.count += 1;
  amount.bytes += bytes;
}
