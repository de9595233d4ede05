/** This member's part in leases: it measures their time, expires them while it leads, and renews them for clients. */
import type { RaftNode } from "@quorate/raft";
import { type KvMachine, LEASE_POLL_MS, type Lease, type LeaseKeeper, LeaseTimer } from "../../store/index.js";
import { Lane } from "../lanes.js";
import { Poll } from "../poll.js";
import { LeaseDeadlines } from "./deadlines.js";
import { Renewals } from "./renewals.js";

export class LeaseHost {
  readonly renewals: Renewals;
  readonly deadlines: LeaseDeadlines;
  readonly #leaseTimer: LeaseTimer;
  readonly #poll = new Poll(() => this.#leaseTimer.poll(), LEASE_POLL_MS);

  constructor(node: RaftNode<KvMachine>, warn: (message: string) => void = ignore) {
    this.renewals = new Renewals(node);
    this.deadlines = new LeaseDeadlines(node, warn);
    this.#leaseTimer = new LeaseTimer({
      nowMs: () => performance.now(),
      status: () => node.status(),
      read: (select, done) =>
        void node
          .read(({ leases }) => ({ leases, seen: select(leases) }), { consistency: "stale" })
          .then(({ leases, seen }) => {
            done(seen);
            this.deadlines.check(leases);
            if (leases.size === 0 && this.keeper.isIdle) this.#poll.foundNothing();
          })
          .catch(ignore),
      propose: (command, onlyInTerm, settled) =>
        void node.propose(command, { caller: Lane.expiries, onlyInTerm }).catch(ignore).then(settled),
    });
  }

  get keeper(): LeaseKeeper {
    return this.#leaseTimer.keeper;
  }

  start(): void {
    this.#poll.start();
    this.#leaseTimer.poll();
    this.deadlines.interrupt();
  }

  stop(): void {
    this.#poll.stop();
    this.deadlines.stop();
  }

  /** Call it after the store has applied commands or restored a snapshot. */
  storeChanged(): void {
    if (this.#poll.wake()) this.deadlines.resume();
  }

  leftMs(lease: Lease): number {
    return Math.min(this.keeper.leftMs(lease), this.deadlines.leftMs(lease));
  }

  /** Rounded down, as in etcd: a lease of 10 seconds has 9 left at once. */
  secondsLeft(lease: Lease): number {
    return Math.max(0, Math.ceil(this.leftMs(lease) / 1000) - 1);
  }
}

/** The node is closing or overloaded, or there is no leader now. A later check tries again. */
function ignore(): void {}
