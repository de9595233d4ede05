/** Throttling a large snapshot while commands continue. */
import { expect, test } from "vitest";
import { BytesDisk } from "./log/bytes-disk.js";
import { ListMachine, NodeHarness } from "./node-harness.js";

const MEBIBYTE = 1024 * 1024;
const CHUNKS = 12;

/** A node whose snapshot has chunks of 1 MiB, each of which takes `millis` to produce. */
function harnessWithLargeState(
  snapshotLogBytes: number,
  { chunks = CHUNKS, snapshotLogEntries = 3, millis = (_chunk: number): number => 2 } = {},
): NodeHarness {
  let work = (_chunk: number): void => undefined;
  class Large extends ListMachine {
    override *snapshot(): Generator<Uint8Array> {
      for (let chunk = 0; chunk < chunks; chunk += 1) {
        work(chunk);
        yield new Uint8Array(MEBIBYTE);
      }
    }
  }
  const options = { snapshotLogEntries, snapshotLogBytes, segmentBytes: 4 * MEBIBYTE, stateMachine: () => new Large() };
  const harness = new NodeHarness(new BytesDisk(), ["a"], options);
  work = (chunk) => harness.clock.work(millis(chunk));
  harness.lead();
  return harness;
}

/** Three commands, after which a snapshot is due. */
function propose(harness: NodeHarness, bytes = 1): void {
  for (let count = 0; count < 3; count += 1) harness.propose(1, [], undefined, bytes);
  harness.clock.run();
}

const taken = (harness: NodeHarness): number => harness.events.filter(({ type }) => type === "snapshotTaken").length;

/** Milliseconds until there is another snapshot. */
function untilTaken(harness: NodeHarness): number {
  const before = taken(harness);
  const begun = harness.clock.now();
  harness.until(
    () => taken(harness) > before,
    () => harness.clock.advance(1),
  );
  return (harness.clock.now() - begun) / 1000;
}

test("a snapshot is throttled, less so if the log outgrows it, and not at all if a caller waits for it", () => {
  const harness = harnessWithLargeState(16 * MEBIBYTE);
  // The previous snapshot shows that this one will be large.
  propose(harness);
  expect(taken(harness)).toBe(1);

  propose(harness);
  expect(taken(harness)).toBe(1);
  const atLeisure = untilTaken(harness);
  expect(atLeisure).toBeGreaterThan(3 * 2 * (CHUNKS - 1));

  propose(harness);
  for (const _ of [1, 2]) propose(harness, MEBIBYTE);
  expect(taken(harness)).toBe(2);
  expect(untilTaken(harness)).toBeLessThan(atLeisure * 0.8);

  propose(harness);
  const before = taken(harness);
  harness.host.running?.snapshots.takeNow(() => undefined);
  harness.clock.run();
  expect(taken(harness)).toBeGreaterThan(before);
});

test("a snapshot is not throttled if the log must stay small, because frozen state uses memory", () => {
  const harness = harnessWithLargeState(8 * MEBIBYTE);
  propose(harness);
  propose(harness);
  expect(taken(harness)).toBe(2);
});

/** How many bytes the log grows by until there is another snapshot, with 1 MiB every few milliseconds. */
function growthUntilTaken(harness: NodeHarness): number {
  const before = taken(harness);
  let max = 0;
  harness.until(
    () => taken(harness) > before,
    () => {
      max = Math.max(max, harness.host.running?.runner.bytesSinceSnapshot ?? 0);
      harness.clock.advance(8);
      harness.propose(1, [], undefined, MEBIBYTE);
      harness.clock.run();
    },
  );
  return max;
}

test("the log stays within its limit during a throttled snapshot, even after a slow chunk", () => {
  const harness = harnessWithLargeState(16 * MEBIBYTE, { millis: (chunk) => (chunk === 5 ? 2000 : 2) });
  propose(harness);
  propose(harness);
  expect(growthUntilTaken(harness)).toBeLessThan(20 * MEBIBYTE);
});

test("the log's growth stays bounded even if the state is much larger than expected", () => {
  const harness = harnessWithLargeState(16 * MEBIBYTE, { chunks: 40, snapshotLogEntries: 1000 });
  for (let count = 0; count < 6; count += 1) propose(harness, MEBIBYTE);
  expect(taken(harness)).toBe(0);
  expect(growthUntilTaken(harness)).toBeLessThan(20 * MEBIBYTE);
});
