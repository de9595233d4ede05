/** Only small syncs on a fast disk may block the main thread. */
import { expect, test } from "vitest";
import { QuickSyncs } from "../../src/platform/quick-syncs.js";

test("a disk of unknown speed is never synced on the main thread", () => {
  const syncs = new QuickSyncs();
  expect(syncs.allows(100, 5000)).toBe(false);
  syncs.took(0.2, 5000);
  expect(syncs.allows(100, 5000)).toBe(true);
});

test("large batches go through the thread pool", () => {
  const syncs = new QuickSyncs();
  syncs.took(0.2, 1000);
  expect(syncs.allows(16 * 1024, 1001)).toBe(true);
  expect(syncs.allows(16 * 1024 + 1, 1001)).toBe(false);
});

test("a slow sync on any thread disables blocking syncs for ten seconds", () => {
  const syncs = new QuickSyncs();
  syncs.took(0.2, 1000);
  syncs.took(2, 2000);
  // Quick syncs in the thread pool do not shorten that.
  syncs.took(0.2, 2001);
  expect(syncs.allows(100, 11_999)).toBe(false);
  expect(syncs.allows(100, 12_000)).toBe(true);
});
