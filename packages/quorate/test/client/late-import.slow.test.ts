/** A package that is first imported during a request must not run later work in that request's context. Run `npm run build` first. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { freePort, Processes } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";

const PRELUDE = `
import { AsyncLocalStorage } from "node:async_hooks";
import { createRequire } from "node:module";
const require = createRequire(import.meta.url);
const tenant = new AsyncLocalStorage();
const seen = () => tenant.getStore() ?? "nobody";
const cluster = "a=127.0.0.1:" + process.argv[2];
`;

const COMMAND = `
const machine = library.defineMachine({ version: 1, initial: {}, commands: { claim: seen } });
const node = await library.openRaftNode({ id: "a", cluster, directory: "data", stateMachine: machine, electionTimeoutMs: 200 });
console.log(await machine.client(node).claim());
await node.close();`;

const JOB = `
const store = await library.openStore({ directory: "data" });
await store.schedule("report", "0 0 1 1 *", () => console.log(seen()));
await store.runJob("report", { wait: true });
await store.close();`;

test.each([
  ["a command", 'await import("@quorate/raft")', COMMAND],
  ["a command", 'require("@quorate/raft")', COMMAND],
  ["a job", 'await import("quorate")', JOB],
  ["a job", 'require("quorate")', JOB],
])("%s has no context after %s in a request", async (_, loading, body) => {
  const processes = new Processes();
  onTestFinished(() => processes.endAll());
  const source = join(processes.folder(), "app.mjs");
  writeFileSync(source, `${PRELUDE}await tenant.run("acme", async () => {\nconst library = ${loading};${body}\n});`);
  const program = processes.withBundles(source);
  const { stdout } = await promisify(execFile)(process.execPath, [program, String(await freePort())], { cwd: dirname(program) });
  expect(stdout).toBe("nobody\n");
});
