/** Copies the data directory of a running node, as a snapshot of its volume would. */
import { cpSync, existsSync, lstatSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { GENEROUS_MS } from "./waiting.js";

function copyWithoutSockets(from: string, to: string): void {
  cpSync(from, to, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });
}

function fingerprint(directory: string): string {
  const describe = (name: string): string => {
    const { ino, size, mtimeMs } = lstatSync(join(directory, name));
    return `${name} ${ino} ${size} ${mtimeMs}`;
  };
  return readdirSync(directory, { recursive: true, encoding: "utf8" }).sort().map(describe).join("\n");
}

/**
 * Even an idle node replaces files in the background, so a plain copy can fail on a file that has vanished, or mix two states. This
 * retries until the directory stays unchanged during a copy. It replaces `to`.
 */
export function copyLiveDirectory(
  from: string,
  to: string,
  copy: (from: string, to: string) => unknown = copyWithoutSockets,
): void {
  const deadline = performance.now() + GENEROUS_MS;
  let cause: unknown;
  while (performance.now() < deadline) {
    rmSync(to, { recursive: true, force: true });
    try {
      const before = fingerprint(from);
      copy(from, to);
      if (fingerprint(from) === before) return;
    } catch (error) {
      if (!existsSync(from)) throw error;
      cause = error;
    }
  }
  throw new Error(`could not make a consistent copy of ${from} in ${GENEROUS_MS} ms`, { cause });
}
