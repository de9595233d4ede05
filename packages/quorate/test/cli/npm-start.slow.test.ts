/** `quorate dev` as `npm start` runs it. Run `npm run build` first. */
import { freePorts, Processes } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";

const processes = new Processes();
afterEach(() => processes.endAll());

/** Gives the supervisor the signals of Windows: SIGTERM kills at once, and SIGSTOP and SIGCONT do not exist. */
const WINDOWS_SIGNALS = `
import { ChildProcess } from "node:child_process";
Object.defineProperty(process, "platform", { value: "win32" });
const { kill } = ChildProcess.prototype;
ChildProcess.prototype.kill = function (signal) {
  return kill.call(this, ["SIGTERM", "SIGKILL"].includes(signal) ? "SIGKILL" : "unknown");
};`;

async function start(program: string, ...args: string[]) {
  const [client, peer] = await freePorts(2);
  const options = ["--nodes=1", `--data=${processes.folder()}`, `--base-client-port=${client}`, `--base-peer-port=${peer}`];
  const child = processes.start("dev", program, [...args, "scripts/run-cli.mjs", "dev", ...options]);
  await child.waitForLine((line) => line.includes("leader"), "that it has a leader");
  return child;
}

test("on Windows, it refuses to pause a node, and stops it gracefully", async () => {
  const dev = await start(process.execPath, `--import=data:text/javascript,${encodeURIComponent(WINDOWS_SIGNALS)}`);
  dev.send("stop a");
  await dev.waitForLine((line) => line.includes("cannot be paused"), "that it cannot pause");
  dev.send("quit");
  expect(await dev.ended).toEqual({ code: 0, signal: null });
  expect(dev.lines.join("\n")).toContain("stopped");
  expect(dev.lines.join("\n")).not.toContain("SIGKILL");
});

test("it stops when npm terminates the script's shell", async ({ skip }) => {
  skip(process.platform === "win32", "needs POSIX signals");
  const shell = await start("sh", "-c", '"$0" "$@"; exit', process.execPath);
  shell.kill("SIGTERM");
  await shell.ended;
  expect(shell.lines.join("\n")).toContain("stops all nodes: SIGTERM");
});
