import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import v8 from "node:v8";
import vm from "node:vm";
import { expect, onTestFinished, test } from "vitest";
import { createHeapGauge } from "../../src/platform/process/heap-gauge.js";
import { oldGenerationLimit } from "../../src/platform/process/heap-limit.js";

v8.setFlagsFromString("--expose-gc");
const collect = vm.runInNewContext("gc") as () => void;

test("a major collection is measured, unless the thread has been blocked since", async () => {
  const gauge = createHeapGauge();
  onTestFinished(() => gauge.close());
  const afterCollection = async (blockMs: number) => {
    collect();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blockMs);
    gauge.read();
    await nextTurn();
    return gauge.read();
  };
  gauge.read();
  expect(await afterCollection(100)).toMatchObject({ live: 0, collections: 0 });
  // A busy machine can delay any one notification.
  await expect.poll(async () => (await afterCollection(0))?.live, { timeout: 4000 }).toBeGreaterThan(2 ** 20);
});

test("a major collection is measured although the event loop sleeps before it reports it", async () => {
  const gauge = createHeapGauge();
  onTestFinished(() => gauge.close());
  let measured = 0;
  for (let round = 0; round < 10 && measured < 3; round += 1) {
    await sleep(20);
    const before = gauge.read()?.collections;
    collect();
    await sleep(150);
    await nextTurn();
    if (gauge.read()?.collections !== before) measured += 1;
  }
  expect(measured).toBe(3);
});

// The totals are those that V8 reports for young generations of various sizes.
test.each([
  [304, "--max-old-space-size=256", undefined, 256],
  [448, "--max-old-space-size=300 --max_old_space_size=256", undefined, 256],
  [352, '--max-old-space-size="256"', undefined, 256],
  [433, "--max-old-space-size-percentage=1", undefined, 241],
  [640, "--max-old-space-size=256 --max-semi-space-size=128", undefined, 256],
  [124, "", 20, 100],
  [4288, "", undefined, 4096],
  [4288, "--max-old-space-size=256", undefined, 4096],
])("a heap of %i MiB with the flags '%s'", (totalMib, flags, youngMib, expected) => {
  expect(oldGenerationLimit({ totalMib, flags, youngMib, memoryMib: 24_150 })).toBe(expected * 2 ** 20);
});
