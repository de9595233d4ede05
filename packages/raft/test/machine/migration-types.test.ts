/** A migration declares the type of the old state, and the compiler checks its result. */
import { expect, test } from "vitest";
import { defineMachine } from "../../src/index.js";
import { createTestMachine } from "../../src/machine/testing/test-machine.js";

type First = { dollars: number };
type Second = { cents: number };
type Third = { cents: number; status: "open" | "closed"; notes: string[]; limits: Map<string, number> };

const initial: Third = { cents: 0, status: "open", notes: [], limits: new Map() };
const commands = { noop() {} };

test("each result is checked against the next function's parameter, and the last against initial", async () => {
  const next = defineMachine({
    version: 5,
    initial,
    migrations: {
      2: (old: First) => ({ cents: old.dollars * 100 }),
      3: null,
      4: (old: Second) => ({ ...old, status: "open", notes: [], limits: new Map() }),
      5: null,
    },
    commands: { note: (state, text: string) => state.notes.push(text) },
  });
  const { client } = createTestMachine(defineMachine({ version: 1, initial: { dollars: 5 }, commands })).deploy(next);
  expect(await client.note("a")).toBe(1);
  expect(await client.read((state) => state.cents)).toBe(500);
});

test("a migration without a declared type modifies the current type in place", () => {
  const migrations = { 2: (state: Partial<Third>) => (state.notes = []) };
  expect(defineMachine({ version: 2, initial, migrations, commands })).toBeTypeOf("function");
  defineMachine({
    version: 4,
    initial,
    migrations: {
      2(old: First) {
        this.cancelTimer(1);
        return { cents: old.dollars };
      },
      3: (state) => state.limits.set("daily", state.cents),
      4(state) {
        for (const { id } of this.timers()) state.notes.push(`${id}`);
      },
    },
    commands,
  });
});

test("the compiler reports a wrong result", () => {
  const third = (old: Second): Third => ({ ...initial, ...old });
  const definitions = [
    // @ts-expect-error It lacks keys.
    defineMachine({ version: 2, initial, commands, migrations: { 2: (old: Second) => ({ ...old, notes: [] }) } }),
    // @ts-expect-error It returns the old state.
    defineMachine({ version: 3, initial, commands, migrations: { 2: (old: Second) => old, 3: null } }),
    defineMachine({
      version: 2,
      initial,
      commands,
      // @ts-expect-error A value has the wrong type.
      migrations: { 2: (old: First) => ({ ...initial, cents: `${old.dollars}` }) },
    }),
    // @ts-expect-error The old type cannot become the new one in place.
    defineMachine({ version: 2, initial, commands, migrations: { 2: (old: First) => (old.dollars *= 100) } }),
    // @ts-expect-error The next step expects cents.
    defineMachine({ version: 2030, initial, commands, migrations: { 2029: (old: First) => ({ ...old }), 2030: third } }),
    // @ts-expect-error The current type has no such key.
    defineMachine({ version: 2, initial, commands, migrations: { 2: (state) => (state.dollars = 0) } }),
  ];
  expect(definitions).toHaveLength(6);
});
