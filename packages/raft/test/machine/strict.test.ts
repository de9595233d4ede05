/** A strict machine guesses nothing about inherited keys, and relies on the ordinary time limit instead of termination. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { defineMachine, plainCopy } from "../../src/index.js";
import { createClock } from "../../src/platform/clock.js";
import type { TimeLimit } from "../../src/runtime/api/time-limit.js";
import { sliceLimitOf, TimeSlices } from "../../src/runtime/group/shared/time-slices.js";
import { LocalLeader, replayed, restored } from "./local.js";

afterEach(() => void vi.restoreAllMocks());

const TIMING = { id: "a", heartbeatIntervalMs: 100, electionTimeoutMs: 1000 };

type Table = Record<string, Record<string, unknown>>;
const initial = { limits: { daily: 5 } } as Table;
const commands = {
  look: (state: Table, key: string) => [typeof state[key], key in state],
  store: (state: Table, key: string) => (state[key] = { found: typeof state[key] }),
  isPlain: (state: Table, _name: string) => state["limits"]?.constructor === Object,
  pollute: (state: Table, key: string) => Object.assign(state[key] as object, { polluted: true }) && null,
};
const start = (strict: boolean) => new LocalLeader(defineMachine({ version: 1, strict, initial, commands }));

function captureWarnings(): string[] {
  const warnings: string[] = [];
  vi.spyOn(process, "emitWarning").mockImplementation((message) => void warnings.push(String(message)));
  return warnings;
}

describe.each(["constructor", "__proto__", "toString"])("the inherited key %s", (key) => {
  test("is read as in plain JavaScript, without a look at the stack", async () => {
    const { client } = start(true).settle();
    const looks = vi.spyOn(Error, "captureStackTrace");
    const results = [await client.look(key), await client.read((state) => commands.look(state, key)), await client.isPlain(key)];
    expect(looks).not.toHaveBeenCalled();
    expect(results).toEqual([commands.look({}, key), commands.look({}, key), true]);
    expect(await client.store(key)).toEqual(commands.store({}, key));
  });

  test("cannot be used to pollute a built-in", async () => {
    const { client } = start(true);
    await expect(client.pollute(key)).rejects.toThrow("it modified a built-in object");
    await expect(client.read((state) => commands.pollute(state, key))).rejects.toThrow("it modified a built-in object");
    expect(({} as Table)[key]?.["polluted"]).toBeUndefined();
  });
});

test("a machine that is not strict hides a key only for the whole word, and warns once", async () => {
  const warnings = captureWarnings();
  const { client } = start(false);
  expect([await client.isPlain("Acme Constructors"), warnings]).toEqual([true, []]);
  for (const key of ["constructor", "__proto__"]) expect(await client.look(key)).toEqual(["undefined", false]);
  expect(warnings).toEqual([expect.stringMatching(/hid the inherited key constructor.*strict\.test\.ts.*strict: true/)]);
});

test("strict needs a version, and never affects a classic command", () => {
  expect(() => defineMachine({ strict: true, initial, commands })).toThrow("strict has no effect without version");
  const converting = defineMachine({ version: 1, strict: true, initial, commands });
  const { state } = replayed(converting, [converting.prepare("store", "constructor").command]);
  expect(Object.values(state).at(-1)).toEqual({ found: "undefined" });
});

/** Every reading of this clock takes a millisecond. */
function slowContext() {
  let now = 0;
  const runWithin = vi.fn<(limitMs: number, steps: () => unknown) => boolean>((_, steps) => steps() === undefined);
  const slices = new TimeSlices({ ...createClock(), now: () => (now += 1000), runWithin }, TIMING);
  const run: TimeSlices["run"] = (limit, step) => slices.run(sliceLimitOf(limit, undefined, TIMING), step);
  return { runWithin, slices: { run } };
}

test.each([
  [undefined, { migration: true, command: false, query: false }],
  [true, { migration: true, command: true, query: true }],
  [false, { migration: false, command: false, query: false }],
])("with allowTermination: %s, termination covers %o", async (allowTermination, expected) => {
  const { runWithin, slices } = slowContext();
  const next = defineMachine({ version: 2, strict: true, allowTermination, initial, commands, migrations: { 2() {} } });
  const leader = new LocalLeader(next, restored(next, start(false).settle().machine), { slices }).settle();
  const migration = runWithin.mock.calls.splice(0).length > 0;
  await leader.client.look("limits");
  const node = { read: (_query: unknown, { timeLimit }: { timeLimit: TimeLimit }) => timeLimit.allowTermination };
  const query = await next.client(node as never).read(() => false);
  expect({ migration, command: runWithin.mock.calls.length > 0, query }).toEqual(expected);
});

const rows = Array.from({ length: 1000 }, (_, id) => ({ id }));
const large = { rows, map: new Map(rows.entries()), set: new Set(rows.keys()), table: Object.fromEntries(rows.entries()) };

test.each<(state: typeof large) => unknown>([
  (state) => [...state.rows],
  (state) => [...state.map],
  (state) => [...state.map.keys()],
  (state) => [...state.set],
  (state) => [...state.set.entries()],
  (state) => Object.keys(state.table),
  (state) => plainCopy(state.rows),
])("the time limit stops the scan %#", async (scan) => {
  const machine = defineMachine({ version: 1, strict: true, initial: large, commands: { scan: (state) => void scan(state) } });
  await expect(new LocalLeader(machine, undefined, slowContext()).client.scan()).rejects.toThrow("it was stopped after 500 ms");
});
