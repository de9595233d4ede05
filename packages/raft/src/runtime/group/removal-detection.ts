/**
 * Determines whether this node was ever a member, and whether it has been removed. Compaction can erase both facts from its log.
 * The node therefore records its membership on disk, and trusts any member that reports its removal.
 */
import type { Raft } from "../../core/raft.js";
import type { Index, MemberId } from "../../core/types.js";
import type { NodeStorage } from "../process/data-directory.js";
import type { Group } from "./group.js";

/** The index of an imported cluster's first configuration. In a bootstrapped cluster, it holds the first leader's no-op. */
const IMPORTED_AT = 1;

export class RemovalDetection {
  readonly #group: Group;
  readonly #raft: Raft;
  readonly #storage: NodeStorage;
  #takenInAt: Index | null;

  constructor(group: Group, raft: Raft, storage: NodeStorage) {
    this.#group = group;
    this.#raft = raft;
    this.#storage = storage;
    // With multiple groups, a removed member may rejoin under its old ID (group.ts), so there is nothing to record.
    this.#takenInAt = group.mayReturn ? null : storage.takenInAt;
    this.note();
  }

  /** The index of a committed configuration that listed this node, even if it has been compacted. Null if there was none. */
  get memberAt(): Index | null {
    const known = this.#raft.memberAt ?? this.#takenInAt;
    if (known !== null) return known;
    // Initial members belong to the configuration at index 0.
    return this.#group.hostProcess.isFounder && this.#raft.currentTerm > 0 ? 0 : null;
  }

  get wasMember(): boolean {
    return !this.#group.mayReturn && this.memberAt !== null;
  }

  /** Records on disk that a joining node has become a member. Call it for every committed configuration. */
  note(): void {
    const { mayReturn, hostProcess } = this.#group;
    const index = this.#raft.memberAt;
    if (mayReturn || this.#takenInAt !== null || hostProcess.isFounder || index === null) return;
    this.#takenInAt = index;
    // A full disk is not fatal here. The write is retried with the next configuration, or at the next startup.
    this.#storage.recordTakenIn(index, (error) => {
      if (error !== null) this.#takenInAt = null;
    });
  }

  /** Handles a peer's report that a committed configuration excludes this node. Returns true if the node was removed. */
  isRemovedBy(reporter: MemberId, configurationIndex: Index): boolean {
    const raft = this.#raft;
    if (this.#isFromOtherData(reporter, configurationIndex)) return false;
    // The node may have crashed just before stopping, and its log may no longer show that it was a member. Or its log may have
    // lost the entry that added it, which the reporting member does not yet know to be committed.
    const isForgotten =
      !this.#group.mayReturn &&
      !raft.configuration.members.some(({ id }) => id === raft.id) &&
      configurationIndex >= raft.configurationIndex &&
      configurationIndex > (this.memberAt ?? Number.POSITIVE_INFINITY);
    return isForgotten || raft.isLeftOutBy(configurationIndex);
  }

  /**
   * An import keeps the cluster ID if the names and the token are the same (../offline/migrate.ts), so a node with other data can
   * connect. Believing it would stop the members that were imported correctly.
   */
  #isFromOtherData(reporter: MemberId, configurationIndex: Index): boolean {
    const { memberAt, configuration } = this.#raft;
    if (configuration.members.some(({ id }) => id === reporter)) return false;
    // One cluster cannot commit two configurations at one index, but the cluster that an import replaces may be at any index.
    return configurationIndex === memberAt || memberAt === IMPORTED_AT;
  }
}
