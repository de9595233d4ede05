/** The watch hub against a list of all events that there ever were. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { RequestOp } from "../../../src/protocol/index.js";
import { OPEN, putRequest } from "../harness.js";
import { act, Run } from "./random-run.js";
import { World } from "./world.js";

describe("a watcher", () => {
  it("sees what happens after it began, and history from the revision that it names", () => {
    const world = new World();
    world.store.put({ key: "a", value: "1" });
    world.store.put({ key: "b", value: "2" });
    const now = world.watch("a");
    const past = world.watch("a", OPEN, 2);
    world.store.put({ key: "a", value: "3" });
    expect([now.seen, past.seen]).toEqual([[], []]);
    world.settle();
    expect(now.seen).toEqual(["PUT a=3@4"]);
    expect(past.seen).toEqual(["PUT a=1@2", "PUT b=2@3", "PUT a=3@4"]);
    expect(world.hub.isCurrent(now.watcher)).toBe(true);
  });

  it("that names a revision in the future sees nothing before it, and is not current before it", () => {
    const world = new World();
    world.store.put({ key: "a", value: "1" });
    const future = world.watch("a", "", 5);
    for (const value of ["3", "4"]) world.store.put({ key: "a", value });
    world.settle();
    expect(future.seen).toEqual([]);
    expect(world.hub.isCurrent(future.watcher)).toBe(false);
    for (const value of ["5", "6"]) world.store.put({ key: "a", value });
    expect(world.hub.isCurrent(future.watcher)).toBe(false);
    world.settle();
    expect(future.seen).toEqual(["PUT a=5@5", "PUT a=6@6"]);
    expect(world.hub.isCurrent(future.watcher)).toBe(true);
  });

  it("sees all that a transaction wrote together, with what was there before", () => {
    const world = new World();
    world.store.put({ key: "a", value: "1" });
    const all = world.watch("", OPEN, 0, { previous: true });
    world.store.txn({
      success: [
        { kind: "put", request: putRequest({ key: "a", value: "2" }) },
        { kind: "put", request: putRequest({ key: "b", value: "2" }) },
      ],
    });
    world.store.delete({ key: "a", rangeEnd: "c" });
    world.settle();
    expect(all.batches).toEqual([["PUT a=2@3 was 1@2", "PUT b=2@3", "DELETE a@4 was 2@3", "DELETE b@4 was 2@3"]]);
  });

  it("is told when compaction has removed what it needs, and sees a deletion at the compacted revision itself", () => {
    const world = new World();
    world.store.put({ key: "a", value: "1" });
    world.store.put({ key: "a", value: "2" });
    world.store.delete({ key: "a" });
    world.store.compact(4);
    while (world.store.machine.tidying) world.store.machine.tidy();
    const below = world.watch("a", "", 3);
    const at = world.watch("a", "", 4, { previous: true });
    world.settle();
    expect([below.lost, below.seen]).toEqual([4, []]);
    expect([at.lost, at.seen]).toEqual([null, ["DELETE a@4"]]);
  });

  it("that took nothing for a while goes on where it was; the others do not wait for it", () => {
    const world = new World();
    const slow = world.watch("a");
    const other = world.watch("a");
    slow.takes = false;
    for (const value of ["1", "2", "3"]) {
      world.store.put({ key: "a", value });
      world.settle();
    }
    expect(other.seen).toHaveLength(3);
    expect(world.hub.isCurrent(slow.watcher)).toBe(false);
    slow.takes = true;
    world.hub.resume(slow.watcher);
    world.settle();
    expect(slow.seen).toEqual(other.seen);
    expect(world.hub.isCurrent(slow.watcher)).toBe(true);
  });

  it("of a revision whose events are too many for memory is told so, alone", () => {
    const world = new World({ revisionBytes: 1000 });
    const all = world.watch("", OPEN);
    const one = world.watch("b");
    const put = (key: string): RequestOp => ({ kind: "put", request: putRequest({ key, value: "x".repeat(300) }) });
    world.store.txn({ success: ["a", "b", "c", "d"].map(put) });
    world.settle();
    expect([all.tooLargeAt, all.seen]).toEqual([2, []]);
    expect(one.seen).toHaveLength(1);
  });
});

describe("the hub", () => {
  it("wakes for nobody when nobody watches", () => {
    const world = new World();
    world.store.put({ key: "a", value: "1" });
    expect(world.woken).toBe(0);
    const watch = world.watch("a");
    world.hub.remove(watch.watcher);
    world.woken = 0;
    world.store.put({ key: "a", value: "2" });
    world.settle();
    expect([world.woken, watch.seen]).toEqual([0, []]);
  });

  it("does long work in steps, and whole revisions all the same", () => {
    const world = new World();
    const all = world.watch("", OPEN);
    for (let block = 0; block < 100; block += 1) {
      const put = (_: unknown, at: number): RequestOp => ({
        kind: "put",
        request: putRequest({ key: `${block}/${at}`, value: "" }),
      });
      world.store.txn({ success: Array.from({ length: 100 }, put) });
    }
    world.store.delete({ key: "\0", rangeEnd: OPEN });
    let steps = 0;
    while (world.hub.step()) steps += 1;
    expect(steps).toBeGreaterThan(1);
    expect(all.seen).toHaveLength(20_000);
    expect(all.batches.at(-1)?.length).toBe(10_000);
  });
});

it("gives a revision whole also when many others are lost to a compaction while it is read", () => {
  const world = new World({ stepWork: 20 });
  world.store.put({ key: "x" });
  const put = (_: unknown, at: number): RequestOp => ({ kind: "put", request: putRequest({ key: `${at}` }) });
  world.store.txn({ success: Array.from({ length: 60 }, put) });
  world.store.put({ key: "x" });
  const all = world.watch("", OPEN, 3);
  world.hub.step();
  const lost = [1, 2, 3].map(() => world.watch("x", "", 2));
  world.store.compact(3);
  world.settle();
  expect(lost.map((each) => each.lost)).toEqual([3, 3, 3]);
  expect([all.seen.length, all.batches[0]?.length]).toEqual([61, 61]);
});

it("gives every watcher every event once and in order, whatever is compacted, restored or slow", () => {
  fc.assert(
    fc.property(fc.array(act, { maxLength: 60 }), (acts) => {
      const run = new Run();
      for (const each of acts) run.do(each);
      expect(run.faults()).toEqual([]);
    }),
    { numRuns: 400 },
  );
});
