/** Workers of node:cluster that share a directory. */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Processes, until } from "@quorate/test-support";
import { openStore } from "quorate";
import { afterAll, expect, test } from "vitest";
import { Journal, WORKER_APP } from "./journal.js";

const processes = new Processes();
afterAll(() => processes.endAll());

test.concurrent.each([
  { thread: "0", name: "data" },
  { thread: "1", name: "a directory whose path is too long for a socket address ".repeat(3) },
])("survivors keep their locks and watches when the owner is killed or exits (thread: $thread)", async ({ thread, name }) => {
  const folder = processes.folder();
  const journal = new Journal(join(folder, "journal"));
  const environment = { DIRECTORY: join(folder, name), JOURNAL: journal.path, THREAD: thread, WORKERS: "4" };
  const primary = processes.node("primary", processes.withBundles(WORKER_APP), [], environment);
  let workers = await journal.untilStarted(4);
  await journal.untilProgress(workers);
  for (const signal of ["SIGKILL", "SIGINT"] as const) {
    const stopped = await journal.stopOwner(signal);
    workers = workers.filter((pid) => pid !== stopped);
    await journal.untilProgress(workers);
  }
  for (const pid of workers) process.kill(pid, "SIGINT");
  expect(await primary.ended).toEqual({ code: 0, signal: null });
  journal.check();
  expect(journal.lines("owns").length).toBeGreaterThanOrEqual(3);
  expect(primary.errors).toBe("");
});

const OWNER = `
import { openStore } from "quorate";
await openStore({ directory: process.argv[1], shared: true });
console.log("open");
`;

test.concurrent("a paused owner is not replaced, and the others lose their locks until it resumes", async () => {
  const directory = processes.folder();
  const owner = processes.start("owner", process.execPath, ["--input-type=module", "-e", OWNER, directory]);
  await owner.waitForLine((line) => line === "open", "that it is open");
  const logged: string[] = [];
  const log = (_: object, message: string): void => void logged.push(message);
  await using store = await openStore({ directory, shared: true, logger: { debug: log, info: log, warn: log, error: log } });
  const lock = await store.lock("job", { ttlMs: 2000 });

  owner.kill("SIGSTOP");
  await until(
    () => lock.signal.aborted && !store.readiness().ready,
    () => "the store to notice the pause",
  );
  expect(store.readiness().reason).toContain("not responding");
  await expect(store.get("a", { timeoutMs: 200 })).rejects.toMatchObject({ code: "unavailable" });

  owner.kill("SIGCONT");
  await store.put("a", "1", { timeoutMs: 60_000 });
  await until(
    () => store.readiness().ready,
    () => "the store to be ready again",
  );
  expect(logged.filter((message) => message.includes("taken over"))).toEqual([]);
});

const DISCONNECTING_APP = fileURLToPath(new URL("disconnecting-app.mjs", import.meta.url));

test.concurrent("a worker that has disconnected from its primary still holds the directory", async () => {
  const directory = processes.folder();
  const primary = processes.node("primary", DISCONNECTING_APP, [directory]);
  await primary.waitForLine((line) => line === "disconnected", "that the worker has disconnected");
  await expect(openStore({ directory })).rejects.toMatchObject({ code: "dataDirectory" });
  primary.kill("SIGKILL");
  await primary.ended;
});
