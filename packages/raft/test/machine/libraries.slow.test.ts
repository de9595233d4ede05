/**
 * Real libraries give the same results on the state as on plain data, and the function that uses them is called once.
 * `DIFFERENTIAL_SEEDS=1000` runs the full test, and `DIFFERENTIAL_FIRST_SEED` repeats a failure.
 */
import { createRequire } from "node:module";
import { describe, expect, test } from "vitest";
import { CommandError, defineMachine, plainCopy } from "../../src/index.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { SeededRandom } from "../../src/sim/index.js";
import { createTestMachine } from "../../src/testing.js";
import { LocalLeader, replayed, restored } from "./local.js";

/** library-cases.cjs explains the traits and the input. */
interface Case {
  readonly name: string;
  readonly readsTags?: true;
  readonly refusesProxies?: true;
  readonly writes?: true;
  run(state: Shop, order: Order, input: Input): unknown;
}

interface Input {
  readonly id: number;
  readonly given: Order;
  readonly text: string;
  readonly saves: boolean;
  readonly swaps: boolean;
  readonly now: number | undefined;
  /** The number of values to read before the case runs. */
  readonly reads: number;
  /** Whether the order is fetched before those reads. */
  readonly isSeen: boolean;
}

type Order = ReturnType<typeof orderOf>;
type Shop = ReturnType<typeof shopOf>;
type Shape = ReturnType<typeof shapeOf>;

const { cases: CASES, reviseAndFreeze } = createRequire(import.meta.url)("@quorate/test-support/library-cases") as {
  cases: readonly Case[];
  reviseAndFreeze(order: Order, text: string): Order;
};

const CASES_PER_SEED = 5;
/** This many consecutive seeds run every case. */
const ROUND = Math.ceil(CASES.length / CASES_PER_SEED);
const DEFAULT_SEEDS = 2 * ROUND;
const FIRST_SEED = Number(process.env["DIFFERENTIAL_FIRST_SEED"] ?? 0);
const SEEDS = Array.from(
  { length: Number(process.env["DIFFERENTIAL_SEEDS"] ?? DEFAULT_SEEDS) },
  (_, index) => FIRST_SEED + index,
);

const NOW = Date.UTC(2030, 5, 15, 12);
const TEXTS = ["Acme Builders", "Acme Constructors", "the constructor of a prototype", "see __proto__", "valueOf()"];
const MAX_ENTRY_BYTES = 2 ** 24;
/** Even where a call may be repeated, the number of calls must not grow with the state. */
const MAX_CALLS = 8;

/**
 * The sizes lie on both sides of each threshold: the overwrites after which an array is rearranged (64), the members of a frozen
 * record or a short container (256), a slice of a snapshot (4,096), and the reads of a long query (20,000). `width` is the size of
 * each container in the first order. With a width of 30 to 60, that order has about 256 values in all.
 */
const SMALL = [{ queue: 63 }, { orders: 1, queue: 1 }, { queue: 66 }, { orders: 5, queue: 64 }, { orders: 2, queue: 65 }];
const WIDE = [{ width: 255 }, { width: 258 }, { width: 256 }, { width: 257 }].map((sizes) => ({ ...sizes, orders: 2 }));
const OTHERS = [
  { orders: 255 },
  { queue: 4100 },
  { width: 30, queue: 255 },
  { ledger: 21_000 },
  { width: 33, queue: 258 },
  { orders: 258 },
  { width: 48, queue: 256 },
  { orders: 66 },
  { width: 50, queue: 257 },
  { queue: 4090 },
];

/** Large states are slow, so they become rare after the default seeds. */
function shapeOf(seed: number) {
  const round = Math.floor(seed / ROUND);
  const choices = [SMALL, SMALL, WIDE, OTHERS][round % 21] ?? SMALL;
  const hasCollections = round % 21 === 2 ? seed % 3 !== 0 : round % 2 === 1;
  return { orders: 3, width: 2, queue: 5, ledger: 20, hasCollections, ...choices[seed % choices.length] };
}

