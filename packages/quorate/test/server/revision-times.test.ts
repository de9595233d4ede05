/** The compaction schedule across restarts, and across jumps of the wall clock. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Processes } from "@quorate/test-support";
import { afterAll, afterEach, expect, test, vi } from "vitest";
import { scheduleOf } from "../../src/api/space/auto-compaction.js";
import { RevisionTimes } from "../../src/api/space/revision-times.js";

const processes = new Processes();
afterAll(() => processes.endAll());
afterEach(() => void vi.restoreAllMocks());

const MINUTE = 60_000;
const DAY = 1440;

function setClock(minute: number): void {
  vi.spyOn(Date, "now").mockReturnValue(Date.UTC(2030, 0, 1) + minute * MINUTE);
}

/** One brief run at this minute. Returns the revision that is due, and the number of samples. */
async function run(directory: string, minute: number, revision: number, { clusterId = "c", jumpTo = minute } = {}) {
  setClock(minute);
  const times = new RevisionTimes(directory, clusterId, () => 5);
  const schedule = scheduleOf({ mode: "periodic", periodMs: 60 * MINUTE }, times.load());
  const due = schedule.due(5, revision);
  times.save(schedule.samples);
  setClock(jumpTo);
  times.save(schedule.samples);
  await times.idle;
  return { due, samples: schedule.samples.length };
}

test("frequent runs retain an hour of history and little more, in a bounded file", async () => {
  const directory = processes.folder();
  for (let minute = 1; minute <= 130; minute += 1) {
    const { due, samples } = await run(directory, minute, minute);
    expect(due ?? 0).toBeLessThanOrEqual(Math.max(0, minute - 60));
    expect(due ?? 0).toBeGreaterThanOrEqual(minute - 66);
    expect(samples).toBeLessThanOrEqual(34);
  }
});

test("an expired revision stays due if its run ends before the compaction", async () => {
  const directory = processes.folder();
  await run(directory, 0, 7);
  for (const minute of [DAY, DAY + 1]) expect((await run(directory, minute, 9)).due).toBe(7);
});

test("a clock that was set back between two runs delays compaction by at most a period", async () => {
  const directory = processes.folder();
  await run(directory, 100 * DAY, 7);
  const dues: (number | null)[] = [];
  for (const minute of [0, 59, 60]) dues.push((await run(directory, minute, 7)).due);
  expect(dues).toEqual([null, null, 7]);
});

test("a jump during a run does not count as time that has passed", async () => {
  const directory = processes.folder();
  await run(directory, 0, 7, { jumpTo: DAY });
  expect((await run(directory, DAY + 59, 7)).due).toBeNull();
  expect((await run(directory, DAY + 60, 7)).due).toBe(7);
});

test("the file of another cluster is ignored", async () => {
  const directory = processes.folder();
  await run(directory, 0, 7, { clusterId: "before the recovery" });
  expect((await run(directory, DAY, 7)).due).toBeNull();
});

test.each(["", "null", '{"clusterId":"c","samples":[[null,7]]}'])("the damaged file %j is replaced", async (text) => {
  const directory = processes.folder();
  writeFileSync(join(directory, "revision-times"), text);
  expect([(await run(directory, 0, 7)).due, (await run(directory, DAY, 7)).due]).toEqual([null, 7]);
});
