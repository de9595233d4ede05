/** A shard's leader runs commands ahead of the applied state, in which objects are packed, destroyed and swept meanwhile. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { defineMachine } from "../../src/index.js";
import { plainCopy } from "../../src/machine/drafts/plain-copy.js";
import type { Shard } from "../../src/machine/shards/shard.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { decodeResult, withKey } from "../../src/machine/values/messages.js";
import { keyOf, pendingEvent, pendingTimer } from "../../src/machine/versioned/pending.js";
import { KIND } from "../../src/runtime/api/object-kinds.js";
import { encodeBuiltIn } from "../../src/runtime/wire/built-in-calls.js";
import { addressed } from "../../src/runtime/wire/object-calls.js";
import { SeededRandom } from "../../src/sim/index.js";
import { LocalLeader, replayed } from "./local.js";

const clerk = defineMachine({
  version: 1,
  initial: { timers: new Map<number, number>() },
  events: Object.create(null) as { mail: number },
  limits: { keyMs: 1000 },
  commands: {
    open: () => undefined,
    send(_state, token: number) {
      this.emit("mail", token);
    },
    ringIn(state, token: number) {
      state.timers.set(token, this.after((token * 37) % 500, "ring", token));
    },
    ring(state, token: number) {
      if (!state.timers.delete(token)) throw new Error(`the timer ${token} has fired twice, or after it was canceled`);
    },
    cancel(state) {
      const [[token, id] = []] = state.timers;
      if (id !== undefined && !(this.cancelTimer(id) && state.timers.delete(token as number)))
        throw new Error(`the timer ${id} is not pending`);
    },
    end() {
      this.destroy();
    },
  },
});
const shardOf = (budget: number) => () => clerk[KIND].createShard(() => budget) as Shard;
const leaderOf = (shard: Shard) => new LocalLeader(clerk, shard, { allReadFormat4: () => true }).settle();
const bytesOf = (shard: Shard) => Buffer.concat([...shard.snapshot()]).toString("latin1");

function call(name: string, command: "open" | "send" | "ringIn" | "cancel" | "end", token = 0, key?: string): Uint8Array {
  const bytes = clerk.prepare(command as "send", token).command;
  return addressed(name, true, key === undefined ? bytes : withKey(key, bytes));
}

const eventsOf = (shard: Shard, name: string) => [...(shard.cellOf(name)?.events.items.values() ?? [])];
const tokensOf = (shard: Shard, name: string) => eventsOf(shard, name).map((event) => pendingEvent(defaultCodec, event).payload);

function acknowledgeFirst(shard: Shard, name: string): Uint8Array {
  const events = eventsOf(shard, name).map((event) => ({ id: event.id, key: keyOf(event) }));
  return addressed(name, false, encodeBuiltIn({ kind: "acknowledge", events: events.slice(0, 1) }));
}

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"], now: 1_900_000_000_000 }));
afterEach(() => void vi.useRealTimers());

test("a successor's events keep their IDs although its predecessor is forgotten before the creation is applied", () => {
  const shard: Shard = shardOf(0)();
  const local = leaderOf(shard);
  local.run([call("a", "send", 0)]);
  local.run([acknowledgeFirst(shard, "a")]);
  const [ended, ...appended] = local.batch([call("a", "end"), call("a", "open")]);
  local.apply([ended as Uint8Array]);
  appended.push(...local.batch([call("a", "send", 1), call("a", "end"), call("a", "send", 2)], true));
  local.apply(appended);
  expect(tokensOf(shard, "a")).toEqual([1, 2]);
});

test.each([0, 20_000, Number.POSITIVE_INFINITY])("with a budget of %d, commands see what will be applied", (budget) => {
  const random = new SeededRandom(Math.min(budget, 3));
  const shard: Shard = shardOf(budget)();
  const local = leaderOf(shard);
  const names = ["a", "b", "c"];
  const [sent, seen] = [new Map(names.map((name) => [name, [] as number[]])), new Map(names.map((name) => [name, new Set()]))];
  let appended: { readonly entry: Uint8Array; readonly onApplied: (() => void) | undefined }[] = [];

  function applyFirst(count: number): void {
    for (const { entry, onApplied } of appended.splice(0, count)) {
      const [result] = local.apply([entry]);
      if (onApplied !== undefined) decodeResult(defaultCodec, result as Uint8Array);
      onApplied?.();
      for (const name of names) {
        for (const token of tokensOf(shard, name)) seen.get(name)?.add(token);
        const cell = shard.cellOf(name);
        if (cell === null || cell.isDestroyed) continue;
        const timers = [...cell.timers.items.values()].map((timer) => [pendingTimer(defaultCodec, timer).args[0], timer.id]);
        expect(plainCopy(cell.tree.draftBase)).toEqual({ timers: new Map(timers as [number, number][]) });
      }
    }
  }

  for (let token = 0; token < 1500; token += 1) {
    const name = names[random.below(names.length)] as string;
    const kind = (["open", "send", "ringIn", "cancel", "end", "end", "ack", "ack", "ack"] as const)[random.below(9)] ?? "ack";
    const key = random.chance(50) ? `${token}` : undefined;
    const entries = local.batch(
      [kind === "ack" ? acknowledgeFirst(shard, name) : call(name, kind, token, key)],
      appended.length > 0,
    );
    const onApplied = kind === "send" ? () => void sent.get(name)?.push(token) : undefined;
    appended.push(...entries.map((entry) => ({ entry, onApplied: entry === entries.at(-1) ? onApplied : undefined })));
    if (appended.length > 12 || random.chance(300)) applyFirst(1 + random.below(4));
    if (random.chance(5)) appended = [];
    vi.setSystemTime(Date.now() + random.below(50));
  }
  applyFirst(appended.length);
  vi.setSystemTime(Date.now() + 1000);
  expect([local.settle().warnings, shard.status().timers]).toEqual([[], 0]);
  for (const name of names) expect([...(seen.get(name) ?? [])]).toEqual(sent.get(name));
  expect(bytesOf(replayed(shardOf(budget === 0 ? Infinity : 0), local.log) as Shard)).toBe(bytesOf(shard));
});
