/**
 * Expires leases that have a deadline, which are those of keys written with `ttlMs`.
 *
 * The keeper (store/leases/keeper.ts) does not count outages, because a lock's holder could not have renewed its lease meanwhile.
 * Nobody renews the lease of an expiring key, so here an outage must count, and only the wall clock can tell how long it was. The
 * wall clock is read once after each interruption: a restart, a leader change, or a pause of this process. Leases that are granted
 * later are left to the keeper, so clocks that disagree do no harm while the cluster is stable.
 *
 * Keys are deleted through the log, which takes a moment. Requests wait for that, so that none of them sees an overdue key.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { RaftNode } from "@quorate/raft";
import { RaftError } from "@quorate/raft/runtime";
import {
  encodeCommand,
  encodeLeaseExpiry,
  type KvMachine,
  type Lease,
  type LeaseExpiry,
  type LeaseTable,
} from "../../store/index.js";
import { NO_LEADER } from "../errors.js";
import { Lane } from "../lanes.js";

/** A longer gap between two checks, on either clock, means that the process was paused or the machine was suspended. */
const MAX_GAP_MS = 500;
const MAX_BATCH_SIZE = 4000;
const RETRY_MS = 20;
/** A follower stops waiting if the leader takes longer than this to expire a batch of overdue leases. */
const LEADER_TIMEOUT_MS = 2000;

const LEADER_DISAGREES =
  "keys with a TTL are overdue by this member's clock, but the leader has not deleted them: " +
  "compare the members' clocks, and check that the leader runs the same version";

/** A copy, because a renewal changes the lease, and restoring a snapshot replaces it. */
type Queued = Pick<Lease, "id" | "renewedAt" | "deadlineMs">;

export class LeaseDeadlines {
  readonly #node: RaftNode<KvMachine>;
  readonly #warn: (message: string) => void;
  /** Null until the member has caught up with its cluster. Before that, any lease may be missing from its table. */
  #table: LeaseTable | null = null;
  /** The leases that had a deadline at the last interruption. The earliest deadline comes last. */
  #queue: Queued[] = [];
  /** Leases that were granted after this log index are not queued. */
  #newestQueued = 0;
  /** The wall clock minus the monotonic clock, at the last interruption. */
  #offsetMs = 0;
  #checkedAt = { monotonicMs: performance.now(), wallMs: Date.now() };
  #isInterrupted = false;
  #isRecovering = false;
  #isExpiring = false;
  #isStopped = false;
  readonly #waiting = new Set<() => void>();

  constructor(node: RaftNode<KvMachine>, warn: (message: string) => void) {
    this.#node = node;
    this.#warn = warn;
  }

