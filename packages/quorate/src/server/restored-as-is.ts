/**
 * The library's `restoreDirectory` and `recoverDirectory` cannot recognize a store, so they leave its revision as it is, and mark the
 * directory. The commands remove the mark, because they keep a store's revision only on request.
 */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { notExecuted } from "@quorate/raft/internal";
import { AS_IS_FILE } from "@quorate/raft/internal/node";

export function refuseIfRestoredAsIs(directory: string): void {
  const mark = join(directory, AS_IS_FILE);
  if (!existsSync(mark)) return;
  throw notExecuted(
    "dataDirectory",
    `${directory} was created by restoreDirectory or recoverDirectory, which do not raise a store's revision, so fencing tokens would go backwards: ` +
      `restore the backup with quorate restore instead, or run quorate recover on this directory. To keep the revision, remove the file ${mark}`,
  );
}

export function acceptAsIs(directory: string): void {
  rmSync(join(directory, AS_IS_FILE), { force: true });
}
