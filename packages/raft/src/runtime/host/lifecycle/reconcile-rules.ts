/**
 * Decides what a host must do so that its groups match the group list. reconciler.ts carries out the decisions.
 *
 * 1. A group is removed only if the list has reached its number and lacks it. A name can be reused, a file can be lost, and the
 *    fence says nothing about any one group, so none of them decides. Its data stays until the list has also freed it
 *    (group-remover.ts).
 * 2. No group is opened while the removal fence (removal-fence.ts) is ahead of the list. After a restart, the list is replayed
 *    from an older state, which may include groups whose votes this host has already forgotten.
 * 3. A listed group is opened if the disk has anything of it, because a former member must not forget its log, term or vote. So is
 *    one that needs this host. Of any other group, the host keeps only the list's record.
 * 4. A group that this host has closed (group-closer.ts) is opened again only if a leader or a candidate needs this host. Once its
 *    data is deleted, it has no vote to give, so only a leader counts.
 * 5. A group that a restore has reserved is neither opened nor removed.
 */
import type { Index } from "../../../core/types.js";

/** The installed, complete list: never one that is still being restored from a snapshot. */
export interface ListView {
  /** Groups up to this number are in the list, or were removed. */
  readonly knownThrough: Index;
  has(group: number): boolean;
  isReserved(group: number): boolean;
}

export interface LocalView {
  /** Whether the host has a node for the group, has closed it, has only data on its disk, or nothing. */
  readonly presence: "hosted" | "closed" | "stored" | "none";
  /**
   * True if the host is an initial member, or has received a Raft message for the group, as when a leader adds it. For a closed
   * group, only a leader's message or a request for a vote counts.
   */
  readonly isNeeded: boolean;
  /** The index of the removal fence, or 0. */
  readonly fence: Index;
}

/** After `wait`, ask again when the list has advanced. */
export type Step = "open" | "remove" | "wait" | "none";

export function stepFor(group: number, list: ListView, { presence, isNeeded, fence }: LocalView): Step {
  if (presence === "none" && !isNeeded) return "none";
  if (!list.has(group)) {
    if (group > list.knownThrough || list.isReserved(group)) return "wait";
    return presence === "none" ? "none" : "remove";
  }
  if (presence === "hosted") return "none";
  if (presence === "closed" && !isNeeded) return "none";
  return fence > list.knownThrough ? "wait" : "open";
}
