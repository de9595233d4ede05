/**
 * Repeats the verdict before a replacement of hosts completes, on the leader of group 0. The change can wait for its new hosts long
 * after its call has ended, and a replica can fail meanwhile. A forced change is not held back.
 */

import type { Index, Micros } from "../../../core/types.js";
import { AbortableCall } from "../../process/abortable-call.js";
import { runTask } from "../../task.js";
import { electionTimeouts, listOf, placementOf } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { RemovalMark } from "../list/group-list.js";
import { type ReleaseParts, Releases } from "./releases.js";
import { awaitsChange } from "./removal-marks.js";
import { obstacleText } from "./removal-texts.js";

interface Check {
  readonly mark: Index;
  readonly releases: Releases;
  /** Infinite while a round is in progress. */
  nextAt: Micros;
  holdsUntil: Micros;
  obstacle: string | null;
}

export class WaitingRemoval {
  readonly #parts: ReleaseParts;
  #check: Check | null = null;

  constructor(parts: ReleaseParts) {
    this.#parts = parts;
  }

  /** Why the staged change of group 0 is held back, or null. */
  get obstacle(): string | null {
    const check = this.#check;
    const { root } = this.#parts;
    return check !== null && root.running.raft.role === "leader" && this.#mark?.[0] === check.mark ? check.obstacle : null;
  }

  /** The mark of the staged change. An earlier one belongs to another call, whose host may be down and unable to withdraw it. */
  get #mark(): readonly [Index, RemovalMark] | undefined {
    const { root } = this.#parts;
    return [...listOf(root).marks].findLast(([, each]) => awaitsChange(root, each));
  }

  /** The core asks in every turn once the new hosts have caught up. */
  mayComplete(): boolean {
    const { root } = this.#parts;
    const latest = this.#mark;
    if (latest === undefined || latest[1].isForced) return true;
    const [mark, { hosts }] = latest;
    if (this.#check?.mark !== mark) {
      const releases = new Releases(this.#parts, { kind: "removal", leaving: hosts }, mark);
      this.#check = { mark, releases, nextAt: 0, holdsUntil: 0, obstacle: null };
    }
    const check = this.#check;
    if (root.clock.now() < check.holdsUntil) return true;
    if (root.clock.now() < check.nextAt) return false;
    check.nextAt = Number.POSITIVE_INFINITY;
    runTask(
      () => check.releases.nextRound(new AbortableCall(root)),
      (_error, round) => {
        const now = root.clock.now();
        check.nextAt = now + electionTimeouts(root, TIMEOUTS.stagedRemovalCheck);
        if (round === null) return;
        const isReleased = round.needed.length + round.unconfirmed.length === 0;
        check.obstacle = isReleased
          ? null
          : `the change of hosts is waiting: ${obstacleText(hosts, round, placementOf(root) !== null)}. To give the change up, call host.membership.cancel`;
        if (isReleased) check.holdsUntil = now + electionTimeouts(root, 1);
        root.running.driver.schedule();
      },
    );
    return false;
  }
}
