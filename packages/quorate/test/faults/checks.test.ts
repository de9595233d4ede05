/** The checks of the fault suite must accept correct histories and reject each kind of violation. */

import { until } from "@quorate/test-support";
import { StoreError } from "quorate";
import { describe, expect, test } from "vitest";
import { checkTenures } from "./check-locks.js";
import { checkLockCalls, checkWrites } from "./check-outcomes.js";
import { checkRecipes } from "./check-recipes.js";
import { checkWatch } from "./check-watches.js";
import { ALL_FAULTS, nameOf } from "./faults.js";
import { drawPlan } from "./plan.js";
import type { Event, Recipes, Result, Session, Tenure, Write } from "./records.js";
import { settle, Workload } from "./workload.js";

const event = (revision: number, key: string, value?: string): Event => ({ revision, key, value });
const violation = (text: string): unknown[] => [expect.stringContaining(text)];

describe("write outcomes", () => {
  const write = (result: Result, more: Partial<Write> = {}): Write[] => [
    { method: "put", effects: [{ key: "a", value: "x" }], result, ...more },
  ];
  const stored = (times: number): Event[] => Array.from({ length: times }, (_, index) => event(5 + index, "a", "x"));

  test.each<[Result, number[]]>([
    ["resolved", [1]],
    ["executed", [1]],
    ["unknown", [0, 1]],
    ["not-executed", [0]],
    ["declined", [0]],
  ])("a %s write may be stored %j times", (result, allowed) => {
    for (const times of [0, 1, 2])
      expect(checkWrites(write(result), stored(times))).toEqual(allowed.includes(times) ? [] : violation(`${times} time(s)`));
  });

  test("the returned revision must be the stored one", () => {
    expect(checkWrites(write("resolved", { revision: 5 }), stored(1))).toEqual([]);
    expect(checkWrites(write("resolved", { revision: 6 }), stored(1))).toEqual(violation("revision 5, not 6"));
  });

  test("a delete must not hide its effect", () => {
    const deletion = (result: Result): Write[] => write(result, { method: "delete", effects: [{ key: "a", value: undefined }] });
    const history = [...stored(1), event(6, "a")];
    expect(checkWrites(deletion("resolved"), history)).toEqual([]);
    expect(checkWrites(deletion("resolved"), stored(1))).toEqual(violation("0 time(s)"));
    expect(checkWrites(deletion("not-executed"), history)).toEqual(violation("1 time(s)"));
    expect(checkWrites(deletion("declined"), history)).toEqual(violation("the key existed"));
  });

  test("a transaction must be atomic", () => {
    const transaction = write("unknown", { method: "transact", effects: ["a", "b"].map((key) => ({ key, value: "x" })) });
    expect(checkWrites(transaction, [event(5, "a", "x"), event(5, "b", "x")])).toEqual([]);
    expect(checkWrites(transaction, [event(5, "a", "x")])).toEqual(violation("atomically"));
    expect(checkWrites(transaction, [event(5, "a", "x"), event(6, "b", "x")])).toEqual(violation("atomically"));
  });

  test("a conditional write must overwrite the value that it read", () => {
    const swap = write("resolved", { method: "compareAndSwap", condition: { key: "a", value: "old" } });
    expect(checkWrites(swap, [event(3, "a", "old"), ...stored(1)])).toEqual([]);
    expect(checkWrites(swap, [event(3, "a", "old"), event(4, "a", "new"), ...stored(1)])).toEqual(violation("overwrote new"));
  });
});

describe("locks", () => {
  const tenure = (token: number, from: number, to: number, name = "lock"): Tenure => ({ name, token, from, to });

  test.each<[Result, number, boolean]>([
    ["resolved", 1, true],
    ["resolved", 0, false],
    ["executed", 1, true],
    ["executed", 0, false],
    ["not-executed", 0, true],
    ["not-executed", 1, false],
    ["unknown", 1, true],
    ["unknown", 2, false],
  ])("a %s call whose function ran %i times is valid: %s", (result, runs, isValid) => {
    expect(checkLockCalls([{ result, runs }])).toHaveLength(isValid ? 0 : 1);
  });

  test("accepts successive holders, and concurrent holders of different locks", () => {
    expect(checkTenures([tenure(9, 5, 6), tenure(7, 1, 3), tenure(2, 2, 4, "other")])).toEqual([]);
  });

  test("rejects overlapping holders", () => {
    expect(checkTenures([tenure(7, 1, 3), tenure(9, 2, 4)])).toEqual(violation("overlapped"));
    expect(checkTenures([tenure(7, 1, Number.POSITIVE_INFINITY), tenure(9, 2, 3)])).toEqual(violation("overlapped"));
  });

  test.each([7, 6])("rejects token %i after token 7", (token) => {
    expect(checkTenures([tenure(7, 1, 2), tenure(token, 3, 4)])).toEqual(violation("followed token 7"));
  });
});

