/** Lets the leader compare the entries that each follower has applied with its own. applied-checksums.ts computes the checksums. */
import type { Raft } from "../../../core/raft.js";
import type { Entry, MemberId } from "../../../core/types.js";
import type { AppliedBlock } from "../../wire/notes.js";
import { encodeNote } from "../../wire/payload.js";
import type { GroupContext } from "../context.js";
import { AppliedChecksums, BLOCK_ENTRIES, REMEMBERED_BLOCKS } from "./applied-checksums.js";

type Context = Pick<GroupContext, "hostProcess" | "number" | "publish">;

export class EntryComparison {
  readonly #group: Context;
  readonly #raft: Raft;
  readonly #checksums = new AppliedChecksums();
  /** The names of the followers whose divergence has already been reported. */
  #reported: readonly string[] = [];
  /** Checksums of applied blocks that have not been sent to the leader yet. */
  #unsent: readonly AppliedBlock[] = [];

  constructor(group: Context, raft: Raft) {
    this.#group = group;
    this.#raft = raft;
  }

  applying(entries: readonly Entry[]): void {
    const blocks = this.#checksums.add(entries);
    if (blocks.length > 0 && this.#raft.role !== "leader") this.#unsent = [...this.#unsent, ...blocks].slice(-REMEMBERED_BLOCKS);
  }

  /** Called ahead of each message to the leader. */
  sendChecksums(leader: MemberId): void {
    if (this.#unsent.length === 0) return;
    const { hostProcess, number } = this.#group;
    const connection = hostProcess.peers.connectionTo(leader, "main");
    for (const block of this.#unsent)
      if (connection !== null) hostProcess.peers.send(connection, encodeNote(number, { kind: "appliedBlock", block }));
    this.#unsent = [];
  }

  received(name: string, block: AppliedBlock): void {
    if (this.#raft.role !== "leader" || this.#checksums.differs(block) !== true || this.#reported.includes(name)) return;
    this.#reported = [...this.#reported, name];
    this.#group.publish({ type: "appliedDiffers", name, first: block.through - BLOCK_ENTRIES + 1, last: block.through });
  }
}
