/** The parts of overload control, including the worked examples in their comments. sim/slow tests them together. */
import * as fc from "fast-check";
import { describe, expect, test, vi } from "vitest";
import { ByteWindow } from "../../src/runtime/group/admission/byte-window.js";
import { CommandLimit } from "../../src/runtime/group/admission/command-limit.js";
import { CostEstimate, FixedCostEstimate, likely, ZERO_COST } from "../../src/runtime/group/admission/cost.js";
import { Flights } from "../../src/runtime/group/admission/flights.js";
import { RunCostNotes } from "../../src/runtime/group/admission/run-cost-notes.js";
import { WorkMeter } from "../../src/runtime/group/admission/work-meter.js";

const SECOND = 1_000_000;

/** Returns a function that sends batches of these sizes, completes them after `ms`, and returns the window in KiB. */
function roundsOf(window: ByteWindow) {
  const flights = new Flights();
  let [now, index] = [0, 0];
  return (ms: number, ...kibs: number[]): number => {
    for (const kib of kibs) {
      flights.sent(++index, 1, kib * 1024, now);
      flights.placed(index, index);
    }
    now += 1000 * ms;
    flights.applied(index, now, (flight) => window.measure(flight, now));
    return Math.round(window.available(flights, now) / 1024);
  };
}

test("the byte window grows at most fourfold per round, shrinks when batches are late, and starts over after ten seconds", () => {
  const round = roundsOf(new ByteWindow(SECOND));
  const sizes = [round(100, 256), round(100, 1024), round(3000, 1024, 1024), round(100, 512), round(10_001)];
  expect(sizes).toEqual([1024, 4096, 819, 2048, 256]);
});

test("on a long path, a group of a host claims only half as much spare capacity as a node", () => {
  const sizes = [false, true].map((isOnHost) => roundsOf(new ByteWindow(SECOND, isOnHost))(700, 500, 1));
  expect(sizes).toEqual([2000, 1000]);
});

test("an overdue batch frees its bytes, but its commands count until it is known to be lost", () => {
  const flights = new Flights();
  flights.sent(1, 500, 1000, 0);
  expect(() => flights.sent(1, 1, 1, 0)).toThrow("counts each batch once");
  flights.markSuspectedLost(0);
  expect(flights).toMatchObject({ commands: 500, bytes: 0 });
  flights.dropUnanswered(0);
  expect(flights).toMatchObject({ commands: 0, bytes: 0, newest: null });
});

test("a line through two batches finds their fixed cost", () => {
  const fixed = new FixedCostEstimate();
  fixed.add(10, 200_000, 0);
  fixed.add(30, 360_000, SECOND);
  expect(fixed.micros).toBeCloseTo(120_000);
});

test("the commit wait includes a slow sync in full, even if the bytes in flight could explain it", () => {
  const raft = { lastLogIndex: 1, commitIndex: 0, durableIndex: 0 };
  const meter = new WorkMeter(raft as never, { appliedBytes: 0 });
  meter.completed({ commands: 1, sentAt: 0 } as never, 1000);
  meter.sent(SECOND, true);
  meter.timeCommits(true, SECOND);
  Object.assign(raft, { commitIndex: 1, durableIndex: 1 });
  meter.applied([{ data: new Uint8Array(100_000) }] as never, 1, 1.3 * SECOND, 1.3 * SECOND);
  meter.completed({ commands: 1, sentAt: SECOND } as never, 1.3 * SECOND);
  meter.timeCommits(false, 1.3 * SECOND);
  expect(meter.commitWait).toBe(0.3 * SECOND);
});

