/** A host runs its groups' turns in bounded passes, which share their timers, one flush and one write. */
import { expect, test, vi } from "vitest";
import type { Raft } from "../../../src/core/index.js";
import { submitProposal, submitRead } from "../../../src/runtime/group/requests.js";
import { Passes } from "../../../src/runtime/group/shared/passes.js";
import { TimeSlices } from "../../../src/runtime/group/shared/time-slices.js";
import type { Clock } from "../../../src/runtime/ports.js";
import { readingInBackground } from "../../../src/runtime/process/background.js";
import { SLICE_MICROS } from "../../../src/runtime/timers.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { BytesDisk } from "../log/bytes-disk.js";
import { Fleet } from "./fleet.js";
import { commandOf } from "./virtual-hosts.js";

const HEARTBEAT_MICROS = 100_000;

/** A clock whose time passes only when the test or a turn says so. */
function setUp() {
  const state = {
    now: 0,
    immediates: [] as (() => void)[],
    timers: new Set<{ timer: null; at: number; callback: () => void }>(),
  };
  const clock: Clock = {
    now: () => state.now,
    setImmediate: (callback) => void state.immediates.push(callback),
    setTimer(at, callback) {
      const timer = { timer: null, at, callback };
      state.timers.add(timer);
      return timer;
    },
    clearTimer: (timer) => void state.timers.delete(timer as never),
  };
  function fireTimers(): void {
    for (const timer of [...state.timers].sort((a, b) => a.at - b.at)) {
      state.timers.delete(timer);
      state.now = Math.max(state.now, timer.at);
      timer.callback();
    }
  }
  return {
    state,
    clock,
    fireTimers,
    passes: new Passes(clock, HEARTBEAT_MICROS),
    seen: [] as string[],
    pass: () => state.immediates.shift()?.(),
  };
}

test("a pass ends with one flush, and leaves the turns that it causes to the next", () => {
  const { passes, seen, pass } = setUp();
  const flush = () => seen.push("flush");
  for (const name of "ab")
    passes.setImmediate(() => {
      seen.push(name);
      passes.atEnd(flush);
      passes.setImmediate(() => seen.push(`${name} again`));
    });
  pass();
  expect(seen.splice(0)).toEqual(["a", "b", "flush"]);
  pass();
  expect(seen).toEqual(["a again", "b again"]);
});

test("a pass ends when its slice is used up, and flushes what it has done", () => {
  const { state, passes, seen, pass } = setUp();
  const flush = () => seen.push("flush");
  for (const name of "abc")
    passes.setImmediate(() => {
      state.now += SLICE_MICROS / 2;
      seen.push(name);
      passes.atEnd(flush);
    });
  pass();
  pass();
  expect([seen, state.immediates]).toEqual([["a", "b", "flush", "c", "flush"], []]);
});

test("an exception costs no other group its turn, its timer or the flush", () => {
  const { passes, seen, pass, fireTimers } = setUp();
  const fail = () => expect.unreachable("a bug");
  passes.atEnd(() => seen.push("flush"));
  for (const callback of [fail, () => seen.push("turn")]) passes.setImmediate(callback);
  for (const callback of [fail, () => seen.push("timer")]) passes.setTimer(1000, callback);
  expect(fireTimers).toThrow("a bug");
  expect(pass).toThrow("a bug");
  pass();
  expect(seen).toEqual(["timer", "turn", "flush"]);
});

test("timers share buckets, are never early, and are late by at most an eighth of a heartbeat interval", () => {
  const { state, passes, fireTimers } = setUp();
  const random = new SeededRandom(1);
  const delays: number[] = [];
  for (let count = 0; count < 10_000; count += 1) {
    const at = random.below(2_000_000);
    passes.setTimer(at, () => delays.push(state.now - at));
  }
  expect(state.timers.size).toBeLessThan(400);
  fireTimers();
  expect([delays.length, Math.min(...delays) >= 0, Math.max(...delays) <= HEARTBEAT_MICROS / 8]).toEqual([10_000, true, true]);
});

test("a timer that is cleared never fires, even if its bucket is due, and leaves nothing that keeps the process alive", () => {
  const { state, passes, seen, fireTimers } = setUp();
  passes.clearTimer(passes.setTimer(5000, () => seen.push("cleared")));
  expect(state.timers.size).toBe(0);
  passes.setTimer(1000, () => passes.clearTimer(second));
  const second = passes.setTimer(1000, () => seen.push("second"));
  fireTimers();
  expect(seen).toEqual([]);
});

test("commands to many groups share one write", () => {
  const fleet = new Fleet("a", 0);
  const nodes = ["x", "y", "z"].map((name) => {
    fleet.create("a", name);
    return fleet.node("a", name);
  });
  fleet.run(1000);
  const syncs = () => fleet.at("a").host.root.status().log.syncs;
  const before = syncs();
  for (const node of nodes) submitProposal(node, commandOf(1), undefined, () => undefined);
  fleet.run(1000);
  expect([syncs() - before, fleet.read("a", "z")]).toEqual([1, [1]]);
});

test("after a slow piece of user code, the next waits for all due timers, however many passes they need", () => {
  const { state, clock, passes, seen, pass, fireTimers } = setUp();
  const slices = new TimeSlices(clock, { heartbeatIntervalMs: 100, electionTimeoutMs: 1000 }, passes);
  const heartbeat = () => {
    state.now += SLICE_MICROS;
    seen.push("heartbeat");
  };
  for (let group = 0; group < 8; group += 1) passes.setTimer(HEARTBEAT_MICROS, () => passes.setImmediate(heartbeat));
  slices.run({ ms: Number.POSITIVE_INFINITY }, () => {
    state.now += 4 * HEARTBEAT_MICROS;
    return false;
  });
  expect(slices.mayStart(() => seen.push("next piece"))).toBe(false);
  fireTimers();
  while (state.immediates.length > 0) pass();
  expect(seen).toEqual([...Array(8).fill("heartbeat"), "next piece"]);
});

test("occasional commands do not postpone the retry of a read", () => {
  const fleet = new Fleet("abc", 1);
  const leader = fleet.transfer("a", "g0", "a");
  const follower = fleet.node("b", "g0");
  const raft = follower.running?.raft as Raft;
  const receive = raft.receive.bind(raft);
  const spy = vi.spyOn(raft, "receive").mockImplementation((now, from, message) => {
    if (message.type === "ReadIndexResponse") spy.mockRestore();
    else receive(now, from, message);
  });
  const settle = vi.fn<() => void>();
  submitRead(follower, "linearizable", 5000, settle);
  for (let command = 1; command <= 6; command += 1) {
    fleet.run(200);
    fleet.write(leader, "g0", command);
  }
  expect(settle).toHaveBeenCalledWith(null, expect.anything());
});

test("large reads that complete together are processed one slice per turn, and small ones at once", () => {
  const { state, clock } = setUp();
  const disk = readingInBackground(new BytesDisk(), new Passes(clock, HEARTBEAT_MICROS));
  disk.open("file", "create", (_error, file) => file?.write(0, new Uint8Array(2 ** 19), () => undefined));
  let processed = 0;
  const process = (): void => {
    processed += 1;
    state.now += SLICE_MICROS / 2;
  };
  for (const length of [100, ...Array<number>(5).fill(2 ** 19)])
    disk.open("file", "read", (_error, file) => file?.read(0, length, process));
  const counts = [processed];
  for (let turn = state.immediates.shift(); turn !== undefined; turn = state.immediates.shift()) {
    turn();
    counts.push(processed);
  }
  expect(counts).toEqual([1, 3, 5, 6]);
});
