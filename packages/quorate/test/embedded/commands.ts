/** Runs the built `quorate` command, as an operator does. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { CLI, GENEROUS_MS, type Processes } from "@quorate/test-support";

interface Surroundings {
  readonly cwd?: string;
  readonly uid?: number;
  readonly env?: Readonly<Record<string, string>>;
}

/** Resolves with the exit code, a space, and everything that the command has printed. */
export async function quorate(line: string, surroundings: Surroundings = {}): Promise<string> {
  const options = { env: {}, gid: surroundings.uid, ...surroundings, timeout: GENEROUS_MS };
  const child = spawn(process.execPath, [CLI, ...line.split(" ")], { ...options, stdio: ["ignore", "pipe", "pipe"] });
  const [out, errors] = await Promise.all([text(child.stdout), text(child.stderr), once(child, "close")]);
  return `${child.exitCode} ${(out + errors).trimEnd()}`;
}

export interface AttachedConsole {
  readonly link: string;
  post(name: string, request: object): Promise<Response>;
}

export async function startConsole(processes: Processes, directory: string): Promise<AttachedConsole> {
  const child = processes.node("console", CLI, ["console", "--data", directory]);
  const link = await child.waitForLine((line) => line.startsWith("http://"), "its link");
  return {
    link,
    post: (name, request) =>
      fetch(`${link}api/${name}`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(request),
      }),
  };
}
