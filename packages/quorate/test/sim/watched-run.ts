/**
 * One simulated cluster whose nodes keep the key-value store, with clients that write, and others that watch. In some runs leases end by time: each
 * member then counts it by its own clock, as a server does. In the others, which are short and busy, clients propose the ends of leases.
 */
import type { CommittedEntry, StateMachine } from "@quorate/raft";
import {
  drawPlan,
  Finding,
  type Incident,
  type Plan,
  SeededRandom,
  type SimulatedNode,
  type SimulatedProcess,
  type Workload,
  World,
} from "@quorate/raft/sim";
import type { Interest, KvMachine, WatchHub } from "../../src/store/index.js";
import { GuardedResource } from "./guarded-resource.js";
import { LeaseRules } from "./lease-rules.js";
import { LockingClient } from "./locking-client.js";
import type { StoreModule } from "./store-module.js";
import { type Act, bytes, Truth } from "./truth.js";
import { WatchingClient } from "./watching-client.js";

const KEYS = ["a", "b", "c", "d", "e", "f"] as const;
const LEASES = [1n, 2n, 3n] as const;
const WATCHERS = 8;
/** Of the clients that ask, so many take locks. */
const LOCKERS = 4;

/** A store in one process, and the hub of that process. */
class WatchedStore implements StateMachine {
  readonly inner: KvMachine;
  private readonly run: WatchedRun;
  private readonly hub: WatchHub | null;

  constructor(run: WatchedRun, hub: WatchHub | null) {
    this.run = run;
    this.hub = hub;
    this.inner = new run.store.KvMachine(hub === null ? {} : { observer: hub });
  }

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    if (this.hub !== null) this.run.truth.follow(entries);
    const results = this.inner.apply(entries);
    if (this.hub !== null) {
      this.run.compare(entries, results);
      this.run.continueSending(this.hub);
    }
    return results;
  }
  snapshot(): Iterable<Uint8Array> {
    return this.inner.snapshot();
  }
  restore(piece: Uint8Array, last: boolean): void {
    this.inner.restore(piece, last);
    if (last && this.hub !== null) this.run.continueSending(this.hub);
  }
}

export class WatchedRun {
  readonly store: StoreModule;
  readonly truth = new Truth();
  /** The first thing that was wrong. */
  complaint: string | null = null;
  private readonly random: SeededRandom;
  private readonly hubs = new WeakMap<SimulatedProcess, WatchHub>();
  private readonly clients: readonly WatchingClient[];
  private readonly lockers: readonly LockingClient[];
  private last: WatchHub | null = null;
  /** Leases end by time. */
  private readonly isTimed: boolean;
  /** The faults are so mild that leases must expire while they last, and not only afterwards. */
  private readonly isChurning: boolean;
  private readonly world: World<WatchedStore, unknown>;
  private readonly rules: LeaseRules;
  private readonly resource: GuardedResource;