describe("watches", () => {
  // Revision 4 is a transaction.
  const history = [event(2, "b", "1"), event(3, "a", "2"), event(4, "b", "3"), event(4, "c", "3"), event(5, "a")] as const;
  const [b1, a2, b3, c3, deleteA] = history;
  const after = (revision: number, ...events: Event[]): Session => ({ after: revision, acknowledged: 0, events });
  const listing = (...events: Event[]): Session => ({ after: undefined, acknowledged: 3, events });
  const check = (sessions: Session[], covers = (_key: string): boolean => true): string[] =>
    checkWatch({ name: "test", covers, sessions }, history);

  test.each<[string, Session[]]>([
    ["the whole history", [after(1, ...history)]],
    ["a listing followed by changes", [listing(a2, b1, b3, c3, deleteA)]],
    ["a listing of the final state", [listing(b3, c3)]],
    ["resuming between transactions", [after(1, b1, a2), after(3, b3, c3, deleteA)]],
    ["repeating a partly consumed transaction", [after(1, b1, a2, b3), after(3, b3, c3, deleteA)]],
    ["starting over after an incomplete listing", [listing(a2), listing(a2, b3, c3, deleteA)]],
    ["resuming after a complete listing", [listing(a2, b1), after(3, b3, c3, deleteA)]],
  ])("accepts %s", (_name, sessions) => {
    expect(check(sessions)).toEqual([]);
  });

  test.each<[string, Session[], string]>([
    ["a gap", [after(1, b1, b3, c3, deleteA)], "change 2"],
    ["a duplicate", [after(1, b1, a2, a2, b3, c3, deleteA)], "change 3"],
    ["reordering", [after(1, b1, a2, c3, b3, deleteA)], "change 3"],
    ["a wrong value", [after(1, { ...b1, value: "9" })], "change 1"],
    ["a wrong revision", [after(1, { ...b1, revision: 9 })], "change 1"],
    ["an invented change", [after(1, ...history, event(6, "a", "9"))], "the history has nothing"],
    ["a missing tail", [after(1, b1, a2, b3, c3)], "never delivered delete a"],
    ["a watch that never started", [], "never delivered"],
    ["a listing that omits a key", [listing(a2, c3, deleteA)], "change 2"],
    ["a listing in the middle of a transaction", [listing(a2, b3, deleteA)], "change 3"],
    ["a listing older than an acknowledged write", [listing(...history)], "change 1"],
    ["a gap after the listing", [listing(a2, b1, deleteA)], "change 3"],
    ["resuming past the rest of a transaction", [after(1, b1, a2, b3), after(4, deleteA)], "loses changes"],
    ["resuming after an incomplete listing", [listing(a2), after(3, b3, c3, deleteA)], "loses changes"],
    ["repeating a consumed transaction", [after(1, b1, a2, b3, c3), after(3, b3, c3, deleteA)], "repeats"],
  ])("rejects %s", (_name, sessions, text) => {
    expect(check(sessions)).toEqual(violation(text));
  });

  test("expects exactly the keys that the watch covers", () => {
    const covers = (key: string): boolean => key === "a";
    expect(check([after(1, a2, deleteA)], covers)).toEqual([]);
    expect(check([after(1, a2, b3, deleteA)], covers)).toEqual(violation("change 2"));
  });
});

test("an error other than a StoreError is a violation", async () => {
  const workload = new Workload(1);
  workload.spawn("expected", () => settle(Promise.reject(new StoreError("timeout", "too slow"))));
  workload.spawn("unexpected", () => settle(Promise.reject(new TypeError("a bug"))));
  await until(
    () => workload.running.length === 0,
    () => "the actors to finish",
  );
  expect(workload.violations).toEqual(violation("unexpected failed: TypeError: a bug"));
});

describe("plans", () => {
  test("a seed determines its plan", () => {
    expect(drawPlan(7)).toEqual(drawPlan(7));
    expect(drawPlan(7)).not.toEqual(drawPlan(8));
  });

  test("a hundred seeds schedule every fault", () => {
    const planned = Array.from({ length: 100 }, (_, index) => drawPlan(index + 1)).flat();
    expect(new Set(planned.map(({ fault }) => nameOf(fault)))).toEqual(new Set(ALL_FAULTS.map(nameOf)));
  });
});

describe("the checks of recipes", () => {
  const none: Recipes = { increments: [], ticks: [], onces: [], leaders: [], views: [] };
  const stored: Event[] = [
    { revision: 2, key: "n", value: "1" },
    { revision: 3, key: "n", value: "2" },
    { revision: 4, key: "d/a", value: "x" },
    { revision: 4, key: "d/b", value: "x" },
  ];
  const run = (event: "started" | "ended" | "resolved", at: number): Recipes["onces"][number] => ({ name: "o", event, at });

  test.each<[string, Partial<Recipes>]>([
    ["applied 2 time(s)", { increments: [{ key: "n", by: 1, result: "unknown" }] }],
    ["applied 0 time(s)", { increments: [{ key: "n", by: 4, result: "resolved", value: 4 }] }],
    ["ran twice", { ticks: [1, 2].map((token) => ({ tick: 1000, token })) }],
    ["ran again", { onces: [run("ended", 1), run("resolved", 2), run("started", 3)] }],
    ["resolved before", { onces: [run("started", 1), run("resolved", 2)] }],
    ["former leader", { leaders: [{ token: 3, floor: 4 }] }],
    ["revision (any)", { views: [{ revision: undefined, entries: [{ key: "d/a", value: "x" }] }] }],
    ["revision 4", { views: [{ revision: 4, entries: [] }] }],
  ])("report %s", (violation, recipes) => {
    expect(checkRecipes({ ...none, ...recipes }, stored, "d/")).toEqual([expect.stringContaining(violation)]);
  });

  test("report a semaphore with too many holders", () => {
    const tenures = [1, 2, 3].map((token) => ({ name: "s", permits: 2, token, from: token, to: 9 }));
    expect([checkTenures(tenures.slice(1)), checkTenures(tenures)]).toEqual([[], ["s: 3 holders shared 2 permits"]]);
  });
});
