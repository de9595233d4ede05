/**
 * The promises of objects, checked against what clients have seen. Each object is a list, to which a command appends a unique item.
 * An object is identified by its first item. A command to a name that is ever removed is sent only once, so no successor has the same.
 */
import assert from "node:assert/strict";

/** A call's start and end, in the order of all starts and ends. Without a definite outcome, it never ends. */
export interface Span {
  readonly start: number;
  end: number;
}

export interface Appended {
  readonly first: string;
  readonly position: number;
}

interface Append extends Span, Appended {
  readonly item: string;
}

class Name {
  readonly acknowledged: Append[] = [];
  readonly refused = new Set<string>();
  readonly removals = new Set<Span>();
  /** The removals that were acknowledged. */
  readonly removed: Span[] = [];
}

export class ObjectHistory {
  readonly #names = new Map<string, Name>();
  #time = 0;

  get names(): readonly string[] {
    return [...this.#names.keys()];
  }

  begin(): Span {
    return { start: ++this.#time, end: Number.POSITIVE_INFINITY };
  }

  end(span: Span): Span {
    return Object.assign(span, { end: ++this.#time });
  }

  beginRemoval(name: string): (outcome: "executed" | "not-executed" | "unknown") => void {
    const { removals, removed } = this.#of(name);
    const span = this.begin();
    removals.add(span);
    return (outcome) => {
      if (outcome === "not-executed") removals.delete(span);
      if (outcome !== "executed") return;
      span.end = ++this.#time;
      removed.push(span);
    };
  }

  appended(name: string, { start }: Span, item: string, result: Appended): void {
    const { acknowledged, removals, removed } = this.#of(name);
    const append = { start, end: ++this.#time, item, ...result };
    for (const other of acknowledged) {
      const isSameObject = other.first === append.first;
      assert(isSameObject || removals.size > 0, `${name} was created twice, by ${other.first} and by ${append.first}`);
      if (!isSameObject) continue;
      assert.equal(other.item === item, other.position === append.position, `${item} and ${other.item} conflict in ${name}`);
      assert(!removed.some((each) => other.end < each.start && each.end < start), `${item} reached the removed ${name}`);
    }
    acknowledged.push(append);
  }

  /** Every attempt of this command has failed as `not-executed`. */
  refused(name: string, item: string): void {
    this.#of(name).refused.add(item);
  }

  /** A query has returned `items`, or null for a missing object. */
  read(name: string, span: Span, items: readonly string[] | null): void {
    for (const { item, position } of this.#surviving(name, span))
      assert.equal(items?.[position - 1], item, `${name} lacks ${item}, which was acknowledged at ${position}`);
    assert.equal(new Set(items).size, items?.length ?? 0, `a command was applied twice to ${name}: ${items?.join()}`);
    for (const item of items ?? []) assert(!this.#of(name).refused.has(item), `${name} has ${item}, which was not executed`);
  }

  /** `list` has returned these names of one kind. */
  listed(kind: string, span: Span, names: readonly string[]): void {
    for (const name of this.names.filter((each) => each.startsWith(`${kind}/`)))
      assert(names.includes(name) || this.#surviving(name, span).length === 0, `list misses ${name}`);
    for (const name of names) assert(this.#names.has(name) && name.startsWith(`${kind}/`), `list has invented ${name}`);
  }

  /** Call this before the first command to a name. */
  use(name: string): void {
    this.#of(name);
  }

  /** The commands that were acknowledged before a call began, and that no removal can have deleted. */
  #surviving(name: string, { start }: Span): readonly Append[] {
    const { acknowledged, removals } = this.#of(name);
    return acknowledged.filter((append) => append.end < start && [...removals].every(({ end }) => end < append.start));
  }

  #of(name: string): Name {
    const known = this.#names.get(name) ?? new Name();
    this.#names.set(name, known);
    return known;
  }
}
