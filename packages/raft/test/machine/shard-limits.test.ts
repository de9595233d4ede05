/** No step of a shard takes longer, and no backlog grows further, because the shard has more or larger objects. */
import { expect, onTestFinished, test, vi } from "vitest";
import { defineMachine, type MachineCodec } from "../../src/index.js";
import type { Shard } from "../../src/machine/shards/shard.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { withKey } from "../../src/machine/values/messages.js";
import { keyOf } from "../../src/machine/versioned/pending.js";
import { type LeaderContext, PLAIN_SLOT } from "../../src/runtime/api/executor.js";
import { KIND } from "../../src/runtime/api/object-kinds.js";
import { NO_LIMIT } from "../../src/runtime/api/time-limit.js";
import { TimeSlices } from "../../src/runtime/group/shared/time-slices.js";
import type { Clock } from "../../src/runtime/ports.js";
import { encodeBuiltIn } from "../../src/runtime/wire/built-in-calls.js";
import { addressed } from "../../src/runtime/wire/object-calls.js";
import { LocalLeader, restored } from "./local.js";

const MIB = 2 ** 20;
const STEPS_PER_SLICE = 100;
const slices: NonNullable<LeaderContext["slices"]> = {
  run(_limit, step) {
    for (let left = STEPS_PER_SLICE; left > 0 && step(NO_LIMIT);) left -= 1;
    return null;
  },
};

/** Its codec counts the bytes that it handles, which stand for the time of a step. */
function fileOf(more = {}) {
  const meter = { bytes: 0, isBroken: false };
  const count = (bytes: Uint8Array) => {
    if (meter.isBroken) throw new Error("out of order");
    meter.bytes += bytes.length;
    return bytes;
  };
  const codec: MachineCodec = {
    encode: (value) => count(defaultCodec.encode(value)),
    decode: (bytes) => defaultCodec.decode(count(bytes)),
  };
  const definition = defineMachine({
    version: 1,
    codec,
    initial: { text: "", touches: 0 },
    commands: {
      write(state, length: number) {
        state.text = "x".repeat(length);
      },
      touch: (state) => ++state.touches,
      touchIn(_state, ms: number) {
        this.after(ms, "touch");
      },
    },
    ...more,
  });
  const shardOf = (budget: number) => () => definition[KIND].createShard(() => budget) as Shard;
  return {
    definition,
    meter,
    shardOf,
    leaderOf: (shard: Shard, now = () => 0) =>
      new LocalLeader(definition, shard, { allReadFormat4: () => true, maxEntryBytes: MIB, now, slices }),
    call: (name: number, command: "write" | "touch" | "touchIn", argument = 0, key?: string) => {
      const bytes = definition.prepare(command as "write", argument).command;
      return addressed(`${name}`, true, key === undefined ? bytes : withKey(key, bytes));
    },
    costOf(step: () => unknown): number {
      const before = meter.bytes;
      step();
      return meter.bytes - before;
    },
  };
}
const upTo = (length: number) => Array.from({ length }, (_, index) => index);

test("one entry unpacks a limited number of bytes, however small its commands are", () => {
  const { shardOf, leaderOf, call, costOf } = fileOf();
  const local = leaderOf(shardOf(0)());
  local.run(upTo(100).map((name) => call(name, "write", 60_000)));
  const batch = local.leader.begin();
  expect([...batch.own]).toEqual([]);
  for (const name of upTo(100)) batch.add(call(name, "touch"), PLAIN_SLOT);
  expect(Math.max(...batch.take().entries.map((entry) => costOf(() => local.apply([entry]))))).toBeLessThan(2 * MIB);
});

