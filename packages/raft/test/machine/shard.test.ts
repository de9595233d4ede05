/** A shard with enough objects to split and merge its pages. test/sim/groups runs shards on hosts, with few objects and many faults. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { defineMachine } from "../../src/index.js";
import { plainCopy } from "../../src/machine/drafts/plain-copy.js";
import type { Shard } from "../../src/machine/shards/shard.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { decodeResult, withKey } from "../../src/machine/values/messages.js";
import { KIND } from "../../src/runtime/api/object-kinds.js";
import { encodeBuiltIn } from "../../src/runtime/wire/built-in-calls.js";
import { addressed } from "../../src/runtime/wire/object-calls.js";
import { SeededRandom } from "../../src/sim/index.js";
import { LocalLeader, replayed, restored } from "./local.js";

const KEY_MS = 8000;
const BUDGETS = [0, 100_000, Number.POSITIVE_INFINITY];

const cartOf = (version: number, migrations = {}) =>
  defineMachine({
    version,
    migrations,
    initial: { text: "", rings: 0 },
    limits: { keyMs: KEY_MS },
    commands: {
      write(state, length: number) {
        state.text = "é".repeat(length);
      },
      ringIn(_state, ms: number) {
        this.after(ms, "ring");
      },
      ring: (state) => ++state.rings,
      end() {
        this.destroy();
      },
    },
  });
type Cart = ReturnType<typeof cartOf>;
const cart = cartOf(1);

const shardOf = (definition: Cart, budget: number) => () => definition[KIND].createShard(() => budget) as Shard;
const leaderOf = (definition: Cart, shard: Shard) =>
  new LocalLeader(definition, shard, { allReadFormat4: () => true, maxEntryBytes: 2 ** 20 }).settle();
const bytesOf = (chunks: Iterable<Uint8Array>) => Array.from(chunks, (chunk) => Buffer.from(chunk).toString("latin1"));
const stateOf = (shard: Shard, name: string) => plainCopy(shard.cellOf(name)?.tree.draftBase);
const nameOf = (index: number) => `${["", "a", "ä", "😀", "\uffff"][index % 5]}${index}`;

function call(name: string, command: "write" | "ringIn" | "ring" | "end", args: number[] = [], key?: string): Uint8Array {
  const bytes = cart.prepare(command as "write", ...(args as [number])).command;
  return addressed(name, true, key === undefined ? bytes : withKey(key, bytes));
}

/** Moves the clock, and does all work that is due. */
function pass(local: ReturnType<typeof leaderOf>, ms: number): void {
  vi.setSystemTime(Date.now() + ms);
  while (Math.min(local.leader.idleMs(), local.leader.sweepMs?.() ?? 1) <= 0) local.apply(local.batch());
}

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"], now: 1_900_000_000_000 }));
afterEach(() => void vi.useRealTimers());

test.each(BUDGETS)("with a leader's budget of %d, all members have the model's objects and the same snapshot", (budget) => {
  const random = new SeededRandom(Math.min(budget, 7));
  const shard: Shard = shardOf(cart, budget)();
  const local = leaderOf(cart, shard);
  const followers: Shard[] = BUDGETS.map((each) => replayed(shardOf(cart, each), local.log) as never);
  const model = new Map<string, { text: string; rings: number }>();
  const randomCall = (removalsPerMille: number): Uint8Array => {
    const name = nameOf(random.below(600));
    const key = random.chance(300) ? `${random.below(2 ** 30)}` : undefined;
    if (random.chance(removalsPerMille) && model.delete(name))
      return random.chance(500) ? call(name, "end", [], key) : addressed(name, false, encodeBuiltIn({ kind: "remove" }));
    const length = random.below(random.chance(10) ? 50_000 : 150);
    model.set(name, { text: "é".repeat(length), rings: 0 });
    return call(name, "write", [length], key);
  };
  let held: { readonly chunks: Iterable<Uint8Array>; readonly expected: readonly string[] } | null = null;
  for (const removals of [0, 0, 100, 1000, 1000, 500, 0]) {
    const before = local.log.length;
    for (let count = 0; count < 400; count += 1) local.run([randomCall(removals)]);
    pass(local, KEY_MS / 2);
    const entries = local.log.slice(before).map((data, index) => ({ index: before + index + 1, term: 1, data }));
    for (const follower of followers) follower.apply(entries);
    followers[1]?.tidy();
    // A snapshot is written while the shard goes on.
    if (held !== null) expect(bytesOf(held.chunks)).toEqual(held.expected);
    const expected = bytesOf(shard.snapshot());
    for (const follower of followers) expect(bytesOf(follower.snapshot())).toEqual(expected);
    held = { chunks: (followers[0] as Shard).snapshot(), expected };
    followers[1] = restored(shardOf(cart, 100_000), shard as never) as never;
    const names = [...model.keys()].sort();
    for (const each of [shard, ...followers]) {
      expect(each.objects.names("", "", 1000)).toEqual(names);
      expect(each.objects.names("ä", "ä3", 7)).toEqual(names.filter((name) => name.startsWith("ä") && name > "ä3").slice(0, 7));
      expect(each.status().objects?.count).toBe(model.size);
    }
  }
  for (const each of [shard, ...followers]) for (const [name, state] of model) expect(stateOf(each, name)).toEqual(state);
});

