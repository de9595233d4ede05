/** Throttling a large snapshot while commands continue. */
import { expect, test } from "vitest";
import { BytesDisk } from "./log/bytes-disk.js";
import { ListMachine, NodeBench } from "./node-bench.js";

const MEBIBYTE = 1024 * 1024;
const CHUNKS = 12;

/** A node whose snapshot has chunks of 1 MiB, each of which takes `millis` to produce. */
function benchWithLargeState(
  snapshotLogBytes: number,
  { chunks = CHUNKS, snapshotLogEntries = 3, millis = (_chunk: number): number => 2 } = {},
): NodeBench {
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
  const bench = new NodeBench(new BytesDisk(), ["a"], options);
  work = (chunk) => bench.clock.work(millis(chunk));
  bench.lead();
  return bench;
}

/** Three commands, after which a snapshot is due. */
function propose(bench: NodeBench, bytes = 1): void {
  for (let count = 0; count < 3; count += 1) bench.propose(1, [], undefined, bytes);
  bench.clock.run();
}

const taken = (bench: NodeBench): number => bench.events.filter(({ type }) => type === "snapshotTaken").length;

/** Milliseconds until there is another snapshot. */
function untilTaken(bench: NodeBench): number {
  const before = taken(bench);
  const begun = bench.clock.now();
  bench.until(
    () => taken(bench) > before,
    () => bench.clock.advance(1),
  );
  return (bench.clock.now() - begun) / 1000;
}

test("a snapshot is throttled, less so if the log outgrows it, and not at all if a caller waits for it", () => {
  const bench = benchWithLargeState(16 * MEBIBYTE);
  // That it is large is known from the one before.
  propose(bench);
  expect(taken(bench)).toBe(1);

  propose(bench);
  expect(taken(bench)).toBe(1);
  const atLeisure = untilTaken(bench);
  expect(atLeisure).toBeGreaterThan(3 * 2 * (CHUNKS - 1));

  propose(bench);
  for (const _ of [1, 2]) propose(bench, MEBIBYTE);
  expect(taken(bench)).toBe(2);
  expect(untilTaken(bench)).toBeLessThan(atLeisure * 0.8);

  propose(bench);
  const before = taken(bench);
  bench.host.running?.snapshots.takeNow(() => undefined);
  bench.clock.run();
  expect(taken(bench)).toBeGreaterThan(before);
});

test("a snapshot is not throttled if the log must stay small, because frozen state uses memory", () => {
  const bench = benchWithLargeState(8 * MEBIBYTE);
  propose(bench);
  propose(bench);
  expect(taken(bench)).toBe(2);
});

/** How many bytes the log grows by until there is another snapshot, with 1 MiB every few milliseconds. */
function growthUntilTaken(bench: NodeBench): number {
  const before = taken(bench);
  let max = 0;
  bench.until(
    () => taken(bench) > before,
    () => {
      max = Math.max(max, bench.host.running?.runner.bytesSinceSnapshot ?? 0);
      bench.clock.advance(8);
      bench.propose(1, [], undefined, MEBIBYTE);
      bench.clock.run();
    },
  );
  return max;
}

test("the log stays within its limit during a throttled snapshot, even after a slow chunk", () => {
  const bench = benchWithLargeState(16 * MEBIBYTE, { millis: (chunk) => (chunk === 5 ? 2000 : 2) });
  propose(bench);
  propose(bench);
  expect(growthUntilTaken(bench)).toBeLessThan(20 * MEBIBYTE);
});

test("the log's growth stays bounded even if the state is much larger than expected", () => {
  const bench = benchWithLargeState(16 * MEBIBYTE, { chunks: 40, snapshotLogEntries: 1000 });
  for (let count = 0; count < 6; count += 1) propose(bench, MEBIBYTE);
  expect(taken(bench)).toBe(0);
  expect(growthUntilTaken(bench)).toBeLessThan(20 * MEBIBYTE);
});
