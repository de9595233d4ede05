/**
 * How a member handles the time of leases: it checks them ten times a second, and while it leads, it proposes expiries and
 * checkpoints. Pure: the server (api/leases/lease-host.ts) and the simulator each provide a clock and a node.
 */

import type { NodeStatus } from "@quorate/raft/runtime";
import { leaseCheckpointCommand } from "../cluster/compat.js";
import { encodeCommand } from "../commands.js";
import type { LeaseCheckpoint } from "./checkpoint.js";
import { encodeLeaseExpiry, type LeaseExpiry } from "./commands.js";
import { LeaseKeeper } from "./keeper.js";
import type { LeaseTable } from "./table.js";

/** The most expiries in flight. It bounds how long a mass expiry delays the writes of clients. */
const MAX_EXPIRING = 4000;

/** What leases need from the member. */
export interface LeaseMember {
  /** From a monotonic clock. */
  nowMs(): number;
  status(): Pick<NodeStatus, "role" | "currentTerm" | "leader" | "transferring" | "leaderHeardMs" | "clusterId">;
  /** Reads the leases as soon as no command is partly applied, and then calls `done`. Calls neither if the node can't be read. */
  read<T>(select: (leases: LeaseTable) => T, done: (seen: T) => void): void;
  /**
   * Proposes only as the leader of this term, because the next leader owes holders a grace period. `settled` is called whatever the
   * outcome.
   */
  propose(command: Uint8Array, term: number, settled: () => void): void;
}

/** What one check has found for the leader of `term` to propose. */
interface Due {
  readonly term: number;
  readonly expired: readonly LeaseExpiry[];
  readonly checkpoint: LeaseCheckpoint | null;
}

const NOTHING_DUE: Due = { term: 0, expired: [], checkpoint: null };

function keyOf({ id, renewedAt }: LeaseExpiry, term: number): string {
  return `${id} ${renewedAt} ${term}`;
}

export class LeaseTimer {
  readonly keeper = new LeaseKeeper();
  private readonly member: LeaseMember;
  /** The expiries in flight. The keeper reports a lease until it is gone, but a slow expiry must not be proposed again. */
  private readonly expiring = new Set<string>();
  /** The last check stopped at `MAX_EXPIRING`, so more leases may be due. */
  private hasBacklog = false;
  private isCheckpointing = false;

  constructor(member: LeaseMember) {
    this.member = member;
  }

  /** Call it every `LEASE_POLL_MS`. */
  poll(): void {
    this.member.read(
      // The read waits while a long command is applied. Renewals applied in the meantime must not count as earlier.
      (leases) => this.check(leases),
      ({ term, expired, checkpoint }) => {
        if (checkpoint !== null) this.proposeCheckpoint(checkpoint, term);
        for (const each of expired) this.expire(each, term);
      },
    );
  }

  private check(leases: LeaseTable): Due {
    const { member, keeper } = this;
    // Reading the status is most of the cost of an idle check. To the keeper, the skipped checks look like a pause.
    if (leases.size === 0 && keeper.isIdle) return NOTHING_DUE;
    const { role, leader, transferring, currentTerm, leaderHeardMs, clusterId } = member.status();
    // 0 while nobody accepts commands. Clients can't renew their leases then, so that time must not count.
    const term = leader === null || transferring ? 0 : currentTerm;
    const leads = role === "leader" && term !== 0;
    const quorumContactMs = leaderHeardMs ?? 0;
    const overdue = keeper.check(member.nowMs(), leases, term, {
      checkpoint: leases.checkpoint?.clusterId === clusterId ? leases.checkpoint : null,
      leader: leads ? { quorumContactMs, limit: MAX_EXPIRING - this.expiring.size } : null,
    });
    this.hasBacklog = this.expiring.size + overdue.length === MAX_EXPIRING;
    const expired = overdue.filter((each) => !this.expiring.has(keyOf(each, term)));
    for (const each of expired) this.expiring.add(keyOf(each, term));
    const ages = leads && !this.isCheckpointing ? keeper.checkpoint(leases, quorumContactMs) : [];
    if (ages.length === 0) return { term, expired, checkpoint: null };
    this.isCheckpointing = true;
    return { term, expired, checkpoint: { clusterId, ages } };
  }

  private proposeCheckpoint(checkpoint: LeaseCheckpoint, term: number): void {
    this.member.propose(leaseCheckpointCommand(checkpoint), term, () => {
      this.isCheckpointing = false;
    });
  }

  private expire(expiry: LeaseExpiry, term: number): void {
    this.member.propose(encodeCommand("leaseExpire", encodeLeaseExpiry(expiry)), term, () => {
      this.expiring.delete(keyOf(expiry, term));
      // An overloaded node refuses at once, so a refill after a refusal would never return to the event loop.
      const isRefused = this.keeper.recheck(expiry.id);
      if (isRefused || !this.hasBacklog || this.expiring.size > MAX_EXPIRING / 2) return;
      // Refills the window as fast as the log commits, instead of waiting for the next regular check.
      this.hasBacklog = false;
      this.poll();
    });
  }
}
