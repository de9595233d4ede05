/** Starts job-process.mjs, and reads the attempts that it records. Each test gets its own processes and its own record. */
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type Child, Processes, QUORATE_BUNDLE, until } from "@quorate/test-support";
import { afterEach, beforeEach, expect, vi } from "vitest";

const PROGRAM = fileURLToPath(new URL("job-process.mjs", import.meta.url));
export const NEW = QUORATE_BUNDLE;
export const SMALL = { segmentBytes: 1024 * 1024 };

export interface Event {
  readonly event: "started" | "succeeded" | "failed" | "killed";
  readonly pid: number;
  readonly tick: string;
  readonly attempt: number;
}

// Each wait has its own deadline, and a busy machine is slow to start the processes.
vi.setConfig({ testTimeout: 300_000 });

export let processes: Processes;
let file: string;
beforeEach(() => {
  processes = new Processes();
  file = join(processes.folder(), "events");
  writeFileSync(file, "");
});
afterEach(() => processes.endAll());

export async function start(entry: string, settings: object): Promise<Child> {
  const child = processes.node("job", PROGRAM, [entry, file, JSON.stringify(settings)]);
  await child.waitForLine((line) => line === "ready", "that it is ready");
  return child;
}

export async function tell(child: Child, line: string): Promise<void> {
  child.send(line);
  await child.waitForLine((reply) => reply === `done ${line.split(" ")[0]}`, `that it has done ${line}`);
}

export function events(): Event[] {
  return (readFileSync(file, "utf8").match(/.*\n/g) ?? []).map((line) => JSON.parse(line) as Event);
}

/** Waits for such an event, ignoring those that have already happened. */
export async function nextEvent(matches: (event: Event) => boolean): Promise<void> {
  const { length } = events();
  await until(
    () => events().slice(length).some(matches),
    () => `an event that matches ${String(matches)}`,
  );
}

/** Checks that no attempts overlap or repeat, and returns the event that ended each. */
export function endedAttempts(): Event[] {
  const all = events();
  const ends = all.filter(({ event }) => event !== "started");
  expect(all).toEqual(ends.flatMap((end) => [{ ...end, event: "started" }, end]));
  expect(new Set(ends.map(({ tick, attempt }) => `${tick} ${attempt}`)).size).toBe(ends.length);
  return ends;
}

export function pidOf(runner: string): number {
  return Number(runner.split(" ").at(-1));
}

/** Records the end of an attempt whose process the test is about to kill. */
export function recordKill({ pid }: Child, { tick, attempt }: Pick<Event, "tick" | "attempt">): void {
  appendFileSync(file, `${JSON.stringify({ event: "killed", pid, tick, attempt })}\n`);
}
