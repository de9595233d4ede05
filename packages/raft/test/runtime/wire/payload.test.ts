/** Payloads round-trip. Invalid input is rejected with a reason, and never causes an exception. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { encodeMessage } from "../../../src/runtime/wire/messages.js";
import { decodePayload, encodeNote } from "../../../src/runtime/wire/payload.js";
import { message } from "../../core/any-message.js";

test("every message round-trips", async () => {
  await fc.assert(
    fc.property(message, fc.nat(9), (sent, group) => {
      expect(decodePayload(encodeMessage(group, sent))).toEqual({ ok: true, kind: "message", group, message: sent });
    }),
    { seed: 1, numRuns: 2000 },
  );
});

test("runtime messages round-trip", () => {
  const peerLog = { lastIndex: 7, lastTerm: 3, recovering: true, priority: 9, wasMember: false };
  expect(decodePayload(encodeNote(4, { kind: "peerLog", peerLog }))).toEqual({ ok: true, kind: "peerLog", group: 4, peerLog });
  const notice = {
    founded: true,
    records: [
      { name: "a", incarnation: 2n ** 64n - 1n },
      { name: "ö", incarnation: 0n },
    ],
  };
  expect(decodePayload(encodeNote(0, { kind: "founding", notice }))).toEqual({ ok: true, kind: "founding", group: 0, notice });
});

test("a payload that is truncated anywhere, or has an extra byte, is rejected", async () => {
  await fc.assert(
    fc.property(message, (sent) => {
      const whole = encodeMessage(0, sent);
      for (let length = 0; length < whole.length; length += 1) expect(decodePayload(whole.subarray(0, length)).ok).toBe(false);
      const longer = new Uint8Array(whole.length + 1);
      longer.set(whole);
      expect(decodePayload(longer).ok).toBe(false);
    }),
    { seed: 1, numRuns: 100 },
  );
});

test("garbage and flipped bits never throw, and an accepted payload re-encodes to the same bytes", async () => {
  const check = (payload: Uint8Array): void => {
    const decoded = decodePayload(payload);
    if (decoded.ok && decoded.kind === "message")
      expect(Array.from(encodeMessage(decoded.group, decoded.message))).toEqual(Array.from(payload));
    else if (!decoded.ok) expect(decoded.reason).not.toBe("");
  };
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 120 }), check), { seed: 1, numRuns: 5000 });
  const flipped = fc.tuple(message, fc.nat(), fc.integer({ min: 0, max: 7 })).map(([sent, where, bit]) => {
    const whole = encodeMessage(0, sent).slice();
    const offset = where % whole.length;
    whole[offset] = (whole[offset] ?? 0) ^ (1 << bit);
    return whole;
  });
  await fc.assert(
    fc.property(flipped, (payload) => {
      const kind = decodePayload(payload);
      // The bytes of an absent index are ignored. All other fields have exactly one encoding.
      if (kind.ok && kind.kind === "message" && kind.message.type === "ReadIndexResponse") return;
      if (kind.ok && kind.kind === "message" && kind.message.type === "ChangeRequest" && kind.message.expectedIndex === null)
        return;
      check(payload);
    }),
    { seed: 1, numRuns: 5000 },
  );
});

test("a member's new address round-trips", () => {
  const moved = { id: "b#00000000000000aa", address: "10.0.0.2:2380" };
  expect(decodePayload(encodeNote(3, { kind: "moved", moved }))).toEqual({ ok: true, kind: "moved", group: 3, moved });
});
