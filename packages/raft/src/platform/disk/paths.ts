/** Checks the paths that a program or an operator has given, before any file is touched. */
import { readFile, realpath, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { invalid, shown } from "../../runtime/api/given-options.js";
import { Refusal } from "../../runtime/api/refusal.js";
import { IDENTITY_PATH, isIdentityFile } from "../../runtime/process/identity.js";

/** Larger than any identity file. */
const MAX_IDENTITY_BYTES = 1024 * 1024;

/** `node:fs` throws for a NUL instead of calling back, which would be an uncaught exception in the middle of an operation. */
export function absolutePath(path: string): string {
  if (path.includes("\0")) throw invalid(`the path ${shown(path)} contains a NUL character: remove it`);
  return resolve(path);
}

/**
 * Rejects a target inside any member's data directory. A backup there is lost or moved aside together with the data, keeps what a purge
 * has erased, and can be taken for one of the member's files.
 */
export async function checkBackupTarget(path: string): Promise<void> {
  // `quorate backup -` passes through the temporary directory, which a container may have to keep on its only volume.
  const [start, temporary] = await Promise.all([nearestExisting(absolutePath(path)), nearestExisting(resolve(tmpdir()))]);
  for (let folder = start; folder !== temporary; folder = dirname(folder)) {
    if (await isDataDirectory(folder))
      throw new Refusal(
        `${path} is inside the data directory ${folder}, and would be lost together with it: choose a path outside that directory`,
      );
    if (folder === dirname(folder)) return;
  }
}

/** Resolves symbolic links. */
function nearestExisting(path: string): Promise<string> {
  return realpath(path).catch(() => (path === dirname(path) ? path : nearestExisting(dirname(path))));
}

async function isDataDirectory(folder: string): Promise<boolean> {
  const path = join(folder, IDENTITY_PATH);
  try {
    const found = await stat(path);
    return found.isFile() && found.size <= MAX_IDENTITY_BYTES && isIdentityFile(await readFile(path));
  } catch {
    return false;
  }
}
