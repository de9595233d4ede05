/** The side effects of an embedded store on its host process. */
import { tracingChannel } from "node:diagnostics_channel";
import { once } from "node:events";
import type { Worker } from "node:worker_threads";
import { Processes, until } from "@quorate/test-support";
import { type CallTrace, openStore } from "quorate";
import { afterAll, expect, test } from "vitest";

const processes = new Processes();
afterAll(() => processes.endAll());

async function run(program: string): Promise<unknown> {
  const child = processes.start("program", process.execPath, ["--input-type=module", "-e", program, processes.folder()]);
  expect(await child.ended, child.errors).toEqual({ code: 0, signal: null });
  return JSON.parse(child.lines.join("\n"));
}

// The tag is a hash of V8's version and flags. Small and large memory budgets tune the garbage collector differently.
const FLAGS = `
import { cachedDataVersionTag } from "node:v8";
import { openStore } from "quorate";
const tags = [cachedDataVersionTag()];
for (const options of [{ memoryBytes: 2 ** 28 }, {}, { thread: true, memoryBytes: 2 ** 28 }]) {
  const store = await openStore({ directory: process.argv[1], ...options });
  tags.push(cachedDataVersionTag());
  await store.close();
}
console.log(new Set(tags).size);
`;

test("openStore changes no V8 flags, and a closed store lets the process exit", async () => {
  expect(await run(FLAGS)).toBe(1);
});

// Promises have async IDs only while an async hook is enabled.
const HOOKS = `
import { executionAsyncId } from "node:async_hooks";
import { setImmediate } from "node:timers/promises";
import { openStore, setPauseChecks } from "quorate";
const seen = {};
async function note(when) {
  await setImmediate();
  await null;
  const first = executionAsyncId();
  await null;
  seen[when] = executionAsyncId() !== first;
}
const store = await openStore({ directory: process.argv[1] });
const lease = await store.lease();
await note("with a lease");
const lock = await store.lock("job");
const standby = store.lead("job", async (leadership) => {
  await note("leading");
  leadership.signal;
  await note("leading with the signal");
});
while ((await store.list("job/", { includeLockKeys: true })).length < 2);
await note("with a lock, and waiting to lead");
lock.signal;
await note("with the lock's signal");
setPauseChecks(false);
await note("with the checks turned off");
setPauseChecks(true);
await lock.release();
await standby;
await note("after releasing");
lease.signal;
await note("with the lease's signal");
await store.close();
await note("after closing");
console.log(JSON.stringify(seen));
`;

test("await has overhead only while the application holds a signal", async () => {
  expect(await run(HOOKS)).toEqual({
    "with a lease": false,
    "with a lock, and waiting to lead": false,
    "with the lock's signal": true,
    "with the checks turned off": false,
    leading: false,
    "leading with the signal": true,
    "after releasing": false,
    "with the lease's signal": true,
    "after closing": false,
  });
});

test("if the member's thread dies, its store fails, and a prepared thread of another store takes over", async () => {
  const threads: Worker[] = [];
  const note = (thread: Worker): void => void threads.push(thread);
  process.on("worker", note);
  const options = { directory: processes.folder(), shared: true, thread: true };
  await using owner = await openStore(options);
  await using successor = await openStore(options);
  await successor.put("a", "1");
  await until(
    () => threads.length === 2,
    () => "the successor to prepare a thread",
  );
  await threads[0]?.terminate();
  expect(await owner.failed).toBe("the member's thread exited with code 1");
  expect(await successor.get("a", { timeoutMs: 60_000 })).toBe("1");
  process.off("worker", note);
  expect(threads).toHaveLength(2);
});

test("a closing owner keeps serving until its successor has loaded a thread", async () => {
  const options = { directory: processes.folder(), shared: true, thread: true };
  const owner = await openStore(options);
  const spawned = once(process, "worker") as Promise<[Worker]>;
  await using successor = await openStore({ ...options, waitUntilReady: false });
  const [thread] = await spawned;
  let hasLoaded = false;
  thread.once("message", () => {
    hasLoaded = true;
  });
  const start = performance.now();
  await owner.close();
  expect(hasLoaded || performance.now() - start >= 5000).toBe(true);
  await successor.ready;
});

test("calls are published on diagnostics_channel", async () => {
  await using store = await openStore({ directory: processes.folder() });
  const seen: unknown[] = [];
  const note = (phase: string) => (trace: CallTrace & { readonly error?: unknown }) =>
    void seen.push([phase, trace.service, trace.method, (trace.error as { code: string } | undefined)?.code]);
  const ignore = (): void => undefined;
  const subscribers = { start: note("start"), end: ignore, asyncStart: ignore, asyncEnd: note("asyncEnd"), error: ignore };
  const channel = tracingChannel<CallTrace>("quorate:call");
  channel.subscribe(subscribers);
  await store.get("a");
  await store.put("a", "x".repeat(2_000_000)).catch(ignore);
  channel.unsubscribe(subscribers);
  expect(seen).toEqual([
    ["start", "etcdserverpb.KV", "Range", undefined],
    ["asyncEnd", "etcdserverpb.KV", "Range", undefined],
    ["start", "etcdserverpb.KV", "Put", undefined],
    ["asyncEnd", "etcdserverpb.KV", "Put", "tooLarge"],
  ]);
});
