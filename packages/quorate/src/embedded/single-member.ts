/** How `openStore` describes a store that has neither `cluster` nor `discover`. `quorate restore` creates such stores too. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

/** The default name of the only member. */
export const FIRST_NAME = "a";
/** A placeholder peer address for a single-member cluster. It is never dialed, and a later `cluster` option replaces it. */
export const NO_ADDRESS = "127.0.0.1:1";

/**
 * A restore creates a cluster with a new token, and records that token in this file, so that the application starts unchanged. The
 * directory's identity is checked as usual, so a file from another directory cannot make it open as a different cluster.
 */
export const TOKEN_FILE = "cluster-token";

/** Null if the directory was not restored as a single store. Opening the directory reports any problem with it. */
export function restoredToken(directory: string): string | null {
  try {
    return readFileSync(join(directory, TOKEN_FILE), "utf8");
  } catch {
    return null;
  }
}
