/**
 * Commands see the state as the earlier ones have left it, however late their entries are applied, and even if some are lost. The model
 * is the same commands on plain data. The state is small, so that commands keep changing, moving and replacing each other's containers.
 */
import { expect, test } from "vitest";
import { plainCopy } from "../../src/index.js";
import { callWithDrafts } from "../../src/machine/drafts/call.js";
import { Elements, PendingTree } from "../../src/machine/drafts/pending-tree.js";
import { LONG_ARRAY } from "../../src/machine/values/arrays.js";
import { BinaryReader, BinaryWriter } from "../../src/machine/values/binary.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { StateTree } from "../../src/machine/values/state-tree.js";
import { applyBinaryChanges, writeBinaryChanges } from "../../src/machine/versioned/binary-changes.js";
import { SeededRandom } from "../../src/sim/index.js";

type Container = unknown[] | Map<unknown, unknown> | Set<unknown> | Record<string, unknown>;

const FIRST_SEED = Number(process.env["DIFFERENTIAL_FIRST_SEED"] ?? 0);
const SEEDS = Array.from({ length: Number(process.env["DIFFERENTIAL_SEEDS"] ?? 24) }, (_, index) => FIRST_SEED + index);

const KEYS = ["a", "b", "c", "7", "2"];
/** More than a list of members holds without an index. */
const MAP_KEYS = [...KEYS, "d", "e", "f", 0, 1, Number.NaN, null];

const isContainer = (value: unknown): value is Container => typeof value === "object" && value !== null;

/** Shows sizes and the order of keys, and only the ends of a long array. */
function text(value: unknown): string {
  if (!isContainer(value)) return String(value);
  if (Array.isArray(value))
    return `${value.length}[${(value.length > 20 ? [...value.slice(0, 6), ...value.slice(-6)] : value).map(text).join()}]`;
  if (value instanceof Map || value instanceof Set) return `${value.size}(${Array.from(value as Set<unknown>, text).join()})`;
  return `{${Object.entries(value).map(text).join()}}`;
}

function containerIn(container: Container, random: SeededRandom): Container {
  if (container instanceof Set || random.chance(300)) return container;
  let members = container instanceof Map ? [...container.values()] : Array.isArray(container) ? container.slice(0, 4) : null;
  members ??= Object.values(container);
  const member = random.pick(members.filter(isContainer));
  return member === undefined ? container : containerIn(member, random);
}

function editArray(array: unknown[], value: unknown, random: SeededRandom): unknown {
  const index = random.below(Math.min(4, array.length));
  return random.pick([
    () => array.push(value) && array.shift(),
    () => array.push(value) && array.shift(),
    () => array.push(value, 1) && array.splice(0, 2),
    () => array.push(array.shift()),
    () => array.push(value),
    () => array.pop(),
    () => Reflect.set(array, index, value),
    () => array.splice(index, 1, value, 1),
    () => array.push(...array.splice(index, 1)),
    () => array.reverse(),
  ])?.();
}

function edit(target: Container, random: SeededRandom): unknown {
  const n = random.below(100);
  const value = random.pick([n, n, undefined, { a: n }, [{ a: n }, { b: [n] }], new Map([["a", { a: n }]]), new Set(["a"])]);
  if (Array.isArray(target)) return editArray(target, value, random);
  const deletes = random.chance(400);
  if (target instanceof Map || target instanceof Set) {
    const key = random.pick(MAP_KEYS);
    if (deletes && target.delete(key) && random.chance(500)) return null;
    return target instanceof Map ? target.set(key, value) : target.add(key);
  }
  const key = random.pick(KEYS) as string;
  const old = target[key];
  if (deletes) return Reflect.deleteProperty(target, key);
  return Reflect.set(target, key, Array.isArray(old) && random.chance(500) ? old.filter((_, index) => index !== 1) : value);
}

function run(state: Container, seed: number): string {
  const random = new SeededRandom(seed);
  for (let count = 1 + random.below(3); count > 0; count -= 1) edit(containerIn(state, random), random);
  return text(state);
}

function initialState(seed: number): Container {
  const queue = Array.from({ length: LONG_ARRAY + 40 }, (_, index) => (index % 3 === 0 ? [index, { a: index }] : { a: index }));
  return [queue, { queue }, { queue, map: new Map([["a", { b: [1, 2] }]]), list: [{ a: 1 }, [2]] }][seed % 3] as Container;
}

test.each(SEEDS)("seed %i", (seed) => {
  const random = new SeededRandom(seed);
  const tree = new StateTree(initialState(seed), true);
  let pending = new PendingTree();
  let model = initialState(seed);
  /** The encoded changes of each command, by entry. The last entry is open. */
  let entries: Uint8Array[][] = [[]];
  const applyOne = (): void => {
    for (const bytes of entries.shift() ?? []) applyBinaryChanges(new BinaryReader(bytes), tree);
    pending.applied += 1;
  };
  const seal = (): void => {
    entries.push([]);
    pending.tick += 1;
  };
  for (let step = 0; step < 250; step += 1) {
    const program = random.below(2 ** 31);
    const options = { codec: defaultCodec, purpose: "command", pending: pending.changes } as const;
    const outcome = callWithDrafts(tree.draftBase, options, (state) => run(state as Container, program));
    expect(outcome.ok ? outcome.result : outcome.error, `step ${step}`).toBe(run(model, program));
    const changes = outcome.drafts.changes();
    const writer = new BinaryWriter();
    writeBinaryChanges(writer, changes);
    entries.at(-1)?.push(writer.finish().slice());
    for (const change of changes) pending.stage(tree.draftBase, change);
    if (random.chance(500)) seal();
    while (entries.length > 1 && random.chance(entries.length > 1 + (seed % 8) ? 600 : 100)) applyOne();
    if (random.chance(100)) pending.sweep();
    // This freezes the state, so that the next entry replaces the containers that it changes.
    // oxlint-disable-next-line typescript/no-meaningless-void-operator -- the getter has an effect
    if (random.chance(100)) void tree.root;
    if (!random.chance(10)) continue;
    // The unapplied entries are lost.
    [pending, entries, model] = [new PendingTree(), [[]], plainCopy(tree.root) as Container];
  }
  seal();
  while (entries.length > 1) applyOne();
  expect(plainCopy(tree.root)).toEqual(model);
  expect(text(tree.root)).toBe(text(model));
});

test("a move does not copy an element that has unapplied changes, because it can be very large", () => {
  const shards = [new Map([["a", 1]]), new Map([["b", 1]])];
  const pending = new PendingTree();
  const reverse = [[0, 1, 1] as const, [1, 0, 1] as const];
  pending.stage(shards, { path: ["0"], deleted: [], members: [["a", 2]], length: 0 });
  pending.stage(shards, { path: [], deleted: [], members: [], length: 2, moves: reverse });
  expect(new Elements(shards, pending.changes).at(1)).toBe(shards[0]);
  expect(pending.changes?.inside(1)?.find("a")?.value).toBe(2);
});
