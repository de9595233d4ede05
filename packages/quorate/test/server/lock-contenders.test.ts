/** What the Lock service cleans up after overlapping calls for one key. A wrong count of writes could delete a held lock. */
import { expect, test } from "vitest";
import { type Abandoned, Contenders, type Written } from "../../src/api/locks/contenders.js";

const KEY = Uint8Array.of(1);
const write = (token: number, revision: number): Written => ({ token, revision });

/** Starts all calls, ends them in order, and returns the cleanups. Null stands for a call that leaves no write behind. */
async function cleanupsAfter(calls: readonly (Written | null)[], contenders = new Contenders()): Promise<Abandoned[]> {
  const cleanups: Abandoned[] = [];
  for (const { contender, failed } of calls.map((each) => ({ contender: contenders.enter(KEY), failed: each })))
    await contender.leave(failed, async (abandoned) => void cleanups.push(abandoned));
  return cleanups;
}

test("the last call to leave cleans up the writes of all failed calls", async () => {
  expect(await cleanupsAfter([write(5, 6), write(5, 5), null])).toEqual([{ token: 5, writes: 2, lastRevision: 6 }]);
});

test("a write to a key that has since been deleted does not count toward the new key, whichever call fails first", async () => {
  const calls = [write(5, 5), write(8, 9)];
  for (const order of [calls, calls.toReversed()])
    expect(await cleanupsAfter(order)).toEqual([{ token: 8, writes: 1, lastRevision: 9 }]);
});

test("a later call does not repeat a finished cleanup", async () => {
  const contenders = new Contenders();
  await cleanupsAfter([write(5, 5)], contenders);
  expect(await cleanupsAfter([null], contenders)).toEqual([]);
});

test("a call that fails during a cleanup causes another one", async () => {
  const contenders = new Contenders();
  const counts: number[] = [];
  await contenders.enter(KEY).leave(write(5, 5), async ({ writes }) => {
    if (counts.push(writes) === 1)
      for (const revision of [6, 7]) expect(await cleanupsAfter([write(5, revision)], contenders)).toEqual([]);
  });
  expect(counts).toEqual([1, 3]);
});
