/** Decides when one group's turns and timers wait for the host's pacer (../shared/pacer.ts). */
import type { RaftEvent } from "../../../core/event.js";
import { quorumValue } from "../../../core/membership/quorum.js";
import type { Raft } from "../../../core/raft.js";
import type { Micros } from "../../../core/types.js";
import type { Clock } from "../../ports.js";
import type { GroupContext } from "../context.js";
import type { Transfers } from "../leadership/transfers.js";
import type { Execution } from "../machine/execution.js";
import type { Proposals } from "../proposals/proposals.js";
import type { Reads } from "../reads.js";
import type { Paced, Pacer } from "../shared/pacer.js";
import { NEVER } from "./deadline-timer.js";

interface PacingParts {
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

export class Pacing implements Paced {
  readonly #parts: PacingParts;
  readonly #pacer: Pacer;
  readonly #runTurn: () => void;
  #isQueued = false;
  #areTimersDue = false;
  /** True if a peer, which may have callers, cannot win the election because this replica's log is longer. */
  #isNeededAsLeader = false;
  #isStopped = false;

  constructor(parts: PacingParts, pacer: Pacer, runTurn: () => void) {
    this.#parts = parts;
    this.#pacer = pacer;
    this.#runTurn = runTurn;
  }

  /** Whether nobody is waiting for this group: no caller, no event handler, and no follower that expects heartbeats. */
  get applies(): boolean {
    const { raft, proposals, reads, transfers, execution } = this.#parts;
    if (this.#isNeededAsLeader || (raft.role === "leader" && !raft.quiescent)) return false;
    return proposals.count + transfers.count === 0 && !reads.hasAsked && !reads.hasUnasked && execution?.hasEvents !== true;
  }

  get isQuiescent(): boolean {
    return this.#parts.raft.quiescent;
  }

  deferTurn(): void {
    if (!this.#isQueued) this.#pacer.add(this);
    this.#isQueued = true;
  }

  /** A campaign that cannot reach a quorum is not repeated until there is news of a peer, or it would crowd out other groups. */
  deferTimers(): void {
    this.#areTimersDue = true;
    if (this.#parts.raft.role !== "preCandidate" || this.#reachesQuorum) this.deferTurn();
  }

  /** When the timer must fire for this deadline of the core. One that passed in the queue must not look like a process pause. */
  timerFor(deadline: Micros, now: Micros): Micros {
    if (deadline > now) this.#areTimersDue = false;
    return this.#areTimersDue && this.applies ? NEVER : Math.max(deadline, now);
  }

  /** The core's time is that of its last input, which is too old for the deadlines that a delayed turn sets. */
  beginTurn(): void {
    if (this.#isQueued) this.#parts.raft.reportPause(this.#parts.clock.now(), 0);
  }

  happened(event: RaftEvent): void {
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
    return quorumValue(raft.configuration, (id) => Number(id === raft.id || !group.hostProcess.isDown(id))) === 1;
  }
}
