/**
 * Generated classic logs replay to the same state and results as in the previous release, and so as on the classic machines that wrote
 * such logs. `CLASSIC_SEEDS` sets their number.
 */
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";
import { deserialize, serialize } from "node:v8";
import * as current from "@quorate/raft";
import { SeededRandom } from "@quorate/raft/sim";
import { expect, test } from "vitest";

const OLD_PROGRAM = process.env["OLD_PROGRAM"];
const SEEDS = Number(process.env["CLASSIC_SEEDS"] ?? 60);
const WORDS = ["constructor", "__proto__", "toString", "hasOwnProperty", "length", "size", "word", "7"];

const { run, text } = createRequire(import.meta.url)("../../../raft/test/machine/programs.cjs") as {
  run(state: unknown, seed: number, mode: string): string[];
  text(value: unknown): string;
};

type Table = Record<string, unknown>;
type State = { words: { counts: Table; index: Table; list: unknown[]; map: Map<string, Table> }; data: object };

function initialOf(size: number): State {
  const list = <Item>(item: (index: number) => Item): Item[] => Array.from({ length: size }, (_, index) => item(index));
  const row = (index: number) => (index % 3 === 1 ? { tags: new Set(["a"]), at: new Date(index) } : { n: index % 7 });
  const data = {
    rows: list(row),
    map: new Map(list((index) => [`k${index}`, row(index)])),
    table: Object.fromEntries(list((index) => [`k${index}`, row(index)])),
    set: new Set(list((index) => `k${index}`)),
    a: [new Date(0), Uint8Array.of(1), [3, { n: 4 }]],
  };
  return { words: { counts: {}, index: {}, list: [], map: new Map([["a", {}]]) }, data };
}

function commandsOf({ plainCopy, Rejection }: typeof current) {
  const wordOperations: ((words: State["words"], word: string) => unknown)[] = [
    ({ counts }, word) => (counts[word] = ((counts[word] as number | undefined) ?? 0) + 1),
    ({ index }, word) => {
      index[word] ??= [];
      return (index[word] as number[]).push(1);
    },
    ({ counts }, word) => [word in counts, delete counts[word], Object.keys(counts)],
    (words, word) => (words.counts = { ...words.counts, [word]: typeof words.counts[word] }),
    ({ list, map }, word) => list.push(typeof Reflect.get(list, word), typeof Reflect.get(map, word)),
    ({ map }, word) => map.set(word, Object.assign(map.get("a") as Table, { [word]: 1 })).size,
    ({ index, list }, word) => list.push(plainCopy(index), Object.keys(Object.getOwnPropertyDescriptor(index, word) ?? {})),
  ];
  return {
    run(state: State, seed: number, mode: string): unknown {
      const seen = run(state.data, seed, mode);
      if (mode === "rejects") throw new Rejection("no", seen);
      return seen;
    },
    word: ({ words }: State, operation: number, word: string): unknown =>
      wordOperations[operation % wordOperations.length]?.(words, word),
  };
}

test.skipIf(OLD_PROGRAM === undefined)("classic logs replay as in the old build", { timeout: 3_600_000 }, async () => {
  const old = (await import(new URL("../../../raft/dist/index.js", pathToFileURL(OLD_PROGRAM ?? "")).href)) as typeof current;
  const outcomes = new Set<number | undefined>();
  for (let seed = 0; seed < SEEDS; seed += 1) {
    const random = new SeededRandom(seed);
    const common = {
      initial: initialOf(random.pick([0, 3, 3, 9, 70, 300]) ?? 0),
      ...(seed % 4 === 0 && { codec: { encode: serialize, decode: deserialize } }),
    };
    const converting = current.defineMachine({ ...common, version: 1, commands: commandsOf(current) });
    const expected = old.defineMachine({ ...common, version: 1, commands: commandsOf(old) })();
    let actual = converting();
    for (let index = 1; index <= 20; index += 1) {
      const { command, decode } = random.chance(400)
        ? converting.prepare("word", random.below(100), random.pick(WORDS) ?? "")
        : converting.prepare("run", random.below(2 ** 31), ["rejects", "unstorable"][random.below(8)] ?? "commits");
      const [was, is] = [expected, actual].map((machine) => machine.apply([{ index, term: 1, data: command }])[0] as Uint8Array);
      outcomes.add(was?.[0]);
      const [before, after] = [was, is].map((result) => describe(() => decode(result as Uint8Array)));
      expect([after, text(actual.state)], `seed ${seed}, entry ${index}`).toEqual([before, text(expected.state)]);
      if (!random.chance(100)) continue;
      // The replay goes on from a snapshot that either build took before the conversion.
      const chunks = [...(random.chance(500) ? expected : actual).snapshot()];
      actual = converting();
      for (const [position, chunk] of chunks.entries()) actual.restore(chunk, position === chunks.length - 1);
    }
  }
  expect(outcomes.size, "results, rejections and failures").toBe(3);
});

function describe(decode: () => unknown): string {
  try {
    return text(decode());
  } catch (error) {
    return `${String(error)} ${text((error as current.Rejection).details)}`;
  }
}
