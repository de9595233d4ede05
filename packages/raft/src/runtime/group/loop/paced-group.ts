/**
 * Decides when one group's turns and timers wait for the host's pacer (../shared/pacer.ts). A group is *unattended* if no caller, event
 * handler or follower waits for it. Any other group runs at once.
 *
 * 1. News of a peer reaches the core of an unattended group at once, but its turn is queued.
 * 2. A timer that is due is queued too, and is disarmed until that turn. If it fired again, the wait would look like a pause of the
 *    process.
 * 3. A pre-candidate that cannot reach a quorum waits for news of a peer instead, or its campaigns would crowd out other groups.
 * 4. After it has refused its vote to an outdated log, a replica counts as attended until it has campaigned or quiesced. It may be the
 *    only one that can win, and the peer may have callers.
 * 5. An unattended, quiescent group takes no turn for news of a peer that is not a member. Otherwise the loss of a host would cost every
 *    other host a turn per replica, however few groups they share.
 */
import type { RaftEvent } from "../../../core/event.js";
import { hasQuorum } from "../../../core/membership/quorum.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId, Micros } from "../../../core/types.js";
import type { Clock } from "../../ports.js";
import type { GroupContext } from "../context.js";
import type { Transfers } from "../leadership/transfers.js";
import type { Execution } from "../machine/execution.js";
import type { Proposals } from "../proposals/proposals.js";
import type { Reads } from "../reads.js";
import type { Paced, Pacer } from "../shared/pacer.js";
import { NEVER } from "./deadline-timer.js";

interface PacedGroupParts {
  readonly group: Pick<GroupContext, "hostProcess">;
  readonly raft: Raft;
  readonly clock: Clock;
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly transfers: Transfers;
  readonly execution: Execution | null;
  readonly heartbeatMicros: Micros;
  readonly electionMicros: Micros;
}

/** What caused a turn. */
type Occasion = "news" | "timer";

interface Facts {
  readonly isUnattended: boolean;
  readonly role: Raft["role"];
  readonly reachesQuorum: () => boolean;
}

function decidePacing(occasion: Occasion, { isUnattended, role, reachesQuorum }: Facts): "run" | "queue" | "awaitNews" {
  if (!isUnattended) return "run";
  // Rule 3.
  if (occasion === "timer" && role === "preCandidate" && !reachesQuorum()) return "awaitNews";
  // Rules 1 and 2.
  return "queue";
}

export class PacedGroup implements Paced {
  readonly #parts: PacedGroupParts;
  readonly #pacer: Pacer;
  readonly #runTurn: () => void;
  #isQueued = false;
  #areTimersDue = false;
  /** Rule 4. */
  #isNeededAsLeader = false;
  #isStopped = false;

  constructor(parts: PacedGroupParts, pacer: Pacer, runTurn: () => void) {
    this.#parts = parts;
    this.#pacer = pacer;
    this.#runTurn = runTurn;
  }

  get #isUnattended(): boolean {
    const { raft, proposals, reads, transfers, execution } = this.#parts;
    if (this.#isNeededAsLeader || (raft.role === "leader" && !raft.quiescent)) return false;
    return proposals.count + transfers.count === 0 && !reads.hasAsked && !reads.hasUnasked && execution?.hasEvents !== true;
  }

  get isQuiescent(): boolean {
    return this.#parts.raft.quiescent;
  }

  /** Returns false if the caller must run the turn. */
  defersNews(peer?: MemberId): boolean {
    return (peer !== undefined && this.#ignores(peer)) || this.#defers("news");
  }

  /** Rule 5. */
  #ignores(peer: MemberId): boolean {
    const { raft } = this.#parts;
    if (!raft.quiescent || raft.hasOutput || peer === raft.leaderId || !this.#isUnattended) return false;
    return raft.configuration.members.every(({ id }) => id !== peer);
  }

  /** Returns false if the caller must fire the core's timers. `deadline` is the earliest of them. */
  defersTimers(deadline: Micros, now: Micros): boolean {
    if (deadline > now) return this.#isUnattended;
    const isDeferred = this.#defers("timer");
    this.#areTimersDue ||= isDeferred;
    return isDeferred;
  }

  #defers(occasion: Occasion): boolean {
    const facts = { isUnattended: this.#isUnattended, role: this.#parts.raft.role, reachesQuorum: () => this.#reachesQuorum };
    const decision = decidePacing(occasion, facts);
    if (decision === "queue" && !this.#isQueued) {
      this.#isQueued = true;
      this.#pacer.add(this);
    }
    return decision !== "run";
  }

  /** When the timer must fire for this deadline of the core (rule 2). */
  timerFor(deadline: Micros, now: Micros): Micros {
    if (deadline > now) this.#areTimersDue = false;
    return this.#areTimersDue && this.#isUnattended ? NEVER : Math.max(deadline, now);
  }

  /** The core's time is that of its last input, which is too old for the deadlines that a delayed turn sets. */
  beginTurn(): void {
    if (this.#isQueued) this.#parts.raft.reportPause(this.#parts.clock.now(), 0);
  }

  onEvent(event: RaftEvent): void {
    if (event.type === "voteRefused" && event.reason === "logNotUpToDate") this.#isNeededAsLeader = true;
    else if (event.type === "electionTimeout" || event.type === "quiescent") this.#isNeededAsLeader = false;
  }

  resume(): Micros {
    const { raft, clock, heartbeatMicros, electionMicros } = this.#parts;
    if (this.#isStopped) return 0;
    this.beginTurn();
    if (this.#areTimersDue) raft.advance(clock.now());
    this.#isQueued = false;
    this.#areTimersDue = false;
    this.#runTurn();
    if (raft.quiescent || raft.role === "follower") return 0;
    // Without a quorum, the group will not quiesce, and gives its peers little to do.
    return this.#reachesQuorum ? electionMicros : heartbeatMicros / 2;
  }

  stop(): void {
    this.#isStopped = true;
  }

  get #reachesQuorum(): boolean {
    const { raft, group } = this.#parts;
    return hasQuorum(raft.configuration, (id) => id === raft.id || !group.hostProcess.isDown(id));
  }
}
