/** `abbreviate` keeps within its limit, and says when it has left something out. */
import { expect, test } from "vitest";
import { abbreviate } from "../../src/machine/values/abbreviate.js";
import { toJson } from "../../src/machine/values/codec.js";
import { SeededRandom } from "../../src/sim/ports/random.js";

function randomValue(random: SeededRandom, depth: number): unknown {
  const text = (): string => (["a", "\u0000", "😀", "$"][random.below(4)] ?? "").repeat([1, 3, 300][random.below(3)] ?? 0);
  const members = <Member>(make: () => Member): Member[] => Array.from({ length: [0, 2, 12][random.below(3)] ?? 0 }, make);
  const child = (): unknown => randomValue(random, depth - 1);
  const leaves = [text, () => 10n ** 200n, () => new Date(0), () => new Uint8Array(random.below(200)), () => undefined];
  const containers = [
    () => members(child),
    () => new Set(members(text)),
    () => new Map(members(() => [text(), child()] as const)),
    () => Object.fromEntries(members(() => [text(), child()] as const)),
  ];
  const choices = depth === 0 ? leaves : containers;
  return choices[random.below(choices.length)]?.();
}

test("a value is complete exactly if it fits, and its JSON never exceeds the limit", () => {
  const random = new SeededRandom(1);
  const outcomes = new Set<boolean>();
  for (let run = 0; run < 300; run += 1) {
    const [value, limit] = [randomValue(random, random.below(4)), 2 ** (6 + random.below(11))];
    const whole = JSON.stringify(toJson(value));
    const { json, isComplete } = abbreviate(value, limit);
    const text = JSON.stringify(json);
    const fits = Buffer.byteLength(whole) <= limit;
    expect(Buffer.byteLength(text)).toBeLessThanOrEqual(limit);
    expect([isComplete, text === whole, !text.includes("…")]).toEqual([fits, fits, fits]);
    outcomes.add(fits);
  }
  expect(outcomes.size).toBe(2);
});

test("one large member does not hide the others", () => {
  const { json } = abbreviate({ log: Array.from({ length: 100_000 }, (_, index) => index), last: "kept" }, 1000);
  expect(json).toEqual({ log: [...Array.from({ length: 100 }, (_, index) => index), "… 99900 more"], last: "kept" });
});

test("a value of a custom codec is shown as text", () => {
  class Money {
    readonly cents = 5;
  }
  expect(abbreviate([new Money()], 1000).json).toEqual(["Money { cents: 5 }"]);
});