test("objects that are too large to pack slow down no step of a snapshot, a restore or a sweep", () => {
  const { shardOf, leaderOf, call, costOf } = fileOf({ limits: { keyMs: 1000 } });
  let now = 0;
  const shard: Shard = shardOf(0)();
  const local = leaderOf(shard, () => now);
  local.run(upTo(100).map((name) => call(name, "write", 70_000, "key")));
  const [steps, chunks, costs] = [shard.snapshot()[Symbol.iterator](), [] as Uint8Array[], [] as number[]];
  function save(): void {
    const step = steps.next();
    if (step.done !== true) chunks.push(step.value);
  }
  while (costs.length === chunks.length) costs.push(costOf(save));
  const copy: Shard = shardOf(0)();
  const restoring = chunks.map((chunk) => costOf(() => copy.restore(chunk, chunk === chunks.at(-1))));
  const sweeping = upTo(3).map(() => {
    now += 1001;
    return costOf(() => local.apply(local.batch()));
  });
  expect([copy.status().objects?.count, shard.cellOf("7")?.keys.size]).toEqual([100, 0]);
  for (const each of [costs, restoring, sweeping]) expect.soft(Math.max(...each)).toBeLessThan(2 * MIB);
});

test("an object stays in its shard if the codec throws while it is unpacked", () => {
  const { shardOf, leaderOf, call, meter } = fileOf();
  const shard: Shard = shardOf(0)();
  leaderOf(shard).run([call(1, "write", 3)]);
  meter.isBroken = true;
  expect(() => shard.cellOf("1")).toThrow("out of order");
  meter.isBroken = false;
  expect(shard.cellOf("1")?.tree.root).toEqual({ text: "xxx", touches: 0 });
});

test("a migration that emits events waits for their handlers, also if timers are due", () => {
  const COUNT = 5400;
  const first = fileOf();
  const old = first.leaderOf(first.shardOf(MIB)()).settle();
  const batch = old.leader.begin();
  for (const name of upTo(COUNT)) batch.add(first.call(name, name % 10 === 0 || name >= 5000 ? "touchIn" : "touch"), PLAIN_SLOT);
  old.apply(batch.take().entries);
  function announce(this: { emit(name: string, payload: null): void }): void {
    this.emit("indexed", null);
  }
  const { shardOf, leaderOf } = fileOf({ version: 2, migrations: { 2: announce } });
  const shard = restored(shardOf(MIB), old.machine) as unknown as Shard;
  const local = leaderOf(shard).settle();
  expect(shard.withEvents.size).toBeLessThanOrEqual(5000 + 2 * STEPS_PER_SLICE);
  let handled = 0;
  while (shard.withEvents.size > 0) {
    const acknowledging = local.leader.begin();
    const own = [...acknowledging.own].filter((entry) => entry !== null);
    for (const [name, cell] of shard.withEvents) {
      const events = Array.from(cell.events.items.values(), (event) => ({ id: event.id, key: keyOf(event) }));
      acknowledging.add(addressed(name as string, false, encodeBuiltIn({ kind: "acknowledge", events })), PLAIN_SLOT);
      handled += events.length;
    }
    local.apply([...own, ...acknowledging.take().entries]);
    local.settle();
  }
  expect([handled, shard.status().objects?.unmigrated]).toEqual([COUNT, 0]);
});

test("a backlog gets half of the time, and less while its slices start late", () => {
  const first = fileOf();
  const old = first.leaderOf(first.shardOf(MIB)());
  old.run(upTo(100).map((name) => first.call(name, "touch")));
  let now = 0;
  const shared = new TimeSlices({ now: () => 1000 * now } as Clock, { heartbeatIntervalMs: 100, electionTimeoutMs: 1000 });
  const { definition, shardOf } = fileOf({ version: 2, migrations: { 2: () => undefined } });
  const local = new LocalLeader(definition, restored(shardOf(MIB), old.machine), {
    allReadFormat4: () => true,
    now: () => now,
    slices: {
      run(_limit, step) {
        for (let left = 3; left > 0 && step(NO_LIMIT);) left -= 1;
        now += 10;
        return null;
      },
      pauseMs: (workedMs, lateMs) => shared.pauseAfter(1000 * workedMs, 1000 * lateMs) / 1000,
    },
  });
  const pauseAfterDelay = (lateMs: number): number => {
    now += local.settle().leader.idleMs() + lateMs;
    return local.settle().leader.idleMs();
  };
  // By then, the version has risen, and the timers have had their pass.
  for (let slice = 0; slice < 10; slice += 1) pauseAfterDelay(0);
  expect([0, 20, 120, 60_000, 0].map(pauseAfterDelay)).toEqual([10, 10, 110, 1010, 10]);
});

