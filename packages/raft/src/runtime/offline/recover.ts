/**
 * Recovers from the permanent loss of a majority by turning one surviving member's data into a new single-member cluster.
 *
 * Every entry in the survivor's log is kept and treated as committed. A lost leader may have acknowledged an entry that the
 * survivor does not know to be committed, so dropping it could lose an acknowledged write. Keeping an unacknowledged entry is
 * safe, because its caller either got no response or was told that the outcome is unknown. Entries that only the lost members had
 * are gone, and there is no way to tell whether there were any.
 *
 * The member gets a new incarnation and the cluster gets a new ID. If the lost members return, their connections are rejected, so
 * their votes, acknowledgments and entries have no effect. The old directory is unchanged, except for a marker file that prevents
 * a node from starting there.
 */
import { errorMessage } from "../../core/error-message.js";
import type { Index, LogPosition } from "../../core/types.js";
import { entriesText, Refusal, refusalOf } from "../api/refusal.js";
import { hexadecimal } from "../cluster-id.js";
import { memberId } from "../member-id.js";
import type { Disk, Ports } from "../ports.js";
import { writeBlock } from "../process/block.js";
import type { Task } from "../task.js";
import { createFresh, lockedFresh } from "./fresh-directory.js";
import { rewritten, type StateRewrite } from "./rewrite.js";
import { lookingAt, newestIntact, type ScannedDirectory, scanDirectory } from "./scan-directory.js";
import {
  checkNotSwapping,
  checkSource,
  endOf,
  firstUnreadable,
  idOfNewCluster,
  type NewCluster,
  type NewClusterMade,
  newOwner,
  stateOf,
  unsureOf,
} from "./source-state.js";

/** Options for `planRecovery` and `recoverDirectory`. */
export interface RecoveryRequest extends NewCluster {
  /** Drops all entries after this index. If it is null, all entries are kept, and recovery fails if any of them is unreadable. */
  readonly dropAfter: Index | null;
}

/** What a recovery will keep and what it may lose. Show this to the operator before recovering. */
export interface RecoveryPlan {
  readonly from: string;
  /** The index of the snapshot that is kept, or 0 if there is none. */
  readonly snapshotIndex: Index;
  /** The last entry that is kept. */
  readonly last: LogPosition;
  /** The highest index that is known to be committed. The actual commit index may be higher. */
  readonly knownCommitted: Index;
  /** The entries that are kept although they are not known to be committed. */
  readonly keptUnknown: { readonly first: Index; readonly last: Index } | null;
  /** The entries that lost records may have overwritten, but that are kept because `dropAfter` includes them. */
  readonly unsure: { readonly first: Index; readonly last: Index } | null;
  /** The entries that are dropped. `last` is null if their number is unknown. */
  readonly dropped: { readonly first: Index; readonly last: Index | null; readonly committed: boolean } | null;
  /** The names of the old cluster's other members. */
  readonly leftBehind: readonly string[];
  /** The reason in the directory's `do-not-start` marker, if it has one, for example from an earlier recovery. */
  readonly blocked: string | null;
  /** Whether the surviving member was a voter. A learner may lack entries that the voters had. */
  readonly wasVoter: boolean;
  readonly oldClusterId: string;
  readonly newClusterId: string;
}

