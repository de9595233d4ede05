/** A process of this build shares a job with a process of an older release. */
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { type Child, present } from "@quorate/test-support";
import { openStore } from "quorate";
import { expect, test, vi } from "vitest";
import { endedAttempts, events, NEW, nextEvent, pidOf, processes, recordKill, SMALL, start, tell } from "./job-processes.js";

/** `npm run suite -- upgrade` sets this to the `quorate` command of an older build. */
const OLD_PROGRAM = process.env["OLD_PROGRAM"];
/** The first releases have no jobs, so they cannot run job-process.mjs. */
const OLD_HAS_JOBS =
  OLD_PROGRAM !== undefined && readFileSync(join(OLD_PROGRAM, "../../index.d.ts"), "utf8").includes("ScheduledJob");

/** Resolves with the result of one of the calls in job-process.mjs, or with its error as text. */
async function call(child: Child, name: string): Promise<unknown> {
  const id = randomUUID();
  child.send(`call ${id} ${name}`);
  return JSON.parse((await child.waitForLine((line) => line.startsWith(id), `the result of ${name}`)).slice(id.length));
}

function oldEntry(): string {
  return new URL("../index.js", pathToFileURL(OLD_PROGRAM ?? "")).href;
}

test.skipIf(!OLD_HAS_JOBS)(
  "a process of a release without retries overlaps no retry or manual run, and repeats no tick",
  async ({ skip }) => {
    await using store = await openStore({ ...SMALL, directory: processes.folder(), listenClient: "127.0.0.1:0" });
    const endpoints = store.clientAddress;
    // Each retry spans a tick, at which the older process tries to start a run.
    const [old, current] = await Promise.all([
      start(oldEntry(), { endpoints, options: { catchUp: true }, workMs: 50 }),
      start(NEW, { endpoints, options: { retries: 3, retryDelayMs: 20 }, failsFirst: true, workMs: 1300 }),
    ]);
    skip((await call(old, "hasRunJob")) === true, "the older release has retries");
    for (let round = 0; round < 2; round += 1) {
      await tell(current, "ahead 400");
      await nextEvent(({ event, pid }) => event === "succeeded" && pid === current.pid);
      await tell(current, "ahead -400");
      await nextEvent(({ event, pid }) => event === "succeeded" && pid === old.pid);
    }
    const tick = new Date("2020-01-01T00:00:00Z");
    await expect.poll(() => store.runJob("report", { tick }), { timeout: 60_000 }).toMatchObject({ tick, isManual: true });
    await nextEvent(({ event, pid }) => event === "succeeded" && pid === old.pid);
    await Promise.all([old, current].map((child) => tell(child, "stop")));

    const ends = endedAttempts();
    const oldTicks = ends.filter(({ pid }) => pid === old.pid).map((each) => each.tick);
    expect(ends.filter((each) => each.pid !== old.pid && oldTicks.includes(each.tick))).toEqual([]);
    expect(old.errors).not.toMatch(/cannot start|does not run/);
    const runs = await store.jobRuns("report");
    expect(runs.filter(({ runner }) => pidOf(runner) === current.pid)).toHaveLength(ends.length - oldTicks.length);
    expect(runs.some(({ runner }) => pidOf(runner) === old.pid)).toBe(true);
  },
);

/** Ends the victim during an attempt, and waits until the survivor has completed that run. */
async function handOver(victim: Child, survivor: Child, how: "close" | "kill"): Promise<void> {
  await tell(victim, "ahead 400");
  await nextEvent(({ event, pid }) => event === "failed" && pid === victim.pid);
  victim.send("hang");
  await victim.waitForLine((line) => line === "hanging", "that it is in an attempt");
  const { tick, attempt } = present(events().at(-1), "attempt");
  const retried = nextEvent((each) => each.event === "succeeded" && each.tick === tick && each.pid === survivor.pid);
  if (how === "close") await call(victim, "close");
  else recordKill(victim, { tick, attempt });
  victim.kill("SIGKILL");
  await Promise.all([victim.ended, retried]);
}

