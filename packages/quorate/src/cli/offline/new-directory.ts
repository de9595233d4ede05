/** Cleans up after a command that failed to fill a new data directory. */
import { existsSync, rmdirSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { locateFile } from "@quorate/raft/internal/node";
import { DiskError } from "@quorate/raft/runtime";
import { TOKEN_FILE } from "../../embedded/single-member.js";

/**
 * Runs `fill`. If it fails, it has removed its files, and this removes the folders that it created. A folder that is not empty
 * stays, so the output of another process is never lost.
 */
export async function intoNewDirectory<T>(directory: string, fill: () => Promise<T>): Promise<T> {
  const missing = ["log", "snapshots"].map((name) => join(directory, name)).filter((path) => !existsSync(path));
  for (let path = resolve(directory); !existsSync(path) && path !== dirname(path); path = dirname(path)) missing.push(path);
  try {
    return await fill();
  } catch (error) {
    // The process that holds the lock may be about to fill the folders.
    if (error instanceof DiskError && error.reason === "directoryLocked") throw error;
    for (const path of missing) removeIfEmpty(path);
    throw error;
  }
}

/** Durably writes the token with which `openStore` opens a restored single store. */
export async function recordToken(directory: string, token: string): Promise<void> {
  await writeFile(join(directory, TOKEN_FILE), token, { mode: 0o600, flush: true });
  const { disk } = locateFile(join(directory, TOKEN_FILE));
  await new Promise<void>((done, fail) => disk.syncDirectory("", (error) => (error === null ? done() : fail(error))));
}

function removeIfEmpty(path: string): void {
  try {
    rmdirSync(path);
  } catch {
    // It was never created, or it is in use.
  }
}
