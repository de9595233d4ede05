/** Items in the order in which they were added, which can be found by key. Most lists are short, and searching those beats creating a Map. */

const MAX_SEARCHED = 8;

export interface Keyed<Item> {
  readonly key: unknown;
  next: Item | null;
}

export class KeyedList<Item extends Keyed<Item>> {
  first: Item | null = null;
  #last: Item | null = null;
  #length = 0;
  #index: Map<unknown, Item> | null = null;

  /** Returns the latest item with this key. Keys are compared like those of a Map. */
  find(key: unknown): Item | undefined {
    if (this.#index !== null) return this.#index.get(key);
    let found: Item | undefined;
    for (let item = this.first; item !== null; item = item.next)
      if (item.key === key || (typeof key === "number" && Object.is(item.key, key))) found = item;
    return found;
  }

  add(item: Item): Item {
    if (this.#last === null) this.first = item;
    else this.#last.next = item;
    this.#last = item;
    this.#length += 1;
    if (this.#index !== null) this.#index.set(item.key, item);
    else if (this.#length > MAX_SEARCHED) {
      this.#index = new Map();
      for (let each = this.first; each !== null; each = each.next) this.#index.set(each.key, each);
    }
    return item;
  }

  /** Removes the items that `keeps` refuses. */
  retain(keeps: (item: Item) => boolean): void {
    let item = this.first;
    this.first = this.#last = this.#index = null;
    this.#length = 0;
    while (item !== null) {
      const { next } = item;
      item.next = null;
      if (keeps(item)) this.add(item);
      item = next;
    }
  }
}
