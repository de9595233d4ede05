/** Runs the membership policy on the leader. It turns replication progress and probes into the policy's view of the cluster. */
import type { MemberRecord } from "../../core/membership/configuration.js";
import type { MembershipChange } from "../../core/membership/membership-change.js";
import type { Index, MemberId, Micros, Term } from "../../core/types.js";
import type { StateMachine } from "../api/state-machine.js";
import type { StartedGroup } from "../group/start-group.js";
import { memberName } from "../member-id.js";
import type { Clock } from "../ports.js";
import { type ClusterView, isReadyMember, type MemberHealth, type MembershipPolicy, mustStay, planMembership } from "./policy.js";
import type { Verdict } from "./probe.js";

/** A departure notice expires after this many election timeouts. A departing member renews it many times per timeout. */
const NOTICE_TIMEOUTS = 2;

export interface AutopilotParts extends Pick<StartedGroup<StateMachine>, "raft" | "driver"> {
  readonly clock: Clock;
  readonly policy: MembershipPolicy;
  readonly electionMicros: Micros;
  readonly candidates: () => readonly MemberRecord[];
  /** A member's zone, or "" if it has none. Undefined while there is no connection to it. */
  readonly zoneOf: (id: MemberId) => string | undefined;
  readonly info: (message: string) => void;
}

interface History {
  zone: string;
  healthySince: Micros | null;
  silentSince: Micros | null;
  leaving: { readonly since: Micros; readonly renewedAt: Micros } | null;
}

export class Autopilot {
  readonly #parts: AutopilotParts;
  /** Observations are valid only within one term of this node's leadership. */
  #term: Term = 0;
  readonly #histories = new Map<MemberId, History>();
  /** Recent commit indexes, oldest first, which show how far the log had advanced an election timeout ago. */
  #commits: { readonly at: Micros; readonly index: Index }[] = [];

  constructor(parts: AutopilotParts) {
    this.#parts = parts;
  }

  /** Records a member's announcement that it is shutting down. */
  noteLeaving(id: MemberId): void {
    this.view();
    const history = this.#histories.get(id);
    const now = this.#parts.clock.now();
    if (history !== undefined) history.leaving = { since: history.leaving?.since ?? now, renewedAt: now };
  }

  /** Starts the next change, if one is due. The core refuses a change that is premature, and the next call tries again. */
  reconcile(): void {
    const { driver, policy, info } = this.#parts;
    const view = this.view();
    const change = view === null || !this.#isCommitted ? null : planMembership(view, policy);
    if (view === null || change === null) return;
    driver.feed((raft, now) => {
      if ("index" in raft.changeMembership(now, change, raft.configurationIndex)) info(describe(change, view));
    });
  }

  /** Null unless this node leads. */
  verdictOn(id: MemberId): Verdict | null {
    const { policy } = this.#parts;
    const view = this.view();
    if (view === null) return null;
    if (!this.#isCommitted) return { isReady: false, mustStay: true };
    return { isReady: isReadyMember(view, policy, id), mustStay: mustStay(view, policy, id) };
  }

  get #isCommitted(): boolean {
    const { raft } = this.#parts;
    return raft.configurationIndex <= raft.commitIndex;
  }

  /** Updates the observations, and returns the current view. Null unless this node leads. */
  view(): ClusterView | null {
    const { raft, clock, candidates } = this.#parts;
    if (raft.role !== "leader") return null;
    if (raft.currentTerm !== this.#term) {
      this.#term = raft.currentTerm;
      this.#histories.clear();
      this.#commits = [];
    }
    const { configuration } = raft;
    for (const id of this.#histories.keys())
      if (!configuration.members.some((member) => member.id === id)) this.#histories.delete(id);
    const now = clock.now();
    const requiredIndex = this.#committedATimeoutAgo(now);
    const health = new Map(configuration.members.map(({ id }) => [id, this.#observe(id, now, requiredIndex)]));
    const zones = new Map(configuration.members.map(({ id }) => [id, this.#histories.get(id)?.zone ?? ""]));
    return { configuration, health, candidates: candidates(), zones, leader: raft.id };
  }

  /** A member is caught up if it lags by less than an election timeout, which also holds under continuous writes. */
  #committedATimeoutAgo(now: Micros): Index {
    const { raft, electionMicros } = this.#parts;
    const commits = this.#commits;
    if (now - (commits.at(-1)?.at ?? Number.NEGATIVE_INFINITY) >= electionMicros / 10)
      commits.push({ at: now, index: raft.commitIndex });
    while (now - (commits[1]?.at ?? now) >= electionMicros) commits.shift();
    return commits[0]?.index ?? raft.commitIndex;
  }

  #observe(id: MemberId, now: Micros, requiredIndex: Index): MemberHealth {
    const { raft, electionMicros } = this.#parts;
    const history = this.#histories.getOrInsert(id, { zone: "", healthySince: null, silentSince: null, leaving: null });
    history.zone = this.#parts.zoneOf(id) ?? history.zone;
    if (history.leaving !== null && now - history.leaving.renewedAt > NOTICE_TIMEOUTS * electionMicros) history.leaving = null;

    const progress = raft.progress.get(id);
    const isSelf = id === raft.id;
    const isResponsive =
      isSelf || (progress !== undefined && !progress.unreachable && now - progress.lastContact < electionMicros);
    const isCaughtUp = isSelf || (progress?.state === "replicate" && progress.matchIndex >= requiredIndex);
    history.silentSince = isResponsive ? null : (history.silentSince ?? now);
    history.healthySince = isResponsive && isCaughtUp && history.leaving === null ? (history.healthySince ?? now) : null;

    const elapsedMs = (since: Micros | null): number | null => (since === null ? null : (now - since) / 1000);
    return {
      healthyMs: elapsedMs(history.healthySince),
      silentMs: elapsedMs(history.silentSince),
      leavingMs: elapsedMs(history.leaving?.since ?? null),
    };
  }
}

function describe(change: MembershipChange, { health }: ClusterView): string {
  if (change.kind === "readdress") return `recording the new address ${change.address} of ${memberName(change.id)}`;
  if (change.kind !== "members") return "canceling a promotion, because the new voter is unavailable";
  const cause = (id: MemberId): string => {
    const { leavingMs = null, silentMs = null } = health.get(id) ?? {};
    if (leavingMs !== null) return "shutting down";
    return silentMs === null ? "to spread the voters across zones" : "unresponsive";
  };
  return [
    ...change.addLearners.map(({ name, address }) => `adding ${name} at ${address} as a standby`),
    ...change.promote.map((id) => `promoting ${memberName(id)} to voter`),
    ...change.demote.map((id) => `demoting ${memberName(id)} (${cause(id)})`),
    ...change.remove.map((id) => `removing the standby ${memberName(id)} (unresponsive)`),
  ].join(", ");
}