const list = <Item>(length: number, item: (index: number) => Item): Item[] => Array.from({ length }, (_, index) => item(index));

function orderOf(id: number, shape: Shape) {
  const width = id === 0 ? shape.width : 1 + (id % 2);
  return {
    id,
    customer: { name: TEXTS[id % TEXTS.length], address: { city: id % 2 === 0 ? "Oslo" : "Lima", zip: id % 3 } },
    lines: list(width, (index) => ({ sku: `s${index}`, price: `${id}.1${index}`, quantity: 1 + ((id + index) % 5) })),
    notes: Object.fromEntries(list(width, (index) => [`n${index}`, "fragile"])),
    placedAt: new Date(Date.UTC(2030, 0, 1 + ((id * 7) % 90))),
    signature: Uint8Array.from(list(width, (index) => id + index)),
    ...(shape.hasCollections && {
      labels: new Set(list(width, (index) => `l${index}`)),
      parcels: new Map(list(width, (index) => [`p${index}`, { grams: index }])),
    }),
  };
}

/** The orders that the cases work on. */
const idsOf = ({ orders }: Shape): number[] => [0, Math.floor(orders / 2), orders - 1];

function shopOf(shape: Shape) {
  return {
    orders: list(shape.orders, (id) => orderOf(id, shape)),
    byId: new Map(idsOf(shape).map((id) => [id, orderOf(id, shape)])),
    queue: list(shape.queue, (id) => ({ id })),
    ledger: new Map(list(shape.ledger, (id) => [id, { cents: 1 }])),
    terms: { days: 30 },
    saved: {},
  };
}

function inputOf(random: SeededRandom, shape: Shape, { orders }: Shop, reads: number, saves: boolean): Input {
  const id = idsOf(shape)[shape.width > 2 ? 0 : random.below(3)] as number;
  const given = plainCopy(orders[id] as Order);
  const changes = [() => (given.customer.address.zip = 9), () => given.placedAt.setTime(0), () => given.labels?.add("new")];
  changes[random.below(2 * changes.length)]?.();
  const text = TEXTS[random.below(TEXTS.length)] as string;
  return { id, given, text, saves, swaps: random.below(2) === 0, now: NOW, reads, isSeen: random.below(2) === 0 };
}

/** Unlike `toEqual`, the encoding shows the order of keys. */
const encoded = (value: unknown): string => new TextDecoder().decode(defaultCodec.encode(value));

function runCase({ run }: Case, state: Shop, input: Input): unknown {
  const seen = input.isSeen ? state.orders[input.id] : undefined;
  // An entry of the ledger takes two reads: one for the record, and one for its field.
  for (let left = input.reads; left > 0;)
    for (const entry of state.ledger.values()) {
      left -= 2 * entry.cents;
      if (left <= 0) break;
    }
  return run(state, seen ?? (state.orders[input.id] as Order), input);
}

function casesOf(seed: number): Case[] {
  return list(CASES_PER_SEED, (index) => CASES[((seed % ROUND) + index * ROUND) % CASES.length] as Case);
}

/** Runs one seed's cases on a machine and on plain data. */
class Comparison {
  readonly shape: Shape;
  readonly initial: Shop;
  readonly definition;
  /** Every way in which the machine has differed from the model. */
  readonly differences: string[] = [];
  model: Shop;
  readonly #cases: readonly Case[];
  readonly #random: SeededRandom;
  readonly #readsClock: boolean;
  readonly #calls = new Map<Case, number>();

  constructor(seed: number, { readsClock = false } = {}) {
    this.shape = shapeOf(seed);
    this.#cases = casesOf(seed);
    this.#random = new SeededRandom(seed);
    this.#readsClock = readsClock;
    this.initial = shopOf(this.shape);
    this.model = shopOf(this.shape);
    this.definition = defineMachine({ version: 1, initial: this.initial, commands: this.commands });
  }

