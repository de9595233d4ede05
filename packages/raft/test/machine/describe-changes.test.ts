import { deserialize, serialize } from "node:v8";
import { expect, test } from "vitest";
import { defineMachine, type MachineCodec } from "../../src/index.js";
import { describeCommand, LocalLeader } from "./local.js";

const initial = { count: 0, list: [1, 2, 3], tags: new Set(["old"]), users: new Map<unknown, unknown>([["ada", { age: 1 }]]) };
type State = typeof initial;

async function described(edit: (state: State) => unknown, codec?: MachineCodec): Promise<string> {
  const commands = { edit: (state: State) => void edit(state) };
  const leader = new LocalLeader(defineMachine({ version: 1, initial, commands, ...(codec && { codec }) }));
  await leader.client.edit();
  return describeCommand(leader.log.at(-1) as Uint8Array) as string;
}

test.each<[string, (state: State) => unknown]>([
  ["state.count = 5", (state) => (state.count = 5)],
  ["state.users.ada.age = 2", (state) => ((state.users.get("ada") as { age: number }).age = 2)],
  ["delete state.users.ada", (state) => state.users.delete("ada")],
  ["state.users['a b'] = { at: 1970-01-01T00:00:00.000Z }", (state) => state.users.set("a b", { at: new Date(0) })],
  ["state.users[7] = Set(1) { 1n }", (state) => state.users.set(7, new Set([1n]))],
  ["add state.tags.fresh", (state) => state.tags.add("fresh")],
  ["state.list[3] = 4", (state) => state.list.push(4)],
  ["state.list.length = 2", (state) => state.list.pop()],
  ["state.list.length = 0", (state) => (state.list.length = 0)],
])("an entry is described as %s", async (text, edit) => {
  expect(await described(edit)).toBe(`edit (${text})`);
});

test("many long changes give one short line of whole characters", async () => {
  const text = await described((state) => {
    for (let count = 0; count < 20; count += 1) state.users.set(`${"k".repeat(200)}${count}`, `x${"😀".repeat(200)}`);
  });
  expect(text).toMatch(/^edit \((state\.users\.k+… = 'x(😀)+…, ){5}and 15 more\)$/u);
  expect(text.length).toBeLessThan(750);
});

test("control characters in keys and values are escaped", async () => {
  const odd = "\u001b[2J\n\u009b\u202e\u2028";
  const escaped = "'\\x1B[2J\\n\\x9B\\u202e\\u2028'";
  expect(await described((state) => state.users.set(odd, odd))).toBe(`edit (state.users[${escaped}] = ${escaped})`);
});

test.each<[string, MachineCodec]>([
  ["binary", { encode: serialize, decode: deserialize }],
  [
    "other JSON",
    {
      encode: (value) => Buffer.from(JSON.stringify([[...serialize(value)]])),
      decode: (bytes) => deserialize(Buffer.from((JSON.parse(Buffer.from(bytes).toString()) as [number[]])[0])) as unknown,
    },
  ],
])("the changes of a custom codec are counted in bytes: %s", async (_name, codec) => {
  expect(await described((state) => (state.count = 5), codec)).toMatch(/^edit \(\d+ bytes of changes\)$/);
});
