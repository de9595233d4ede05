/**
 * Determines whether this node was ever a member, and whether it has been removed. Compaction can erase both facts from its log.
 * The node therefore records its membership on disk, and relies on other members to report its removal.
 */
import type { Raft } from "../../../core/raft.js";
import type { Index, MemberId } from "../../../core/types.js";
import { memberName } from "../../member-id.js";
import type { GroupContext } from "../context.js";
import type { NodeStorage } from "../storage.js";

/** The index of an imported snapshot's configuration. In a bootstrapped cluster, it holds the first leader's no-op. */
const IMPORTED_AT = 1;

type Context = Pick<GroupContext, "hostProcess" | "mayReturn" | "warning">;

export class RemovalDetection {
  readonly #group: Context;
  readonly #raft: Raft;
  readonly #storage: NodeStorage;
  #admittedAt: Index | null;
  /** The last node whose report was disregarded. A node repeats its report with every pre-vote. */
  #disregarded: MemberId | null = null;

  constructor(group: Context, raft: Raft, storage: NodeStorage) {
    this.#group = group;
    this.#raft = raft;
    this.#storage = storage;
    // With multiple groups, a removed member may rejoin under its old ID (group.ts), so there is nothing to record.
    this.#admittedAt = group.mayReturn ? null : storage.takenInAt;
    this.note();
  }

  /** The index of a committed configuration that listed this node, even if it has been compacted. Null if there was none. */
  get memberAt(): Index | null {
    const known = this.#raft.memberAt ?? this.#admittedAt;
    if (known !== null) return known;
    // Initial members belong to the configuration at index 0.
    return this.#group.hostProcess.isInitialMember && this.#raft.currentTerm > 0 ? 0 : null;
  }

  get wasMember(): boolean {
    return !this.#group.mayReturn && this.memberAt !== null;
  }

  /** Records on disk that a joining node has become a member. Call it for every committed configuration. */
  note(): void {
    const { mayReturn, hostProcess } = this.#group;
    const index = this.#raft.memberAt;
    if (mayReturn || this.#admittedAt !== null || hostProcess.isInitialMember || index === null) return;
    this.#admittedAt = index;
    // A full disk is not fatal here. The write is retried with the next configuration, or at the next startup.
    this.#storage.recordTakenIn(index, (error) => {
      if (error !== null) this.#admittedAt = null;
    });
  }

  /** Handles a peer's report that a committed configuration excludes this node. Returns true if the node was removed. */
  isRemovedBy(reporter: MemberId, configurationIndex: Index): boolean {
    const raft = this.#raft;
    // The node may have crashed just before stopping, and its log may no longer show that it was a member. Or its log may have
    // lost the entry that added it, which the reporting member does not yet know to be committed.
    const isForgotten =
      !this.#group.mayReturn &&
      !raft.configuration.members.some(({ id }) => id === raft.id) &&
      configurationIndex >= raft.configurationIndex &&
      configurationIndex > (this.memberAt ?? Number.POSITIVE_INFINITY);
    if (!isForgotten && !raft.isLeftOutBy(configurationIndex)) return false;
    if (this.#isCredible(reporter, configurationIndex)) return true;
    this.#warnOfNonMember(reporter);
    return false;
  }

  /**
   * A cluster that is imported or bootstrapped with the names and the token of an earlier one has the same ID, so the members of
   * the earlier cluster can connect, and their configurations exclude this node. Believing them could stop a whole healthy cluster.
   */
  #isCredible(reporter: MemberId, configurationIndex: Index): boolean {
    const { memberAt, configuration, id } = this.#raft;
    const isListed = (member: MemberId): boolean => configuration.members.some((each) => each.id === member);
    if (isListed(reporter)) return true;
    // A member with peers waits to hear it from one of them. If it was removed and they are all gone, it can do no harm without
    // them. A node that may return is not stopped by a report, and needs it in order to join again.
    const hasPeers = isListed(id) && configuration.members.length > 1;
    if (hasPeers && !this.#group.mayReturn) return false;
    // One cluster cannot commit two configurations at one index, but the cluster that an import replaces may be at any index.
    return configurationIndex !== memberAt && memberAt !== IMPORTED_AT;
  }

  #warnOfNonMember(reporter: MemberId): void {
    if (this.#disregarded === reporter) return;
    this.#disregarded = reporter;
    this.#group.warning(
      `${memberName(reporter)} reports that this node is not a member. The report is ignored, because this node's configuration does not list the sender. If the sender is left over from an earlier cluster with the same token, stop it. If this node was removed, stop it`,
    );
  }
}