  /** Call it at startup, and whenever the leader changes. */
  interrupt(): void {
    if (this.#table?.deadlineCount === 0) return;
    this.#isInterrupted = true;
    if (!this.#isRecovering) void this.#recover();
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Call it when the checks start again after a time without leases, so that this time is not mistaken for a pause. */
  resume(): void {
    this.#checkedAt = { monotonicMs: performance.now(), wallMs: Date.now() };
  }

  /** Call it every `LEASE_POLL_MS` while there are leases. */
  check(table: LeaseTable): void {
    if (this.#table !== null) this.#table = table;
    this.#detectPause();
    if (this.#isRecovering || this.#isExpiring) return;
    const overdue = this.#overdue(table);
    if (overdue.length === 0) return;
    this.#isExpiring = true;
    void this.#expire(overdue).then(() => {
      this.#isExpiring = false;
    });
  }

  /** Resolves when the keys that expired during an interruption are deleted. Null if there is nothing to wait for. */
  barrier(timeoutMs?: number): Promise<void> | null {
    // After a pause, Node.js handles requests before it runs timers.
    if (this.#table?.deadlineCount !== 0) this.#detectPause();
    if (!this.#isRecovering) return null;
    return new Promise((resolve, reject) => {
      const giveUp = (): void => {
        this.#waiting.delete(proceed);
        // Tells the client that its request was not executed.
        reject(NO_LEADER);
      };
      const timer = timeoutMs === undefined ? undefined : setTimeout(giveUp, timeoutMs);
      const proceed = (): void => {
        clearTimeout(timer);
        resolve();
      };
      this.#waiting.add(proceed);
    });
  }

  /** The time until the lease's deadline, or infinity if only the keeper measures the lease. */
  leftMs({ deadlineMs, renewedAt }: Lease): number {
    const isQueued = deadlineMs !== 0 && renewedAt <= this.#newestQueued;
    return isQueued ? deadlineMs - this.#offsetMs - performance.now() : Number.POSITIVE_INFINITY;
  }

  #detectPause(): void {
    const last = this.#checkedAt;
    const now = { monotonicMs: performance.now(), wallMs: Date.now() };
    this.#checkedAt = now;
    if (Math.max(now.monotonicMs - last.monotonicMs, now.wallMs - last.wallMs) > MAX_GAP_MS) this.interrupt();
  }

  async #recover(): Promise<void> {
    this.#isRecovering = true;
    while (this.#isInterrupted && !this.#isStopped) {
      try {
        await this.#node.read(({ leases }) => this.#enqueue(leases));
        await this.#untilNoneOverdue();
      } catch (error) {
        // If the node has stopped, the waiting requests get its error.
        if (!(error instanceof RaftError) || ["closed", "failed", "removed"].includes(error.code)) break;
        this.#isInterrupted = true;
        await sleep(RETRY_MS);
      }
    }
    this.#isRecovering = false;
    for (const proceed of this.#waiting) proceed();
    this.#waiting.clear();
  }

  #enqueue(table: LeaseTable): void {
    this.#isInterrupted = false;
    this.#table = table;
    this.#newestQueued = table.newestRenewal;
    this.#queue = [];
    for (const { id, renewedAt, deadlineMs } of table.deadlineCount === 0 ? [] : table.all())
      if (deadlineMs !== 0) this.#queue.push({ id, renewedAt, deadlineMs });
    this.#queue.sort((one, other) => other.deadlineMs - one.deadlineMs);
    // The clocks are read last. Sorting a million leases would otherwise count as a pause, and cause another sort.
    this.#checkedAt = { monotonicMs: performance.now(), wallMs: Date.now() };
    this.#offsetMs = this.#checkedAt.wallMs - this.#checkedAt.monotonicMs;
  }

  /** Leases that become due in the meantime are not waited for, because there may always be another. */
  async #untilNoneOverdue(): Promise<void> {
    const startedAt = performance.now();
    let progress = { at: startedAt, queued: this.#queue.length };
    while (this.#queue.length > 0 && !this.#isInterrupted && !this.#isStopped) {
      const overdue = await this.#node.read(({ leases }) => this.#overdue(leases, startedAt), { consistency: "stale" });
      if (overdue.length === 0) return;
      // A leader that disagrees with this member's clock still expires leases one by one, which could go on for a whole TTL.
      const minProgress = this.#node.status().role === "leader" ? 1 : MAX_BATCH_SIZE;
      if (progress.queued - this.#queue.length >= minProgress) progress = { at: performance.now(), queued: this.#queue.length };
      else if (performance.now() - progress.at > LEADER_TIMEOUT_MS) return this.#warn(LEADER_DISAGREES);
      if (!(await this.#expire(overdue))) await sleep(RETRY_MS);
    }
  }

  /** The next batch of overdue leases, the earliest first. Forgets those at the front that have ended or were renewed. */
  #overdue(table: LeaseTable, nowMs = performance.now()): LeaseExpiry[] {
    const overdue: LeaseExpiry[] = [];
    for (let index = this.#queue.length - 1; index >= 0 && overdue.length < MAX_BATCH_SIZE; index -= 1) {
      const { id, deadlineMs, renewedAt } = this.#queue[index] as Queued;
      if (deadlineMs - this.#offsetMs > nowMs) break;
      if (table.get(id)?.renewedAt === renewedAt) overdue.push({ id, renewedAt });
      else if (overdue.length === 0) this.#queue.pop();
    }
    return overdue;
  }

  /** Only the leader expires leases, so a follower's wrong clock deletes nothing. Returns whether all were expired. */
  async #expire(overdue: readonly LeaseExpiry[]): Promise<boolean> {
    const { role, currentTerm } = this.#node.status();
    if (role !== "leader") return false;
    const options = { caller: Lane.expiries, onlyInTerm: currentTerm };
    const proposals = overdue.map((each) => this.#node.propose(encodeCommand("leaseExpire", encodeLeaseExpiry(each)), options));
    return (await Promise.allSettled(proposals)).every(({ status }) => status === "fulfilled");
  }
}
