/**
 * A cluster whose majority is lost for good is carried on by one of its members, as the only member of a new cluster.
 *
 * What this member holds is all that there is now. Every entry in its log is kept and counts as committed: one that is not known to be
 * committed may have been acknowledged all the same, by a leader that is gone, and to drop it would lose an acknowledged
 * write; to keep one that was never acknowledged breaks no promise, because its caller was told nothing, or that the
 * outcome is unknown. What only the lost members held is lost, and nobody can say whether there was any.
 *
 * The new member has another incarnation and the new cluster another id, so the lost ones, should they come back, are strangers:
 * no vote, acknowledgement or entry of theirs counts, and their connections are refused. The old directory is left as it is, but
 * for a word that no node may start there.
 */
import type { Index, LogPosition } from "../../core/types.js";
import { clusterIdOf, hexadecimal } from "../cluster-id.js";
import { memberId } from "../member-id.js";
import type { Disk, Ports } from "../ports.js";
import { writeBlock } from "../process/block.js";
import type { Task } from "../task.js";
import {
  checkSource,
  endOf,
  firstUnreadable,
  type NewCluster,
  type NewClusterMade,
  newOwner,
  stateOf,
  unsureOf,
} from "./brought.js";
import { lockedFresh, makeFresh } from "./fresh-directory.js";
import { entriesText, Refusal } from "./refusal.js";
import { rewritten, type StateRewrite } from "./rewrite.js";
import { lookingAt, newestWhole, type ScannedDirectory, scanDirectory } from "./scan-directory.js";

/** What `planRecovery` and `recoverDirectory` are asked for. */
export interface RecoveryRequest extends NewCluster {
  /** Drops every entry above this index. Null: keeps all; refused where one of them can't be read. */
  readonly dropAfter: Index | null;
}

/** What will be kept and what may be lost: to be said before it is done. */
export interface RecoveryPlan {
  readonly from: string;
  /** Of the snapshot that is kept; 0: there is none. */
  readonly snapshotIndex: Index;
  /** The last entry that is kept. */
  readonly last: LogPosition;
  /** An index up to which entries are known to be committed; the true one may be higher. */
  readonly knownCommitted: Index;
  /** Entries that are kept although it is not known that they were committed. */
  readonly keptUnknown: { readonly first: Index; readonly last: Index } | null;
  /** Entries that may have been replaced by others, of which nothing is left; they are kept, because `dropAfter` says so. */
  readonly unsure: { readonly first: Index; readonly last: Index } | null;
  /** Entries that are dropped; `last` null: it is not known how many. */
  readonly dropped: { readonly first: Index; readonly last: Index | null; readonly committed: boolean } | null;
  /** The members of the old cluster, by name, that are left behind. */
  readonly leftBehind: readonly string[];
  /** What is written in the directory about not starting there: it was recovered before. */
  readonly blocked: string | null;
  /** It was a member that votes; a learner may lack what the voters have. */
  readonly wasVoter: boolean;
  readonly oldClusterId: string;
  readonly newClusterId: string;
}

/** Throws a Refusal when it can't be done. */
export function planRecovery(found: ScannedDirectory, request: RecoveryRequest): RecoveryPlan {
  const { owner, location } = found;
  const newest = newestWhole(found.snapshots);
  if (owner === null || (found.last.index === 0 && newest === null))
    throw new Refusal(`${location} holds no state of a cluster: there is nothing to go on with`);
  const snapshotIndex = newest?.lastIncludedIndex ?? 0;
  checkSource(found);
  const newClusterId = hexadecimal(clusterIdOf([request.name], request.token));
  const oldClusterId = hexadecimal(owner.clusterId);
  if (newClusterId === oldClusterId)
    throw new Refusal(
      `clusterToken is "${request.token}": with it the new cluster would have the id of the old one, and its members could come back into it; choose another`,
    );
  const unreadable = firstUnreadable(found);
  const logEnd = endOf(found);
  const upTo = request.dropAfter ?? logEnd;
  if (upTo < snapshotIndex)
    throw new Refusal(
      `dropAfter is ${upTo}: the snapshot holds everything up to ${snapshotIndex} in one piece; no lower index is possible`,
    );
  if (upTo > logEnd) throw new Refusal(`dropAfter is ${upTo}: the log ends at ${logEnd}; leave it out to keep everything`);
  const knownCommitted = Math.max(snapshotIndex, Math.min(found.hardState.commitIndex, logEnd));
  const readable = unreadable === null ? upTo : Math.min(upTo, unreadable - 1);
  const doubtful = unsureOf(found);
  const unsure = doubtful !== null && doubtful.first <= readable ? doubtful : null;
  // Most often they are what they seem; but a person must know what is chosen here.
  if (unsure !== null && request.dropAfter === null)
    throw new Refusal(
      `${location}: ${entriesText(unsure)} can be read, but may have been replaced by others of which nothing is left: use the directory of another member or a backup; or say --drop-after ${Math.max(snapshotIndex, unsure.first - 1)} to drop them and what follows, or --drop-after ${readable} to keep them`,
    );
  if (unreadable !== null && (upTo >= unreadable || request.dropAfter === null))
    throw new Refusal(
      `${location}: entry ${unreadable} can't be read (quorate log verify says why). Entries from it on, ${unreadable <= knownCommitted ? `of which those up to ${knownCommitted} are known to be committed` : "which may be committed"}, are lost here: use the directory of another member or a backup; or, if you accept the loss, say --drop-after ${unreadable - 1}`,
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

/** Looks, and says what would be done. Nothing is changed. */
export function* lookForRecovery(disk: Disk, request: RecoveryRequest): Task<RecoveryPlan> {
  return yield* lookingAt(disk, function* () {
    return planRecovery(yield* scanDirectory(disk), request);
  });
}

/** What `recoverDirectory` did. */
export interface RecoveryMade extends NewClusterMade {
  readonly plan: RecoveryPlan;
  /** Why the old directory could not be marked; null when no node will start there any more. */
  readonly unmarked: string | null;
}

/** Recovers. The old directory gets a mark and stays as it is otherwise. A second attempt after a crash begins again and gives the same result. */
export function* recoverDirectory(
  disk: Disk,
  target: Disk,
  { clock, random }: Pick<Ports, "clock" | "random">,
  request: RecoveryRequest,
  rewrite?: StateRewrite,
): Task<RecoveryMade> {
  return yield* lookingAt(disk, function* () {
    const found = yield* scanDirectory(disk, () => true);
    const plan = planRecovery(found, request);
    const state = yield* rewritten(stateOf(disk, found, plan.last.index), rewrite);
    const owner = newOwner(request, random);
    let unmarked: string | null = null;
    const mark = function* (): Task<void> {
      try {
        // If the end of this was not seen: here is what the new member is started with.
        yield* writeBlock(
          disk,
          `recovered: the cluster of this directory goes on as cluster ${plan.newClusterId}, with the token "${request.token}", in ${target.location}; a node that starts here would be a member of the old one. Remove this file only if you give up the new one`,
        );
      } catch (error) {
        unmarked = error instanceof Error ? error.message : String(error);
      }
    };
    const member = { ...owner, address: request.address };
    const end = yield* lockedFresh(target, () => makeFresh(target, clock, member, state, mark));
    return { ...owner, end, plan, unmarked };
  });
}
