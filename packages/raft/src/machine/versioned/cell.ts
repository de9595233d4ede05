/** A cell has the state, timers, events and keys of one object. A shard has many cells, and any other machine has exactly one. */
import type { Capture } from "../values/capture.js";
import { StateTree } from "../values/state-tree.js";
import { Backlog, type Item } from "./backlog.js";
import { KeyTable, type StoredKey } from "./key-table.js";
import type { Create, Step } from "./steps.js";

/** Shared by all cells without a state. No entry changes it. */
const NO_STATE = new StateTree({}, true);

/** A cell at one moment. */
export interface CellContents extends Readonly<Pick<Cell, "id" | "isDestroyed" | "name" | "version">> {
  readonly nextTimerId: number;
  readonly nextEventId: number;
  readonly timers: readonly Item[];
  readonly events: readonly Item[];
  readonly keys: readonly StoredKey[];
  readonly state: Capture | null;
}

export class Cell {
  /** The name of the object, without its kind. Undefined in a machine that is no object. */
  readonly name: string | undefined;
  /** Tells an object from its predecessors and successors of the same name. It is 0 for the first one in a group of its own. */
  id = 0;
  /** A destroyed object is missing, but keeps its events and keys until they are handled or swept. */
  isDestroyed = false;
  /** Only a shard sets it, because its objects migrate one at a time. */
  version = 0;
  tree: StateTree;
  readonly timers = new Backlog();
  readonly events = new Backlog();
  readonly keys = new KeyTable();

  constructor(name: string | undefined, tree = NO_STATE) {
    this.name = name;
    this.tree = tree;
  }

  static missing(name: string | undefined): Cell {
    const cell = new Cell(name);
    cell.isDestroyed = true;
    return cell;
  }

  /** While a destroyed object has events, it keeps its last state, because the migrations that rewrite those events need one. */
  get hasState(): boolean {
    return !this.isDestroyed || this.events.items.size > 0;
  }

  get isEmpty(): boolean {
    return !this.hasState && this.keys.size === 0;
  }

  create({ id, nextTimerId, nextEventId }: Create, tree: StateTree): void {
    this.id = id;
    this.isDestroyed = false;
    this.tree = tree;
    this.timers.nextId = nextTimerId;
    this.events.nextId = nextEventId;
  }

  /** Applies the steps of one slot that concern timers, events and keys, and ignores the others. */
  apply(steps: readonly Step[], stamp: number): void {
    for (const step of steps) {
      if (step.kind === "add") {
        const backlog = this[step.backlog];
        backlog.add({ id: backlog.nextId, at: step.at, stamp, message: new Uint8Array(step.message), key: step.key });
      } else if (step.kind === "remove") this[step.backlog].remove(step.id);
      else if (step.kind === "key") this.keys.add(step.key);
      else if (step.kind === "rewrite") this.events.rewrite(step.id, new Uint8Array(step.message));
      else if (step.kind === "destroy") this.isDestroyed = true;
    }
    if (!this.isDestroyed) return;
    this.timers.clear();
    if (!this.hasState) this.tree = NO_STATE;
  }

  /** `state` is a capture of `tree`. */
  contents(state: Capture | null): CellContents {
    const { name, id, isDestroyed, version, timers, events, keys } = this;
    return {
      name,
      id,
      isDestroyed,
      version,
      nextTimerId: timers.nextId,
      nextEventId: events.nextId,
      timers: [...timers.items.values()],
      events: [...events.items.values()],
      keys: keys.all(),
      state,
    };
  }
}
