/** Reading or verifying the body of a snapshot, with the input split into chunks of any size. */
import { expect, test } from "vitest";
import { BodyReader, BodyWriter } from "../../src/runtime/group/snapshots/snapshot-body.js";
import { configurationOf } from "../core/golden-cluster.js";

const METADATA = { lastIncludedIndex: 9, lastIncludedTerm: 1, configuration: configurationOf(["a"]), configurationIndex: 0 };

function randomFrom(seed: number): (below: number) => number {
  let state = seed;
  return (below) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}

function bodyWith(below: (limit: number) => number): Uint8Array {
  const writer = new BodyWriter();
  const parts = [writer.metadata(METADATA)];
  for (let count = below(6); count > 0; count -= 1) {
    const bytes = new Uint8Array([0, 1, 7, 64, 300, 5000][below(6)] ?? 0).map(() => below(256));
    parts.push(writer.chunk(bytes, below(3) === 0 ? "sessions" : "machine"));
  }
  return new Uint8Array(Buffer.concat([...parts, writer.end()]));
}

/** A reader's verdict on a body that is split into chunks, some of which may be empty. */
function verdict(body: Uint8Array, returnsChunks: boolean, below: (limit: number) => number): string {
  const reader = new BodyReader(returnsChunks);
  const max = [2, 100, 3000, 70_000][below(4)] ?? 2;
  try {
    for (let at = 0; at < body.length;) {
      const length = below(max);
      reader.push(body.subarray(at, at + length));
      at += length;
    }
    return `whole, to index ${reader.finish().lastIncludedIndex}`;
  } catch (error) {
    return String(error);
  }
}

test("both snapshot readers agree on which bodies are valid", () => {
  const verdicts = new Set<string>();
  for (let seed = 1; seed <= 2000; seed += 1) {
    const below = randomFrom(seed);
    const body = bodyWith(below);
    const damage = below(3);
    const offset = below(body.length);
    if (damage === 1) body[offset] = (body[offset] ?? 0) ^ (1 << below(8));
    const read = damage === 2 ? body.subarray(0, below(body.length)) : body;
    const full = verdict(read, true, below);
    expect([seed, verdict(read, false, below)]).toEqual([seed, full]);
    if (damage === 0) expect(full).toBe("whole, to index 9");
    verdicts.add(full);
  }
  expect(verdicts.size).toBeGreaterThan(5);
});
