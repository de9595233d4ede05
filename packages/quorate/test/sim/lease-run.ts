/**
 * A simulated cluster whose members time leases by their own clocks, as real servers do. Its clients only propose commands. The
 * tests in client/ check how the real client handles the responses.
 */
import type { CommittedEntry, StateMachine } from "@quorate/raft";
import {
  type ClientOperation,
  drawPlan,
  Finding,
  type Incident,
  type Plan,
  SeededRandom,
  type SimulatedNode,
  World,
} from "@quorate/raft/sim";
import {
  CommandKind,
  decodeLeaseExpiry,
  decodeRenewedTtls,
  decodeResult,
  encodeCommand,
  encodeLeaseGrant,
  encodeLeaseIds,
  KvMachine,
  LEASE_POLL_MS,
  LeaseTimer,
} from "../../src/store/index.js";
import { LeaseRules } from "./lease-rules.js";
import { type Act, LeaseTruth } from "./lease-truth.js";

/** Several clients use each of these leases, so that their grants, renewals and revocations race. */
const SHARED_LEASES = [1n, 2n, 3n] as const;
/** The number of clients that have their own lease. */
const OWNERS = 4;

interface OwnLease {
  readonly id: bigint;
  readonly ttl: number;
  renewAtMs: number;
}

/** A store whose commands and results are compared with the truth. */
class CheckedStore implements StateMachine {
  readonly inner: KvMachine;
  /** Null for the simulator's own copies, which belong to no node. */
  private readonly run: LeaseRun | null;

  constructor(inner: KvMachine, run: LeaseRun | null) {
    this.inner = inner;
    this.run = run;
  }

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    this.run?.truth.follow(entries);
    const results = this.inner.apply(entries);
    this.run?.compare(entries, results);
    return results;
  }
  snapshot(): Iterable<Uint8Array> {
    return this.inner.snapshot();
  }
  restore(chunk: Uint8Array, last: boolean): void {
    this.inner.restore(chunk, last);
  }
}

class LeaseRun {
  readonly truth: LeaseTruth;
  /** The first violation. */
  private complaint: string | null = null;
  /** The faults are so mild that leases must expire while they last, and not only afterwards. */
  private readonly isChurning: boolean;
  private readonly world: World<CheckedStore, unknown>;
  private readonly rules: LeaseRules;
  private readonly ownLeases = new Map<number, OwnLease>();
  private lastLease = 1000n;

  constructor(plan: Plan, faults: "stormy" | "churning") {
    this.isChurning = faults === "churning";
    this.rules = new LeaseRules(
      () => this.world.now / 1000,
      (text) => {
        this.complaint ??= text;
      },
    );
    this.truth = new LeaseTruth(this.rules);
    this.world = new World({
      plan,
      workload: {
        name: "leases",
        stateMachine: (owner) => new CheckedStore(new KvMachine(), owner === undefined ? null : this),
        operation: (random, { client }) => this.operation(client < OWNERS ? this.ownAct(random, client) : sharedAct(random)),
        invariant: () => this.complaint,
        program: (node: SimulatedNode<CheckedStore>) => this.countTime(node),
        eventually: { what: "the end of all leases whose clients are gone", holds: () => this.truth.leases.size === 0 },
      },
      withReference: false,
      observers: [
        {
          event: (_name, event) => {
            if (event.type === "roleChanged" && event.role === "leader") this.rules.leads(event.term);
          },
        },
      ],
    });
  }

  /** Returns the first violation, or null. */
  play(): string | null {
    try {
      this.world.run();
    } catch (error) {
      if (error instanceof Finding) return error.complaint;
      throw error;
    }
    return this.complaint;
  }

  /** As lease-host.ts does in a server. */
  private countTime({ clock, status, query, propose }: SimulatedNode<CheckedStore>): void {
    const { truth, rules } = this;
    const timer = new LeaseTimer({
      nowMs: () => clock.now() / 1000,
      status,
      read: (select, done) => query("stale", ({ inner }) => select(inner.leases), done),
      propose: (command, term, settled) => {
        rules.observe(status());
        if (command[0] === CommandKind.attributes) return propose(command, settled, term);
        const expiry = decodeLeaseExpiry(command, 1);
        const { role, currentTerm } = status();
        if (role === "leader") rules.proposed(expiry, currentTerm);
        propose(truth.command({ act: "expire", lease: expiry.id, renewedAt: expiry.renewedAt }, command), settled, term);
      },
    });
    const poll = (): void => {
      rules.observe(status());
      if (this.isChurning) rules.checkOverdue(truth.leases);
      timer.poll();
      clock.setTimer(clock.now() + 1000 * LEASE_POLL_MS, poll);
    };
    poll();
  }

