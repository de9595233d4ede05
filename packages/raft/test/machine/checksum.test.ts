/** What the checksum of an unversioned command covers. Members report divergence exactly when these checksums differ. */
import { deserialize, serialize } from "node:v8";
import { describe, expect, test } from "vitest";
import { defineMachine, type MachineCodec, Rejection } from "../../src/index.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { encodeCommand } from "../../src/machine/values/messages.js";
import { checksumsOf } from "../../src/runtime/api/checksums.js";

const initial = () => ({
  value: null as unknown,
  other: null as unknown,
  at: new Date(0),
  list: [1, 2, 3],
  users: new Map([
    ["ada", { age: 1 }],
    ["bob", { age: 1 }],
  ]),
  tags: new Set(["x", "y"]),
});
type State = ReturnType<typeof initial>;
type Command = (state: State) => unknown;

const set =
  (value: unknown): Command =>
  (state) => {
    state.value = value;
  };
const fail =
  (error: Error): Command =>
  () => {
    throw error;
  };
const age =
  (name: string): Command =>
  (state) =>
    void Object.assign(state.users.get(name) ?? {}, { age: 2 });

const V8: MachineCodec = { encode: serialize, decode: deserialize };

describe.each([
  ["the default codec", defaultCodec],
  ["v8.serialize", V8],
])("with %s", (_name, codec) => {
  function checksumOf(run: Command): unknown {
    const definition = defineMachine({ initial: initial(), commands: { run }, codec });
    const entries = [{ index: 1, term: 1, data: encodeCommand(codec, "run", []) }];
    const checksum = checksumsOf(definition().apply(entries))?.[0];
    expect(checksum).toBeTypeOf("number");
    const inSteps = definition().applyInSteps?.(entries).next();
    expect(inSteps?.done === true && checksumsOf(inSteps.value)).toEqual([checksum]);
    return checksum;
  }

  test("different changes, results and outcomes have different checksums", () => {
    const scalars = [0, 1, 0.1, 0.2, 2 ** 40, Number.NaN, 1n, "1", "", "ab", "ba", true, false, undefined];
    const leaves = [new Date(1), new Date(2), Buffer.of(1), Buffer.of(2), `${"x".repeat(999)}a`, `${"x".repeat(999)}b`];
    const nested = [[], [1], [[1]], { a: 1 }, { b: 1 }, { a: { b: 2 } }, new Map([[1, 2]]), new Map([[1, 3]]), new Set([7])];
    const values = [...scalars, ...leaves, ...nested];
    const commands: Command[] = [
      ...values.map(set),
      ...values.map((value) => () => value),
      (state) => void Object.assign(state, { other: 1 }),
      (state) => void state.at.setTime(5),
      (state) => void state.list.pop(),
      (state) => void state.list.splice(1),
      (state) => void state.list.push(4),
      (state) => void state.users.delete("ada"),
      (state) => void state.users.delete("bob"),
      (state) => void state.tags.add("z"),
      (state) => void state.tags.delete("x"),
      age("ada"),
      age("bob"),
      fail(new Rejection("no")),
      fail(new TypeError("a bug")),
    ];
    expect(new Set(commands.map(checksumOf)).size).toBe(commands.length);
  });

  // The engine represents, and therefore serializes, this array differently from the literal [1].
  const preallocated = Object.assign([] as number[], { length: 1 }).fill(1);

  test.each<[string, Command, Command]>([
    ["the representation of a value", set([1]), set(preallocated)],
    ["the representation of a result", () => [1], () => preallocated],
    ["returning a part of the state or a copy of it", (state) => state.users, () => initial().users],
    ["the wording of a rejection", fail(new Rejection("taken")), fail(new Rejection("already taken"))],
    ["the wording of a failure", fail(new Error("at /srv/v1/app.js")), fail(new Error("at /srv/v2/app.js"))],
    ["what a command only reads", () => undefined, (state) => void [state.at.getTime(), state.users.get("ada")?.age]],
    [
      "the order of changes",
      (state) => void [age("ada")(state), age("bob")(state)],
      (state) => void [age("bob")(state), age("ada")(state)],
    ],
  ])("%s does not matter", (_what, one, other) => {
    expect(checksumOf(one)).toBe(checksumOf(other));
  });
});
