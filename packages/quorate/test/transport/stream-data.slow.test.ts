/** A stream's buffered data is delivered unchanged, with little memory overhead. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { HeldData, UnsentData } from "../../src/transport/http2/stream-data.js";

const chunks = fc.array(fc.uint8Array({ maxLength: 50 }), { maxLength: 300 });

test("unsent data is taken in order, in chunks of any size", async () => {
  await fc.assert(
    fc.property(chunks, fc.array(fc.integer({ min: 1, max: 200 })), (sent, portions) => {
      const data = new UnsentData();
      const whole = Buffer.concat(sent);
      for (const chunk of sent) data.add(chunk);
      const taken = Buffer.alloc(whole.length);
      for (let at = 0, turn = 0; at < whole.length; turn++) {
        const length = Math.min(portions[turn] ?? whole.length, whole.length - at);
        data.take(taken, at, length);
        at += length;
      }
      expect(taken).toEqual(whole);
    }),
    { seed: 1 },
  );
});

test("a queue that is never empty does not grow with the data that it has sent", () => {
  const data = new UnsentData();
  const into = Buffer.alloc(10);
  data.add(new Uint8Array(10));
  for (let sent = 0; sent < 100_000; sent++) {
    data.add(new Uint8Array(10));
    data.take(into, 0, 10);
  }
  expect(data.slots).toBeLessThan(200);
});

test("held data is delivered in order, even if more arrives in between", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.uint8Array({ maxLength: 40_000, size: "max" }), fc.boolean()), { maxLength: 20 }),
      (steps) => {
        const held = new HeldData();
        const given: Uint8Array[] = [];
        for (const [chunk, isTaken] of steps) {
          held.add(chunk);
          if (isTaken && held.bytes > 0) given.push(held.next());
        }
        while (held.bytes > 0) given.push(held.next());
        expect(Buffer.concat(given).equals(Buffer.concat(steps.map(([chunk]) => chunk)))).toBe(true);
      },
    ),
    { seed: 1, numRuns: 50 },
  );
});
