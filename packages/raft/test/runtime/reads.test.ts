/** Pending reads. Each ReadIndex request has a unique ID, and no query runs before its index is applied (dissertation 6.4). */
import { expect, test } from "vitest";
import { createClock } from "../../src/platform/clock.js";
import { notExecuted } from "../../src/runtime/group/outcomes.js";
import { type Read, Reads } from "../../src/runtime/group/reads.js";
import { TimeSlices } from "../../src/runtime/group/shared/time-slices.js";

function newReads(): Reads {
  const slices = new TimeSlices(createClock(), { heartbeatIntervalMs: 100, electionTimeoutMs: 1000 });
  return new Reads(
    () => slices,
    () => undefined,
  );
}

function read(expiresAt = 1000): { readonly read: Read; readonly told: string[] } {
  const told: string[] = [];
  return {
    told,
    read: { since: { time: 0 }, timeout: expiresAt, settled: false, settle: (error) => told.push(error?.code ?? "look") },
  };
}

/** Sends the pending ReadIndex requests, and returns their IDs. */
function ask(reads: Reads, now: number, answer: "accepted" | "notLeader" = "accepted"): readonly number[] {
  const numbers: number[] = [];
  reads.ask(now, (id) => {
    numbers.push(id);
    return answer;
  });
  return numbers;
}

test("reads in one turn share a ReadIndex request, and run only once its index is applied", () => {
  const reads = newReads();
  const [one, two] = [read(), read()];
  for (const each of [one, two]) reads.add(each.read, null);
  const [id = 0] = ask(reads, 0);
  reads.confirmed(id, 5);
  reads.applied(4);
  expect([one.told, two.told]).toEqual([[], []]);
  reads.applied(5);
  expect([one.told, two.told]).toEqual([["look"], ["look"]]);
  expect(reads.count).toBe(0);
});

test.each(["first", "second"] as const)("after a retry, the response to the %s request serves the read", (answered) => {
  const reads = newReads();
  const { read: waiting, told } = read();
  reads.add(waiting, null);
  const [first = 0] = ask(reads, 0);
  expect([reads.retry(499, 500), ask(reads, 499)]).toEqual([[], []]);
  expect(reads.retry(500, 500)).toEqual([]);
  const [second = 0] = ask(reads, 500);
  expect(second).toBeGreaterThan(first);
  reads.confirmed({ first, second }[answered], 9);
  reads.applied(9);
  expect(told).toEqual(["look"]);
  expect(reads.retry(2000, 500)).toEqual([answered === "first" ? second : first]);
  expect([reads.hasAsked, reads.hasUnasked]).toEqual([false, false]);
});

test("a read never joins a request that was already sent", () => {
  const reads = newReads();
  const [early, asked, unasked] = [read(), read(), read()];
  reads.add(early.read, null);
  const [first = 0] = ask(reads, 0);
  reads.add(asked.read, null);
  reads.retry(500, 500);
  const [second = 0] = ask(reads, 500);
  reads.add(unasked.read, null);
  for (const _delivery of ["original", "duplicate"]) reads.confirmed(first, 1);
  reads.applied(9);
  expect([early.told, asked.told, unasked.told]).toEqual([["look"], [], []]);
  reads.confirmed(second, 2);
  reads.applied(9);
  expect([asked.told, unasked.told]).toEqual([["look"], []]);
});

test("at the limit of requests, a retry replaces the oldest, and a failed request is repeated under a new ID", () => {
  const reads = newReads();
  const { read: waiting, told } = read();
  reads.add(waiting, null);
  const [first = 0] = ask(reads, 0);
  expect(reads.retry(500, 500, 1)).toEqual([first]);
  const [second = 0] = ask(reads, 500);
  reads.failed(second);
  const [third = 0] = ask(reads, 600);
  expect(new Set([first, second, third]).size).toBe(3);
  reads.confirmed(third, 9);
  reads.applied(9);
  expect(told).toEqual(["look"]);
});

test("without a leader, a read stays queued, and times out exactly once", () => {
  const reads = newReads();
  const { read: waiting, told } = read();
  reads.add(waiting, null);
  ask(reads, 0, "notLeader");
  expect([reads.hasUnasked, reads.hasAsked]).toEqual([true, false]);
  const late = (): ReturnType<typeof notExecuted> => notExecuted("timeout", "too late");
  reads.expire(999, late);
  expect(told).toEqual([]);
  reads.expire(1000, late);
  reads.settleAll(late);
  expect(told).toEqual(["timeout"]);
  expect([reads.count, reads.hasUnasked]).toEqual([0, false]);
});

test("a read at an index waits until that index is applied", () => {
  const reads = newReads();
  const { read: waiting, told } = read();
  reads.add(waiting, 3);
  reads.applied(2);
  expect(told).toEqual([]);
  reads.applied(3);
  expect(told).toEqual(["look"]);
});
