/**
 * Lets Node.js keep the compiled code of this program between runs. NODE_COMPILE_CACHE chooses another directory, and
 * NODE_DISABLE_COMPILE_CACHE turns the cache off.
 *
 * Node.js runs whatever it finds in the cache, so no other user may be able to write there. That rules out its default, the shared
 * temporary directory. The user's cache directory must already exist, because the home of a service is often its data directory.
 */
import { mkdirSync, realpathSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, isAbsolute, join } from "node:path";

/** By then, a server has loaded its code. */
const FLUSH_AFTER_MS = 2000;
/** In a directory with this bit, such as /tmp, users can rename only their own entries. */
const STICKY = 0o1000;

export function useCompileCache(): void {
  // Other runtimes may lack these functions.
  const { enableCompileCache, flushCompileCache } = process.getBuiltinModule("node:module") as Partial<
    typeof import("node:module")
  >;
  const directory = enableCompileCache === undefined ? null : privateDirectory();
  if (directory !== null) enableCompileCache?.(directory);
  // Node.js would hold new entries in memory until the process exits, and lose them if it is killed.
  setTimeout(() => flushCompileCache?.(), FLUSH_AFTER_MS).unref();
}

function privateDirectory(): string | null {
  const { NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE } = process.env;
  if (NODE_COMPILE_CACHE || NODE_DISABLE_COMPILE_CACHE !== undefined) return null;
  try {
    const path = userCaches();
    // With an empty HOME, the path would lead into the working directory.
    if (!isAbsolute(path)) return null;
    const caches = realpathSync.native(path);
    if (!isPrivate(caches)) return null;
    mkdirSync(join(caches, "quorate"), { recursive: true, mode: 0o700 });
    const directory = realpathSync.native(join(caches, "quorate"));
    return isPrivate(directory) ? directory : null;
  } catch {
    // The program only starts more slowly.
    return null;
  }
}

function userCaches(): string {
  const chosen = process.env[process.platform === "win32" ? "LOCALAPPDATA" : "XDG_CACHE_HOME"] ?? "";
  return isAbsolute(chosen) ? chosen : join(homedir(), process.platform === "darwin" ? "Library/Caches" : ".cache");
}

/** Whether another user could rename the directory or one of its parents, as the owner of HOME can under `sudo`. */
function canBeReplaced(directory: string): boolean {
  const parent = dirname(directory);
  if (parent === directory) return false;
  const { uid, mode } = statSync(parent);
  const isShared = (mode & 0o022) !== 0 && (mode & STICKY) === 0;
  return isShared || (uid !== 0 && uid !== process.geteuid?.()) || canBeReplaced(parent);
}

/** Windows has no such modes, but keeps other users out of a profile. */
function isPrivate(directory: string): boolean {
  const { uid, mode } = statSync(directory);
  return process.geteuid === undefined || (uid === process.geteuid() && (mode & 0o022) === 0 && !canBeReplaced(directory));
}