  constructor(store: StoreModule, plan: Plan, leases: "untimed" | "timed" | "churning") {
    const isTimed = leases !== "untimed";
    this.store = store;
    this.isTimed = isTimed;
    this.isChurning = leases === "churning";
    this.random = new SeededRandom(plan.seed, 4);
    const complain = (text: string): void => {
      this.complaint ??= text;
    };
    this.rules = new LeaseRules(() => this.world.now / 1000, complain);
    this.resource = new GuardedResource(this.truth.turns, complain);
    this.lockers = Array.from({ length: LOCKERS }, (_, client) => this.locker(client, plan, complain));
    this.clients = Array.from({ length: WATCHERS }, () => new WatchingClient(store, this.truth, this.interest(), complain));
    if (isTimed) this.truth.rules = this.rules;
    this.world = new World({
      plan,
      workload: this.workload,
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

  private locker(client: number, { drift }: Plan, complain: (text: string) => void): LockingClient {
    const { store, truth, isTimed, rules, resource } = this;
    if (!isTimed) return new LockingClient(store, truth, client);
    // As far apart as those of the members.
    const rate = 1 - (drift[client % drift.length] ?? 0) / 1_000_000;
    const maxTtl = this.isChurning ? 8 : 3;
    return new LockingClient(store, truth, client, { nowMs: () => rules.nowMs() * rate, maxTtl, rules, resource, complain });
  }

  /** Null: nothing was wrong. */
  play(): string | null {
    try {
      this.world.run();
    } catch (error) {
      if (error instanceof Finding) return error.complaint;
      throw error;
    }
    return this.end();
  }

  private get workload(): Workload<WatchedStore> {
    return {
      name: "store",
      stateMachine: (owner) => new WatchedStore(this, owner === undefined ? null : this.hubOf(owner)),
      operation: (random, { client, number }) => {
        const locker = this.lockers[client];
        if (locker !== undefined) return locker.next(random);
        if (random.chance(200)) {
          const key = random.pick(KEYS) ?? "a";
          return { f: "read", key, query: ({ inner }) => this.read(inner, key) };
        }
        const act = this.act(random, number);
        return { f: act.act, command: this.truth.command(act, this.encode(act)), answer: (result) => result.join() };
      },
      invariant: () => this.truth.wrongLock ?? this.complaint,
      ...(this.isTimed
        ? {
            program: (node: SimulatedNode<WatchedStore>) => this.countTime(node),
            eventually: { what: "the end of all leases whose clients are gone", holds: () => this.truth.leases.size === 0 },
          }
        : {}),
    };
  }

  /** As lease-host.ts does in a server. */
  private countTime({ clock, status, query, propose }: SimulatedNode<WatchedStore>): void {
    const { store, truth, rules } = this;
    const timer = new store.LeaseTimer({
      nowMs: () => clock.now() / 1000,
      status,
      read: (look, done) => query("stale", ({ inner }) => look(inner.leases), done),
      propose: (command, term, settled) => {
        rules.observe(status());
        if (command[0] === store.CommandKind.attributes) return propose(command, settled, term);
        const expiry = store.decodeLeaseExpiry(command, 1);
        const { role, currentTerm } = status();
        if (role === "leader") rules.proposed(expiry, currentTerm);
        propose(truth.command({ act: "expire", lease: expiry.id, renewedAt: expiry.renewedAt }, command), settled, term);
      },
    });
    const look = (): void => {
      rules.observe(status());
      if (this.isChurning) rules.checkOverdue(truth.leases);
      timer.look();
      clock.setTimer(clock.now() + 1000 * store.LOOK_EVERY_MS, look);
    };
    look();
  }

  /** What a node made of some commands is held against the truth. */
  compare(entries: readonly CommittedEntry[], results: readonly Uint8Array[]): void {
    const { store, truth } = this;
    for (const [place, { index }] of entries.entries()) {
      const isThere = truth.renewals.get(index);
      const result = store.decodeResult(results[place] ?? new Uint8Array(0));
      if (isThere === undefined || !result.ok) continue;
      if ((store.decodeRenewedTtls(result.body)[0] === 0) === isThere)
        this.complaint ??= `the renewal of a lease at ${index} was answered as if it ${isThere ? "had ended" : "were there"}`;
    }
  }

  /** A node has applied something, or was restored: time for its hub, and for the clients. */
  continueSending(hub: WatchHub): void {
    const { random } = this;
    this.last = hub;
    const client = random.pick(this.clients);
    if (client === undefined) return;
    const chance = client.hub === null ? 0 : random.below(1000);
    if (chance < 100) client.resumeAt(hub);
    else if (chance < 200) client.block(!client.takes);
    else if (chance < 260) client.begin(hub, this.interest(), this.start(hub));
    for (let steps = random.below(4); steps > 0; steps -= 1) this.step(hub);
  }

  /** Everybody reads to the end, at one node that has everything. */
  private end(): string | null {
    const { last } = this;
    if (last === null) return this.complaint;
    for (const client of this.clients) {
      client.takes = true;
      client.resumeAt(last);
    }
    for (let steps = 0; this.step(last); steps += 1) if (steps > 100_000) return "the watchers are never done";
    return (
      this.complaint ?? (this.clients.every((client) => client.isDone) ? null : "a watcher has everything, and is not told so")
    );
  }

  private step(hub: WatchHub): boolean {
    const more = hub.step();
    for (const each of this.clients) if (each.hub === hub) each.stepped();
    return more;
  }

  private hubOf(owner: SimulatedProcess): WatchHub {
    let hub = this.hubs.get(owner);
    if (hub === undefined) {
      hub = new this.store.WatchHub(() => undefined, { stepWork: 20, batchEvents: 4 });
      this.hubs.set(owner, hub);
    }
    return hub;
  }

  private interest(): Interest {
    const { random } = this;
    const low = random.pick(KEYS) ?? "a";
    const view = random.below(8);
    const high = random.pick([null, null, "d", "z"]) ?? null;
    return {
      low,
      high: high !== null && high <= low ? "z" : high,
      puts: view !== 0,
      deletes: view !== 1,
      previous: random.chance(500),
    };
  }

  /** From now on, from a revision that may be compacted, or from one to come. */
  private start({ currentRevision }: WatchHub): number {
    const { random } = this;
    if (random.chance(300)) return 0;
    if (random.chance(300) && this.truth.compacted > 0) return this.truth.compacted;
    return Math.max(1, currentRevision + 8 - random.below(40));
  }

  private act(random: SeededRandom, number: number): Act {
    const lease = random.pick(LEASES) ?? 1n;
    const kind = random.below(100);
    if (kind < 55) {
      const keys = KEYS.filter(() => random.chance(300));
      const bound = random.chance(300) ? lease : 0n;
      return { act: "put", keys: keys.length === 0 ? ["a"] : keys, value: `${number}`, lease: bound };
    }
    if (kind < 72) {
      const low = random.pick(KEYS) ?? "a";
      // Who deletes the key of a lock gives it to the next, whatever its holder relies on.
      return { act: "delete", low, high: random.chance(700) ? `${low}\0` : this.isTimed ? "g" : "z" };
    }
    if (kind < 80) return { act: "compact", revision: Math.max(0, this.truth.revision - random.below(6)) };
    if (kind < 88) return { act: "grant", lease, ttl: this.isTimed ? random.between(1, 3) : 60 };
    if (kind < 92 || (this.isTimed && kind >= 95)) return { act: "renew", lease };
    if (kind < 95) return { act: "revoke", lease };
    // It may have been renewed since, or be renewed before this comes to the log: then it must not end.
    const [ends, renewedAt] = random.pick([...this.truth.leases]) ?? [lease, 1];
    return { act: "expire", lease: ends, renewedAt: renewedAt - random.below(2) };
  }

  private encode(act: Act): Uint8Array {
    const { store } = this;
    if (act.act === "put") {
      const value = bytes(act.value);
      const success = act.keys.map((key) => store.putOp({ key: bytes(key), value, lease: act.lease }));
      return store.encodeCommand("txn", store.encodeTxnRequest(store.txnRequest({ success })));
    }
    if (act.act === "delete") {
      const request = store.deleteRequest({ key: bytes(act.low), rangeEnd: bytes(act.high) });
      return store.encodeCommand("deleteRange", store.encodeDeleteRangeRequest(request));
    }
    if (act.act === "compact")
      return store.encodeCommand("compact", store.encodeCompactionRequest({ revision: act.revision, physical: false }));
    if (act.act === "grant") return store.encodeCommand("leaseGrant", store.encodeLeaseGrant({ id: act.lease, ttl: act.ttl }));
    if (act.act === "expire") {
      const { lease: id, renewedAt } = act;
      return store.encodeCommand("leaseExpire", store.encodeLeaseExpiry({ id, renewedAt }));
    }
    return store.encodeCommand(act.act === "renew" ? "leaseRenew" : "leaseRevoke", store.encodeLeaseIds([act.lease]));
  }

  private read(machine: KvMachine, key: string): string | null {
    const result = machine.range(this.store.rangeRequest({ key: bytes(key) }));
    const [found] = result.ok ? result.response.kvs : [];
    return found === undefined ? null : `${found.value.join()}@${found.modRevision}`;
  }
}

/** Null: nothing was wrong. */
export function watchedRun(store: StoreModule, seed: number): string | null {
  const drawn = drawPlan(seed, { nodes: 3, stormMicros: 10_000_000 });
  // Many writes in a short storm; what Raft itself owes is checked elsewhere.
  const clients = { ...drawn.clients, count: 10, pauseLow: 500, pauseHigh: 15_000, sessions: null };
  return new WatchedRun(store, { ...drawn, clients, stormEvents: 10_000 }, "untimed").play();
}

/** The same, with fewer writes in a longer storm, in which leases end by time. */
export function timedRun(store: StoreModule, seed: number): string | null {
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
  return new WatchedRun(store, { ...plan, ...long, clients, incidents, stormEvents: 40_000 }, "timed").play();
}

/**
 * Leadership moves every two to three seconds and members keep restarting, so that neither a term nor a process lasts for the TTL of
 * the longer leases. Now and then all members lose contact, which must not count against any lease.
 */
export function churningRun(store: StoreModule, seed: number): string | null {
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
  return new WatchedRun(store, { ...drawn, clients, incidents, stormMicros, stormEvents: 200_000 }, "churning").play();
}
