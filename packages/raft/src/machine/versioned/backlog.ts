/** The pending timers, or the unhandled events, of a versioned machine. They are replicated like the user's state. */

export interface Item {
  /** IDs are consecutive, and never reused. */
  readonly id: number;
  /** When a timer is due, or an event was emitted, in milliseconds since the epoch. */
  readonly at: number;
  /** The stamp of the entry that added the item. */
  readonly stamp: number;
  /** The timer's command, or the event's name and payload, encoded as a command. */
  readonly message: Uint8Array;
  /** The idempotency key of an event. Before entry format 4, it was derived from the stamp and the ID. */
  readonly key?: string | undefined;
}

export class Backlog {
  /** In the order of their IDs. */
  readonly items = new Map<number, Item>();
  nextId = 1;
  bytes = 0;

  add(item: Item): void {
    this.items.set(item.id, item);
    this.nextId = Math.max(this.nextId, item.id + 1);
    this.bytes += item.message.length;
  }

  remove(id: number): void {
    this.bytes -= this.items.get(id)?.message.length ?? 0;
    this.items.delete(id);
  }

  /** Keeps the item's place and key. */
  rewrite(id: number, message: Uint8Array): void {
    const item = this.items.get(id);
    if (item === undefined) return;
    this.bytes += message.length - item.message.length;
    this.items.set(id, { ...item, message });
  }

  clear(): void {
    this.items.clear();
    this.bytes = 0;
  }

  /** The items whose ID is at least `id`. */
  from(id: number): Item[] {
    if (this.nextId - id > this.items.size) return Array.from(this.items.values()).filter((item) => item.id >= id);
    const found: Item[] = [];
    for (let next = id; next < this.nextId; next += 1) {
      const item = this.items.get(next);
      if (item !== undefined) found.push(item);
    }
    return found;
  }
}
