/** Random commands behave as they would on plain JavaScript values, and equally on a member that keeps restoring snapshots. */

import { inspect } from "node:util";
import { deserialize, serialize } from "node:v8";
import { seedCount } from "@quorate/test-support";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { defineMachine, type MachineCodec, Rejection } from "../../src/index.js";
import { SeededRandom } from "../../src/sim/index.js";
import { classicClient, LocalLeader, replayed, restored } from "./local.js";

type Container = Record<string, unknown> | unknown[] | Map<unknown, unknown> | Set<unknown>;

const KEYS = ["a", "b", "c", "7", "2", "$"];
const LEAVES = [0, -0, 1.5, Number.NaN, "x", "\ud800", null, undefined, true, 2n ** 70n];

const isContainer = (value: unknown): value is Container =>
  typeof value === "object" && value !== null && !(value instanceof Date);
const membersOf = (value: Container): unknown[] =>
  value instanceof Map || value instanceof Set ? [...value.values()] : Object.values(value);
const reaches = (from: unknown, to: unknown): boolean =>
  from === to || (isContainer(from) && membersOf(from).some((each) => reaches(each, to)));

/** A copy without shared references. It uses only ordinary reads, so it also shows what a command sees. */
function unshared(value: unknown): unknown {
  if (value instanceof Date) return new Date(value);
  if (!isContainer(value)) return value;
  if (value instanceof Set) return new Set(value);
  if (value instanceof Map) return new Map([...value].map(([key, each]) => [key, unshared(each)]));
  if (Array.isArray(value)) return value.map(unshared);
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, unshared(each)]));
}

function isShared(value: unknown, seen = new Set<unknown>()): boolean {
  return (
    isContainer(value) && (seen.has(value) || (seen.add(value).size > 0 && membersOf(value).some((each) => isShared(each, seen))))
  );
}

/** Returns the outcome of a command, and the state after it. */
function modelOf(model: Container, seed: number, rejects: boolean): [outcome: unknown, next: Container] {
  const next = unshared(model) as Container;
  const seen = mutate(next, seed);
  if (rejects) return [seen, model];
  return isShared(next) ? ["shared", model] : [seen, unshared(next) as Container];
}

/** Unlike toEqual, this distinguishes the order of keys. */
const text = (value: unknown): string =>
  inspect(value, { depth: null, maxArrayLength: null, breakLength: Number.POSITIVE_INFINITY });

/** Makes a few random changes, and returns everything that it observed. */
function mutate(state: Container, seed: number): string[] {
  const random = new SeededRandom(seed);
  const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)] as Item;
  const somewhere = (from: Container): Container => {
    const inside = membersOf(from).filter(isContainer);
    return inside.length === 0 || random.chance(300) ? from : somewhere(pick(inside));
  };
  return Array.from({ length: 1 + random.below(6) }, () => {
    const target = somewhere(state);
    const other = somewhere(state);
    const shared = reaches(other, target) || text(unshared(other)).length > 200 ? 1 : other;
    const value = pick([pick(LEAVES), {}, [1, { a: 2 }], new Map(), new Set(["a"]), new Date(5), shared, { shared }]);
    for (const each of membersOf(target)) if (each instanceof Date && random.chance(100)) each.setTime(seed);
    const result = pick(changesTo(target, pick(KEYS), random.below(3), value))();
    return text(unshared([result, state]));
  });
}

function changesTo(target: Container, key: string, index: number, value: unknown): readonly (() => unknown)[] {
  if (Array.isArray(target))
    return [
      () => target.push(value),
      () => target.unshift(value, 1),
      () => target.pop(),
      () => target.shift(),
      () => target.splice(index, 1, value, 2),
      () => target.splice(index),
      () => target.reverse(),
      () => target.sort((one, other) => (typeof one).localeCompare(typeof other)),
      () => [target.concat([1]), Object.keys(target), target.indexOf(value), index in target],
    ];
  if (target instanceof Set)
    return [() => target.add(key), () => target.delete(key), () => [target.size, target.has(key), ...target.entries()]];
  if (target instanceof Map)
    return [
      () => target.set(key, value),
      () => target.has(key) && target.set(key, target.get(key)),
      () => target.delete(key) && target.set(key, value).size,
      () => target.delete(key),
      () => index === 0 && target.clear(),
    ];
  return [
    () => Object.assign(target, { [key]: value }),
    () => delete target[key] && Object.assign(target, { [key]: value }),
    () => delete target[key],
    () => [key in target, { ...target }],
  ];
}

