/** Ranges and deletes traverse the index in pages. No key at a page boundary may be skipped or visited twice. */
import { describe, expect, it } from "vitest";
import { inOneGo, STEP_KEYS } from "../../src/store/steps.js";
import { OPEN, rangeRequest, TestStore, text } from "./harness.js";

const nameOf = (key: number): string => `k${String(key).padStart(6, "0")}`;
const NAMES = Array.from({ length: 2 * STEP_KEYS + 3 }, (_, key) => nameOf(key));
const BORDERS = [STEP_KEYS - 1, STEP_KEYS, STEP_KEYS + 1, 2 * STEP_KEYS];
const ALL = { key: "k", rangeEnd: OPEN };

function filled(): TestStore {
  const store = new TestStore();
  for (const key of NAMES) store.put({ key });
  return store;
}

function responseOf<Response>(answer: { readonly response: Response } | string): Response {
  if (typeof answer === "string") throw new Error(answer);
  return answer.response;
}

const keysOf = (kvs: readonly { readonly key: Uint8Array }[]): string => kvs.map(({ key }) => text(key)).join();

function expectKeys(store: TestStore, names: readonly string[], limit = 0, revision = 0): void {
  const { kvs, count, more } = responseOf(store.range({ ...ALL, limit, revision }));
  const first = limit === 0 ? names : names.slice(0, limit);
  expect([keysOf(kvs), count, more]).toEqual([first.join(), names.length, first.length < names.length]);
}

describe("a range of several pages", () => {
  it.each([
    ["no tombstones", 0, 0],
    ["tombstones around a page boundary", STEP_KEYS - 1, STEP_KEYS + 1],
    ["a whole page of tombstones", STEP_KEYS, 2 * STEP_KEYS],
  ])("with %s respects its limit, at the current and at an old revision", (_what, from, to) => {
    const store = filled();
    const before = store.machine.currentRevision;
    store.delete({ key: nameOf(from), rangeEnd: nameOf(to) });
    const left = [...NAMES.slice(0, from), ...NAMES.slice(to)];
    for (const limit of [0, 1, ...BORDERS, left.length]) {
      expectKeys(store, left, limit);
      expectKeys(store, NAMES, limit, before);
    }
    expect(responseOf(store.range({ ...ALL, countOnly: true }))).toMatchObject({ kvs: [], count: left.length });
  });

  it("ends in a few steps when its limit is nearly reached and keys are added ahead of it", () => {
    const store = filled();
    const origin = { clusterId: 1n, memberId: 2n, raftTerm: 3 };
    const request = rangeRequest({ key: "k", rangeEnd: "l", limit: NAMES.length });
    const expected = inOneGo(store.machine.rangeResponseInSteps(request, origin));
    const steps = store.machine.rangeResponseInSteps(request, origin);
    let step = steps.next();
    for (let round = 0; round < 20 && step.done !== true; round += 1) {
      for (let key = 0; key < 3; key += 1) store.put({ key: nameOf(NAMES.length + 3 * round + key) });
      step = steps.next();
    }
    if (step.done !== true) throw new Error("it has not ended");
    if ("code" in step.value || "code" in expected) throw new Error("it was refused");
    expect(Buffer.concat(step.value).equals(Buffer.concat(expected))).toBe(true);
  });
});

describe("a delete", () => {
  it.each(BORDERS)("over %i keys removes each existing key once, and no others", (length) => {
    const store = filled();
    const gone = nameOf(7);
    store.delete({ key: gone });
    const taken = NAMES.slice(1, 1 + length).filter((key) => key !== gone);
    const { deleted, prevKvs } = responseOf(store.delete({ key: nameOf(1), rangeEnd: nameOf(1 + length), prevKv: true }));
    expect([deleted, keysOf(prevKvs)]).toEqual([taken.length, taken.join()]);
    expectKeys(store, [nameOf(0), ...NAMES.slice(1 + length)]);
  });

  it("with an open end removes a last key that is alone on its page", () => {
    const store = filled();
    expect(responseOf(store.delete({ key: nameOf(2), rangeEnd: OPEN })).deleted).toBe(2 * STEP_KEYS + 1);
    expectKeys(store, NAMES.slice(0, 2));
  });

  it.each([2, 127, 128, 253, 254, 300, 16_384])(
    "of keys of %i bytes detaches them from their lease, in a snapshot too",
    (length) => {
      const store = new TestStore();
      const long = (start: string): string => start.padEnd(length, "\xff");
      store.grant(7n);
      for (const start of ["ka", "kb", "kd"]) store.put({ key: long(start), value: "v", lease: 7n });
      store.put({ key: long("kc"), value: "v" });
      store.delete({ key: long("ka") });
      store.delete({ key: "kb", rangeEnd: "kd" });
      for (const each of [store, store.restored()]) {
        expectKeys(each, [long("kd")]);
        expect([...each.machine.leases.keysOf(7n)]).toEqual([long("kd")]);
        each.put({ key: long("ka") });
        each.revoke(7n);
        expectKeys(each, [long("ka")]);
      }
    },
  );
});
