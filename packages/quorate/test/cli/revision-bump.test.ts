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

test("quick restores never get ahead of the clock, so a repeated one is ahead of them all", () => {
  const second = raised(raised(23, NOW_MS) + 20, NOW_MS + 1);
  expect(raised(second + 20, NOW_MS + 3)).toBeGreaterThan(raised(second + 20, NOW_MS + 2) + 20);
  expect(second).toBe((NOW_MS + 1) * 1000);
});

test("data that is ahead of the clock needs an explicit amount", () => {
  expect(raised(NOW_MS * 1000 - 1, NOW_MS)).toBe(NOW_MS * 1000);
  expect(() => raised(23, 0)).toThrow(/revision 23, which is ahead of this machine's clock.*--bump-revision/);
  expect(() => raised(NOW_MS * 1000, NOW_MS)).toThrow(/ahead of this machine's clock/);
  expect(raised(NOW_MS * 1000, NOW_MS, 1e9)).toBe(NOW_MS * 1000 + 1e9);
});

test("an explicit amount ignores the clock", () => {
  expect(raised(23, NOW_MS, 5)).toBe(28);
});

test("a revision beyond 2^52 is refused", () => {
  expect(raised(2 ** 52 - 1e9, NOW_MS, 1e9)).toBe(2 ** 52);
  expect(() => raised(2 ** 52 - 1e9 + 1, NOW_MS, 1e9)).toThrow(/must not exceed/);
  expect(() => raised(23, Date.UTC(2200, 0, 1))).toThrow(/check this machine's clock/);
});

test("data that shows no trace of the store is raised only on request", () => {
  expect(() => raised(1, NOW_MS)).toThrow(/may belong to a custom state machine: pass --bump-revision 0/);
  expect(raised(1, NOW_MS, 5)).toBe(6);
});
