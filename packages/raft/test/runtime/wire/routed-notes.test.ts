/** The notes of routed calls round-trip, and no note, however malformed, harms the host that receives it. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { defineMachine } from "../../../src/index.js";
import { decodePayload, encodeNote } from "../../../src/runtime/wire/payload.js";
import type { RoutedNote } from "../../../src/runtime/wire/routed-notes.js";
import { Fleet } from "../host/fleet.js";

const number = fc.oneof(fc.nat(20), fc.maxSafeNat());
const word = fc.string({ maxLength: 64 });
const anyText = fc.string({ unit: "grapheme", maxLength: 40 });
const bytes = fc.uint8Array({ maxLength: 40 });
const plain = <T extends object>(fields: { [Key in keyof T]: fc.Arbitrary<T[Key]> }) =>
  fc.record<T>(fields, { noNullPrototype: true });

const noteWith = (group: fc.Arbitrary<number>, message: fc.Arbitrary<Uint8Array>): fc.Arbitrary<RoutedNote> =>
  fc.oneof(
    {
      weight: 4,
      arbitrary: plain({
        kind: fc.constant("routedCall" as const),
        requestId: number,
        timeout: fc.oneof(number, fc.nat(3_000_000)),
        request: plain({
          group,
          operation: fc.constantFrom("command" as const, "query" as const),
          caller: anyText,
          seen: fc.option(plain({ index: number, digest: word }), { freq: 2 }),
          message,
        }),
      }),
    },
    plain({
      kind: fc.constant("routedReply" as const),
      requestId: number,
      leader: word,
      error: fc.option(
        plain({
          code: word,
          reason: word,
          message: anyText,
          outcome: fc.constantFrom("not-executed" as const, "executed" as const, "unknown" as const),
          retry: fc.constantFrom("now" as const, "elsewhere" as const, "never" as const),
        }),
      ),
      result: fc.option(plain({ index: number, term: number, result: bytes })),
    }),
    fc.constantFrom<RoutedNote>({ kind: "closing" }, { kind: "closingAcknowledged" }),
  );
const note = noteWith(fc.nat(), bytes);

function flipped(whole: Uint8Array, where: number): Uint8Array {
  const at = 5 + ((where >> 3) % Math.max(1, whole.length - 5));
  return whole.map((byte, index) => (index === at ? byte ^ (1 << (where & 7)) : byte));
}

test("every note round-trips, and is rejected if it is truncated or has an extra byte", async () => {
  await fc.assert(
    fc.property(note, fc.nat(), (sent, where) => {
      const whole = encodeNote(0, sent);
      expect(decodePayload(whole)).toEqual({ ok: true, group: 0, ...sent });
      expect(decodePayload(whole.subarray(0, where % whole.length)).ok).toBe(false);
      expect(decodePayload(Uint8Array.of(...whole, 0)).ok).toBe(false);
    }),
    { seed: 1, numRuns: 1000 },
  );
});

test("an error message of any length and content can be sent", () => {
  const error = {
    code: "failed",
    reason: "",
    message: `\ud83d${"€".repeat(100_000)}`,
    outcome: "unknown",
    retry: "now",
  } as const;
  const decoded = decodePayload(encodeNote(0, { kind: "routedReply", requestId: 1, leader: "", error, result: null }));
  expect(decoded).toMatchObject({ error: { message: `\ufffd${"€".repeat(4095)}` } });
});

test("a host keeps serving, whatever notes it receives", async () => {
  const counter = defineMachine({
    version: 1,
    initial: { count: 0 },
    commands: { add: (state) => ++state.count },
    queries: { get: (state) => state.count },
  });
  const world = new Fleet("abcd", 1, { options: { stateMachine: counter as never } });
  const { number: group } = world.node("a", "g0");
  const named = fc.tuple(fc.constantFrom("add", "get", "odd"), fc.oneof(bytes, fc.constant(Buffer.from("[]"))));
  const message = named.map(([name, args]) => Uint8Array.of(0xc1, 3, ...Buffer.from(name), ...args));
  const hostile = noteWith(fc.constantFrom(group, group, 0, group + 1), fc.oneof(bytes, message));
  await fc.assert(
    fc.property(hostile, fc.option(fc.nat(), { freq: 2 }), (sent, where) => {
      const whole = encodeNote(0, sent);
      world.deliver("d", "a", where === null ? whole : flipped(whole, where));
      world.run(5);
      expect(world.hosts.flatMap(({ host }) => [host.root.failure, host.nodeOf(group)?.failure ?? null])).toEqual(
        Array(8).fill(null),
      );
    }),
    { seed: 1, numRuns: 1500 },
  );
  // One of the last notes may be a valid command, which must not be applied between the two calls.
  world.run(1000);
  const calls = counter.at(world.api("b").route("g0") as never);
  expect(await world.settled(calls.add())).toBe(await world.settled(calls.get()));
});
