/** Recovery in place (runtime/offline/in-place.ts) on Node's file system, with promises. */
import { existsSync, rm, stat } from "node:fs";
import { join } from "node:path";
import { promisedTask } from "../../runtime/facade/promised.js";
import type { Owner } from "../../runtime/log/owner-block.js";
import * as inPlace from "../../runtime/offline/in-place.js";
import { PREPARED, type ServerStatus } from "../../runtime/offline/in-place-decisions.js";
import { planRecovery, type RecoveryMade, type RecoveryPlan, type RecoveryRequest } from "../../runtime/offline/recover.js";
import type { StateRewrite } from "../../runtime/offline/rewrite.js";
import type { ScannedDirectory } from "../../runtime/offline/scan-directory.js";
import { call, perform } from "../../runtime/task.js";
import { createClock } from "../clock.js";
import { createRandom } from "../random.js";
import { createDisk, diskError } from "./disk.js";

/** Reports what `prepareRecovery` would keep and lose. A replica may be running in the directory. */
export async function planRecoveryInPlace(
  directory: string,
  requestFor: (found: ScannedDirectory) => RecoveryRequest,
): Promise<{ readonly request: RecoveryRequest; readonly plan: RecoveryPlan; readonly member: Owner }> {
  const found = await promisedTask(() => inPlace.scanForRecovery(createDisk(directory)));
  const request = requestFor(found);
  // There is no plan for a directory without an owner.
  return { request, plan: planRecovery(found, request), member: found.owner as Owner };
}

/** Rejects, and cancels an earlier preparation, if a server shows that the member's cluster works. */
export function checkLeaderless(directory: string, member: Owner, statuses: readonly ServerStatus[]): Promise<void> {
  return promisedTask(() => inPlace.checkLeaderless(createDisk(directory), member, statuses));
}

/** Writes the new member for `finishRecovery`. A replica may be running in the directory. */
export function prepareRecovery(directory: string, request: RecoveryRequest, rewrite?: StateRewrite): Promise<RecoveryMade> {
  const ports = { clock: createClock(), random: createRandom() };
  return promisedTask(() => inPlace.prepareRecovery(createTreeDisk(directory), ports, request, rewrite));
}

/**
 * Swaps in a prepared member, and keeps the old files in the subdirectory `previous`. `findObstacle` may give a reason to
 * discard the member instead. Rejects if a member is waiting and the directory is in use: the lock may be free a moment later, and
 * the old member must not start then.
 */
export async function finishRecovery(
  directory: string,
  previous: string,
  findObstacle: (done: (error: Error | null, reason: string | null) => void) => void,
): Promise<inPlace.RecoveryOutcome> {
  if (!existsSync(join(directory, PREPARED))) return null;
  const disk = createTreeDisk(directory);
  return await promisedTask(function* () {
    yield* perform((done) => disk.lock(done));
    try {
      return yield* inPlace.finishRecovery(disk, previous, () => call(findObstacle));
    } finally {
      yield* perform((done) => disk.unlock(done));
    }
  });
}

function createTreeDisk(directory: string): inPlace.TreeDisk {
  const disk = createDisk(directory);
  const at = (path: string): string => join(disk.location, path);
  return {
    ...disk,
    subdirectory: (path) => createDisk(at(path)),
    removeTree: (path, done) =>
      rm(at(path), { recursive: true, force: true }, (error) => done(error ? diskError(error, "remove", at(path)) : null)),
    ageOf: (path, done) =>
      stat(at(path), (error, stats) =>
        error === null ? done(null, Date.now() - stats.mtimeMs) : done(diskError(error, "stat", at(path)), null),
      ),
  };
}
