/** The timers and events as the commands of a batch see them: the applied ones, and the effects of the batch so far. */
import type { CommandScope } from "./definition.js";
import type { LedgerName, Step } from "./entries.js";
import type { Applied } from "./machine.js";

const MAX_LEDGER_BYTES = 256 * 1024 * 1024;

/** A command would exceed the limit on timers or events. */
export class BacklogFull extends Error {}

interface Added {
  count: number;
  bytes: number;
}

export class Agenda {
  readonly #applied: Applied;
  readonly #added = nothingAdded();
  readonly #endedTimers = new Set<number>();

  constructor(applied: Applied) {
    this.#applied = applied;
  }

  hasTimer(id: number, addedByCommand = 0): boolean {
    const { items, nextId } = this.#applied.timers;
    const isNew = Number.isInteger(id) && id >= nextId && id < nextId + this.#added.timers.count + addedByCommand;
    return (isNew || items.has(id)) && !this.#endedTimers.has(id);
  }

  /** Records the steps of an entry. */
  record(steps: readonly Step[]): void {
    for (const step of steps) {
      if (step.kind === "add") count(this.#added[step.ledger], step.message);
      else if (step.kind === "remove" && step.ledger === "timers") this.#endedTimers.add(step.id);
    }
  }

  /** Collects the steps of one command, after those in `before`. */
  scope(before: readonly Step[]): CommandScope & { readonly steps: readonly Step[] } {
    const steps = [...before];
    const own = nothingAdded();
    const ended = new Set<number>();
    // A command may always replace the timers that it ends. Otherwise, recurring timers that reach a limit could never fire again.
    const freed = nothingAdded();
    const end = (id: number): void => {
      ended.add(id);
      freed.timers.count += 1;
      freed.timers.bytes += this.#applied.timers.items.get(id)?.message.length ?? 0;
    };
    for (const step of before) if (step.kind === "remove") end(step.id);
    const add = (ledger: LedgerName, delayMs: number, message: Uint8Array): number => {
      const { items, bytes, nextId } = this.#applied[ledger];
      const earlier = this.#added[ledger].count + own[ledger].count;
      if (own[ledger].count >= freed[ledger].count && items.size + earlier >= this.#applied.definition.versioning.limits[ledger])
        throw new BacklogFull(`${items.size + earlier} ${ledger} are pending (limits.${ledger}): try again later`);
      const ownBytes = own[ledger].bytes + message.length;
      if (ownBytes > freed[ledger].bytes && bytes + this.#added[ledger].bytes + ownBytes > MAX_LEDGER_BYTES)
        throw new BacklogFull(`the pending ${ledger} would take more than 256 MiB: try again later`);
      count(own[ledger], message);
      steps.push({ kind: "add", ledger, at: Math.max(0, Math.ceil(Date.now() + delayMs)), message });
      return nextId + earlier;
    };
    return {
      steps,
      version: this.#applied.header.version,
      addTimer: (delayMs, command) => add("timers", delayMs, command),
      addEvent: (message) => void add("events", 0, message),
      cancelTimer: (id) => {
        if (!this.hasTimer(id, own.timers.count) || ended.has(id)) return false;
        end(id);
        steps.push({ kind: "remove", ledger: "timers", id });
        return true;
      },
    };
  }
}

function nothingAdded(): Record<LedgerName, Added> {
  return { timers: { count: 0, bytes: 0 }, events: { count: 0, bytes: 0 } };
}

function count(added: Added, message: Uint8Array): void {
  added.count += 1;
  added.bytes += message.length;
}