describe("an unfinished round", () => {
  /** Its batch is sent after a second, and ten commands of 10 KB are applied at each of these times. It ends with the last. */
  function provenCost(applyingMs: readonly number[], before?: (meter: WorkMeter) => void): number {
    const meter = new WorkMeter({} as never, { appliedBytes: 0 });
    meter.completed({ commands: 1, sentAt: 0 } as never, 1000);
    before?.(meter);
    meter.sent(SECOND, true);
    for (let ms = 1000; ms <= Math.max(...applyingMs); ms += 100) {
      if (applyingMs.includes(ms)) meter.applied([{ data: new Uint8Array(100_000) }] as never, 10, ms * 1000, ms * 1000);
      if (ms < Math.max(...applyingMs)) meter.measureUnfinishedRound(ms * 1000);
      else meter.completed({ commands: 1, sentAt: SECOND } as never, ms * 1000);
    }
    return meter.cost.proven;
  }

  test("proves the cost of a link that keeps delivering", () => {
    expect(provenCost([2100, 3200, 3300])).toBeGreaterThan(20_000);
  });

  test("proves nothing by one stall", () => {
    expect(provenCost([1100, 4000, 4100])).toBe(0);
  });

  test("does not include the time since a batch that was refused", () => {
    expect(provenCost([1100, 2200], (meter) => meter.sent(2000, true))).toBe(0);
  });
});

test("a cost counts once two periods have shown it, and until a long run of entries disproves it", () => {
  const estimate = new CostEstimate();
  const add = (entries: number, ms: number): number => {
    estimate.add(entries, 1000 * ms, 0);
    return likely(estimate.cost);
  };
  expect([add(50, 400), add(50, 400), add(100, 0), add(100, 0)]).toEqual([0, 8000, 8000, 0]);
});

test("the limit follows its formula, shrinks while batches are late, and recovers", () => {
  const limit = new CommandLimit({ commitWait: 100_000, share: 1 / 3, cost: { mean: 8000, proven: 8000 } }, SECOND);
  const limits = [1, 9, 9, 9, 9, 9, 0, 0, 0, 0].map((seconds) => {
    limit.correct(seconds * SECOND, 5 * SECOND);
    return limit.for(5 * SECOND, true);
  });
  expect(limits).toEqual([66, 33, 17, 9, 7, 7, 14, 27, 53, 66]);
});

test("after any samples, at least one command may be in flight", async () => {
  const samples = fc.array(fc.tuple(fc.nat(5000), fc.nat(60 * SECOND), fc.nat(1000 * SECOND)));
  const property = fc.property(samples, fc.nat(60 * SECOND), fc.boolean(), (all, timeout, isOverloaded) => {
    const [estimate, fixed] = [new CostEstimate(), new FixedCostEstimate()];
    let now = 0;
    for (const [entries, micros, idle] of all) {
      now += 100 * idle;
      estimate.add(entries, micros, now);
      fixed.add(entries, micros, now);
    }
    const limit = new CommandLimit({ commitWait: fixed.micros, share: 1 / 3, cost: estimate.cost }, SECOND);
    expect(limit.for(timeout, isOverloaded)).toBeGreaterThanOrEqual(1);
  });
  await fc.assert(property, { seed: 1, examples: [[[], 0, false]] });
});

test("a leader sends the cost of running a command once, and a follower adopts only its leader's", () => {
  const send = vi.fn<() => void>();
  const peers = { send, connectionTo: () => "b" };
  const [raft, run, cost] = [{ role: "follower", leaderId: "c" }, new CostEstimate(), { mean: 8000, proven: 7000 }];
  const notes = new RunCostNotes({ number: 0, hostProcess: { peers } } as never, raft as never, run);
  notes.received("c", cost);
  notes.received("b", ZERO_COST);
  Object.assign(raft, { role: "leader", leaderId: "a" });
  notes.sending("b");
  notes.sending("b");
  expect(send).toHaveBeenCalledTimes(1);
  Object.assign(raft, { role: "follower", leaderId: "b" });
  notes.sending("b");
  expect(run.cost).toBe(cost);
});

test("a flush in every second batch counts as a fixed cost", () => {
  const estimate = new FixedCostEstimate();
  for (let batch = 0; batch < 30; batch += 1) estimate.add(1 + (batch % 3), batch % 2 === 0 ? 1000 : 250_000, batch * 125_000);
  expect(estimate.micros).toBeGreaterThan(80_000);
});
