/** The embedded store when its application exhausts file descriptors, the thread pool or the address space. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { Processes } from "@quorate/test-support";
import { afterAll, describe, expect, test } from "vitest";

const processes = new Processes();
afterAll(() => processes.endAll());

const PRELUDE = `
import fs from "node:fs";
import { setTimeout } from "node:timers/promises";
import { openStore } from "quorate";
const [directory, pipe] = process.argv.slice(1);
const warnings = [];
const ignore = () => {};
const logger = { debug: ignore, info: ignore, warn: (_, message) => warnings.push(message), error: ignore };
const open = (options) => openStore({ directory, logger, segmentBytes: 65_536, snapshotLogEntries: 20, ...options });
const until = async (isSo) => { while (!isSo()) await setTimeout(10); };
const LONG_TIMEOUT = { timeoutMs: 60_000 };
/** Each few writes need a new segment. */
async function write(store, count) {
  for (let n = 1; n <= count; n += 1) await store.put("page", String(n).padEnd(20_000), LONG_TIMEOUT);
}
async function stored() {
  const store = await open();
  const page = Number(await store.get("page"));
  await store.close();
  return page;
}
`;

/** Runs a program after the shell commands in `setup`, and returns what it printed. It must exit by itself. */
async function run(setup: string, program: string): Promise<unknown> {
  const pipe = join(processes.folder(), "pipe");
  execFileSync("mkfifo", [pipe]);
  const node = [process.execPath, "--input-type=module", "-e", PRELUDE + program, processes.folder(), pipe];
  const child = processes.start("program", "sh", ["-c", `${setup} && exec "$@"`, "sh", ...node]);
  expect(await child.ended, child.errors).toEqual({ code: 0, signal: null });
  expect(child.errors).toBe("");
  return JSON.parse(child.lines.join("\n"));
}

describe.runIf(process.platform === "linux")("without file descriptors", () => {
  const STARVE = `
    const store = await open();
    const taken = [];
    const takeAll = () => { try { for (;;) taken.push(fs.openSync("/dev/null")); } catch {} };
    takeAll();
    const writing = write(store, 60).then(() => "written", ({ code }) => code);
    await until(() => (takeAll(), !store.readiness().ready));
    const { reason } = store.readiness();
  `;
  const reason = expect.stringMatching(/^the log is stalled.*run out of file descriptors/);

  test("the member is unready and says why, and then completes the waiting writes", async () => {
    const program = `${STARVE}
      await until(() => warnings.some((warning) => warning.includes(reason)));
      taken.forEach((descriptor) => fs.closeSync(descriptor));
      const outcome = await writing;
      await until(() => store.readiness().ready);
      await store.close();
      console.log(JSON.stringify({ reason, outcome, page: await stored() }));`;
    expect(await run("ulimit -n 256", program)).toEqual({ reason, outcome: "written", page: 60 });
  });

  test("the store can be closed, and opened again later", async () => {
    const program = `${STARVE}
      const taking = setInterval(takeAll, 1);
      await store.close();
      clearInterval(taking);
      taken.forEach((descriptor) => fs.closeSync(descriptor));
      console.log(JSON.stringify({ reason, isIntact: (await stored()) > 0 }));`;
    expect(await run("ulimit -n 256", program)).toEqual({ reason, isIntact: true });
  });
});

describe.runIf(process.platform === "linux")("with a full thread pool", () => {
  // Opening a pipe occupies a thread until the pipe has a writer.
  const FILL = `
    await store.put("first", "1");
    let finished = 0;
    for (let count = 0; count < 4; count += 1) fs.open(pipe, "r", () => (finished += 1));
  `;

  test.each([{}, { thread: true }])("writes, new segments and snapshots continue, with %j", async (options) => {
    const program = `
      const store = await open(${JSON.stringify(options)});
      ${FILL}
      await write(store, 60);
      await until(() => fs.readdirSync(directory + "/snapshots").some((name) => name.endsWith(".snapshot")));
      const wasFull = finished === 0;
      fs.openSync(pipe, "r+");
      await store.close();
      console.log(JSON.stringify({ wasFull, page: await stored() }));`;
    expect(await run("export UV_THREADPOOL_SIZE=4", program)).toEqual({ wasFull: true, page: 60 });
  });

  test("if no other thread can start, the member is unready and says why", async () => {
    const program = `
      const store = await open();
      const { default: threads } = await import("node:worker_threads");
      threads.Worker = function () { throw new Error("no threads"); };
      (await import("node:module")).syncBuiltinESMExports();
      ${FILL}
      const writing = write(store, 1);
      await until(() => !store.readiness().ready);
      const { reason } = store.readiness();
      fs.openSync(pipe, "r+");
      await writing;
      await until(() => store.readiness().ready);
      await store.close();
      console.log(JSON.stringify(reason));`;
    expect(await run("export UV_THREADPOOL_SIZE=4", program)).toMatch(/^the log is stalled.*thread pool is full/);
  });
});

test.runIf(process.platform === "linux")("under an address space limit, a store reserves less than 8 GiB", async () => {
  const program = `
    const store = await open();
    await write(store, 1);
    const kibibytes = Number(/VmSize:\\s*(\\d+)/.exec(fs.readFileSync("/proc/self/status", "utf8"))[1]);
    await store.close();
    console.log(JSON.stringify({ gibibytes: kibibytes / 2 ** 20, page: await stored() }));`;
  const result = await run(`ulimit -v ${64 * 2 ** 20}`, program);
  expect(result).toEqual({ gibibytes: expect.toSatisfy((gibibytes: number) => gibibytes < 8), page: 1 });
});
