/** A large range is read in steps while the store keeps changing. The response must still reflect a single revision. */
import { describe, expect, it } from "vitest";
import type { RangeRequest, StoreFault } from "../../src/protocol/index.js";
import { COMPACTED } from "../../src/protocol/index.js";
import { inOneGo, STEP_KEYS } from "../../src/store/steps.js";
import { OPEN, rangeRequest, TestStore, type Texts } from "./harness.js";

const KEYS = 2 * STEP_KEYS + 500;
const origin = { clusterId: 1n, memberId: 2n, raftTerm: 3 };
const nameOf = (key: number): string => `k${String(key).padStart(6, "0")}`;

function filled(): TestStore {
  const store = new TestStore();
  for (let key = 0; key < KEYS; key += 1) store.put({ key: nameOf(key), value: `value ${key}` });
  return store;
}

/** Comparing half a megabyte as buffers is instant, while `toEqual` takes a second. */
const isSame = (one: readonly Uint8Array[] | StoreFault, other: readonly Uint8Array[] | StoreFault): boolean =>
  !("code" in one) && !("code" in other) && Buffer.concat(one).equals(Buffer.concat(other));

/** Changes keys both before and after the current position of the read. */
function meddle(store: TestStore, round: number): void {
  for (let key = round; key < KEYS; key += 997) store.put({ key: nameOf(key), value: `newer ${round}` });
  for (let key = 3 * round + 1; key < KEYS; key += 1499) store.delete({ key: nameOf(key) });
  store.put({ key: `${nameOf(17 * round)} more`, value: "new" });
  store.put({ key: `zz${round}`, value: "new" });
}

const all: Texts<RangeRequest> = { key: "k", rangeEnd: OPEN };

describe("a range read in steps", () => {
  it.each<[string, Texts<RangeRequest>]>([
    ["all", all],
    ["keys only", { ...all, keysOnly: true }],
    ["a limit with a count", { ...all, limit: STEP_KEYS + 7 }],
    ["count only", { ...all, countOnly: true }],
    ["a revision filter", { ...all, minModRevision: 100, maxModRevision: KEYS - 100 }],
    ["backwards", { ...all, sortOrder: 2 }],
    ["an old revision", { ...all, revision: KEYS - 5 }],
  ])("%s: returns the state as of the first step", (_what, fields) => {
    const store = filled();
    // With a tombstone the tree can't count for itself.
    store.delete({ key: nameOf(5) });
    const request = rangeRequest(fields);
    const expected = inOneGo(store.machine.rangeResponseInSteps(request, origin));
    const steps = store.machine.rangeResponseInSteps(request, origin);
    let count = 1;
    for (let step = steps.next(); ; step = steps.next(), count += 1) {
      if (step.done === true) {
        expect(isSame(step.value, expected)).toBe(true);
        break;
      }
      meddle(store, count);
    }
    expect(count).toBeGreaterThanOrEqual(3);
  });

  it("that is compacted meanwhile returns the newest state, or fails if it requested an old revision", () => {
    const store = filled();
    const [newest, old] = [rangeRequest(all), rangeRequest({ ...all, revision: 1000 })];
    const [one, other] = [store.machine.rangeResponseInSteps(newest, origin), store.machine.rangeResponseInSteps(old, origin)];
    expect([one.next().done, other.next().done]).toEqual([false, false]);
    meddle(store, 1);
    store.compact(store.machine.currentRevision);
    while (store.machine.sweeping) store.machine.sweep();
    expect(other.next()).toEqual({ done: true, value: COMPACTED });
    const expected = inOneGo(store.machine.rangeResponseInSteps(newest, origin));
    let step = one.next();
    while (step.done !== true) step = one.next();
    expect(isSame(step.value, expected)).toBe(true);
  });

  it("finishes however often compaction overtakes it", () => {
    const store = filled();
    const steps = store.machine.rangeResponseInSteps(rangeRequest(all), origin);
    let count = 1;
    for (let step = steps.next(); step.done !== true; step = steps.next(), count += 1) {
      store.put({ key: "k", value: "x" });
      store.compact(store.machine.currentRevision);
    }
    expect(count).toBeLessThan(5);
  });
});