test.skipIf(!OLD_HAS_JOBS).for([
  ["an older release", "this build"],
  ["this build", "an older release"],
])("%s hands its runs to %s, and manages the job from outside", async ([first], { skip }) => {
  await using store = await openStore({ ...SMALL, directory: processes.folder(), listenClient: "127.0.0.1:0" });
  const [ownEntry, otherEntry] = first === "this build" ? [NEW, oldEntry()] : [oldEntry(), NEW];
  const options = { retries: 20, retryDelayMs: 20, maxRetryDelayMs: 200, ttlMs: 2000 };
  const settings = { endpoints: store.clientAddress, options, failsFirst: true, workMs: 50 };
  const [closed, other] = await Promise.all([start(ownEntry, settings), start(otherEntry, settings)]);
  const haveApi = await Promise.all([closed, other].map((child) => call(child, "hasRunJob")));
  skip(haveApi.includes(false), "the older release has neither retries nor runJob");

  const ran = await Promise.all([closed, other].map((child) => call(child, "once")));
  expect(ran.flat().filter((each) => each === true)).toHaveLength(100);
  expect((await store.list("ran/")).map(({ value }) => value)).toEqual(Array.from({ length: 100 }, () => "1"));
  await handOver(closed, other, "close");
  const killed = await start(ownEntry, settings);
  await call(killed, "abandonOnce");
  await handOver(killed, other, "kill");
  expect(await call(other, "onceAbandoned")).toBe(true);

  const own = await start(ownEntry, settings);
  expect(await call(own, "onceAbandoned")).toBe(false);
  await tell(own, "stop");
  const runner = expect.stringMatching(` ${other.pid}$`) as unknown;
  // A request is refused while a run is in progress.
  await expect.poll(() => call(own, "runJob"), { timeout: 60_000 }).toMatchObject({ isManual: true, state: "succeeded", runner });
  // The killed process is listed until its lease expires.
  await expect.poll(() => call(own, "jobs"), { timeout: 60_000 }).toMatchObject([{ name: "report", processes: [runner] }]);
  await expect.poll(() => call(own, "removeJob"), { timeout: 60_000 }).toMatch(/is still scheduled in/);
  await tell(other, "stop");
  const compare = async (name: string): Promise<void> => {
    const [one, two] = (await Promise.all([own, other].map((child) => call(child, name)))) as [object[], object[]];
    const [newer, older] = first === "this build" ? [one, two] : [two, one];
    // This build may report more fields.
    expect(newer).toMatchObject(older);
    expect(one).not.toEqual([]);
  };
  // The next tick and the skipped ticks depend on the time of the call, so two calls differ if a tick falls between them.
  for (const name of ["jobs", "jobRuns"]) await vi.waitFor(() => compare(name), { timeout: 60_000 });
  expect(await call(own, "removeJob")).toBe(true);
  expect([await call(other, "jobs"), await call(other, "jobRuns")]).toEqual([[], []]);

  expect(endedAttempts().filter(({ pid, attempt }) => pid === other.pid && attempt === 1)).not.toEqual([]);
  for (const child of [closed, killed, own, other]) expect(child.errors).not.toMatch(/cannot start|does not run/);
});

test.skipIf(!OLD_HAS_JOBS)(
  "a process of a release without pauses runs a backfill, and prevents a pause until it stops",
  async ({ skip }) => {
    await using store = await openStore({ ...SMALL, directory: processes.folder(), listenClient: "127.0.0.1:0" });
    const old = await start(oldEntry(), { endpoints: store.clientAddress, options: {}, workMs: 0 });
    skip((await call(old, "hasRunJob")) === false, "the older release has no runJob");
    skip((await call(old, "hasPauseJob")) === true, "the older release has pauseJob");
    await expect.poll(() => store.jobs(), { timeout: 60_000 }).toMatchObject([{ processes: [expect.any(String)] }]);

    const ticks = [0, 1, 2].map((second) => new Date(Date.UTC(2020, 0, 1, 0, 0, second)));
    const runs = await store.backfillJob("report", { from: present(ticks[0], "tick"), to: ticks.at(-1) });
    expect(runs.map(({ tick, state, runner }) => [tick, state, pidOf(runner)])).toEqual(
      ticks.map((tick) => [tick, "succeeded", old.pid]),
    );

    const message = expect.stringContaining(` ${old.pid} runs a release that ignores pauses`) as unknown;
    await expect(store.pauseJob("report")).rejects.toMatchObject({ code: "refused", message });
    await tell(old, "stop");
    expect(await store.pauseJob("report")).toBe(true);
    const backfilled = endedAttempts().map(({ tick }) => new Date(tick));
    expect(backfilled.filter((tick) => tick.getUTCFullYear() === 2020)).toEqual(ticks);
  },
);