test.each(BUDGETS)("with a budget of %d, each timer fires once when it is due, also under a new leader", (budget) => {
  let local = leaderOf(cart, shardOf(cart, budget)());
  const names = Array.from({ length: 900 }, (_, index) => nameOf(index));
  local.run(names.map((name, index) => call(name, "ringIn", [1000 * (1 + (index % 3))])));
  for (let second = 1; second <= 4; second += 1) {
    if (second === 2) local = leaderOf(cart, restored(shardOf(cart, budget), local.machine) as never);
    pass(local, 999);
    expect(local.executor.status().timers).toBe(300 * (4 - second));
    pass(local, 1);
    expect(local.executor.status().timers).toBe(300 * Math.max(0, 3 - second));
  }
  for (const name of names) expect(stateOf(local.machine as never, name)).toEqual({ text: "", rings: 1 });
});

test("an idle shard packs its objects within its budget too, and their timers still fire", () => {
  const shard: Shard = shardOf(cart, Number.POSITIVE_INFINITY)();
  const local = leaderOf(cart, shard);
  const names = Array.from({ length: 500 }, (_, index) => nameOf(index));
  local.run(names.map((name) => call(name, "ringIn", [1000])));
  pass(local, 1);
  for (let tick = 0; tick < 200; tick += 1) {
    if (tick % 50 === 0) local.run([call(nameOf(0), "write", [tick])]);
    shard.tidy();
  }
  expect(shard.objects.unpacked.size).toBe(500);
  for (let tick = 0; tick < 100; tick += 1) shard.tidy();
  expect(shard.objects.unpacked.size).toBe(0);
  pass(local, 1000);
  for (const name of names) expect(stateOf(shard, name)).toMatchObject({ rings: 1 });
});

test("a destroyed object answers repetitions until its keys are swept, and then takes no memory", () => {
  const shard: Shard = shardOf(cart, 0)();
  const local = leaderOf(cart, shard);
  const ring = (name: string) => decodeResult(defaultCodec, local.run([call(name, "ring", [], "key")])[0] as Uint8Array);
  const names = Array.from({ length: 500 }, (_, index) => nameOf(index));
  local.run(names.flatMap((name) => [call(name, "ring"), call(name, "ring", [], "key"), call(name, "end")]));
  expect([ring(nameOf(7)), shard.status().objects?.count]).toEqual([2, 0]);
  for (let round = 0; round < 11; round += 1) pass(local, KEY_MS / 8);
  shard.tidy();
  expect([shard.objects.pages.all.length, shard.objects.pages.all[0]?.used, local.leader.sweepMs?.()]).toEqual([1, 0, Infinity]);
  expect(ring(nameOf(7))).toBe(1);
});

test.each(BUDGETS)("with a budget of %d, each object migrates once, and a failure concerns only its object", (budget) => {
  const first = leaderOf(cart, shardOf(cart, budget)());
  const names = Array.from({ length: 500 }, (_, index) => nameOf(index));
  first.run(names.map((name, index) => call(name, "write", [index === 9 ? 100_000 : index])));
  const deploy = (previous: typeof first, failingLength: number) => {
    const next = cartOf(2, {
      2(state: { text: string; rings: number }) {
        if (state.text.length === failingLength) throw new Error("a bug");
        state.rings += 1;
      },
    });
    return leaderOf(next, restored(shardOf(next, budget), previous.machine) as never);
  };
  const faulty = deploy(first, 5);
  expect(faulty.executor.status()).toMatchObject({ stateVersion: 1, objects: { count: 500, unmigrated: 1 } });
  const [refused, served] = faulty.run([call(nameOf(5), "write", [1]), call(nameOf(6), "write", [1])]) as Uint8Array[];
  expect([refused, served].map((result) => faulty.executor.refusalIn?.(result as Uint8Array)?.reason)).toEqual([
    "migrationFailed",
    undefined,
  ]);
  const fixed = deploy(faulty, -1);
  expect(fixed.executor.status()).toMatchObject({ stateVersion: 2, objects: { count: 500, unmigrated: 0 } });
  for (const name of names) expect(stateOf(fixed.machine as never, name)).toMatchObject({ rings: 1 });
});
