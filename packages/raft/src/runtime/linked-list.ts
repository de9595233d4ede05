/**
 * An intrusive doubly linked list, for requests in flight. It allocates nothing per element, and removes any element in constant time.
 *
 * A `Set` would keep requests alive after they have ended. V8 links each replaced hash table to its successor. Once one table is in
 * the old space, all later ones are promoted with their elements, and only a major collection frees them.
 */

/** An element is in at most one list. */
export interface Linked<T> {
  previous: T | null;
  next: T | null;
}

export class LinkedList<T extends Linked<T>> {
  #first: T | null = null;
  #last: T | null = null;

  get first(): T | null {
    return this.#first;
  }

  /** The element must not be in another list. */
  has(element: T): boolean {
    return element.previous !== null || this.#first === element;
  }

  add(element: T): void {
    this.insertAfter(this.#last, element);
  }

  /** Inserts at the front if `previous` is null. */
  insertAfter(previous: T | null, element: T): void {
    const next = previous === null ? this.#first : previous.next;
    element.previous = previous;
    element.next = next;
    if (previous === null) this.#first = element;
    else previous.next = element;
    if (next === null) this.#last = element;
    else next.previous = element;
  }

  /** Returns false if the element is in no list. */
  remove(element: T): boolean {
    if (!this.has(element)) return false;
    const { previous, next } = element;
    if (previous === null) this.#first = next;
    else previous.next = next;
    if (next === null) this.#last = previous;
    else next.previous = previous;
    // Clear the links, so that a removed element does not keep the whole list alive.
    element.previous = null;
    element.next = null;
    return true;
  }

  clear(): void {
    while (this.#first !== null) this.remove(this.#first);
  }

  /** Iterates over a copy, so the loop may modify the list. Elements that are removed or added in the meantime are skipped. */
  *remaining(): Generator<T> {
    for (const element of [...this]) if (this.has(element)) yield element;
  }

  /** The list must not change during the iteration. */
  *[Symbol.iterator](): Generator<T> {
    for (let element = this.#first; element !== null; element = element.next) yield element;
  }
}
