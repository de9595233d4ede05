/** Compares the watch hub with a model: a list of all events. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { RequestOp } from "../../../src/protocol/index.js";
import { OPEN, putRequest } from "../harness.js";
import { act, Run } from "./random-run.js";
import { World } from "./world.js";

describe("a watcher", () => {
  it("sees events after its creation, and history from its start revision", () => {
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

  it("with a future start revision sees no earlier events, and does not count as caught up before then", () => {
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

  it("sees all writes of a transaction together, with the previous values", () => {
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

  it("is told when compaction has removed events that it needs, and sees a deletion at the compacted revision itself", () => {
    const world = new World();
    world.store.put({ key: "a", value: "1" });
    world.store.put({ key: "a", value: "2" });
    world.store.delete({ key: "a" });
    world.store.compact(4);
    while (world.store.machine.sweeping) world.store.machine.sweep();
    const below = world.watch("a", "", 3);
    const at = world.watch("a", "", 4, { previous: true });
    world.settle();
    expect([below.lost, below.seen]).toEqual([4, []]);
    expect([at.lost, at.seen]).toEqual([null, ["DELETE a@4"]]);
  });

  it("that stops reading resumes where it was, and does not delay the others", () => {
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

  it("is told if its events of one revision exceed the memory limit, without affecting other watchers", () => {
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
  it("does not wake when there are no watchers", () => {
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

  it("splits long work into steps, but still delivers whole revisions", () => {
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

it("delivers a whole revision even if many others are compacted while it is read", () => {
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

it("delivers every event to every watcher once and in order, despite compactions, restores and slow consumers", async () => {
  await fc.assert(
    fc.property(fc.array(act, { maxLength: 60 }), (acts) => {
      const run = new Run();
      for (const each of acts) run.do(each);
      expect(run.faults()).toEqual([]);
    }),
    { seed: 1, numRuns: 400 },
  );
});
