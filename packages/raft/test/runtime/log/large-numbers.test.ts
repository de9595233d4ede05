/** The log must preserve numbers beyond 2^32, which its indexes reach in six hours at 200,000 commits a second. */
import { expect, test } from "vitest";
import { batchBytes, encodeBatch, readBatch, readEnd } from "../../../src/runtime/log/batch.js";
import { BLOCK_BYTES, RECORD_HEADER_BYTES } from "../../../src/runtime/log/record.js";

test.each([2 ** 31 - 1, 2 ** 32 - 1, 2 ** 40 + 5, 2 ** 53 - 10])("a batch preserves numbers from %d upward", (first) => {
  const names = [first, first + 1, first + 2].map((index) => ({ index, term: index - 1 }));
  const entries = names.map((name) => ({ ...name, type: "command" as const, data: Uint8Array.of(7) }));
  const hardState = { currentTerm: first + 1, votedFor: "a", commitIndex: first + 2 };
  const writes = [{ group: 0, batch: { hardState, logStart: null, entries } }];
  const location = { segment: first + 1, sequence: first, durableThrough: first - 1, prevChecksum: 0 };
  const bytes = new Uint8Array(batchBytes(writes));
  encodeBatch(bytes, 0, location, writes);

  expect(readBatch(bytes, 0, location)).toMatchObject({
    ok: true,
    batch: {
      durableThrough: first - 1,
      nextSequence: first + 5,
      hardStates: new Map([[0, hardState]]),
      steps: entries.map((item) => ({ item })),
    },
  });
  // The last record is in the second block, and zeros follow it.
  const last = bytes.subarray(BLOCK_BYTES + RECORD_HEADER_BYTES, bytes.findLastIndex((byte) => byte !== 0) + 1);
  expect(readEnd(last).names).toMatchObject(names);
});
