/** Cleans up after a command that failed to fill a new data directory. */
import { existsSync, rmdirSync } from "node:fs";
import { dirname, join, resolve } from "node:path";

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
    for (const path of missing) removeIfEmpty(path);
    throw error;
  }
}

function removeIfEmpty(path: string): void {
  try {
    rmdirSync(path);
  } catch {
    // It was never created, or it is in use.
  }
}
