/** Decoding a classic snapshot in runs gives what decoding it whole gives. */
import { expect, test } from "vitest";
import { decodeLargeJson } from "../../src/machine/classic/snapshot.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { SeededRandom } from "../../src/sim/ports/random.js";

const TEXTS = ["", "$", "v", "__proto__", "7", '"', "\\", '\\"],', "[{", "\ufeffé😀\ud800", '{"$":"Map","v":['];
const LEAVES = [...TEXTS, null, undefined, -0, 1.5, 7n, true, new Date(5), Uint8Array.of(1)];

function draw(random: SeededRandom, depth: number): unknown {
  if (depth === 0 || random.chance(200)) return random.pick(LEAVES);
  const values = Array.from({ length: random.below(5) }, () => draw(random, depth - 1));
  const pairs = values.map((value) => [random.pick(TEXTS) ?? "", value] as const);
  const dictionary: unknown = Object.setPrototypeOf(Object.fromEntries(pairs), null);
  return random.pick([values, new Set(values), new Map(pairs), Object.fromEntries(pairs), dictionary]);
}

test("any value survives, whatever the length of a run", () => {
  const random = new SeededRandom(1, 1);
  for (let round = 0; round < 500; round += 1) {
    const bytes = Buffer.from(defaultCodec.encode([draw(random, 4)]));
    const decoded = decodeLargeJson(bytes, random.between(1, 100));
    expect(Buffer.from(defaultCodec.encode(decoded)).toString()).toBe(bytes.toString());
    expect(() => decodeLargeJson(bytes.subarray(0, random.below(bytes.length)), 8)).toThrow(SyntaxError);
  }
});

test.each(["[1,2,]", "[,1,2]", "[1,,2]", "[1,2]3", "[1,2}", '{"$":"Set","v":[1]]'])("%s is refused", (text) => {
  for (let run = 1; run < text.length; run += 1) expect(() => decodeLargeJson(Buffer.from(text), run)).toThrow(SyntaxError);
});
