/** Every signal that the application obtains is aborted before other code continues after a pause. */
import { bound, detached } from "@quorate/raft/internal";
import { Processes } from "@quorate/test-support";
import { openStore, type Store, setPauseChecks } from "quorate";
import { afterAll, expect, test, vi } from "vitest";
import { now, SYSTEM_CLOCK } from "../../src/client/basics/clock.js";
import { deadlinesOn } from "../../src/client/basics/expiry.js";

const processes = new Processes();
afterAll(() => processes.endAll());

/** Simulates a suspension of the machine, and returns whether a listener has run by the next continuation. */
async function isHeardAfterPause(signal: AbortSignal): Promise<boolean> {
  let isHeard = false;
  signal.addEventListener("abort", () => {
    isHeard = true;
  });
  const clock = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 60_000);
  await Promise.resolve();
  const result = isHeard;
  expect(signal.aborted).toBe(true);
  clock.mockRestore();
  return result;
}

const HOLDERS: Readonly<Record<string, (store: Store) => Promise<boolean | undefined>>> = {
  lease: async (store) => isHeardAfterPause((await store.lease()).signal),
  lock: async (store) => isHeardAfterPause((await store.lock("job")).signal),
  leadership: (store) =>
    new Promise((resolve) => {
      void store.lead("job", async ({ signal }) => resolve(await isHeardAfterPause(signal)));
    }),
};

test.each(Object.entries(HOLDERS))("the listeners of a %s run first", async (_, hold) => {
  await using store = await openStore({ directory: processes.folder(), segmentBytes: 1024 * 1024 });
  expect(await hold(store)).toBe(true);
});

test.each<[string, (body: () => void) => void]>([
  ["detached", detached],
  ["bound", (body) => bound(body)()],
])("a deadline that has passed fires after the current callback, and not in the middle of a %s call", async (_, enter) => {
  const deadlines = deadlinesOn(SYSTEM_CLOCK);
  const held = new AbortController();
  deadlines.holderSignal(held.signal);
  const steps: string[] = [];
  // Like the deadline of a lease whose grant has taken longer than its TTL.
  deadlines.add(now(SYSTEM_CLOCK), -1, () => steps.push("fired"));
  steps.push("added");
  enter(() => steps.push("entered"));
  steps.push("left");
  await Promise.resolve();
  held.abort();
  expect(steps).toEqual(["added", "entered", "left", "fired"]);
});

test("without pause checks, only reading the signal checks the clock", async () => {
  await using store = await openStore({ directory: processes.folder(), segmentBytes: 1024 * 1024 });
  expect(() => setPauseChecks("off" as never)).toThrow("setPauseChecks was given 'off': pass true or false");
  setPauseChecks(false);
  const isHeard = await isHeardAfterPause((await store.lock("job")).signal).finally(() => setPauseChecks(true));
  expect(isHeard).toBe(false);
});
