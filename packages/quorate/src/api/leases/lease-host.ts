/**
 * What this member does for leases: it measures their time, ends expired ones while it leads, renews leases for clients, and
 * announces that it supports leases. No lease is granted before every member has announced that (store/cluster/features.ts).
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { MemberStatus, RaftNode } from "@quorate/raft";
import {
  encodeCommand,
  encodeKnowsLeases,
  type KvMachine,
  knowsLeases,
  type Lease,
  type LeaseKeeper,
  LeaseTimer,
  LOOK_EVERY_MS,
} from "../../store/index.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { isUnheard } from "../cluster/ids.js";
import { Renewals } from "./renewals.js";

/**
 * This member announces itself again after this time, because records of many other members can push its own out of the table.
 */
const SAY_AGAIN_MS = 10_000;
const ASK_AGAIN_MS = 20;

export class LeaseHost {
  readonly renewals: Renewals;
  readonly #leaseTimer: LeaseTimer;
  readonly #node: RaftNode<KvMachine>;
  readonly #memberId: bigint;
  #timer: NodeJS.Timeout | undefined;
  #isSaying = false;
  #saidAt = Number.NEGATIVE_INFINITY;
  /** The boot number with which each other member last connected, by name. */
  readonly #boots = new Map<string, number>();
  /** A lease was granted once, so every member supports leases. */
  #areUsable = false;

  constructor(node: RaftNode<KvMachine>, memberId: bigint) {
    this.#node = node;
    this.#memberId = memberId;
    this.renewals = new Renewals(node, (timeoutMs) => this.mayExist(timeoutMs));
    this.#leaseTimer = new LeaseTimer({
      nowMs: () => performance.now(),
      status: () => node.status(),
      read: (look, done) =>
        void node
          .read(({ leases }) => look(leases), { consistency: "stale" })
          .then(done)
          .then(() => this.#sayAgain())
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
    void this.#follow().catch(ignore);
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Rounded down, as in etcd: a lease of 10 seconds has 9 left at once. */
  secondsLeft(lease: Lease): number {
    return Math.max(0, Math.ceil(this.keeper.leftMs(lease) / 1000) - 1);
  }

  /** False: no lease was ever granted, and none can be granted now. */
  async mayExist(timeoutMs: number): Promise<boolean> {
    return (await this.#unaware(timeoutMs)).length === 0;
  }

  /** Resolves when leases can be granted. In a new cluster, that is when all members have started. */
  async usable(timeoutMs: number): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const unaware = await this.#unaware(timeoutMs);
      if (unaware.length === 0) return;
      if (performance.now() + ASK_AGAIN_MS >= deadline)
        throw new GrpcError(
          GrpcCode.UNAVAILABLE,
          `quorate: leases can be granted once every member runs a version that knows them; not heard of it from ${unaware.join(", ")}`,
        );
      await sleep(ASK_AGAIN_MS);
    }
  }

  /** The members that have not announced support for leases. Members that never started do not count. */
  async #unaware(timeoutMs: number): Promise<readonly string[]> {
    if (this.#areUsable) return [];
    const { members, boot, id } = this.#node.status();
    const started = members.filter((member) => !isUnheard(member));
    const hasSaid = (records: KvMachine["members"], { incarnation, name }: MemberStatus): boolean =>
      knowsLeases(records, BigInt(`0x${incarnation}`), name === id ? boot : (this.#boots.get(name) ?? null));
    const { isInUse, unaware } = await this.#node.read(
      ({ leases, members: records }) => ({
        isInUse: leases.newestRenewal > 0,
        unaware: leases.newestRenewal > 0 ? [] : started.filter((member) => !hasSaid(records, member)),
      }),
      { timeoutMs },
    );
    this.#areUsable = isInUse;
    return unaware.map(({ name }) => name);
  }

  async #follow(): Promise<void> {
    for await (const event of this.#node.events()) {
      if (event.type === "peerConnected") this.#boots.set(event.name, event.boot);
      else if (event.type === "dropped") this.#boots.clear();
    }
  }

  async #sayAgain(): Promise<void> {
    const now = performance.now();
    if (now - this.#saidAt >= SAY_AGAIN_MS && !this.#isSaying) await this.#say(now);
  }

  async #say(now: number): Promise<void> {
    this.#isSaying = true;
    try {
      const { boot } = this.#node.status();
      // Every start has a new boot number, so the first announcement is always needed.
      const isKnown =
        Number.isFinite(this.#saidAt) &&
        (await this.#node.read(({ members }) => knowsLeases(members, this.#memberId, boot), { consistency: "stale" }));
      if (!isKnown) await this.#node.propose(encodeCommand("attributes", encodeKnowsLeases(this.#memberId, boot)));
      this.#saidAt = now;
    } finally {
      this.#isSaying = false;
    }
  }
}

/** The node is closing, or there is no leader now. The next check tries again. */
function ignore(): void {}
