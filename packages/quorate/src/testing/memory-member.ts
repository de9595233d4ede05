/**
 * The member of an in-memory store: a real node, state machine and services, on the simulator's disk.
 *
 * A server finds expired leases by checking ten times a second, and its clients keep renewing theirs. A month of that would take
 * minutes, so this member runs no periodic task. It sets one timer for each lease that nobody holds.
 */
import { openRaftNode, type RaftNode } from "@quorate/raft";
import { Scheduler, SeededRandom, VirtualClock, VirtualDisk } from "@quorate/raft/sim";
import { Backend, createServices } from "../api/index.js";
import { type Channel, type Clock, MAX_TIMER_MS } from "../client/index.js";
import { LocalChannel } from "../embedded/local-channel.js";
import { Lease } from "../protocol/gen/lease_pb.js";
import { decode, encode, pathOf } from "../protocol/rpc.js";
import type { Routes } from "../server/index.js";
import { withoutPeers } from "../server/no-peers.js";
import { announcementCommand, KvMachine, type KvMachineOptions, SUPPORTED_FEATURE_VERSION } from "../store/index.js";
import type { TestClock } from "./test-clock.js";

const MEBIBYTE = 1024 * 1024;
const QUOTA_BYTES = 256 * MEBIBYTE;
const ELECTION_TIMEOUT_MS = 500;
/** Longer than any operation of the disk, and shorter than the node's periodic timers, which would otherwise never let it rest. */
const STEP_MICROS = 5000;
const { leaseGrant, leaseRevoke } = Lease.method;
/** The node's own timeouts still apply. The channel's timer must not, because a test may advance it during a call. */
const NO_TIMEOUT = { timeoutMs: MAX_TIMER_MS };

/** The time of the node and its disk. It passes only while they have work, so the test's time costs no heartbeats. */
class OnDemandScheduler extends Scheduler {
  readonly #clock: Clock;
  #isAwake = false;
  #awaited = 0;

  constructor(clock: Clock) {
    super();
    this.#clock = clock;
  }

  override schedule(delay: number, run: () => void): () => void {
    if (delay <= STEP_MICROS) this.#wake();
    return super.schedule(delay, run);
  }

  /** Lets time pass until the promise is settled. */
  async until<T>(result: Promise<T>): Promise<T> {
    this.#awaited += 1;
    this.#wake();
    try {
      return await result;
    } finally {
      this.#awaited -= 1;
    }
  }

  #wake(): void {
    if (this.#isAwake) return;
    this.#isAwake = true;
    this.#clock.setImmediate(() => {
      this.#isAwake = false;
      this.runUntil(() => false, STEP_MICROS);
      if (this.#awaited > 0) this.#wake();
    });
  }
}

export class MemoryMember {
  readonly #clock: TestClock;
  readonly #scheduler: OnDemandScheduler;
  readonly #node: RaftNode<KvMachine>;
  readonly #routes: Routes;
  /** Resolves when the leases that have expired so far are revoked. */
  #expired: Promise<unknown> = Promise.resolve();

  private constructor(clock: TestClock, scheduler: OnDemandScheduler, node: RaftNode<KvMachine>, routes: Routes) {
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#node = node;
    this.#routes = routes;
  }

  static async open(clock: TestClock, warn: (message: string) => void): Promise<MemoryMember> {
    const scheduler = new OnDemandScheduler(clock);
    const setImmediate = (callback: () => void): void => clock.setImmediate(callback);
    let backend: Backend | null = null;
    const { pipeline, watches, authority } = createServices({
      backend: () => backend,
      leader: { hasLeader: true, onLost() {} },
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      watch: { setImmediate, progressIntervalMs: Number.POSITIVE_INFINITY },
      interceptors: [],
      warn,
    });
    const node = await scheduler.until(openNode(scheduler, { observer: watches.hub, onAuthState: authority.observe }));
    const space = {
      quotaBytes: QUOTA_BYTES,
      autoCompaction: null,
      // Backpressure would wait for a global timer. The virtual disk never falls behind.
      maxLogBytes: Number.POSITIVE_INFINITY,
      maxWaitingBytes: QUOTA_BYTES,
      warn,
    };
    backend = new Backend(node, authority, space);
    backend.longReads.setImmediate = setImmediate;
    backend.leases.stop();
    const announcement = { memberId: backend.memberId, boot: node.status().boot, version: SUPPORTED_FEATURE_VERSION };
    await scheduler.until(node.propose(announcementCommand({ ...announcement, isSealed: false })));
    return new MemoryMember(clock, scheduler, node, pipeline.methods);
  }

  /** A channel for one client. The leases that the client holds begin to expire when the channel is closed. */
  connect(): Channel {
    const local = new LocalChannel(this.#routes);
    const heldTtls = new Map<bigint, bigint>();
    let isClosed = false;
    const noteGrant = (request: Uint8Array, response: Uint8Array): void => {
      const { ID, TTL } = decode(leaseGrant.output, response);
      if (isClosed || decode(leaseGrant.input, request).quorateRealTime) this.#expireAfter(ID, TTL);
      else heldTtls.set(ID, TTL);
    };
    return {
      clock: this.#clock,
      unary: async (path, request, { signal }) => {
        this.#clock.catchUp();
        await this.#expired;
        const call = (): Promise<Uint8Array> => this.#scheduler.until(local.unary(path, request, { ...NO_TIMEOUT, signal }));
        const response = await this.#clock.runs.untracked(call);
        if (path === pathOf(leaseGrant)) noteGrant(request, response);
        else if (path === pathOf(leaseRevoke)) heldTtls.delete(decode(leaseRevoke.input, request).ID);
        return response;
      },
      stream: (path, listener) => local.stream(path, listener),
      close: () => {
        isClosed = true;
        local.close();
        for (const [id, ttl] of heldTtls) this.#expireAfter(id, ttl);
        heldTtls.clear();
      },
    };
  }

  async close(): Promise<void> {
    this.#clock.stop();
    await this.#expired;
    await this.#scheduler.until(this.#node.close());
  }

  #expireAfter(id: bigint, ttlSeconds: bigint): void {
    const revoke = (): Promise<unknown> => {
      const request = encode(leaseRevoke.input, { ID: id });
      return this.#scheduler.until(new LocalChannel(this.#routes).unary(pathOf(leaseRevoke), request, NO_TIMEOUT));
    };
    const expire = (): void => {
      // It fails if the lease was revoked earlier.
      this.#expired = this.#expired.then(revoke).catch(() => undefined);
    };
    this.#clock.setTimer(Number(ttlSeconds) * 1000, expire, { isBackground: true });
  }
}

function openNode(scheduler: Scheduler, observers: KvMachineOptions): Promise<RaftNode<KvMachine>> {
  const disk = new VirtualDisk({
    scheduler,
    random: new SeededRandom(1),
    location: "memory",
    syncMicros: 100,
    answersAtOnce: true,
  });
  return openRaftNode(
    {
      id: "a",
      // Nothing listens on this address, or dials it.
      cluster: [{ name: "a", address: "127.0.0.1:1" }],
      directory: "memory",
      stateMachine: () => new KvMachine(observers),
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      segmentBytes: MEBIBYTE,
    },
    { wrapPorts: (ports) => withoutPeers({ ...ports, clock: new VirtualClock(scheduler), disk: disk.mount(), heap: undefined }) },
  );
}
