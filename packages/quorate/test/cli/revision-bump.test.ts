/** The revision at which a restored or recovered store continues. */
import { afterEach, expect, test, vi } from "vitest";
import { RevisionBump } from "../../src/cli/offline/revision-bump.js";
import { KvMachine } from "../../src/store/index.js";

const NOW_MS = Date.UTC(2030, 0, 1);

afterEach(() => void vi.restoreAllMocks());

function raised(revision: number, nowMs: number, amount?: number): number {
  vi.spyOn(Date, "now").mockReturnValue(nowMs);
  const machine = new KvMachine();
  if (revision > 1) machine.bumpRevision(revision - 1);
  new RevisionBump(amount).change(machine);
  expect(machine.compactedRevision).toBe(machine.currentRevision);
  return machine.currentRevision;
}

test("each restore of a backup starts at the time in microseconds", () => {
  expect([raised(23, NOW_MS), raised(23, NOW_MS + 1)]).toEqual([NOW_MS * 1000, NOW_MS * 1000 + 1000]);
});

test("a later restore is ahead of an earlier one, also soon after the backup's own cluster was restored", () => {
  const from = NOW_MS * 1000 + 23;
  for (let ms = NOW_MS + 1; ms < NOW_MS + 3_600_000; ms += 60_000)
    expect(raised(from, ms + 1000) - raised(from, ms)).toBeGreaterThanOrEqual(500_000);
});

test("the revision rises by a billion even if the clock is behind", () => {
  expect(raised(23, 0)).toBe(1e9 + 23);
  expect(raised(NOW_MS * 1000, NOW_MS)).toBe(NOW_MS * 1000 + 1e9);
});

test("an explicit amount ignores the clock", () => {
  expect(raised(23, NOW_MS, 5)).toBe(28);
});

test("a revision beyond 2^52 is refused", () => {
  expect(raised(2 ** 52 - 1e9, NOW_MS)).toBe(2 ** 52);
  expect(() => raised(2 ** 52 - 1e9 + 1, NOW_MS)).toThrow(/must not exceed/);
  expect(() => raised(23, Date.UTC(2200, 0, 1))).toThrow(/check this machine's clock/);
});

test("data that shows no trace of the store is raised only on request", () => {
  expect(() => raised(1, NOW_MS)).toThrow(/may belong to a custom state machine: pass --bump-revision 0/);
  expect(raised(1, NOW_MS, 5)).toBe(6);
});
