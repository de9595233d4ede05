/** A test cluster must release all its resources, however the test that started it ends. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Processes, until } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const processes = new Processes();
const folder = mkdtempSync(join(tmpdir(), "quorate-leftovers-"));
afterAll(async () => {
  await processes.endAll();
  rmSync(folder, { recursive: true, force: true });
});

const START =
  'import { startCluster } from "quorate/testing"; const cluster = await startCluster(); console.log(cluster.endpoints[0]);';
/** Closed handles are gone at the end of the turn. What is left are the program's own standard streams. */
const CLOSE = `await cluster.close();
for (let turn = 0; turn < 2; turn += 1) await new Promise(setImmediate);
console.log(process.getActiveResourcesInfo().filter((name) => !/^(TTY|Pipe)/.test(name)).join());`;

/** Runs a program that starts a cluster of one node. */
function run(name: string, program: string) {
  const temporary = join(folder, name);
  mkdirSync(temporary);
  const child = processes.start(name, process.execPath, ["--input-type=module", "-e", START + program], { TMPDIR: temporary });
  return { child, files: () => (existsSync(temporary) ? readdirSync(temporary) : []) };
}

function isListening(endpoint: string): Promise<boolean> {
  const [host = "", port] = endpoint.split(":");
  return new Promise((resolve) => {
    const socket = connect({ host, port: Number(port) });
    socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
    socket.once("connect", () => socket.destroy());
  });
}

test.concurrent.each([
  ["closes it", CLOSE, 0],
  ["forgets it", "", 0],
  ["throws", 'throw new Error("the test has failed");', 1],
  ["exits", "process.exit(3);", 3],
])("a test that %s terminates, and its cluster's files and ports are released", async (name, program, code) => {
  const { child, files } = run(name, program);
  const endpoint = await child.waitForLine((line) => line.startsWith("127."), "its endpoint");
  expect(await child.ended).toEqual({ code, signal: null });
  if (name === "closes it") expect(child.lines).toEqual([""]);
  else
    await until(
      () => files().length === 0,
      () => "its files to go",
    );
  expect(files()).toEqual([]);
  expect(await isListening(endpoint)).toBe(false);
});

test.concurrent.each(["SIGINT", "SIGTERM", "SIGKILL"] as const)(
  "a test that is killed by %s leaves nothing behind",
  async (signal) => {
    const { child, files } = run(signal, "setInterval(() => {}, 1000);");
    const endpoint = await child.waitForLine((line) => line.startsWith("127."), "its endpoint");
    expect(files()).toHaveLength(1);
    expect(await isListening(endpoint)).toBe(true);
    child.kill(signal);
    expect(await child.ended).toEqual({ code: null, signal });
    await until(
      () => files().length === 0,
      () => "its files to go",
    );
    expect(await isListening(endpoint)).toBe(false);
  },
);
