/**
 * The iterators of drafts. A generator would take as long as the rest of a long query's scan, and a `break` would close it, whereas
 * the iterators of arrays, maps and sets can be used further.
 */
import { mapsOfImmutables } from "../values/read-only.js";
import type { Draft } from "./draft.js";

type Step = IteratorResult<unknown, unknown>;

/** Checking the time limit takes longer than a step in a scan of frozen records. */
export const FROZEN_STEPS_PER_COUNT = 16;
const ITERATOR_PROTOTYPE = Object.getPrototypeOf(Object.getPrototypeOf([].values())) as object;

/** Makes a `next` function iterable, and gives it the runtime's iterator helpers, such as `map` and `toArray`. */
export function cursor(next: () => Step): IterableIterator<unknown> {
  return Object.assign(Object.create(ITERATOR_PROTOTYPE) as IterableIterator<unknown>, { next });
}

/** The values or entries of a map, as `keys` and `get` would give them, but several times faster. */
export class MapCursor {
  readonly #draft: Draft;
  readonly #wantsValues: boolean;
  readonly #keys: Iterator<unknown, unknown>;
  /** The stored values or entries. */
  readonly #stored: Iterator<unknown, unknown>;
  #position = 0;
  #keysRead = 0;
  /** How many more stored values can be handed out without further checks. */
  #shared = 0;
  /** A long query gets the frozen values themselves, because copying them would make its scan ten times slower. */
  #mayShare = true;
  /** The keys that are looked up instead, because the map has been edited. */
  #others: Iterator<unknown, unknown> | null = null;

  constructor(draft: Draft, wants: "values" | "entries") {
    this.#draft = draft;
    this.#wantsValues = wants === "values";
    this.#keys = (draft.base as Map<unknown, unknown>).keys();
    this.#stored = (draft.base as Map<unknown, unknown>)[wants]();
  }

  /** What a search returns is often changed, for example to redact it, so it gets copies that reveal the write. */
  find(...args: unknown[]): unknown {
    return this.#search("find", args);
  }

  filter(...args: unknown[]): unknown {
    return this.#search("filter", args);
  }

  #search(method: string, args: unknown[]): unknown {
    this.#mayShare = false;
    return Reflect.apply(Reflect.get(ITERATOR_PROTOTYPE, method) as () => unknown, this, args);
  }

  /** This is kept short, so that V8 inlines it into a query's loop. */
  next(): Step {
    if (this.#shared === 0 || this.#draft.isEdited || !this.#draft.scope.isLong) return this.#checkedNext();
    this.#shared -= 1;
    this.#position += 1;
    return this.#stored.next();
  }

  #checkedNext(): Step {
    const draft = this.#draft;
    this.#shared = 0;
    if (this.#position === 0 && draft.isEdited) this.#others ??= draft.keys();
    while (this.#others === null) {
      draft.scope.count(draft);
      const position = this.#position++;
      const step = this.#stored.next();
      if (step.done === true) {
        this.#others = draft.addedKeys();
        break;
      }
      draft.sharesValues ||= this.#mayShare && draft.scope.isLong && mapsOfImmutables.has(draft.base);
      if (draft.sharesValues && draft.scope.isLong && draft.isUnseenFrom(position)) {
        this.#shared = Math.min(FROZEN_STEPS_PER_COUNT, (draft.base as Map<unknown, unknown>).size - this.#position);
        return step;
      }
      let key: unknown;
      for (; this.#keysRead <= position; this.#keysRead += 1) key = this.#keys.next().value;
      const value = this.#wantsValues ? step.value : (step.value as unknown[])[1];
      if (!draft.hasDeleted(key)) return this.#step(key, draft.valueInScan(value, key, position));
    }
    const key = this.#others.next();
    return key.done === true ? key : this.#step(key.value, draft.get(key.value));
  }

  #step(key: unknown, value: unknown): Step {
    return { value: this.#wantsValues ? value : [key, value], done: false };
  }
}
Object.setPrototypeOf(MapCursor.prototype, ITERATOR_PROTOTYPE);
