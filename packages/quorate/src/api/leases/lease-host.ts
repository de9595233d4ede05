/** This member's part in leases: it measures their time, expires them while it leads, and renews them for clients. */
import type { RaftNode } from "@quorate/raft";
import { FeatureVersion, type KvMachine, type Lease, type LeaseKeeper, LeaseTimer, LOOK_EVERY_MS } from "../../store/index.js";
import type { FeatureGate } from "../feature-gate.js";
import { Renewals } from "./renewals.js";

export class LeaseHost {
  readonly renewals: Renewals;
  readonly #leaseTimer: LeaseTimer;
  readonly #features: FeatureGate;
  #timer: NodeJS.Timeout | undefined;

  constructor(node: RaftNode<KvMachine>, features: FeatureGate) {
    this.#features = features;
    this.renewals = new Renewals(node, (timeoutMs) => this.mayExist(timeoutMs));
    this.#leaseTimer = new LeaseTimer({
      nowMs: () => performance.now(),
      status: () => node.status(),
      read: (look, done) =>
        void node
          .read(({ leases }) => look(leases), { consistency: "stale" })
          .then(done)
          .catch(ignore),
      propose: (command, onlyInTerm, settled) =>
        void node.propose(command, { caller: "lease-expiry", onlyInTerm }).catch(ignore).then(settled),
    });
  }

  get keeper(): LeaseKeeper {
    return this.#leaseTimer.keeper;
  }

  start(): void {
    this.#timer = setInterval(() => this.#leaseTimer.look(), LOOK_EVERY_MS).unref();
    this.#leaseTimer.look();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Rounded down, as in etcd: a lease of 10 seconds has 9 left at once. */
  secondsLeft(lease: Lease): number {
    return Math.max(0, Math.ceil(this.keeper.leftMs(lease) / 1000) - 1);
  }

  /** False if no lease was ever granted and none can be granted now. Lease commands must not be proposed then. */
  mayExist(timeoutMs: number): Promise<boolean> {
    return this.#features.isAvailable(FeatureVersion.leases, timeoutMs);
  }

  /** Resolves when leases can be granted. In a new cluster, that is when all members have started. */
  usable(timeoutMs: number): Promise<void> {
    return this.#features.require(FeatureVersion.leases, "granting a lease", timeoutMs);
  }
}

/** The node is closing, or there is no leader now. The next check tries again. */
function ignore(): void {}
