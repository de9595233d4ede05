/** A server's memory budgets, and its errors when the data does not fit. */
import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { checkFits } from "../../src/server/memory/check.js";
import { planMemory } from "../../src/server/memory/plan.js";
import { TestStore } from "../store/harness.js";

const MB = 1_000_000;

test("a snapshot that does not fit in memory is reported before the node opens, with both sizes and the remedy", () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-fits-"));
  try {
    checkFits(directory, 1);
    mkdirSync(join(directory, "snapshots"));
    for (const [index, megabytes] of [
      [1, 900],
      [2, 300],
    ] as const) {
      const path = join(directory, "snapshots", `${`${index}`.padStart(16, "0")}-0000000000000001.snapshot`);
      writeFileSync(path, "");
      truncateSync(path, megabytes * MB);
    }
    checkFits(directory, 300 * MB);
    expect(() => checkFits(directory, 200 * MB)).toThrow(
      /snapshot has 300 MB of data, which must fit in memory, but this node can hold only 200 MB: give it more memory/,
    );
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
});

test("a store that outgrows its memory stops with a clear error, even during a restore", () => {
  const store = new TestStore();
  for (let at = 0; at < 30; at += 1) store.put({ key: `k${at}`, value: "x".repeat(100_000) });
  const small = new TestStore({ maxMemoryBytes: 2 * MB });
  const words = /its data takes \d MB of memory, but the limit is 2 MB/;
  expect(() => {
    for (const chunk of store.machine.snapshot()) small.machine.restore(chunk, false);
  }).toThrow(words);
  const other = new TestStore({ maxMemoryBytes: 2 * MB });
  expect(() => {
    for (let at = 0; at < 30; at += 1) other.put({ key: "k", value: "x".repeat(100_000) });
  }).toThrow(words);
});

test("the memory budgets fit within the total, on small and large machines", () => {
  for (const available of [200 * MB, 400 * MB, 1000 * MB, 4000 * MB, 64_000 * MB]) {
    const plan = planMemory(available, 4000 * MB);
    // Data, a second copy of it in a snapshot, and the log.
    expect(2 * plan.quotaBytes + plan.maxLogBytes).toBeLessThan(available);
    expect(plan.quotaBytes).toBeLessThan(plan.maxDataBytes);
    // For a follower four times as much log may stay: writes must go on meanwhile.
    expect(4 * plan.snapshotLogBytes + plan.maxTrailingBytes).toBeLessThan(plan.maxLogBytes);
  }
  expect(planMemory(64_000 * MB, 8000 * MB)).toMatchObject({
    quotaBytes: 2 ** 31,
    snapshotLogBytes: 2 ** 26,
    segmentBytes: 2 ** 26,
  });
});