  /** What a node made of some commands is held against the truth. */
  compare(entries: readonly CommittedEntry[], results: readonly Uint8Array[]): void {
    const { truth } = this;
    for (const [position, { index }] of entries.entries()) {
      const isThere = truth.renewals.get(index);
      const result = decodeResult(results[position] ?? new Uint8Array(0));
      if (isThere === undefined || !result.ok) continue;
      if ((decodeRenewedTtls(result.body)[0] === 0) === isThere)
        this.complaint ??= `the renewal of a lease at ${index} was answered as if it ${isThere ? "had ended" : "were there"}`;
    }
  }

  /** An owner renews its lease after a third of the TTL, or sometimes too late. Eventually it abandons the lease. */
  private ownAct(random: SeededRandom, client: number): Act | null {
    const nowMs = this.rules.nowMs();
    const own = this.ownLeases.get(client);
    if (own !== undefined && nowMs < own.renewAtMs) return null;
    if (own === undefined || random.chance(150)) {
      this.lastLease += 1n;
      const ttl = random.between(1, this.isChurning ? 8 : 3);
      this.ownLeases.set(client, { id: this.lastLease, ttl, renewAtMs: nowMs + (1000 * ttl) / 3 });
      return { act: "grant", lease: this.lastLease, ttl };
    }
    own.renewAtMs = nowMs + (random.chance(100) ? random.between(100, 4000) : (1000 * own.ttl) / 3);
    return { act: "renew", lease: own.id };
  }

  private operation(act: Act | null): ClientOperation<CheckedStore> {
    if (act === null) return { f: "nothing", consistency: "stale", query: () => null };
    const command =
      act.act === "grant"
        ? encodeCommand("leaseGrant", encodeLeaseGrant({ id: act.lease, ttl: act.ttl }))
        : encodeCommand(act.act === "renew" ? "leaseRenew" : "leaseRevoke", encodeLeaseIds([act.lease]));
    return { f: act.act, command: this.truth.command(act, command), answer: (result) => result.join() };
  }
}

function sharedAct(random: SeededRandom): Act {
  const lease = random.pick(SHARED_LEASES) ?? 1n;
  if (random.chance(400)) return { act: "grant", lease, ttl: random.between(1, 3) };
  return { act: random.chance(750) ? "renew" : "revoke", lease };
}

/** A storm of all kinds of faults. Returns the first violation, or null. */
export function timedRun(seed: number): string | null {
  const drawn = drawPlan(seed, { nodes: 3, stormMicros: 20_000_000 });
  const random = new SeededRandom(seed, 6);
  const clients = { ...drawn.clients, count: 10, pauseLow: 2000, pauseHigh: 60_000, sessions: null };
  // With too many faults there is seldom a leader, and no lease expires.
  const perMille = random.pick([50, 150, 500]) ?? 50;
  // A clock that jumps is outside of what leases promise.
  const incidents = drawn.incidents.filter(({ kind }) => kind !== "clockJump" && random.chance(perMille));
  // In some runs one command in so many takes up to a second, as the deletion of very many keys does.
  const { longCommands, ...plan } = drawn;
  const long = longCommands === undefined ? {} : { longCommands: { oneIn: 50, mostSlices: 50, sliceMicros: 20_000 } };
  return new LeaseRun({ ...plan, ...long, clients, incidents, stormEvents: 40_000 }, "stormy").play();
}

/**
 * Leadership moves every two to three seconds and members keep restarting, so that neither a term nor a process lasts for the TTL of
 * the longer leases. Now and then all members lose contact, which must not count against any lease.
 */
export function churningRun(seed: number): string | null {
  const SECOND = 1_000_000;
  const stormMicros = 60 * SECOND;
  const { longCommands: _, ...drawn } = drawPlan(seed, { nodes: 3, stormMicros });
  const random = new SeededRandom(seed, 7);
  const incidents: Incident[] = [];
  for (let at = SECOND, step = 0; at < stormMicros; at += random.between(2 * SECOND, 3 * SECOND), step += 1) {
    const node = step % 3;
    if (random.chance(100)) {
      const lasts = random.between(SECOND, 5 * SECOND);
      for (const each of [0, 1]) incidents.push({ kind: "isolate", at, node: each, deaf: true, mute: true, lasts });
      at += lasts;
    } else if (random.chance(300)) {
      incidents.push({ kind: "blackout", at, node, moment: "now", down: [100_000, 100_000, 100_000] });
    } else {
      incidents.push({ kind: "transfer", at, node, to: null, timeout: SECOND });
      incidents.push({ kind: "kill", at: at + 100_000, node, moment: "now", down: 100_000 });
    }
  }
  const clients = { ...drawn.clients, count: 5, pauseLow: 20_000, pauseHigh: 150_000, sessions: null };
  return new LeaseRun({ ...drawn, clients, incidents, stormMicros, stormEvents: 200_000 }, "churning").play();
}