/** Plans a recovery, or throws a Refusal if it is not possible. */
export function planRecovery(found: ScannedDirectory, request: RecoveryRequest): RecoveryPlan {
  const { owner, location } = found;
  const newest = newestIntact(found.snapshots);
  if (owner === null || (found.last.index === 0 && newest === null))
    throw new Refusal(`${location} contains no cluster state: there is nothing to recover`);
  const snapshotIndex = newest?.lastIncludedIndex ?? 0;
  checkSource(found);
  const newClusterId = hexadecimal(idOfNewCluster(request));
  const oldClusterId = hexadecimal(owner.clusterId);
  if (newClusterId === oldClusterId)
    throw refusalOf(
      "clusterToken",
      request.token,
      `is "${request.token}", which would give the new cluster the ID of the old one, so old members could rejoin it: choose another token`,
    );
  const unreadable = firstUnreadable(found);
  const logEnd = endOf(found);
  const upTo = request.dropAfter ?? logEnd;
  if (upTo < snapshotIndex)
    throw refusalOf(
      "dropAfter",
      upTo,
      `is ${upTo}: the snapshot already covers all entries up to ${snapshotIndex}, so the index cannot be lower than that`,
    );
  if (upTo > logEnd)
    throw refusalOf("dropAfter", upTo, `is ${upTo}: the log ends at ${logEnd}; omit the option to keep all entries`);
  const knownCommitted = Math.max(snapshotIndex, Math.min(found.hardState.commitIndex, logEnd));
  const readable = unreadable === null ? upTo : Math.min(upTo, unreadable - 1);
  const doubtful = unsureOf(found);
  const unsure = doubtful !== null && doubtful.first <= readable ? doubtful : null;
  // These entries are usually correct, but the operator must make that decision explicitly.
  if (unsure !== null && request.dropAfter === null)
    throw new Refusal(
      `${location}: ${entriesText(unsure)} can be read, but may have been overwritten by entries that are lost: use the directory of another member or a backup; or pass --drop-after ${Math.max(snapshotIndex, unsure.first - 1)} to drop them and all later entries, or --drop-after ${readable} to keep them`,
    );
  if (unreadable !== null && (upTo >= unreadable || request.dropAfter === null))
    throw new Refusal(
      `${location}: entry ${unreadable} cannot be read (run quorate log verify for details). This entry and all later ` +
        "ones, " +
        `${unreadable <= knownCommitted ? `of which those up to ${knownCommitted} are known to be committed` : "which may be committed"}, ` +
        "are lost in this directory: use the directory of another member or a backup; or, if you accept the loss, pass " +
        `--drop-after ${unreadable - 1}`,
    );
  const termAt =
    found.entries.find(({ index }) => index === upTo)?.term ?? (upTo === snapshotIndex ? newest?.lastIncludedTerm : 0) ?? 0;
  const id = memberId(owner.name, owner.incarnation);
  const configuration = found.configurations.findLast(({ index }) => index <= upTo)?.configuration;
  const members = configuration?.members.map(({ name }) => name) ?? [owner.name, ...found.founders.map(({ name }) => name)];
  return {
    from: location,
    snapshotIndex,
    last: { index: upTo, term: termAt },
    knownCommitted: Math.min(knownCommitted, upTo),
    keptUnknown: upTo > knownCommitted ? { first: knownCommitted + 1, last: upTo } : null,
    unsure,
    dropped: droppedOf(found, request.dropAfter, knownCommitted, logEnd),
    leftBehind: members.filter((name) => name !== owner.name).sort(),
    blocked: found.blocked,
    wasVoter: configuration === undefined || [...configuration.voters, ...configuration.votersOutgoing].includes(id),
    oldClusterId,
    newClusterId,
  };
}

function droppedOf(
  found: ScannedDirectory,
  dropAfter: Index | null,
  knownCommitted: Index,
  logEnd: Index,
): RecoveryPlan["dropped"] {
  if (dropAfter === null || (dropAfter >= logEnd && !found.endIsLost)) return null;
  const last = found.endIsLost ? null : logEnd;
  return { first: dropAfter + 1, last, committed: dropAfter < Math.max(knownCommitted, found.hardState.commitIndex) };
}

/** Scans a directory and plans its recovery, without modifying anything. */
export function* lookForRecovery(disk: Disk, request: RecoveryRequest): Task<RecoveryPlan> {
  return yield* lookingAt(disk, function* () {
    yield* checkNotSwapping(disk);
    return planRecovery(yield* scanDirectory(disk), request);
  });
}

/** The result of `recoverDirectory`. */
export interface RecoveryMade extends NewClusterMade {
  readonly plan: RecoveryPlan;
  /** Why the `do-not-start` marker could not be written to the old directory, or null if it was written. */
  readonly unmarked: string | null;
}

/**
 * Recovers `disk` into `target`. The only change to the old directory is a `do-not-start` marker. After a crash, a retry starts
 * over and produces the same result.
 * @internal
 */
export function* recoverDirectory(
  disk: Disk,
  target: Disk,
  { clock, random }: Pick<Ports, "clock" | "random">,
  request: RecoveryRequest,
  rewrite?: StateRewrite,
): Task<RecoveryMade> {
  return yield* lookingAt(disk, function* () {
    yield* checkNotSwapping(disk);
    const found = yield* scanDirectory(disk, () => true);
    const plan = planRecovery(found, request);
    const state = yield* rewritten(stateOf(disk, found, plan.last.index), rewrite);
    const owner = newOwner(request, random);
    let unmarked: string | null = null;
    const mark = function* (): Task<void> {
      try {
        // Record the token here too, in case the operator never sees the command's final output.
        yield* writeBlock(
          disk,
          `recovered: this directory's cluster was recovered as cluster ${plan.newClusterId}, with the token "${request.token}", in ${target.location}; a node started here would belong to the old cluster. Remove this file only if you abandon the new cluster`,
        );
      } catch (error) {
        unmarked = errorMessage(error);
      }
    };
    const member = { ...owner, address: request.address, leases: request.leases === true };
    const end = yield* lockedFresh(target, () => createFresh(target, clock, member, state, mark));
    return { ...owner, end, plan, unmarked };
  });
}