const CODECS: [string, { codec?: MachineCodec }][] = [
  ["the default codec", {}],
  ["V8's serializer", { codec: { encode: serialize, decode: deserialize } }],
];
const initial: Record<string, unknown> = { a: [1, 2, [3]], b: new Map([["a", { c: new Date(0) }]]), c: new Set(["b", "a"]) };

function run(state: Record<string, unknown>, seed: number, rejects: boolean): string[] {
  const seen = mutate(state, seed);
  if (rejects) throw new Rejection("no", seen);
  return seen;
}

test.each(CODECS)("random classic commands match plain JavaScript, with %s", async (_, options) => {
  const definition = defineMachine({ version: 1, initial, commands: { run }, ...options });
  const commands = fc.array(fc.tuple(fc.nat(), fc.boolean()), { minLength: 10, maxLength: 25 });
  const property = fc.property(commands, async (steps) => {
    let model = unshared(initial) as Container;
    const running = classicClient(definition);
    for (const [seed, rejects] of steps) {
      const next = unshared(model) as Container;
      const expected = mutate(next, seed);
      if (!rejects) model = unshared(next) as Container;
      for (const { client, machine } of [classicClient(definition, restored(definition, running.machine)), running]) {
        const seen = await client
          .run(seed, rejects)
          .catch((error: unknown) => (error instanceof Rejection ? error.details : error));
        expect(seen).toEqual(expected);
        expect(text(machine.state)).toBe(text(model));
      }
    }
  });
  await fc.assert(property, { seed: 23, numRuns: 30 });
});

test.each(CODECS)("random batches of a versioned machine match plain JavaScript, with %s", async (_, options) => {
  const definition = defineMachine({ version: 1, initial, commands: { run }, ...options });
  const batch = fc.array(fc.tuple(fc.nat(), fc.boolean()), { minLength: 1, maxLength: 8 });
  const property = fc.property(fc.array(batch, { minLength: 3, maxLength: 6 }), (batches) => {
    let model = unshared(initial) as Container;
    const running = new LocalLeader(definition).settle();
    for (const steps of batches) {
      const before = text(model);
      const snapshot = running.machine.snapshot();
      const prepared = steps.map(([seed, rejects]) => definition.prepare("run", seed, rejects));
      const entries = running.batch(prepared.map(({ command }) => command));
      expect(text(unshared(running.machine.state))).toBe(before);
      const results = running.apply(entries);
      for (const [index, [seed, rejects]] of steps.entries()) {
        const [expected, next] = modelOf(model, seed, rejects);
        expect(outcomeOf(() => prepared[index]?.decode(results[index] as Uint8Array))).toEqual(expected);
        model = next;
      }
      expect(text(running.machine.read((state) => state))).toBe(text(model));
      expect(text(unshared(restored(definition, [...snapshot]).state))).toBe(before);
    }
    expect(text(unshared(replayed(definition, running.log).state))).toBe(text(model));
  });
  await fc.assert(property, { seed: 29, numRuns: 30 });
});

test.each(CODECS)(
  "random pipelines match plain JavaScript, with %s",
  (_, options) => {
    const definition = defineMachine({ version: 1, initial, commands: { run }, ...options });
    for (let seed = 0; seed < Number(process.env["DIFFERENTIAL_SEEDS"] ?? seedCount(30)); seed += 1) {
      const random = new SeededRandom(seed);
      const steps = Array.from({ length: 20 }, () => [random.below(2 ** 31), random.chance(150)] as const);
      const prepared = steps.map((step) => definition.prepare("run", ...step));
      const running = new LocalLeader(definition).settle();
      const encoded = prepared.map(({ command }) => command);
      const results = running.pipelined(encoded, random);
      let model = unshared(initial) as Container;
      for (const [index, [program, rejects]] of steps.entries()) {
        const [expected, next] = modelOf(model, program, rejects);
        expect(outcomeOf(() => prepared[index]?.decode(results[index] as Uint8Array))).toEqual(expected);
        model = next;
      }
      expect(text(unshared(running.machine.state))).toBe(text(model));
    }
  },
  600_000,
);

function outcomeOf(decode: () => unknown): unknown {
  try {
    return decode();
  } catch (error) {
    if (error instanceof Rejection) return error.details;
    return String(error).includes("are the same object") ? "shared" : error;
  }
}
