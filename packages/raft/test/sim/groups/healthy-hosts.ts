/**
 * Hosts without any fault, under random patterns of commands and reads. Groups wake and quiesce all the time, and the promise is that
 * nobody notices: no election timer expires, and every call succeeds. The other checks cover what only a fault would
 * turn into an election (src/core/replication/quiescence.ts).
 */
import type { Message } from "../../../src/core/index.js";
import { submitProposal, submitQuery } from "../../../src/runtime/group/requests.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { FAIR_WEATHER } from "../../../src/sim/ports/virtual-network.js";
import { commandOf, VirtualHosts } from "../../runtime/host/virtual-hosts.js";

const GROUPS = ["red", "green", "blue"];
const HEARTBEAT_MS = 100;
const IDLE_MS = 10_000;
/** The time between the calls of one pattern. Most faults of quiescence need a gap near a round trip or a heartbeat interval. */
const GAPS_MS = [0, 0.3, 1, 5, 30, 90, 99, 101, 105, 150, 400, 1500];

/** What a leader has last sent to one follower. */
interface Link {
  sentAt: number;
  roundAt: number;
  /** The last entry that was sent, and when the follower acknowledged it, or until then, when it must have. */
  lastIndex: number;
  storedAt: number;
  isQuiescent: boolean;
}

export class HealthyHosts {
  readonly counters = { calls: 0, quiesced: 0, quiescedWithoutRound: 0 };
  readonly #random: SeededRandom;
  readonly #names: readonly string[];
  readonly #world: VirtualHosts;
  readonly #links = new Map<string, Link>();
  /** Exceptions inside a node would only stop that node. */
  #violation: string | null = null;
  #isChecking = false;
  #pending = 0;
  #roundTripMs = 0;
  #syncMs = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    // With two hosts, the same acknowledgement commits an entry and lets the leader quiesce.
    this.#names = (["abc", "ab", "abc", "abcde"][seed % 4] ?? "").split("");
    this.#world = new VirtualHosts(this.#names, {
      seed,
      options: { idleHeartbeatMs: IDLE_MS, leases: seed % 3 === 0, segmentBytes: 2 ** 20 },
      sent: (from, payload, to) => {
        if (!payload.ok || payload.kind !== "message") return;
        const [{ group, message }, [sender]] = [payload, from.split(":")];
        if (message.type !== "AppendEntriesResponse") this.#sent(`${sender} to ${to} in group ${group}`, message);
        else if (message.success) this.#stored(`${to} to ${sender} in group ${group}`, message.matchIndex);
      },
      happened: (host, { name }, { type }) => {
        if (type === "electionTimeout" || type === "quorumLost") this.#violate(`${type} on ${host} in ${name}`);
      },
    });
  }

  #pick<T>(from: readonly T[]): T {
    return from[this.#random.below(from.length)] as T;
  }

  #violate(what: string): void {
    if (this.#isChecking) this.#violation ??= `${what}, at ${this.#world.now} s`;
  }

  #stored(key: string, matchIndex: number): void {
    const link = this.#links.get(key);
    if (link !== undefined && matchIndex >= link.lastIndex) link.storedAt = Math.min(link.storedAt, this.#world.now * 1000);
  }

  #sent(key: string, message: Message): void {
    if (message.type !== "AppendEntries" && message.type !== "Heartbeat" && message.type !== "Quiesce") return;
    const now = this.#world.now * 1000;
    const link = this.#links.get(key) ?? { sentAt: now, roundAt: now, lastIndex: 0, storedAt: 0, isQuiescent: false };
    this.#links.set(key, link);
    // A leader sends no heartbeat until the previous response has had time to arrive (src/core/replication/live-hosts.ts).
    const dueAt = Math.max(link.sentAt, Math.max(link.roundAt, link.storedAt) + this.#roundTripMs);
    if (!link.isQuiescent && now - dueAt > 1.25 * HEARTBEAT_MS)
      this.#violate(`${key}: an awake leader was silent for ${now - link.sentAt} ms`);
    if (now - link.roundAt > IDLE_MS + 1.25 * HEARTBEAT_MS) this.#violate(`${key}: no round for ${now - link.roundAt} ms`);
    if (message.type === "Quiesce") {
      this.counters.quiesced += 1;
      if (now - link.roundAt > 1000) this.counters.quiescedWithoutRound += 1;
    }
    if (message.type === "AppendEntries" && message.entries.length > 0) {
      link.lastIndex = message.prevLogIndex + message.entries.length;
      // The entries may have to wait for the syncs of other writes, and of a new segment.
      link.storedAt = now + this.#roundTripMs + 6 * this.#syncMs;
    }
    if (message.type === "Heartbeat") link.roundAt = now;
    link.sentAt = now;
    link.isQuiescent = message.type === "Quiesce";
  }

  run(patterns: number): void {
    const world = this.#world;
    world.run(3000);
    for (const group of GROUPS) world.at("a").host.create(group, this.#names, 5000, () => undefined);
    world.run(3000);
    const latency = this.#pick([0, 0, 2000, 15_000, 100_000]);
    this.#roundTripMs = (2 * latency) / 1000;
    if (latency > 0)
      world.network.setWeather({ ...FAIR_WEATHER, links: { bytesPerSecond: [1e8], latency, receiptMicros: 400_000 } });
    for (const { virtualDisk } of world.hosts) virtualDisk.faults.extraSyncMicros = this.#pick([0, 0, 0, 20_000, 250_000]);
    this.#syncMs = Math.max(...world.hosts.map(({ virtualDisk }) => virtualDisk.faults.extraSyncMicros)) / 1000;
    this.#isChecking = true;
    for (let count = 0; count < patterns && this.#violation === null; count += 1) {
      this.#pattern();
      // An election timer that was left running needs up to two timeouts to expire.
      world.run(this.#pick([0, 50, 150, 2500, 2500]));
    }
    world.run(IDLE_MS);
    if (this.#pending > 0) this.#violate(`${this.#pending} calls hang`);
    if (this.#violation !== null) throw new Error(this.#violation);
  }

  #pattern(): void {
    const group = this.#pick(GROUPS);
    const gapMs = this.#pick(GAPS_MS);
    // The longest patterns outlast the idle interval.
    const calls = Math.min(this.#pick([1, 2, 4, 30, 130]), Math.ceil((1.3 * IDLE_MS) / gapMs));
    const readPercent = this.#pick([0, 0, 30, 100]);
    const hosts = this.#pick([this.#names, [this.#pick(this.#names)]]);
    for (let call = 0; call < calls; call += 1) {
      const node = this.#world.node(this.#pick(hosts), group);
      const settle = (error: Error | null): void => {
        this.#pending -= 1;
        if (error !== null) this.#violate(`a call fails: ${error.message}`);
      };
      this.#pending += 1;
      this.counters.calls += 1;
      if (this.#random.below(100) < readPercent)
        submitQuery(node, this.#pick(["linearizable", "lease"]), 5000, () => null, settle);
      else submitProposal(node, commandOf(this.counters.calls), 5000, settle);
      this.#world.run(gapMs);
    }
  }
}
