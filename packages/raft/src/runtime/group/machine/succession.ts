/**
 * Decides what a leader does if its code was not written for the state. An *outdated* member's code is older than the state. A
 * member is *ahead* if a migration lies between the state and the version that the member allows. Either kind can win an election,
 * but neither may run commands.
 *
 * A leader that is ahead prefers a voter with the old code to the migration. Commands therefore run on the old code until the last old
 * voter stops, and a rollback remains possible for that long. Leadership only ever moves to a voter that allows a lower version, so it
 * cannot go back and forth.
 */
import { hasQuorum } from "../../../core/membership/quorum.js";
import type { Raft } from "../../../core/raft.js";
import type { Index, MemberId, Micros, Term } from "../../../core/types.js";
import { type Executor, pendingMigration } from "../../api/executor.js";
import type { GroupContext } from "../context.js";
import type { CodeVersions } from "./code-versions.js";

/** An old voter that cannot take over must not stop the commands for good. */
const MAX_FAILED_TRANSFERS = 2;

export interface Facts {
  /** False if the leader is outdated, or its migration has failed. */
  readonly canMigrate: boolean;
  /** Whether some voter can run commands on the state. */
  readonly hasSuccessor: boolean;
  /** Whether such a voter may still announce itself. */
  readonly expectsSuccessor: boolean;
  readonly isQuorumAhead: boolean;
  readonly failedTransfers: number;
  /** Whether the last transfer has failed just now. */
  readonly hasJustFailed: boolean;
}

/** `refuse` fails the commands with the reason, and `wait` keeps them waiting. */
export type Decision = "transfer" | "migrate" | "refuse" | "wait";

function decideSuccession(facts: Facts): Decision {
  const { canMigrate, hasSuccessor, expectsSuccessor, isQuorumAhead, failedTransfers, hasJustFailed } = facts;
  // Commands wait during a transfer, so the pause lets their callers learn what is wrong.
  if (!canMigrate) return hasSuccessor && !hasJustFailed ? "transfer" : "refuse";
  if (hasSuccessor) return isQuorumAhead && failedTransfers >= MAX_FAILED_TRANSFERS ? "migrate" : "transfer";
  return isQuorumAhead && !expectsSuccessor ? "migrate" : "wait";
}

interface SuccessionParts {
  readonly group: Pick<GroupContext, "clock" | "options">;
  readonly raft: Raft;
  readonly versions: CodeVersions;
}

export class Succession {
  /** When `review` must be called again, even if nothing has happened. Null unless it has work left. */
  reviewAt: Micros | null = null;
  /** While it is true, the leader must not start a batch. */
  isWaiting = false;
  readonly #parts: SuccessionParts;
  readonly #electionMicros: Micros;
  /** The migration that this leader has decided on. It then runs to its end, even if an old voter returns. */
  #granted: number | null = null;
  /** It outlasts a term, because a target that cannot win an election can still depose this leader. */
  #failedTransfers = 0;
  #transfer: { readonly target: MemberId; readonly matchIndex: Index; readonly term: Term; readonly at: Micros } | null = null;
  #pausedUntil: Micros = 0;

  constructor(parts: SuccessionParts) {
    this.#parts = parts;
    this.#electionMicros = parts.group.options.electionTimeoutMs * 1000;
  }

  /** This member has stopped appending, because it has lost its leadership or is transferring it. */
  interrupt(): void {
    const { leaderId, id } = this.#parts.raft;
    this.#endReview(null);
    if (leaderId === null || leaderId === id) return;
    this.#failedTransfers = 0;
    this.#transfer = null;
  }

  /** Call it between batches, when the whole log is applied. `since` is when this member was elected. */
  review(executor: Executor, hasFailed: boolean, since: Micros): void {
    const pending = pendingMigration(executor);
    const isOutdated = executor.refusal !== null;
    if (!isOutdated && (pending === null || (pending === this.#granted && !hasFailed))) return this.#endReview(pending);
    const { raft, group, versions } = this.#parts;
    const now = group.clock.now();
    this.#countFailure();
    const announcementsEnd = since + this.#electionMicros;
    const isEarly = now < announcementsEnd;
    const { successors, hasUnknown } = this.#survey(executor, now);
    const isAhead = (id: MemberId): boolean =>
      !versions.isClosing(id) && (versions.of(id)?.allowed ?? 0) >= executor.nextMigration;
    const decision = decideSuccession({
      canMigrate: !isOutdated && !hasFailed,
      hasSuccessor: successors.length > 0,
      expectsSuccessor: isEarly && hasUnknown,
      isQuorumAhead: hasQuorum(raft.configuration, isAhead),
      failedTransfers: this.#failedTransfers,
      hasJustFailed: now < this.#pausedUntil,
    });
    if (decision === "migrate") {
      this.#failedTransfers = 0;
      return this.#endReview(pending);
    }
    // The core refuses a transfer during a membership change.
    if (decision === "transfer") this.#transferTo(successors[this.#failedTransfers % successors.length] as MemberId, now);
    this.isWaiting = !isOutdated && !hasFailed;
    if (isEarly) this.reviewAt = announcementsEnd;
    else this.reviewAt = this.isWaiting || successors.length > 0 ? now + this.#electionMicros : null;
  }

  #endReview(granted: number | null): void {
    this.#granted = granted;
    this.isWaiting = false;
    // A migration that fails appends nothing, so a quiescent group might take no further turn.
    this.reviewAt = granted === null ? null : this.#parts.group.clock.now() + this.#electionMicros;
  }

  /** The voters that can run commands on the state, best first, and whether any other might turn out to be one. */
  #survey(executor: Executor, now: Micros): { readonly successors: MemberId[]; readonly hasUnknown: boolean } {
    const { raft, versions } = this.#parts;
    const { stateVersion } = executor.status();
    // An outdated member does not know the later migrations, and any voter that is not outdated is better.
    const tooNew = executor.refusal === null ? executor.nextMigration : Number.POSITIVE_INFINITY;
    const successors: MemberId[] = [];
    let hasUnknown = false;
    // Even a voter with priority 0 is better than a leader that cannot serve.
    for (const id of new Set([...raft.successors(now).map((each) => each.id), ...raft.configuration.voters])) {
      const [code, progress] = [versions.of(id), raft.progress.get(id)];
      if (progress === undefined || versions.isClosing(id)) continue;
      if (code !== null && (code.version < stateVersion || code.allowed >= tooNew)) continue;
      const isRecovering = now - progress.recoveringAt < this.#electionMicros;
      if (code === null || progress.unreachable || isRecovering) hasUnknown = true;
      else successors.push(id);
    }
    return { successors, hasUnknown };
  }

  #transferTo(target: MemberId, now: Micros): void {
    const { raft } = this.#parts;
    const matchIndex = raft.progress.get(target)?.matchIndex ?? 0;
    if ("target" in raft.transferLeadership(now, target))
      this.#transfer = { target, matchIndex, term: raft.currentTerm, at: now };
  }

  /** This member leads, so its last transfer is over. One that has timed out while its target was catching up has not failed. */
  #countFailure(): void {
    if (this.#transfer === null) return;
    const { raft } = this.#parts;
    const { target, matchIndex, term, at } = this.#transfer;
    this.#transfer = null;
    this.#pausedUntil = at + 2 * this.#electionMicros;
    const reached = raft.progress.get(target)?.matchIndex ?? 0;
    const isCatchingUp = term === raft.currentTerm && reached > matchIndex && reached < raft.lastLogIndex;
    if (!isCatchingUp) this.#failedTransfers += 1;
  }
}
