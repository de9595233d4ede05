import { expect, test } from "vitest";
import { LinkedList } from "../../src/runtime/linked-list.js";

class Item {
  previous: Item | null = null;
  next: Item | null = null;
}

function listOf(length: number) {
  const list = new LinkedList<Item>();
  const items = Array.from({ length }, () => new Item());
  for (const item of items) list.add(item);
  return { list, items, positions: (some: Iterable<Item>) => Array.from(some, (item) => items.indexOf(item)) };
}

test.each([0, 1, 2])("element %i of 3 is removed once, and the others keep their order", (position) => {
  const { list, items, positions } = listOf(3);
  const item = items[position] as Item;
  expect([list.has(item), list.remove(item), list.has(item), list.remove(item)]).toEqual([true, true, false, false]);
  list.add(item);
  expect(positions(list)).toEqual([...[0, 1, 2].filter((each) => each !== position), position]);
});

test("a loop over the remaining elements may remove any of them, and add others", () => {
  const { list, items, positions } = listOf(4);
  const visited: Item[] = [];
  for (const item of list.remaining()) {
    visited.push(item);
    list.remove(item);
    list.remove(items[1] as Item);
    list.add(new Item());
  }
  expect([positions(visited), positions(list)]).toEqual([
    [0, 2, 3],
    [-1, -1, -1],
  ]);
});
