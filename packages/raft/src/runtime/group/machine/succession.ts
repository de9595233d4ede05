/**
 * Decides what a leader does if its code was not written for the state. An *outdated* member's code is older than the state. A
 * member is *ahead* if a migration lies between the state and the version that the member allows. Either kind can win an election,
 * but neither may run commands.
 *
 * A leader that is ahead prefers a voter with the old code to the migration. Commands therefore run on the old code until the last old
 * voter stops, and a rollback remains possible for that long. Leadership only ever moves to a voter that allows a lower version, so it
 * cannot go back and forth. Between batches, such a leader:
 *
 * - Transfers to a voter that is neither ahead, outdated, closing nor recovering. A transfer that times out while the voter is
 *   catching up does not count as failed.
 * - Waits, during its first election timeout, for a voter that has not announced its version.
 * - Migrates if there is no such voter or two transfers have failed, provided that a quorum of voters is ahead.
 * - After a failed migration, refuses commands, tells the members the error, and transfers as soon as an old voter appears.
 *
 * Logging the initial state of a new group is decided like a migration, so that a canary creates nothing that its peers cannot serve:
 *
 * 1. The leader transfers to a running voter whose code is older than the version at which the leader would start. That voter would start
 *    at a lower version, so these transfers end too.
 * 2. It waits up to an election timeout for the running voters to announce their versions, but not for one whose host is down or cannot
 *    run the group. No code is older than version 1, so for that version it waits only for rule 3.
 * 3. It starts the group itself only if a quorum has that version, and no conflicting key paths. Every majority then includes a voter
 *    that can serve.
 * 4. It skips a voter that might start at a version for which the leader's release lacks a step, unless such voters are a quorum. The
 *    leader is then a canary that must not block the group, and becomes unfit.
 * 5. An unfit voter announces that it is closing, and counts for nothing. An unfit leader transfers to any other voter.
 * 6. It transfers to a voter whose conflicting key paths a quorum shares. That voter satisfies rule 3, so it keeps the leadership. The
 *    leader of a state without recorded paths transfers likewise, but keeps running commands if that fails.
 */
import { hasQuorum } from "../../../core/membership/quorum.js";
import type { Raft } from "../../../core/raft.js";
import type { HostMonitor } from "../../../core/replication/live-hosts.js";
import type { Index, MemberId, Micros, Term } from "../../../core/types.js";
import { type CodeVersion, type Executor, neededVersion, pendingMigration } from "../../api/executor.js";
import type { GroupContext } from "../context.js";
import type { CodeVersions } from "./code-versions.js";

/** An old voter that cannot take over must not stop the commands for good. */
const MAX_FAILED_TRANSFERS = 2;

export interface Facts {
  /** False if the leader is outdated, or its migration has failed. */
  readonly canMigrate: boolean;
  /** Whether some voter can run commands on the state, or would start a new group at a lower version. */
  readonly hasSuccessor: boolean;
  /** Whether such a voter may still announce itself. */
  readonly expectsSuccessor: boolean;
  /** Whether a quorum has the code for the version that the leader would log. */
  readonly isQuorumAhead: boolean;
  readonly failedTransfers: number;
  /** Whether the last transfer has failed just now. */
  readonly hasJustFailed: boolean;
}

/** `migrate` also starts a new group. `refuse` fails the commands with the reason, and `wait` keeps them waiting. */
export type Decision = "transfer" | "migrate" | "refuse" | "wait";

function decideSuccession(facts: Facts): Decision {
  const { canMigrate, hasSuccessor, expectsSuccessor, isQuorumAhead, failedTransfers, hasJustFailed } = facts;
  // Commands wait during a transfer, so the pause lets their callers learn what is wrong.
  if (!canMigrate) return hasSuccessor && !hasJustFailed ? "transfer" : "refuse";
  if (hasSuccessor) return isQuorumAhead && failedTransfers >= MAX_FAILED_TRANSFERS ? "migrate" : "transfer";
  return isQuorumAhead && !expectsSuccessor ? "migrate" : "wait";
}

interface SuccessionParts {
  readonly group: Pick<GroupContext, "clock" | "hostProcess" | "options">;
  readonly raft: Raft;
  readonly versions: CodeVersions;
  readonly hosts: Pick<HostMonitor, "isDown"> | null;
}

interface Survey extends Pick<Facts, "isQuorumAhead"> {
  /** Best first. */
  readonly successors: readonly MemberId[];
  /** Whether any other voter might turn out to be a successor. */
  readonly hasUnknown: boolean;
}

