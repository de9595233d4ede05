/** `clear` replaces a map or set in its parent, so neither its time nor its entry depends on the container's size. */
import { inspect } from "node:util";
import { expect, test } from "vitest";
import { defineMachine, plainCopy } from "../../src/index.js";
import { SeededRandom } from "../../src/sim/index.js";
import { LocalLeader, replayed } from "./local.js";

type Rows = Map<string, { n: number }>;
const rows = (count: number): Rows => new Map(Array.from({ length: count }, (_, n) => [`key${n}`, { n }]));
/** Unlike toEqual, this distinguishes the order of keys. */
const text = (value: unknown): string => inspect(plainCopy(value), { depth: null });

test("clearing takes one short entry, although the keys exceed maxEntryBytes", async () => {
  const definition = defineMachine({
    version: 1,
    initial: { map: rows(20_000), lists: [0, new Set(rows(20_000).keys()), 2] as const },
    commands: {
      reset({ map, lists }) {
        map.clear();
        lists[1].clear();
        return [map.set("key7", { n: -7 }).size, lists[1].size];
      },
    },
  });
  const { client, log, machine } = new LocalLeader(definition).settle();
  expect(await client.reset()).toEqual([1, 0]);
  expect(log.at(-1)?.length).toBeLessThan(200);
  expect(machine.read((state) => state)).toEqual({ map: new Map([["key7", { n: -7 }]]), lists: [0, new Set(), 2] });
});

test("a command that clears a map is still told which value exceeds maxEntryBytes", async () => {
  const definition = defineMachine({
    version: 1,
    initial: { map: rows(2), text: "" },
    commands: {
      archive(state) {
        state.map.clear();
        state.text = "x".repeat(100_000);
      },
    },
  });
  await expect(new LocalLeader(definition).client.archive()).rejects.toThrow(/state\.text takes \d+ bytes, so store it in/);
});

/** Works on one of the maps, with iterators and values that outlive a `clear`. Returns everything that it observed. */
function run(state: Rows | { list: Rows[] }, seed: number): string {
  const random = new SeededRandom(seed);
  const map = "list" in state ? (state.list[random.below(3)] as Rows) : state;
  const iterators = [map.keys(), map.values(), map.entries()];
  const held: { n: number }[] = [];
  const seen = Array.from({ length: 2 + random.below(8) }, () => {
    const key = `key${random.below(5)}`;
    const steps = [
      () => map.clear(),
      () => map.set(key, { n: seed }).size,
      () => map.set(key, held.pop() ?? { n: 0 }).has(key),
      () => map.delete(key),
      () => held.push(...map.values().take(random.below(3))),
      () => held.map((row) => ++row.n),
      () => iterators[random.below(3)]?.next().value,
      () => [map.get(key), map.size, ...map.keys()],
      () => "list" in state && state.list.reverse().length,
      () => "list" in state && state.list.push(state.list.shift() as Rows),
      () => "list" in state && Object.assign(state, { list: state.list.toReversed() }).list.length,
    ];
    const step = random.below(steps.length);
    // The state must stay a tree.
    if (step === 2 && map.values().some((row) => row === held.at(-1))) return null;
    return text(steps[step]?.());
  });
  return seen.join();
}

test.each([
  ["the root", () => rows(4)],
  ["an array", () => ({ list: [rows(4), rows(1), rows(3)] })],
  ["a long array", () => ({ list: Array.from({ length: 300 }, () => rows(2)) })],
])("random commands that clear a map in %s match plain JavaScript, also in a pipeline", (_, initial) => {
  const definition = defineMachine({ version: 1, initial: initial(), commands: { run } });
  for (let round = 0; round < 12; round += 1) {
    const model = initial();
    const seeds = Array.from({ length: 20 }, (_each, index) => 20 * round + index);
    const calls = seeds.map((seed) => definition.prepare("run", seed));
    const leader = new LocalLeader(definition).settle();
    const results = leader.pipelined(
      calls.map(({ command }) => command),
      new SeededRandom(round),
    );
    expect(calls.map(({ decode }, index) => decode(results[index] as Uint8Array))).toEqual(seeds.map((seed) => run(model, seed)));
    const state = replayed(definition, leader.log).read((each) => each);
    expect(state).toEqual(model);
    expect(text(state)).toBe(text(model));
  }
});
