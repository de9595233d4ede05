/** The watch hub when a watcher, a compaction or a snapshot arrives between any two of its steps. */
import { describe, expect, test } from "vitest";
import type { RequestOp } from "../../../src/protocol/index.js";
import { encodeCommand, encodeLeaseIds, STEP_KEYS } from "../../../src/store/index.js";
import { OPEN, putRequest } from "../harness.js";
import { World } from "./world.js";

const KEYS = ["a", "b", "c"];
const REVISIONS = [2, 3, 4, 5];
const put = (key: string, value = ""): RequestOp => ({ kind: "put", request: putRequest({ key, value }) });
const eventsFrom = (start: number): string[] =>
  REVISIONS.filter((revision) => revision >= start).flatMap((revision) => KEYS.map((key) => `PUT ${key}=@${revision}`));

/** Runs `check` after each number of steps. A step reads two records, so it can end inside a revision or inside a delivery. */
function afterEachStep(check: (world: World, first: ReturnType<World["watch"]>) => void): void {
  for (const batchEvents of [1, 1000]) {
    for (let steps = 0; steps < 20; steps += 1) {
      const world = new World({ stepWork: 2, batchEvents });
      const first = world.watch("", OPEN);
      for (const _ of REVISIONS) world.store.txn({ success: KEYS.map((key) => put(key)) });
      for (let step = 0; step < steps; step += 1) world.hub.step();
      check(world, first);
    }
  }
}

describe("between any two steps", () => {
  test.each([0, ...REVISIONS])("a watcher that starts at revision %d gets exactly the events from there on", (start) => {
    afterEachStep((world, first) => {
      const second = world.watch("", OPEN, start);
      world.settle();
      expect([first.seen, second.seen]).toEqual([eventsFrom(2), start === 0 ? [] : eventsFrom(start)]);
    });
  });

  test("a watcher counts as caught up only if it has all events", () => {
    afterEachStep((world) => {
      const second = world.watch("", OPEN, 2);
      do expect(world.hub.isCurrent(second.watcher) && second.seen.length < eventsFrom(2).length).toBe(false);
      while (world.hub.step());
    });
  });

  test("installing a snapshot neither repeats nor drops events", () => {
    afterEachStep((world, first) => {
      world.store = world.store.restored();
      world.settle();
      expect(first.seen).toEqual(eventsFrom(2));
    });
  });

  test.each([3, 5])("a compaction at revision %d leaves no silent gap", (revision) => {
    afterEachStep((world, first) => {
      const second = world.watch("", OPEN, 2);
      world.store.compact(revision);
      world.settle();
      for (const { seen, lost } of [first, second])
        expect(seen).toEqual(eventsFrom(2).slice(0, lost === null ? undefined : seen.length));
    });
  });

  test("a removed watcher gets nothing more, even if it is resumed", () => {
    afterEachStep((world, first) => {
      const before = [...first.seen];
      world.hub.remove(first.watcher);
      world.hub.resume(first.watcher);
      const other = world.watch("", OPEN, 2);
      world.settle();
      expect([first.seen, other.seen, world.hub.isCurrent(first.watcher)]).toEqual([before, eventsFrom(2), false]);
    });
  });
});

test("watchers of one key with different filters get their own events", () => {
  const world = new World();
  const [puts, deletes] = [world.watch("a", "", 0, { deletes: false }), world.watch("a", "", 0, { puts: false })];
  world.store.put({ key: "a" });
  world.store.delete({ key: "a" });
  world.settle();
  expect([puts.seen, deletes.seen]).toEqual([["PUT a=@2"], ["DELETE a@3"]]);
});

test("a watcher is told if a revision is too large for it", () => {
  const world = new World({ revisionBytes: 10 });
  const all = world.watch("", OPEN);
  world.store.txn({ success: KEYS.map((key) => put(key)) });
  world.settle();
  expect([all.tooLargeAt, all.seen]).toEqual([2, []]);
});

test("no event of a command is delivered before the whole command is applied", () => {
  const world = new World();
  world.store.grant(7n);
  for (let key = 0; key <= STEP_KEYS; key += 1) world.store.put({ key: `k${key}`, lease: 7n });
  const all = world.watch("", OPEN);
  const data = encodeCommand("leaseRevoke", encodeLeaseIds([7n]));
  for (const _ of world.store.machine.applyInSteps([{ index: 1_000_000, term: 1, data }])) {
    world.settle();
    expect(all.seen.length).toBe(0);
  }
  world.settle();
  expect(all.batches.map(({ length }) => length)).toEqual([STEP_KEYS + 1]);
});

test("a scan continues in the middle of a revision after compaction has moved its records", () => {
  const world = new World({ stepWork: 2 });
  const filler = "x".repeat(20_000);
  world.store.put({ key: "x", value: filler });
  world.store.put({ key: "x", value: filler });
  world.store.put({ key: "x" });
  const watch = world.watch("a", "d");
  world.store.txn({ success: KEYS.map((key) => put(key)) });
  // Fills the first slab, because the last slab is never rewritten.
  world.store.put({ key: "y", value: filler.repeat(2) });
  world.store.put({ key: "a" });
  world.hub.step();
  world.store.compact(5);
  while (world.store.machine.sweeping) world.store.machine.sweep();
  world.settle();
  expect(watch.seen).toEqual(["PUT a=@5", "PUT b=@5", "PUT c=@5", "PUT a=@7"]);
});

test("a scan skips nothing after compaction has removed an earlier slab", () => {
  const world = new World({ stepWork: 2 });
  // Slabs start at 64 KiB and double, so each of these three values opens a new one.
  world.store.put({ key: "x", value: "x".repeat(60_000) });
  world.store.put({ key: "x", value: "x".repeat(60_000) });
  const watch = world.watch("a", "d");
  world.store.txn({ success: KEYS.map((key) => put(key)) });
  world.store.put({ key: "y", value: "x".repeat(100_000) });
  world.store.put({ key: "a" });
  world.hub.step();
  world.store.compact(4);
  while (world.store.machine.sweeping) world.store.machine.sweep();
  world.settle();
  expect(watch.seen).toEqual(["PUT a=@4", "PUT b=@4", "PUT c=@4", "PUT a=@6"]);
});

test("a watcher does not join a catch-up scan that has already read some of its events", () => {
  const world = new World({ stepWork: 2 });
  for (const _ of REVISIONS) world.store.txn({ success: KEYS.map((key) => put(key)) });
  world.watch("a", "d", 2);
  for (let step = 0; step < 2; step += 1) world.hub.step();
  const late = world.watch("", OPEN, 2);
  world.settle();
  expect(late.seen).toEqual(eventsFrom(2));
});