export class Succession {
  /** When `review` must be called again, even if nothing has happened. Null unless it has work left. */
  reviewAt: Micros | null = null;
  /** While it is true, the leader must not start a batch. */
  isWaiting = false;
  /** Whether forwarded requests wait too. Most new groups wait briefly for an announcement, and a retry would take longer. */
  keepsRequests = false;
  readonly #parts: SuccessionParts;
  readonly #electionMicros: Micros;
  /** The migration or start that this leader has decided on. It then runs to its end, even if an old voter returns. */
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
    const isOutdated = executor.refusal !== null;
    // A leader that cannot store the initial state must tell the callers.
    const start = isOutdated || hasFailed ? null : executor.startVersion;
    const pending = start ?? pendingMigration(executor);
    if (!isOutdated && pending === null && this.#parts.versions.hasConflicts) this.#yieldIfOutvoted(executor);
    if (!isOutdated && (pending === null || (pending === this.#granted && !hasFailed))) return this.#endReview(pending);
    const now = this.#parts.group.clock.now();
    this.#countFailure();
    const announcementsEnd = since + this.#electionMicros;
    const isEarly = now < announcementsEnd;
    const { successors, hasUnknown, isQuorumAhead } =
      start === null ? this.#surveyForState(executor, now) : this.#surveyForStart(start, executor.oldestVersion ?? 1, now);
    const decision = decideSuccession({
      canMigrate: !isOutdated && !hasFailed,
      hasSuccessor: successors.length > 0,
      expectsSuccessor: isEarly && hasUnknown,
      isQuorumAhead,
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
    this.keepsRequests = start !== null && isEarly && decision === "wait";
    if (isEarly) this.reviewAt = announcementsEnd;
    else this.reviewAt = this.isWaiting || successors.length > 0 ? now + this.#electionMicros : null;
  }

  /** Rule 6, for a state that exists. */
  #yieldIfOutvoted(executor: Executor): void {
    if (executor.fitsRecord === true) return;
    const { group, versions } = this.#parts;
    const [now, stateVersion] = [group.clock.now(), neededVersion(executor)];
    this.#countFailure();
    const [target] = this.#findSuccessors(now, (_code, id) => versions.outvotes(id, stateVersion)).successors;
    if (target !== undefined && this.#failedTransfers < MAX_FAILED_TRANSFERS) this.#transferTo(target, now);
  }

  #endReview(granted: number | null): void {
    this.#granted = granted;
    this.isWaiting = false;
    // A migration that fails appends nothing, so a quiescent group might take no further turn.
    this.reviewAt = granted === null ? null : this.#parts.group.clock.now() + this.#electionMicros;
  }

  /** The successors are the voters that can run commands on the state. */
  #surveyForState(executor: Executor, now: Micros): Survey {
    const stateVersion = neededVersion(executor);
    // An outdated member does not know the later migrations, and any voter that is not outdated is better.
    const tooNew = executor.refusal === null ? executor.nextMigration : Number.POSITIVE_INFINITY;
    return {
      ...this.#findSuccessors(now, (code) => code === null || (code.version >= stateVersion && code.allowed < tooNew)),
      isQuorumAhead: this.#hasQuorum(({ allowed }) => allowed >= executor.nextMigration),
    };
  }

  /** The successors are the running voters that could not serve a state of version `start`. This code needs version `oldest` or later. */
  #surveyForStart(start: number, oldest: number, now: Micros): Survey {
    const { group, hosts, versions } = this.#parts;
    const monitor = hosts ?? group.hostProcess;
    // A held release starts at the version that it allows, if it has `heldInitial`.
    const isTooOld = ({ version, allowed }: CodeVersion): boolean => version < start && allowed < oldest;
    const isCanary = this.#hasQuorum(isTooOld);
    const qualifies = (code: CodeVersion): boolean => code.version < start && (isCanary || !isTooOld(code));
    const mayQualify = (code: CodeVersion | null, id: MemberId): boolean =>
      !monitor.isDown(id) && (code === null ? start > 1 : qualifies(code) || versions.outvotes(id, start));
    return { ...this.#findSuccessors(now, mayQualify), isQuorumAhead: versions.hasQuorumFor(start) };
  }

  #hasQuorum(counts: (code: CodeVersion) => boolean): boolean {
    const { raft, versions } = this.#parts;
    return hasQuorum(raft.configuration, (id) => {
      const code = versions.of(id);
      return code !== null && counts(code);
    });
  }

  /** `mayQualify` gets null for a voter that has not announced its code. */
  #findSuccessors(now: Micros, mayQualify: (code: CodeVersion | null, id: MemberId) => boolean): Omit<Survey, "isQuorumAhead"> {
    const { raft, versions } = this.#parts;
    const successors: MemberId[] = [];
    let hasUnknown = false;
    // Even a voter with priority 0 is better than a leader that cannot serve.
    for (const id of new Set([...raft.successors(now).map((each) => each.id), ...raft.configuration.voters])) {
      const [code, progress] = [versions.of(id), raft.progress.get(id)];
      if (progress === undefined || versions.isClosing(id) || !mayQualify(code, id)) continue;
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
