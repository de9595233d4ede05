/** Duplicate requests are detected for as long as they can arrive, with bounded memory. */
import { expect, test } from "vitest";
import { type Arrivals, isFirstArrival } from "../../src/core/arrivals.js";

test("each request ID of each member is accepted once, in any order of arrival", () => {
  const arrivals = new Map<string, Arrivals>();
  for (const id of [3, 1, 2, 5, 4]) expect(isFirstArrival(arrivals, "b", id), `${id}`).toBe(true);
  for (const id of [1, 2, 3, 4, 5]) expect(isFirstArrival(arrivals, "b", id), `${id} again`).toBe(false);
  expect(isFirstArrival(arrivals, "c", 3)).toBe(true);
});

test("a request ID that is too old to track counts as a duplicate", () => {
  const arrivals = new Map<string, Arrivals>();
  expect(isFirstArrival(arrivals, "b", 1000)).toBe(true);
  expect(isFirstArrival(arrivals, "b", 10)).toBe(false);
  expect(isFirstArrival(arrivals, "b", 900)).toBe(true);
});

test("memory stays bounded with any number of requests and unknown senders", () => {
  const arrivals = new Map<string, Arrivals>();
  for (let id = 1; id <= 10_000; id += 1) isFirstArrival(arrivals, "b", id);
  expect(arrivals.get("b")?.recent.size).toBeLessThan(1000);
  for (let stranger = 0; stranger < 1000; stranger += 1) isFirstArrival(arrivals, `stranger ${stranger}`, 1);
  expect(arrivals.size).toBeLessThan(100);
  expect(isFirstArrival(arrivals, "stranger 999", 1)).toBe(false);
});

test("no request is accepted twice when old request IDs are forgotten", () => {
  const arrivals = new Map<string, Arrivals>();
  const repeated: number[] = [];
  for (let id = 1; id <= 2000; id += 1) {
    isFirstArrival(arrivals, "b", id);
    for (let age = 1; age < id; age *= 2) if (isFirstArrival(arrivals, "b", id - age)) repeated.push(id - age);
  }
  expect(repeated).toEqual([]);
});
