/**
 * Sets and withdraws the marks of this host's removals. A mark belongs to the call that has set it. A host withdraws the marks that its
 * calls have left behind, as after a crash, and the leader of group 0 withdraws those of former hosts.
 *
 * A call's membership change goes to the leader before the withdrawal of its mark, so it is either earlier in the log, or lost.
 */

import type { Index, MemberId } from "../../../core/types.js";
import type { ProposeResult } from "../../api/node.js";
import { submitProposal } from "../../group/requests.js";
import type { AbortableCall } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import { hostsOf, listOf, type StartedRoot } from "../common/host-view.js";
import { encodeMark, encodeUnmark, type RemovalMark } from "../list/group-list.js";

/** Whether the change that removes the marked hosts is staged. It keeps its mark, so that it is checked again (waiting-removal.ts). */
export function awaitsChange({ running }: StartedRoot, { hosts }: RemovalMark): boolean {
  return running.raft.configuration.staged?.remove.some((id) => hosts.includes(id)) === true;
}

export class RemovalMarks {
  readonly #root: StartedRoot;
  /** The marks whose calls are in progress. */
  readonly #held = new Set<Index>();
  /** While a proposal is in flight, a mark may belong to a call that does not know its index yet. */
  #proposals = 0;

  constructor(root: StartedRoot) {
    this.#root = root;
  }

  /** Returns the mark's index, which the caller must pass to `release` or `withdraw`. */
  *set(call: AbortableCall, hosts: readonly MemberId[], isForced: boolean, timeoutMs: number): Task<Index> {
    const command = encodeMark({ owner: this.#root.running.raft.id, hosts, isForced });
    this.#proposals += 1;
    try {
      const { index } = yield* call.wait<ProposeResult>((done) => submitProposal(this.#root, command, timeoutMs, done));
      this.#held.add(index);
      return index;
    } finally {
      this.#proposals -= 1;
    }
  }

  /** The mark's call has ended, and `tick` withdraws it once its change is no longer staged. */
  release(index: Index): void {
    this.#held.delete(index);
  }

  /** Calls back after one attempt. If that fails, `tick` repeats it. */
  withdraw(index: Index, done: () => void = () => undefined): void {
    this.#held.delete(index);
    this.#proposals += 1;
    submitProposal(this.#root, encodeUnmark(index), this.#root.options.electionTimeoutMs, () => {
      this.#proposals -= 1;
      done();
    });
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    const root = this.#root;
    if (this.#proposals > 0) return;
    const { id, role } = root.running.raft;
    for (const [index, mark] of listOf(root).marks) {
      const isLeft = mark.owner === id ? !this.#held.has(index) : role === "leader" && !hostsOf(root).includes(mark.owner);
      if (isLeft && !awaitsChange(root, mark)) this.withdraw(index);
    }
  }
}
