/** The latest failures of event handlers and timers on this member, so that an operator can find out why an object is blocked. */
import { MAX_STUCK_ERROR_LENGTH, type Stuck } from "../../runtime/api/executor.js";
import { shortened } from "../values/errors.js";
import type { Applied, CellName } from "./applied.js";
import type { Item } from "./backlog.js";
import type { Cell } from "./cell.js";
import { nameOf } from "./pending.js";
import type { BacklogName } from "./steps.js";

/** Unhandled events older than this cause a warning. */
export const OVERDUE_EVENT_MS = 60_000;
/** For timers, and for events. Beyond it, the cells that have not failed for the longest time are forgotten. */
const MAX_CELLS = 10_000;
const NOT_ATTEMPTED =
  "the event is still pending, but no attempt has failed: call handle on every member, and check whether a handler hangs";

interface Failure {
  readonly id: number;
  readonly attempts: number;
  readonly error: string;
}

export class Failures {
  readonly #applied: Pick<Applied, "cellOf" | "withEvents">;
  /** Created on first use, because a host has thousands of machines. */
  #byBacklog: Record<BacklogName, Map<CellName, Failure>> | null = null;

  constructor(applied: Pick<Applied, "cellOf" | "withEvents">) {
    this.#applied = applied;
  }

  /** Records a failed attempt, unless an older item of the same cell is failing too. */
  add(backlog: BacklogName, object: CellName, id: number, error: string): void {
    this.#byBacklog ??= { timers: new Map(), events: new Map() };
    const failures = this.#byBacklog[backlog];
    const known = failures.get(object);
    if (known !== undefined && known.id < id && this.#applied.cellOf(object)?.[backlog].items.has(known.id) === true) return;
    failures.delete(object);
    if (failures.size === MAX_CELLS) for (const oldest of [...failures.keys().take(MAX_CELLS / 10)]) failures.delete(oldest);
    failures.set(object, {
      id,
      attempts: known?.id === id ? known.attempts + 1 : 1,
      error: shortened(error, MAX_STUCK_ERROR_LENGTH),
    });
  }

  /** The item has completed. The successor of an object reuses its IDs, and must not inherit the failure. */
  end(backlog: BacklogName, object: CellName, id: number): void {
    const failures = this.#byBacklog?.[backlog];
    if (failures?.get(object)?.id === id) failures.delete(object);
  }

  stuck(limit: number, only?: string): Stuck[] {
    const objects =
      only === undefined ? new Set([...this.#applied.withEvents.keys(), ...(this.#byBacklog?.timers.keys() ?? [])]) : [only];
    const found: Stuck[] = [];
    for (const object of objects) {
      if (found.length >= limit) break;
      const cell = this.#applied.cellOf(object);
      if (cell !== null) found.push(...this.#stuckIn(object, cell));
    }
    return found.slice(0, limit);
  }

  *#stuckIn(object: CellName, cell: Cell): Generator<Stuck, void> {
    const describe = (what: Stuck["what"], item: Item, { attempts, error }: Omit<Failure, "id">): Stuck => {
      return { object: cell.name ?? null, what, id: item.id, name: nameOf(item), since: item.at, attempts, error };
    };
    const [event] = cell.events.items.values();
    const [ofEvent, ofTimer] = [this.#byBacklog?.events.get(object), this.#byBacklog?.timers.get(object)];
    if (event !== undefined && ofEvent?.id === event.id) yield describe("event", event, ofEvent);
    else if (event !== undefined && Date.now() - event.at >= OVERDUE_EVENT_MS)
      yield describe("event", event, { attempts: 0, error: NOT_ATTEMPTED });
    const timer = ofTimer && cell.timers.items.get(ofTimer.id);
    if (ofTimer !== undefined && timer !== undefined && timer.at <= Date.now()) yield describe("timer", timer, ofTimer);
  }
}
