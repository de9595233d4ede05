/**
 * The iterator of a draft. A generator would take as long as the rest of a long query's scan, and a `break` would close it, whereas
 * the iterators of arrays, maps and sets can be used further.
 */

export const END: unique symbol = Symbol("end");

export class Cursor {
  /** Returns the next value, or END. */
  #step: (() => unknown) | null;

  constructor(step: () => unknown) {
    this.#step = step;
  }

  static of(iterator: Iterator<unknown, unknown>): Cursor {
    return new Cursor(() => {
      const { done, value } = iterator.next();
      return done === true ? END : value;
    });
  }

  next(): IteratorResult<unknown, undefined> {
    const value = this.#step === null ? END : this.#step();
    const done = value === END;
    if (done) this.#step = null;
    return { value: done ? undefined : value, done } as IteratorResult<unknown, undefined>;
  }

  [Symbol.iterator](): this {
    return this;
  }
}

// This gives it the runtime's iterator helpers, such as `map` and `toArray`.
Object.setPrototypeOf(Cursor.prototype, Object.getPrototypeOf(Object.getPrototypeOf([].values())) as object);
