/**
 * In commands, queries and migrations, the state behaves like plain data, or the call fails and changes nothing. The model is the
 * same program on plain data. `DIFFERENTIAL_SEEDS=1000` runs the full test, and `DIFFERENTIAL_FIRST_SEED` repeats a failure.
 */

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { compileFunction } from "node:vm";
import { seedCount } from "@quorate/test-support";
import { expect, test } from "vitest";
import { CommandError, defineMachine, plainCopy, Rejection } from "../../src/index.js";
import { SeededRandom } from "../../src/sim/index.js";
import { LocalLeader, replayed, restored } from "./local.js";

const FIRST_SEED = Number(process.env["DIFFERENTIAL_FIRST_SEED"] ?? 0);
const SEEDS = Array.from(
  { length: Number(process.env["DIFFERENTIAL_SEEDS"] ?? seedCount(36)) },
  (_, index) => FIRST_SEED + index,
);

interface Programs {
  run(state: unknown, seed: number, mode?: string): string[];
  isShared(state: unknown): boolean;
  text(value: unknown): string;
}

function compile(prologue: string): Programs {
  const exports = {};
  const source = readFileSync(new URL("programs.cjs", import.meta.url), "utf8");
  Reflect.apply(compileFunction(prologue + source, ["exports", "require"]), null, [exports, createRequire(import.meta.url)]);
  return exports as Programs;
}

const MODES = [compile(""), compile('"use strict";')] as const;
const { text, isShared } = MODES[0];

/**
 * The sizes lie on both sides of each threshold: the overwrites after which an array is rearranged (64), the keys of a frozen object
 * and the length of a long array (256), a slice of a snapshot (4,096), and the accesses of a query on drafts (20,000).
 */
const SIZES = [0, 3, 3, 3, 5, 5, 9, 9, 63, 66, 255, 258, 3, 5, 9, 20, 700, 4100];

function initialState(size: number, seed: number): object {
  const list = <Item>(item: (index: number) => Item): Item[] => Array.from({ length: size }, (_, index) => item(index));
  const row = (index: number) => (index % 50 === 1 ? { n: 1, tags: new Set(["a"]), at: new Date(index) } : { n: index % 7 });
  const parts = {
    rows: list(row),
    map: new Map(list((index) => [`k${index}`, index % 9 === 2 ? index : row(index)])),
    table: Object.fromEntries(list((index) => [`k${index}`, row(index)])),
    numbers: list((index) => (seed % 2 === 0 ? index : index % 3)),
    set: new Set(list((index) => `k${index}`)),
    a: [new Date(0), Uint8Array.of(1), [3, { n: 4 }], new Map([["a", { c: new Date(0) }]])],
  };
  return seed % 5 === 0 ? new Map(Object.entries(parts)) : parts;
}

function outcomeOf(decode: () => unknown): unknown {
  try {
    return decode();
  } catch (error) {
    if (error instanceof Rejection) return error.details;
    if (error instanceof CommandError && error.message.includes("are the same object")) return "shared";
    return error instanceof CommandError && /not support|cannot store|sparse|would drop/.test(error.message) ? "refused" : error;
  }
}

test.each(SEEDS)("seed %i", { timeout: 120_000 }, (seed) => {
  const random = new SeededRandom(seed);
  const { run } = MODES[random.below(2)] as Programs;
  const size = SIZES[seed % SIZES.length] as number;
  const initial = initialState(size, seed);
  const commands = {
    run(state: object, program: number, ending: string) {
      const seen = run(state, program, ending);
      if (ending === "rejects") throw new Rejection("no", seen);
      return seen;
    },
  };
  const context = { maxEntryBytes: 2 ** 24 };
  // The programs delete keys and report the text "undefined", which would look like a missing migration if `initial` had those keys.
  const definition = defineMachine({ version: 1, initial: {}, commands });
  const running = new LocalLeader(definition, undefined, context);
  running.apply(new LocalLeader(defineMachine({ version: 1, initial, commands }), undefined, context).settle().log);
  let model = plainCopy(initial);

  const checkQuery = (machine: { read<Result>(query: (state: object) => Result): Result }): void => {
    const [reads, writes, before] = [random.below(2 ** 31), random.below(2 ** 31), text(model)];
    expect(machine.read(text)).toBe(before);
    expect(machine.read((state) => run(state, reads, "reads"))).toEqual(run(model, reads, "reads"));
    // A query that has read 20,000 values goes on with frozen records, where non-strict code cannot tell that its writes fail.
    if (size > 100) return;
    const changed = plainCopy(model);
    const expected = run(changed, writes);
    const outcome = outcomeOf(() => machine.read((state) => run(state, writes)));
    const isRefused = outcome instanceof TypeError && outcome.message.includes("is read-only");
    expect(isRefused || [outcome, text(changed)]).toEqual(isRefused || [expected, before]);
  };

  for (let batch = 0; batch < 3; batch += 1) {
    const before = text(model);
    const snapshot = running.machine.snapshot();
    const steps = Array.from({ length: 1 + random.below(size > 100 ? 5 : 12) }, () => ({
      program: random.below(2 ** 31),
      ending: ["rejects", "unstorable"][random.below(8)] ?? "commits",
    }));
    const prepared = steps.map(({ program, ending }) => definition.prepare("run", program, ending));
    const encoded = prepared.map(({ command }) => command);
    const results =
      batch === 0 ? running.apply(running.batch(encoded)) : running.pipelined(encoded, new SeededRandom(seed, batch));
    for (const [index, { program, ending }] of steps.entries()) {
      const next = plainCopy(model);
      const seen = run(next, program, ending);
      const outcome = outcomeOf(() => prepared[index]?.decode(results[index] as Uint8Array));
      const fails = ending !== "rejects" && isShared(next);
      // Of two mistakes, either may be reported.
      if (ending === "unstorable") expect(["refused", fails && "shared"]).toContain(outcome);
      else expect(outcome).toEqual(fails ? "shared" : seen);
      if (ending === "commits" && !fails) model = plainCopy(next);
    }
    checkQuery(running.machine);
    expect(text(running.machine.state)).toBe(text(model));
    expect(text(restored(definition, [...snapshot]).state)).toBe(before);
  }
  expect(text(replayed(definition, running.log).state)).toBe(text(model));

  const [program, isUnstorable, isWrapped] = [random.below(2 ** 31), random.below(5) === 0, random.below(5) === 0];
  const migrate = (state: object): object | undefined => {
    const changed = isWrapped ? plainCopy(state) : state;
    run(changed, program, isUnstorable ? "unstorable" : "commits");
    return isWrapped ? { previous: changed } : undefined;
  };
  const next = defineMachine({ version: 2, initial: {}, commands, migrations: { 2: migrate } });
  const migrated = new LocalLeader(next, restored(next, running.machine), context).settle();
  const changed = plainCopy(model);
  const result = migrate(changed) ?? changed;
  const fails = isUnstorable || isShared(result);
  expect(migrated.executor.status().stateVersion, migrated.warnings.join()).toBe(fails ? 1 : 2);
  if (!fails) model = result;
  // After a failed migration, only the old code may read the state.
  expect(text((fails ? restored(definition, migrated.machine) : migrated.machine).state)).toBe(text(model));
});
