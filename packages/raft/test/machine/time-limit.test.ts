/** User code that exceeds the time limit fails alone, and failures are reported. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { afterEach, describe, expect, test, vi } from "vitest";
import { CommandError, defineMachine } from "../../src/index.js";
import { createClock } from "../../src/platform/clock.js";
import type { UserCodeSlices } from "../../src/runtime/api/executor.js";
import { sliceLimitOf, TimeSlices } from "../../src/runtime/group/shared/time-slices.js";
import { LocalLeader, replayed } from "./local.js";

afterEach(() => void vi.useRealTimers());

const LIMIT_MS = 250;
const TIMING = { heartbeatIntervalMs: 100, electionTimeoutMs: 2 * LIMIT_MS };
const STOPPED = `it was stopped after ${LIMIT_MS} ms (timeLimitMs)`;

function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

let now = 0;

function virtualSlices(): UserCodeSlices {
  const slices = new TimeSlices({ ...createClock(), now: () => now }, TIMING);
  return { run: (limit, step) => slices.run(sliceLimitOf(limit, undefined, TIMING), step) };
}

const leaked: (() => void)[] = [];
const worker = (version: number, timeLimitMs?: number) =>
  defineMachine({
    version,
    timeLimitMs,
    initial: { count: 0 },
    events: {} as { counted: null },
    migrations: version === 2 ? { 2: () => (now += 2000 * LIMIT_MS) } : {},
    commands: {
      add: (state) => ++state.count,
      hang(state) {
        state.count += 100;
        this.emit("counted", null);
        leaked.push(() => this.emit("counted", null));
        for (let ms = 0; ms < 2 * LIMIT_MS && state.count > 0; ms += 1) now += 1000;
      },
      later(_state, name: "add" | "hang") {
        return this.after(0, name);
      },
      parse: (_state, text: string) => BigInt(text),
      crash: () => BigInt("crash"),
    },
  });
const v1 = worker(1);
const [add, hang] = [v1.prepare("add"), v1.prepare("hang")];

describe("the time limit", () => {
  test("a command that is stopped is named and changes nothing, and the rest of its batch succeeds", () => {
    const leader = new LocalLeader(v1, v1(), { slices: virtualSlices() });
    const [first, stopped, last] = leader.run([add.command, hang.command, add.command]) as [Uint8Array, Uint8Array, Uint8Array];
    expect([add.decode(first), add.decode(last)]).toEqual([1, 2]);
    expect(() => hang.decode(stopped)).toThrow(CommandError);
    expect(() => hang.decode(stopped)).toThrow(`the command hang failed and changed nothing: ${STOPPED}`);
    expect(leader.executor.status().events).toBe(0);
    expect(leader.warnings).toEqual([expect.stringContaining(STOPPED)]);
    expect(leaked.at(-1)).toThrow("was used after the command had returned");
  });

  test("timeLimitMs replaces the default", async () => {
    const patient = worker(1, Number.POSITIVE_INFINITY);
    const leader = new LocalLeader(patient, patient(), { slices: virtualSlices() });
    await leader.client.hang();
    expect(leader.machine.state.count).toBe(100);
    expect(() => worker(1, 0)).toThrow("timeLimitMs is 0: it must be a whole number");
  });

  test("a timer that is stopped stays pending, and a batch runs commands after one such timer", () => {
    const leader = new LocalLeader(v1, v1(), { slices: virtualSlices() });
    leader.run((["add", "hang", "hang"] as const).map((name) => v1.prepare("later", name).command));
    leaked.length = 0;
    while (leaked.length === 0) leader.apply(leader.batch([add.command]));
    expect(leaked).toHaveLength(1);
    expect(leader.machine.state.count).toBeLessThan(100);
    expect(leader.executor.status()).toMatchObject({ timers: 2, events: 0 });
    expect(leader.leader.warnings()).toEqual([
      expect.stringContaining(`the command hang failed and changed nothing: ${STOPPED}`),
    ]);
  });

  test("a slow migration fails when it returns, and is not repeated forever", () => {
    const v2 = worker(2);
    const migrations = { tryStart: () => true, failed() {}, overran: vi.fn<() => void>() };
    const leader = new LocalLeader(v2, replayed(v2, new LocalLeader(v1).settle().log), { slices: virtualSlices(), migrations });
    leader.apply(leader.batch());
    expect(migrations.overran).toHaveBeenCalledOnce();
    expect(leader.executor.status().stateVersion).toBe(1);
    expect(leader.warnings).toEqual([
      expect.stringContaining(`the migration to version 2 failed and changed nothing: ${STOPPED}`),
    ]);
  });

  test("after a long slice, timers run before the next slice, and other callers go first", async () => {
    const slices = new TimeSlices(createClock(), { ...TIMING, heartbeatIntervalMs: 20 });
    const order: string[] = [];
    const slow = (): number => order.push("slow");
    const other = (): number => order.push("other");
    setTimeout(() => setImmediate(() => order.push("heartbeat")), 5);
    expect(slices.mayStart(slow)).toBe(true);
    slices.run({ ms: Number.POSITIVE_INFINITY }, () => block(20) ?? false);
    expect([slices.mayStart(slow), slices.mayStart(other)]).toEqual([false, false]);
    while (order.length < 3) await nextTurn();
    expect(order).toEqual(["heartbeat", "other", "slow"]);
    expect(slices.mayStart(slow)).toBe(true);
  });
});

test("warnings are limited per command and minute", async () => {
  vi.useFakeTimers();
  const { client, warnings } = new LocalLeader(v1);
  for (let index = 0; index < 40; index += 1) await expect(client.parse(`${index}.5`)).rejects.toThrow(CommandError);
  await expect(client.crash()).rejects.toThrow(CommandError);
  expect(warnings.map((warning) => warning.split(" ")[2])).toEqual(["parse", "parse", "parse", "crash"]);
  vi.advanceTimersByTime(60_000);
  await expect(client.parse("0.5")).rejects.toThrow(CommandError);
  expect(warnings.at(-1)).toContain("37 earlier failures were not reported");
});
