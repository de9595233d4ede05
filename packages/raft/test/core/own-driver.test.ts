/** What a program's own driver may pass to the core, unlike the built-in runtime. */
import { runInNewContext } from "node:vm";
import fc from "fast-check";
import { expect, test } from "vitest";
import { type Message, TABLE } from "../../src/core/index.js";
import { isMessage } from "../../src/core/message-shape.js";
import { message } from "./any-message.js";
import { becomeLeader, command, hears, startCore } from "./one-core.js";

const SAMPLES = fc.sample(message, { seed: 1, numRuns: 300 });
const APPEND = { type: "AppendEntries", term: 1, prevLogIndex: 0, prevLogTerm: 0, leaderCommit: 1, leases: false } as const;
const throughJson = <T>(value: T): T => JSON.parse(JSON.stringify(value)) as T;

/** Yields copies of a value in which one part, at any depth, is missing or has the wrong type. */
function* mangled(value: unknown): Iterable<unknown> {
  yield* typeof value === "boolean" ? [String(value)] : [undefined, {}];
  if (typeof value === "number") yield* [String(value), BigInt(value)];
  if (value instanceof Uint8Array) yield* [throughJson(value), [...value], Uint16Array.from(value)];
  else if (typeof value === "object" && value !== null)
    for (const [key, part] of Object.entries(value))
      for (const wrong of mangled(part)) yield Object.assign(Array.isArray(value) ? [] : {}, value, { [key]: wrong });
}

test("a message of any type passes the check, and makes neither a follower nor a leader throw", () => {
  expect(new Set(SAMPLES.map(({ type }) => type))).toEqual(new Set(Object.keys(TABLE.follower)));
  for (const sample of SAMPLES) {
    expect(isMessage(sample)).toBe(true);
    const leader = startCore();
    becomeLeader(leader);
    for (const raft of [startCore(), leader]) expect(() => hears(raft, "b", { ...sample, term: 1 })).not.toThrow();
  }
});

test("a mangled message causes one event, and nothing else", () => {
  const wrong = [
    ...SAMPLES.flatMap((sample) => [...mangled(sample)]),
    ...["Ping", "constructor"].map((type) => ({ type, term: 1 })),
    ...[-1, 1.5, Number.NaN, 2 ** 53].map((term) => ({ type: "TimeoutNow", term })),
    { ...APPEND, entries: Object.assign([], { length: 1 }) },
    null,
  ];
  const raft = startCore();
  const idle = raft.take();
  for (const each of wrong) raft.receive(0, "b", each as Message);
  const output = raft.take();
  expect({ ...output, events: [] }).toEqual(idle);
  expect(output.events.map((event) => event.type === "messageIgnored" && event.reason)).toEqual(wrong.map(() => "malformed"));
});

test.each([
  ["a Buffer", Buffer.from("x")],
  ["an array from another realm", runInNewContext("Uint8Array.of(1)") as Uint8Array],
])("an entry's data may be %s", (_what, data) => {
  const raft = startCore();
  hears(raft, "b", { ...APPEND, entries: [{ ...command(1, 1), data }] });
  expect(raft.lastApplied).toBe(1);
});

test("a message may have extra fields or a fractional request ID, and may omit a false flag", () => {
  expect(isMessage({ type: "ReadIndexRequest", term: 1, requestId: 0.5, from: "b" })).toBe(true);
  expect(isMessage({ type: "RequestVoteResponse", term: 1 })).toBe(true);
});

test("a core does not start from entries whose bytes went through JSON", () => {
  expect(() => startCore({ entries: [command(1, 1), throughJson(command(2, 1))] })).toThrow(/entries\[1\].*Uint8Array/);
});

test.each([0, 0.25, 0.75])("the fraction %f gives the same election timeout as the equivalent 32 bits", (fraction) => {
  for (const drawn of [fraction, fraction * 2 ** 32])
    expect(startCore({ random: () => drawn }).electionDeadline).toBe((1 + fraction) * 1_000_000);
});

test("a command that followers would ignore is refused before anything is appended or sent", () => {
  const raft = startCore();
  becomeLeader(raft);
  const { lastLogIndex } = raft;
  const commands = [Uint8Array.of(1), "x=1" as never];
  expect(() => raft.propose(0, commands)).toThrow("a command has the type string: encode it as a Uint8Array");
  expect(() => raft.forward(0, 1, commands)).toThrow(TypeError);
  expect([raft.lastLogIndex, raft.failed]).toEqual([lastLogIndex, false]);
});
