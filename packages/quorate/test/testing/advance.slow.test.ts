/** What `advance` waits for. The results must not depend on how long a run takes in real time. */
import { execFile } from "node:child_process";
import { pbkdf2, randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { type AddressInfo, connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import type { JobRun, Store } from "quorate";
import { openMemoryStore } from "quorate/testing";
import { afterEach, expect, test, vi } from "vitest";
import { recordingLogger } from "../client/warnings.js";

const DAY = 24 * 3_600_000;
const SLOW_MS = 600;
const now = "2030-01-01T00:00:00Z";

afterEach(() => void vi.useRealTimers());

async function repeat(step: () => unknown): Promise<void> {
  for (const end = performance.now() + SLOW_MS; performance.now() < end;) await step();
}

async function expectToBeAwaited(work: (store: Store) => unknown): Promise<void> {
  await using store = await openMemoryStore({ now, runWaitMs: 60_000 });
  await store.schedule("report", "0 3 * * *", async () => {
    await work(store);
    await store.put("finished", store.now().toISOString());
  });
  await store.advance(DAY);
  expect(await store.get("finished")).toMatch(/^2030-01-01T03:0/);
}

test.each<[string, (store: Store) => unknown]>([
  ["files", () => repeat(() => readFile(new URL(import.meta.url)))],
  ["crypto", () => promisify(pbkdf2)("password", "salt", 1_000_000, 64, "sha512")],
  ["zlib", () => promisify(gzip)(randomBytes(16_000_000))],
  ["a child process", () => promisify(execFile)(process.execPath, ["-e", `setTimeout(() => {}, ${SLOW_MS})`])],
  ["a real timer", () => sleep(SLOW_MS)],
  ["many store calls", (store) => repeat(() => store.increment("calls"))],
])("advance waits for a run that is busy with %s", (_, work) => expectToBeAwaited(work));

test("advance waits for a query on a connection that was opened earlier", async () => {
  await using server = createServer((socket) => socket.once("data", () => setTimeout(() => socket.end("row"), SLOW_MS)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const connection = connect((server.address() as AddressInfo).port, "127.0.0.1");
  await once(connection, "connect");
  await expectToBeAwaited(() => {
    connection.write("query");
    return once(connection, "data");
  });
  if (!connection.closed) await once(connection, "close");
});

test("a run that blocks for longer than its interval and its timeout misses no tick", async () => {
  await using store = await openMemoryStore({ now: "2030-01-01T00:00:00.001Z" });
  const work = vi
    .fn<() => unknown>()
    .mockImplementationOnce(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2100));
  await store.schedule("report", "* * * * * *", work, { runTimeoutMs: 500 });
  const start = store.now().getTime();
  await store.advance(5000);
  const runs = await store.jobRuns("report");
  expect(runs.filter(({ tick, state }) => state === "succeeded" && tick.getTime() <= start + 5000).length).toBeGreaterThanOrEqual(
    5,
  );
});

test.each<[string, (run: JobRun, store: Store) => unknown]>([
  ["its signal", ({ signal }) => once(signal, "abort")],
  ["a lock", ({ signal }, store) => store.lock("held", { signal })],
  ["a fake timer", ({ check }) => new Promise((resolve) => setTimeout(resolve, 3_600_000)).then(check)],
])("advance does not wait for a run that hangs on %s", async (what, hang) => {
  if (what === "a fake timer") vi.useFakeTimers();
  // With this limit, a real wait would outlast the test.
  await using store = await openMemoryStore({ now, logger: recordingLogger(), runWaitMs: DAY });
  await store.connect().lock("held");
  await store.put("started", "yes");
  await store.schedule("report", "0 3 * * *", (run) => hang(run, store), { runTimeoutMs: 60_000 });
  await store.advance(3 * DAY);
  expect((await store.jobRuns("report")).map(({ state }) => state)).toEqual(["timedOut", "timedOut", "timedOut"]);
});

test("advance waits for the I/O before and after a hang, but not for a synchronous computation", async () => {
  const logger = recordingLogger();
  await using store = await openMemoryStore({ now, logger, runWaitMs: 60_000 });
  const work = async ({ signal }: JobRun): Promise<void> => {
    await readFile(new URL(import.meta.url));
    randomBytes(16);
    await once(signal, "abort");
    await repeat(() => readFile(new URL(import.meta.url)));
  };
  await store.schedule("report", "0 3 * * *", work, { runTimeoutMs: 60_000 });
  await store.advance(DAY);
  expect(await store.jobRuns("report")).toMatchObject([{ state: "timedOut", finishedAt: new Date("2030-01-01T03:01:00Z") }]);
  expect(logger.lines.filter(({ message }) => message.includes("advance()"))).toEqual([]);
});

test("an open-ended wait ends at runWaitMs, with one warning per job", async () => {
  const logger = recordingLogger();
  await using store = await openMemoryStore({ now, logger, runWaitMs: 50 });
  await store.schedule("report", "0 3 * * *", ({ signal }) => sleep(DAY, null, { signal }), { runTimeoutMs: 60_000 });
  await store.advance(2 * DAY);
  expect(await store.jobRuns("report")).toMatchObject([{ state: "timedOut" }, { state: "timedOut" }]);
  expect(logger.lines.map(({ message }) => message).filter((message) => message.includes("advance()"))).toEqual([
    expect.stringMatching(/job "report" after 50 ms .* raise the option runWaitMs/),
  ]);
  await expect(openMemoryStore({ runWaitMs: -1 })).rejects.toThrow("runWaitMs is -1: it must be a number");
});