test("the backlogs of many shards yield to one stall once", () => {
  let now = 300;
  const shared = new TimeSlices({ now: () => 1000 * now } as Clock, { heartbeatIntervalMs: 100, electionTimeoutMs: 1000 });
  const resumeTimes = upTo(64).map(() => {
    now += 10;
    return now + shared.pauseAfter(10_000, 1000 * (now - 10)) / 1000;
  });
  expect(resumeTimes).toEqual(upTo(64).map((shard) => 300 + 280 + 20 * (shard + 1)));
});

test.each([
  { periodMs: 15, times: [15, 35, 55, 75] },
  { periodMs: 5000, times: [5000, 10_000, 15_000, 20_000] },
])("timers that each fill a slice, every $periodMs ms, get half of the time and leave no debt", ({ periodMs, times }) => {
  vi.setSystemTime(0);
  onTestFinished(() => void vi.useRealTimers());
  const shared = new TimeSlices({ now: () => 1000 * Date.now() } as Clock, { heartbeatIntervalMs: 100, electionTimeoutMs: 1000 });
  const fired: number[] = [];
  const { definition, shardOf, call } = fileOf({
    commands: {
      touch() {
        fired.push(Date.now());
        vi.setSystemTime(Date.now() + 10);
      },
      touchIn(this: { after(ms: number, command: string): void }, _state: unknown, ms: number) {
        this.after(ms, "touch");
      },
    },
  });
  const local = new LocalLeader(definition, shardOf(MIB)(), {
    allReadFormat4: () => true,
    now: () => Date.now(),
    slices: {
      run(_limit, step) {
        const start = Date.now();
        while (step(NO_LIMIT) && Date.now() === start);
        return null;
      },
      pauseMs: (workedMs, lateMs) => shared.pauseAfter(1000 * workedMs, 1000 * lateMs) / 1000,
    },
  });
  for (const turn of [1, 2, 3, 4]) local.run([call(1, "touchIn", turn * periodMs)]);
  for (let left = 4; left > 0; left -= 1) {
    vi.setSystemTime(Date.now() + local.leader.idleMs());
    local.settle();
  }
  expect(fired).toEqual(times);
  expect(shared.pauseAfter(0, 0)).toBe(10_000);
});

test("a large object is migrated without pauses, which the backlogs need not make up for", () => {
  const initial = { text: "", touches: 0, rows: upTo(20_000) };
  const first = fileOf({ initial });
  const old = first.leaderOf(first.shardOf(MIB)());
  old.run(upTo(2).map((name) => first.call(name, "touch")));
  let now = 0;
  const shared = new TimeSlices({ now: () => 1000 * now } as Clock, { heartbeatIntervalMs: 100, electionTimeoutMs: 1000 });
  const { definition, shardOf } = fileOf({ initial, version: 2, migrations: { 2: () => undefined } });
  const shard = restored(shardOf(MIB), old.machine);
  const local = new LocalLeader(definition, shard, {
    allReadFormat4: () => true,
    maxEntryBytes: 4096,
    now: () => now,
    slices: {
      run(_limit, step) {
        step(NO_LIMIT);
        now += 10;
        return null;
      },
      pauseMs: (workedMs, lateMs) => shared.pauseAfter(1000 * workedMs, 1000 * lateMs) / 1000,
    },
  });
  const pauses: number[] = [];
  while (local.settle().leader.idleMs() < Number.POSITIVE_INFINITY) {
    pauses.push(local.leader.idleMs());
    now += local.leader.idleMs();
  }
  expect(local.executor.status().stateVersion).toBe(2);
  // The timers may have filled a slice too.
  expect(Math.max(...pauses)).toBeLessThanOrEqual(30);
});