  readonly commands = {
    run: (state: Shop, index: number, input: Input) => this.#counted(this.#cases[index] as Case, state, input),
  };

  /** `submit` returns a function for each command, which yields its result. */
  async checkCommands(submit: (commands: (readonly [number, Input])[]) => (() => unknown)[]): Promise<void> {
    const commands = this.#cases.map((_, index) => [index, this.#input(0, true)] as const);
    this.#calls.clear();
    const results = submit(commands);
    for (const [index, input] of commands) {
      const each = this.#cases[index] as Case;
      const expected = encoded(runCase(each, this.model, plainCopy(input)));
      await this.#compare(`command: ${each.name}`, results[index] as () => unknown, expected);
      this.#checkCalls(`command: ${each.name}`, each);
    }
  }

  async checkQueries(read: (query: (state: Shop) => unknown) => unknown, lengths: readonly number[]): Promise<void> {
    for (const each of this.#cases)
      for (const reads of lengths) {
        const input = this.#input(reads, false);
        const { orders, width, queue } = this.shape;
        // On a large state, a case can make 20,000 reads by itself.
        const mayBeLong = reads > 0 || Math.max(orders, width, queue) > 250;
        const model = each.writes ? plainCopy(this.model) : this.model;
        const result = encoded(runCase(each, model, plainCopy(input)));
        const expected = each.writes ? encoded("refused") : result;
        // A long query is checked by comparing its copies, so it may write what is already there.
        const mayPass = each.writes && mayBeLong && encoded(model) === encoded(this.model);
        const label = `query after ${reads} reads: ${each.name}`;
        this.#calls.clear();
        const query = async () => {
          const value = await read((state) => this.#counted(each, state, plainCopy(input)));
          return mayPass && encoded(value) === result ? "refused" : value;
        };
        const refused = (error: unknown) => (String(error).includes("is read-only") ? "refused" : String(error));
        await this.#compare(label, () => query().catch(refused), expected);
        this.#checkCalls(label, each);
      }
  }

  /** One migration runs all cases, each after its number of `reads`. `deploy` returns the migrated state. */
  async checkMigration(reads: readonly number[], deploy: (next: Comparison["definition"]) => unknown): Promise<void> {
    const inputs = this.#cases.map((_, index) => this.#input(reads[index] ?? 0, true));
    const migrate = (state: Shop, run: typeof runCase): void => {
      const results = this.#cases.map((each, index) => encoded(run(each, state, plainCopy(inputs[index] as Input))));
      Object.assign(state, { results });
    };
    const migrations = { 2: (state: Shop) => migrate(state, (...args) => this.#counted(...args)) };
    const next = defineMachine({ version: 2, initial: this.initial, commands: this.commands, migrations });
    const expected = plainCopy(this.model);
    migrate(expected, runCase);
    const label = `migration with the reads [${reads}]: ${this.#cases.map(({ name }) => name).join("; ")}`;
    this.#calls.clear();
    await this.#compare(label, () => deploy(next), encoded(expected));
    const calls = Math.max(...this.#calls.values());
    if (calls !== 1) this.differences.push(`${label}: ${calls} calls`);
  }

  checkState(label: string, read: () => unknown): Promise<void> {
    return this.#compare(`the state of ${label}`, read, encoded(this.model));
  }

  async #compare(label: string, call: () => unknown, expected: string): Promise<void> {
    try {
      const actual = encoded(await call());
      if (actual === expected) return;
      let at = 0;
      while (actual[at] === expected[at]) at += 1;
      const excerpt = (text: string): string => text.slice(Math.max(0, at - 60), at + 60);
      this.differences.push(`${label}: ${excerpt(actual)} instead of ${excerpt(expected)}`);
    } catch (error) {
      this.differences.push(`${label}: ${error}`);
    }
  }

  #input(reads: number, saves: boolean): Input {
    return inputOf(this.#random, this.shape, this.model, reads, saves);
  }

  #counted(each: Case, state: Shop, input: Input): unknown {
    this.#calls.set(each, (this.#calls.get(each) ?? 0) + 1);
    return runCase(each, state, this.#readsClock ? { ...input, now: undefined } : input);
  }

  #checkCalls(label: string, each: Case): void {
    const mayRepeat = each.refusesProxies || (each.readsTags && this.shape.hasCollections);
    const calls = this.#calls.get(each) ?? 0;
    if (calls === 0 || calls > (mayRepeat ? MAX_CALLS : 1)) this.differences.push(`${label}: ${calls} calls`);
  }
}

/** Past the 20,000 reads after which a query or migration counts as long. */
const LONG = 21_000;
/** So close to that limit that it falls inside the library's work. */
const almostLong = (seed: number): number => 19_995 - ((seed * 37) % 120);

describe.each(SEEDS)("seed %i", (seed) => {
  test("on a leader", async () => {
    const comparison = new Comparison(seed);
    const { definition } = comparison;
    const context = { maxEntryBytes: MAX_ENTRY_BYTES };
    const running = new LocalLeader(definition, undefined, context).settle();
    await comparison.checkCommands((batch) => {
      const prepared = batch.map((args) => definition.prepare("run", ...args));
      const results = running.run(prepared.map(({ command }) => command));
      return prepared.map((each, index) => () => each.decode(results[index] as Uint8Array));
    });
    await comparison.checkQueries((query) => running.machine.read(query), [0, seed % 2 === 0 ? LONG : almostLong(seed)]);
    await comparison.checkState("the leader", () => running.machine.state);
    await comparison.checkState("a follower", () => replayed(definition, running.log).state);

    await comparison.checkMigration([[almostLong(seed)], [0, 0, LONG], [LONG]][seed % 4] ?? [], (next) => {
      const migrated = new LocalLeader(next, restored(next, running.machine), context).settle();
      return migrated.executor.status().stateVersion === 2 ? migrated.machine.state : migrated.warnings;
    });
    expect(comparison.differences).toEqual([]);
  });

  test("in a test machine", async () => {
    const comparison = new Comparison(seed, { readsClock: true });
    const machine = createTestMachine(comparison.definition, { now: NOW, maxEntryBytes: MAX_ENTRY_BYTES });
    await comparison.checkCommands((batch) => batch.map((args) => () => machine.client.run(...args)));
    await comparison.checkQueries((query) => machine.client.read(query), [seed % 4 === 1 ? LONG : 0]);
    await comparison.checkState("the test machine", () => machine.client.read((state) => state));
    await comparison.checkMigration(seed % 4 === 3 ? [LONG] : [], (next) => machine.deploy(next).client.read((state) => state));
    expect(comparison.differences).toEqual([]);
  });
});

test("the default seeds run every case on orders with and without collections", () => {
  for (const hasCollections of [false, true]) {
    const seeds = list(DEFAULT_SEEDS, (seed) => seed).filter((seed) => shapeOf(seed).hasCollections === hasCollections);
    expect(new Set(seeds.flatMap(casesOf))).toEqual(new Set(CASES));
  }
});

test("a command that lets immer freeze the state either works or changes nothing", async () => {
  const shape = shapeOf(1);
  const revise = (state: Shop): void => {
    state.orders[1] = reviseAndFreeze(state.orders[1] as Order, "Acme");
  };
  const { client, machine } = new LocalLeader(defineMachine({ version: 1, initial: shopOf(shape), commands: { revise } }));
  const model = shopOf(shape);
  await client.revise().then(
    () => revise(model),
    (error) => expect(error).toBeInstanceOf(CommandError),
  );
  expect(encoded(machine.state)).toBe(encoded(model));
});
