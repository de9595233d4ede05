/** After a process pause, a lock holder learns that it may have lost its lock before any of its other code runs. */
import { writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { Processes } from "@quorate/test-support";
import { connect } from "quorate";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { now, SYSTEM_CLOCK } from "../../src/client/basics/clock.js";
import { deadlinesOn } from "../../src/client/basics/expiry.js";
import { openSingle, type Single } from "../server/single.js";

const processes = new Processes();
let server: Single;
beforeAll(async () => {
  server = await openSingle();
});
afterAll(async () => {
  await processes.endAll();
  await server.close();
});

/**
 * A lock holder with pending input, timers, file I/O and awaits. Whichever runs first after the pause reports whether the signal
 * had fired.
 */
const HOLDER = `
import { createHook } from "node:async_hooks";
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { connect } from "quorate";
// Called before the store's own hook, which looks at the clock.
let calledAt = 0;
createHook({ before: () => { calledAt = performance.now(); } }).enable();
const store = connect({ endpoints: process.argv[1] });
const lock = await store.lock("job " + process.argv[2], { ttlMs: 2000 });
let heard = false;
let lateTimers = 0;
const timers = [];
lock.signal.addEventListener("abort", () => { heard = true; for (const timer of timers) clearTimeout(timer); });
const work = (what) => {
  const isAfter = existsSync(process.argv[3]);
  // What the pause itself has interrupted can't have heard: it was called before.
  if (!isAfter || performance.now() - calledAt >= 500) return;
  // Neither can the one timer that Node.js was about to call when the pause began.
  if (what === "timer" && !heard && lateTimers++ === 0) return;
  console.log("after the pause: " + what + ", " + (heard ? "heard" : "not heard"));
};
process.stdin.on("data", () => work("input"));
if (process.argv[2] === "busy") {
  // Whichever is about to run after the pause is cleared by the listener.
  for (let ms = 1; ms < 20; ms += 1) timers.push(setInterval(() => work("timer"), ms));
  (async () => { for (;;) { await readFile("package.json"); work("file"); } })();
}
console.log("locked " + lock.token);
`;

test.concurrent.each(["idle", "busy"])("a holder that is paused by SIGSTOP while %s loses its lock", async (kind) => {
  const endpoints = server.server.clientAddress;
  // There from the pause on.
  const paused = join(processes.folder(), "paused");
  const holder = processes.start("holder", process.execPath, ["--input-type=module", "-e", HOLDER, endpoints, kind, paused]);
  const line = await holder.waitForLine((each) => each.startsWith("locked"), "that it has the lock");
  holder.kill("SIGSTOP");
  const store = connect({ endpoints });
  const next = await store.lock(`job ${kind}`);
  expect(next.token).toBeGreaterThan(Number(line.split(" ")[1]));
  writeFileSync(paused, "");
  holder.send("work");
  holder.kill("SIGCONT");
  const after = await holder.waitForLine((each) => each.startsWith("after"), "what ran first");
  expect(after).toMatch(/, heard$/);
  holder.kill("SIGKILL");
  await store.close();
});

test.each<[string, () => Promise<unknown>]>([
  ["I/O", () => readFile(import.meta.filename)],
  ["an immediate", () => new Promise((resolve) => setImmediate(resolve))],
])("a pause just after the first signal was taken, following %s, is noticed before the next timer", async (_, wait) => {
  const lost = new AbortController();
  await wait();
  const isHeard = new Promise((resolve) => setTimeout(() => resolve(lost.signal.aborted), 0));
  deadlinesOn(SYSTEM_CLOCK).add(now(SYSTEM_CLOCK), 2, () => lost.abort());
  deadlinesOn(SYSTEM_CLOCK).holderSignal(lost.signal);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  expect(await isHeard).toBe(true);
});

test("time in which the machine slept counts, although the monotonic clock was stopped", async () => {
  let fired = false;
  const lost = new AbortController();
  deadlinesOn(SYSTEM_CLOCK)
    .holderSignal(lost.signal)
    .addEventListener("abort", () => {
      fired = true;
    });
  const expiry = deadlinesOn(SYSTEM_CLOCK).add(now(SYSTEM_CLOCK), 60_000, () => lost.abort());
  const clock = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 61_000);
  expect(fired).toBe(false);
  await Promise.resolve();
  expect(fired).toBe(true);
  clock.mockRestore();
  expiry.stop();
});
