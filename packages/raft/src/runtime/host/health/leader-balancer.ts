/**
 * Implements `balanceLeaders`: a leader returns its group to the best healthy voter by priority and rank (group/leadership/rank.ts).
 * All hosts use the same order, and a group only ever moves up in it, so the transfers stop by themselves.
 *
 * The target must be caught up, run code no older than the leader's that needs no migration, and have been responsive for
 * `TIMEOUTS.stableHost`. Migrations and membership changes are not interrupted.
 */

import { isJoint } from "../../../core/membership/quorum.js";
import type { MemberId, Micros } from "../../../core/types.js";
import type { Group } from "../../group/group.js";
import { submitTransfer } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import type { ProcessResources } from "../../process/process-resources.js";
import { type Backoff, BackoffPolicy } from "../common/backoff.js";
import type { HostView } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";

/** A backoff starts at that time too, and doubles up to this multiple of it. */
const MAX_BACKOFF = 128;
const MAX_TRANSFERS = 8;
const GROUPS_PER_TICK = 100;

export class LeaderBalancer {
  readonly #host: HostView;
  readonly #process: ProcessResources;
  readonly #mustMove: (group: Group) => boolean;
  readonly #stableMicros: Micros;
  readonly #backoff: BackoffPolicy;
  /** The position in the current pass over the groups, which spans several ticks. Null between passes. */
  #sweep: Iterator<{ readonly node: Group }> | null = null;
  #transfersInProgress = 0;
  /** Follows every transfer, because a voter may keep giving the group back, for example if its disk is slow. */
  readonly #groupBackoffs = new WeakMap<Group, Backoff>();
  /** Follows a failed transfer, because each failure stops a group's writes for an election timeout. */
  readonly #hostBackoffs = new Map<MemberId, Backoff>();

  /** A group that `mustMove` keeps its leader, because its preferred voter may be about to leave. */
  constructor(host: HostView, hostProcess: ProcessResources, mustMove: (group: Group) => boolean) {
    this.#mustMove = mustMove;
    this.#host = host;
    this.#process = hostProcess;
    this.#stableMicros = TIMEOUTS.stableHost * hostProcess.options.electionTimeoutMs * 1000;
    this.#backoff = new BackoffPolicy(hostProcess, this.#stableMicros, MAX_BACKOFF);
  }

  /** Reviews the next few groups, so that its cost does not grow with their number. */
  tick(): void {
    for (const id of this.#hostBackoffs.keys()) if (this.#process.isDown(id)) this.#hostBackoffs.delete(id);
    this.#sweep ??= this.#host.groups[Symbol.iterator]();
    for (
      let count = 0;
      this.#sweep !== null && count < GROUPS_PER_TICK && this.#transfersInProgress < MAX_TRANSFERS;
      count += 1
    ) {
      const next = this.#sweep.next();
      if (next.done === true) this.#sweep = null;
      else if (next.value.node.isUp) this.#review(next.value.node);
    }
  }

  #review(group: Group): void {
    if (this.#mustMove(group)) return;
    const target = this.#targetOf(group);
    if (target === undefined || this.#backoff.applies(this.#groupBackoffs.get(group), target)) return;
    this.#groupBackoffs.set(group, this.#backoff.extended(this.#groupBackoffs.get(group), target));
    this.#transfersInProgress += 1;
    submitTransfer(group, memberName(target), TIMEOUTS.leaderTransfer * group.options.electionTimeoutMs, (error) => {
      this.#transfersInProgress -= 1;
      const backoff = this.#hostBackoffs.get(target);
      // Concurrent transfers to one host fail together, and count as one failure.
      if (this.#backoff.applies(backoff, target)) return;
      if (error === null) this.#hostBackoffs.delete(target);
      else this.#hostBackoffs.set(target, this.#backoff.extended(backoff, target));
    });
  }

  /** The voter that should lead instead of this host. Undefined if there is none, or a transfer or a change is in progress. */
  #targetOf({ running, clock }: Group): MemberId | undefined {
    if (running?.raft.role !== "leader") return undefined;
    const { raft, execution } = running;
    const { configuration, configurationIndex, commitIndex, transferring } = raft;
    if (transferring || configurationIndex > commitIndex || isJoint(configuration) || configuration.staged !== null)
      return undefined;
    const now = clock.now();
    const isHealthy = (id: MemberId): boolean =>
      now - (this.#process.upSince(id) ?? now) >= this.#stableMicros && !this.#backoff.applies(this.#hostBackoffs.get(id), id);
    return raft
      .successors(now)
      .find(
        ({ id, isPreferred, isCaughtUp }) => isPreferred && isCaughtUp && isHealthy(id) && execution?.mayYieldTo(id) !== false,
      )?.id;
  }
}
