// An example's web server, started by one of its npm scripts.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { delimiter, join } from "node:path";
import { freePorts, until } from "@quorate/test-support";

/** A development server compiles a route when it is first requested. */
const TIMEOUT_MS = 150_000;

/**
 * @typedef {object} Server
 * @property {(path: string, method?: string) => Promise<string>} request resolves with the body, and rejects unless the status is 2xx
 * @property {(path: string, expected: RegExp) => Promise<void>} waitFor polls, also while the server restarts
 * @property {() => string} output returns what the server has printed so far
 * @property {() => Promise<void>} stop sends SIGTERM, and waits until the process has exited
 */

/**
 * Runs `work` once the server responds, and then kills whatever is left of it. An error includes the server's output.
 * @param {string} commandLine @param {string} folder @param {(server: Server) => Promise<void>} work
 */
export async function withServer(commandLine, folder, work) {
  const [port] = await freePorts(1);
  const PATH = join(folder, "node_modules/.bin") + delimiter + process.env["PATH"];
  const env = { ...process.env, PATH, PORT: String(port), HOSTNAME: "127.0.0.1" };
  // It is started without npm, so that it receives our signal, and in its own process group, because a watcher has children.
  const child = spawn("sh", ["-c", `exec env ${commandLine}`], { cwd: folder, env, detached: true });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding("utf8").on("data", (text) => (output += text));
  const closed = once(child, "close");
  const hasExited = () => child.exitCode !== null || child.signalCode !== null;

  /** @type {Server["request"]} */
  const request = async (path, method = "GET") => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (!response.ok) throw new Error(`${method} ${path} responded with ${response.status}`);
    return await response.text();
  };
  /** @type {Server["waitFor"]} */
  const waitFor = (path, expected) => {
    let last = "";
    const matches = async () => {
      if (hasExited()) throw new Error("the server has exited");
      last = await request(path).catch(String);
      return expected.test(last);
    };
    return until(matches, () => `${path} to match ${expected}; the last response was ${last}`, TIMEOUT_MS, 200);
  };
  const stop = () => {
    child.kill("SIGTERM");
    return until(hasExited, () => "the server to exit after SIGTERM");
  };

  try {
    await waitFor("/status", /^\{/);
    await work({ request, waitFor, output: () => output, stop });
    if (/StoreError|QuorateWarning|Module not found/.test(output)) throw new Error("the server has reported a problem");
  } catch (error) {
    throw new Error(`${String(error)}\n${output.slice(-4000)}`);
  } finally {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
    } catch {
      // The whole group has exited.
    }
    await closed;
  }
}
