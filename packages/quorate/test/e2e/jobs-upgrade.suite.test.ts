/** A process of this build shares a job with a process of an older release. */
import { randomUUID } from "node:crypto";
import { pathToFileURL } from "node:url";
import { type Child, present } from "@quorate/test-support";
import { openStore } from "quorate";
import { expect, test, vi } from "vitest";
import { endedAttempts, events, NEW, nextEvent, processes, recordKill, SMALL, start, tell } from "./job-processes.js";

/** `npm run suite -- upgrade` sets this to the `quorate` command of an older build. */
const OLD_PROGRAM = process.env["OLD_PROGRAM"];

/** Resolves with the result of one of the calls in job-process.mjs, or with its error as text. */
async function call(child: Child, name: string): Promise<unknown> {
  const id = randomUUID();
  child.send(`call ${id} ${name}`);
  return JSON.parse((await child.waitForLine((line) => line.startsWith(id), `the result of ${name}`)).slice(id.length));
}

function oldEntry(): string {
  return new URL("../index.js", pathToFileURL(OLD_PROGRAM ?? "")).href;
}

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

test.skipIf(OLD_PROGRAM === undefined).for([
  ["an older release", "this build"],
  ["this build", "an older release"],
])("%s hands its runs to %s, and manages the job from outside", async ([first]) => {
  await using store = await openStore({ ...SMALL, directory: processes.folder(), listenClient: "127.0.0.1:0" });
  const [ownEntry, otherEntry] = first === "this build" ? [NEW, oldEntry()] : [oldEntry(), NEW];
  const options = { retries: 20, retryDelayMs: 20, maxRetryDelayMs: 200, ttlMs: 2000 };
  const settings = { endpoints: store.clientAddress, options, failsFirst: true, workMs: 50 };
  const [closed, other] = await Promise.all([start(ownEntry, settings), start(otherEntry, settings)]);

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
