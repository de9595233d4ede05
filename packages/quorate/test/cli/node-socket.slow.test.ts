/** The local socket of a node in unusual processes. The portability suite covers Bun and Deno. */
import { chmodSync, existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { dialAt } from "@quorate/raft/internal";
import { type Child, freePort, Processes, RAFT_BUNDLE, until } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { quorate } from "../embedded/commands.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const NOBODY = 65_534;

/** Runs a node, and then each line of its input as a statement. */
const programOf = (options: object, extras: string): string => `
  const fs = require("node:fs");
  const taken = [];
  const starve = () => { try { for (;;) taken.push(fs.openSync("/dev/null")); } catch {} };
  const relieve = () => taken.splice(0).forEach((each) => fs.closeSync(each));
  const input = require("node:readline").createInterface({ input: process.stdin });
  console.log("starting");
  import(${JSON.stringify(RAFT_BUNDLE)}).then(async ({ defineMachine, openRaftNode }) => {
    const stateMachine = defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state) => ++state.count } });
    const node = await openRaftNode({ ...${JSON.stringify(options)}, stateMachine, ${extras} });
    const add = () => stateMachine.client(node, { timeoutMs: 60000 }).add();
    console.log("open");
    for await (const line of input) { await eval(line); console.log("did " + line); }
  });`;

async function start(directory: string, { setup = "true", inThread = false, extras = "" } = {}): Promise<Child> {
  const program = programOf({ id: "a", directory, cluster: [{ name: "a", address: `127.0.0.1:${await freePort()}` }] }, extras);
  const threaded = `process.stdin.pipe(new (require("node:worker_threads").Worker)(${JSON.stringify(program)}, { eval: true, stdin: true }).stdin)`;
  const child = processes.start("node", "sh", [
    "-c",
    `${setup} && exec "$@"`,
    "sh",
    process.execPath,
    "-e",
    inThread ? threaded : program,
  ]);
  await child.waitForLine((line) => line === "open", "the node");
  return child;
}

async function tell(child: Child, statement: string): Promise<void> {
  child.send(statement);
  await child.waitForLine((line) => line === `did ${statement}`, statement);
}

const backUp = (directory: string): Promise<string> => quorate(`backup --data ${directory} ${join(processes.folder(), "file")}`);

test.each([
  { where: "in a worker thread", inThread: true, name: "data" },
  { where: "with a long path", inThread: false, name: "long".repeat(60) },
])("works $where", async ({ inThread, name }) => {
  const directory = join(processes.folder(), name);
  const child = await start(directory, { inThread });
  await tell(child, "add()");
  expect(await backUp(directory)).toMatch(/^0 .*intact/);
  await tell(child, "node.close()");
  expect(readdirSync(directory).filter((each) => each.startsWith("lock."))).toEqual([]);
  expect(child.errors).toBe("");
});

test("a connected command does not keep the process alive", async () => {
  const directory = processes.folder();
  const child = await start(directory);
  await tell(child, "add()");
  const socket = await dialAt(join(directory, "lock.0"));
  socket.write(
    `${JSON.stringify({ method: "add", args: [{ address: `127.0.0.1:${await freePort()}` }], options: { timeoutMs: 3_600_000 } })}\n`,
  );
  await new Promise((resolve) => socket.once("readable", resolve));
  child.send("node.close().then(() => process.stdin.destroy())");
  expect(await child.ended).toEqual({ code: 0, signal: null });
  socket.destroy();
});

test("a command says that the node is paused or killed, and the offline commands remove the dead socket", async () => {
  const directory = processes.folder();
  const child = await start(directory);
  await tell(child, "add()");
  child.kill("SIGSTOP");
  expect(await quorate(`status --timeout-ms 200 --data ${directory}`)).toMatch(/^1 .*no response within 200 ms/);
  child.kill("SIGKILL");
  await child.ended;
  expect(await quorate(`status --data ${directory}`)).toMatch(/^1 .*no member is running/);
  expect(await quorate(`backup --local ${directory} ${join(processes.folder(), "file")}`)).toMatch(/^0 .*intact/);
  expect(existsSync(join(directory, "lock.0"))).toBe(false);
});

test("without free descriptors, a command fails, and works again afterwards", async () => {
  const directory = processes.folder();
  const child = await start(directory, { setup: "ulimit -n 256" });
  await tell(child, "add()");
  // The node may still close a file, so the program takes whatever becomes free.
  await tell(child, "starve(), (globalThis.starving = setInterval(starve, 1))");
  await until(
    async () => /^1 .*no free file descriptors/.test(await quorate(`status --data ${directory}`)),
    () => "a refusal",
  );
  await tell(child, "clearInterval(starving), relieve(), add()");
  expect(await backUp(directory)).toMatch(/^0 .*intact/);
  expect(child.errors).toBe("");
});

test("a node that opens without a descriptor for its socket listens once there is one", async () => {
  const directory = processes.folder();
  // The node asks which kind of logger it has just before it creates the socket.
  const extras = "logger: new Proxy({ info() {}, warn() {}, error() {} }, { has: () => (starve(), false) })";
  const child = await start(directory, { setup: "ulimit -n 256", extras });
  await tell(child, "relieve(), add()");
  await until(
    () => existsSync(join(directory, "lock.0")),
    () => "the socket",
  );
  expect(await backUp(directory)).toMatch(/^0 .*intact/);
  expect(child.errors).toBe("");
});

test("another user is refused, whatever the umask", async ({ skip }) => {
  const directory = processes.folder();
  chmodSync(directory, 0o777);
  await tell(await start(directory, { setup: "umask 0" }), "add()");
  expect(statSync(join(directory, "lock.0")).mode & 0o777).toBe(0o600);
  skip(process.getuid?.() !== 0, "only root can start a process as another user");
  skip(!(await quorate("--version", { uid: NOBODY }).catch(String)).startsWith("0 "), "other users cannot run this checkout");
  for (const command of ["status", "member remove a", "backup -"])
    expect(await quorate(`${command} --data ${directory}`, { uid: NOBODY })).toMatch(
      /^1 .*permission denied: run the command as/,
    );
  expect(await quorate("status", { uid: NOBODY, env: { QUORATE_DATA: directory } })).toMatch(/^1 .*permission denied/);
});
