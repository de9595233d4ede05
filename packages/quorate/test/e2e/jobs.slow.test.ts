/** Real processes run a job with retries while they are killed. */
import { freePorts, present } from "@quorate/test-support";
import type { JobAttempt } from "quorate";
import { expect, test } from "vitest";
import {
  type Event,
  endedAttempts,
  events,
  NEW,
  nextEvent,
  pidOf,
  processes,
  recordKill,
  SMALL,
  start,
  tell,
} from "./job-processes.js";

type Run = Omit<JobAttempt, "tick"> & { readonly tick: string };

test("three processes are killed in turn: every tick succeeds, no attempts overlap, and the history matches", async () => {
  const ports = await freePorts(3);
  const cluster = ports.map((port, index) => ({ name: `m${index}`, address: `127.0.0.1:${port}` }));
  const options = { retries: 20, retryDelayMs: 20, maxRetryDelayMs: 200, ttlMs: 2000 };
  const settings = cluster.map(({ name }) => ({
    open: { ...SMALL, name, cluster, directory: processes.folder() },
    options,
    failsFirst: true,
    workMs: 100,
  }));
  const children = await Promise.all(settings.map((each) => start(NEW, each)));
  for (const [index, victim] of children.entries()) {
    await tell(victim, "ahead 400");
    victim.send("hang");
    await victim.waitForLine((line) => line === "hanging", "that it is in an attempt");
    const { tick, attempt } = present(events().at(-1), "attempt");
    recordKill(victim, { tick, attempt });
    victim.kill("SIGKILL");
    await Promise.all([victim.ended, nextEvent((each) => each.event === "succeeded" && each.tick === tick)]);
    children[index] = await start(NEW, present(settings[index], "settings"));
  }
  // The run of this tick may be cut short by the end of the test.
  await nextEvent(({ event, attempt }) => event === "started" && attempt === 1);
  const lastTick = present(events().at(-1), "attempt").tick;
  await Promise.all(children.map((child) => tell(child, "stop")));

  const ends = endedAttempts().filter(({ tick }) => tick < lastTick);
  expect(ends.filter(({ event }) => event === "killed")).toHaveLength(3);
  const finalEvents = new Map(ends.map(({ tick, event }) => [tick, event]));
  expect(new Set(finalEvents.values())).toEqual(new Set(["succeeded"]));

  const reader = present(children[0], "process");
  reader.send("runs");
  const line = await reader.waitForLine((each) => each.startsWith("["), "the history");
  const runs = (JSON.parse(line) as Run[]).reverse();
  const isKept = ({ tick }: { tick: string }): boolean => tick > lastIncompleteTick(runs) && tick < lastTick;
  const recorded = runs.filter(isKept).map(({ tick, attempt, runner, state }) => ({ tick, attempt, pid: pidOf(runner), state }));
  // On a busy machine, a lease may also expire just before the function starts, or just before its end is recorded.
  const hasStarted = (run: (typeof recorded)[number]): boolean =>
    ends.some(({ tick, attempt }) => tick === run.tick && attempt === run.attempt);
  const hasLostLease = (end: Event): boolean =>
    recorded.some(({ tick, attempt, state }) => tick === end.tick && attempt === end.attempt && state === "interrupted");
  expect(recorded.filter((run) => hasStarted(run) || run.state !== "interrupted")).toEqual(
    ends.filter(isKept).map(({ event, ...run }) => ({
      ...run,
      state: event === "killed" || hasLostLease({ event, ...run }) ? "interrupted" : event,
    })),
  );
  expect(new Set(new Map(recorded.map(({ tick, state }) => [tick, state])).values())).toEqual(new Set(["succeeded"]));
});

/** A slow run fills the history's 50 successes or its 50 other attempts, and the oldest are overwritten. Returns "" if none were. */
function lastIncompleteTick(oldestFirst: readonly Run[]): string {
  const kinds = [true, false].map((isSuccess) => oldestFirst.filter(({ state }) => (state === "succeeded") === isSuccess));
  const oldest = kinds.filter(({ length }) => length >= 50).map(([first]) => present(first, "attempt").tick);
  return oldest.sort().at(-1) ?? "";
}
