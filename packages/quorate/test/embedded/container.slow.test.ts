/** Commands as they are run in a container: the directory comes from QUORATE_DATA, and a backup leaves through standard output. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buffer, text } from "node:stream/consumers";
import { CLI, freePorts, Processes } from "@quorate/test-support";
import { openStore } from "quorate";
import { afterAll, expect, test } from "vitest";
import { quorate } from "./commands.js";

const processes = new Processes();
afterAll(() => processes.endAll());

async function application() {
  const env = { QUORATE_DATA: processes.folder(), TMPDIR: processes.folder() };
  const store = await openStore({ directory: env.QUORATE_DATA, segmentBytes: 1024 * 1024 });
  await store.put("key", "embedded");
  return { env, store, [Symbol.asyncDispose]: () => store.close() };
}

test("commands attach to the store in QUORATE_DATA, unless they are given another target", async () => {
  await using running = await application();
  const { env } = running;
  await using other = await application();
  await other.store.put("key", "other");
  const closed = `127.0.0.1:${(await freePorts(1))[0]}`;

  expect(await quorate("get key", { env })).toBe("0 key\nembedded");
  for (const command of ["status", "jobs", "locks", "member list"]) expect(await quorate(command, { env })).toMatch(/^0 /);
  await processes.node("console", CLI, ["console"], env).waitForLine((line) => line.startsWith("http://"), "its link");
  expect(await quorate(`get key --data ${other.env.QUORATE_DATA}`, { env })).toBe("0 key\nother");
  expect(await quorate(`status --endpoints ${closed}`, { env })).toMatch(new RegExp(`^1 .*${closed}`, "s"));
  expect(await quorate("status", { env: { ...env, QUORATE_ENDPOINTS: closed } })).toMatch(new RegExp(`^1 .*${closed}`, "s"));
  expect(await quorate(`backup ${closed}`, { env })).toMatch(/^2 .*the file argument is missing/);
  expect(await quorate(`backup ${other.env.QUORATE_DATA} b`, { env, cwd: processes.folder() })).toMatch(/^0 b: intact/);

  await running.store.close();
  expect(await quorate("get key", { env })).toMatch(/^1 .*no store is running in this directory/);
});

test("commands attach to a server in QUORATE_DATA", async () => {
  const env = { QUORATE_DATA: processes.folder() };
  const [client, peer] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const server = processes.node("server", CLI, ["serve", "--name=a", `--cluster=a=${peer}`, `--client-listen=${client}`], env);
  await server.waitForLine((line) => line.includes("is leader"), "that it leads");
  expect(await quorate(`put key served --endpoints ${client}`)).toBe("0 OK");
  expect(await quorate("get key", { env })).toBe("0 key\nserved");
  for (const command of ["status", "member list", "auth status"]) expect(await quorate(command, { env })).toMatch(/^0 /);
});

test("QUORATE_DATA is ignored if the directory's member has no socket, even if an earlier one had", async () => {
  const { env, store } = await application();
  await store.close();
  await using _member = await openStore({ directory: env.QUORATE_DATA, localSocket: false });
  // Unlike other commands, a backup has no default endpoint, so this one shows the decision without connecting anywhere.
  for (const QUORATE_DATA of [env.QUORATE_DATA, processes.folder()])
    expect(await quorate("backup -", { env: { QUORATE_DATA } })).toMatch(/^2 .*the source is missing/);
});

test("a backup goes to standard output, and leaves no file behind", async () => {
  await using running = await application();
  const { env } = running;
  const cwd = processes.folder();
  const child = spawn(process.execPath, [CLI, "backup", "-"], { env, cwd });
  const [bytes, errors] = await Promise.all([buffer(child.stdout), text(child.stderr), once(child, "close")]);
  expect([child.exitCode, errors]).toEqual([0, expect.stringContaining(`standard output: intact, ${bytes.length} bytes`)]);
  expect([readdirSync(cwd), readdirSync(env.TMPDIR)]).toEqual([[], []]);
  writeFileSync(join(cwd, "b"), bytes);
  expect(await quorate("backup --check b", { cwd })).toMatch(/^0 b: intact/);

  for (const flag of ["--keep=2", "--json"])
    expect(await quorate(`backup - ${flag}`, { env })).toMatch(/^2 .*cannot be used with -/);
  expect(await quorate("backup -", { env: { ...env, TMPDIR: join(cwd, "missing") } })).toMatch(/^1 .*set TMPDIR/);
});

test("a backup fails if its reader has gone", async () => {
  await using running = await application();
  const child = spawn(process.execPath, [CLI, "backup", "-"], { env: running.env });
  child.stdout.destroy();
  const [errors] = await Promise.all([text(child.stderr), once(child, "close")]);
  expect([child.exitCode, errors]).toEqual([1, expect.stringContaining("did not accept the whole backup")]);
  expect(readdirSync(running.env.TMPDIR)).toEqual([]);
});

test("a backup that is interrupted while it writes says that its output is incomplete", async () => {
  await using running = await application();
  // This is more than a pipe holds, so the command waits for its reader.
  for (const key of ["a", "b", "c", "d"]) await running.store.put(key, "x".repeat(500_000));
  const child = spawn(process.execPath, [CLI, "backup", "-"], { env: running.env });
  await once(child.stdout, "readable");
  child.kill("SIGTERM");
  const errors = text(child.stderr.once("readable", () => void buffer(child.stdout)));
  await once(child, "close");
  expect([child.exitCode, await errors]).toEqual([143, expect.stringContaining("standard output is incomplete")]);
  expect(readdirSync(running.env.TMPDIR)).toEqual([]);
});
