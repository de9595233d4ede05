/**
 * Processes with many groups under random faults: kills, shutdowns, pauses, partitions, power losses, and full or damaged disks.
 * Meanwhile, groups are created, written, moved and removed. Each group must satisfy the same invariants as a single one, and no
 * data may ever leak from one group to another.
 */

import type { Configuration } from "../../../src/core/index.js";
import { submitChange, submitProposal, submitTransfer } from "../../../src/runtime/group/requests.js";
import { encodeMessage, memberName, type NodeHost } from "../../../src/runtime/index.js";
import { folderOf } from "../../../src/runtime/process/group-folders.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import type { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { FAIR_WEATHER } from "../../../src/sim/ports/virtual-network.js";
import { CHANGE } from "../../runtime/host/recovery-world.js";
import { commandOf, type Ledger, type VirtualHost, VirtualHosts } from "../../runtime/host/virtual-hosts.js";

const NAMES = ["a", "b", "c", "d", "e"];
const GROUPS = ["red", "green", "blue", "grey", "gold", "pink"];

export interface HostCounters {
  acknowledged: number;
  made: number;
  removed: number;
  confirmed: number;
  reused: number;
  /** Groups that a host opened for a message, crashes while one did, and late messages for removed groups. */
  arrivals: number;
  arrivalCrashes: number;
  staleMessages: number;
  kills: number;
  powerLosses: number;
  cuts: number;
  transfers: number;
  changes: number;
  fullDisks: number;
  pauses: number;
  failures: number;
  resets: number;
  storms: number;
  flips: number;
  closes: number;
  leaders: number;
  rests: number;
}

export class RandomHosts {
  readonly counters: HostCounters = {
    acknowledged: 0,
    made: 0,
    removed: 0,
    confirmed: 0,
    reused: 0,
    arrivals: 0,
    arrivalCrashes: 0,
    staleMessages: 0,
    kills: 0,
    powerLosses: 0,
    cuts: 0,
    transfers: 0,
    changes: 0,
    fullDisks: 0,
    pauses: 0,
    failures: 0,
    resets: 0,
    storms: 0,
    flips: 0,
    closes: 0,
    leaders: 0,
    rests: 0,
  };
  readonly #random: SeededRandom;
  readonly #chance: SeededRandom;
  readonly #names: readonly string[];
  readonly world: VirtualHosts;
  /** Committed commands, by group and index. */
  readonly #committed = new Map<string, number>();
  /** Acknowledged commands, with their group. */
  readonly #acknowledged = new Map<number, number>();
  /** The number of every group, by name. */
  readonly #numbers = new Map<string, Set<number>>();
  /** Every node that a client has used. A client may keep one after its group was removed. */
  readonly #handles: { readonly clock: VirtualClock; readonly node: NodeHost<Ledger> }[] = [];
  /** The groups whose removal a host has confirmed, by the host's name. */
  readonly #gone = new Map(NAMES.map((name) => [name, new Set<number>()]));
  /** Where each command was first applied. It may never be in two places. */
  readonly #keys = new Map<number, string>();
  /** The configuration of each group that had a leader after the faults had healed. */
  readonly #configurations = new Map<string, Configuration>();
  #command = 0;
  /** The name of a group that has just been removed. */
  #afterRemoval: string | null = null;
  #heals: (() => void)[] = [];

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#chance = new SeededRandom(seed, 9);
    this.#names = NAMES.slice(0, this.#below(2) === 0 ? 3 : 5);
    this.world = new VirtualHosts(this.#names, {
      seed,
      options: {
        snapshotLogEntries: 5 + this.#below(40),
        trailingEntries: this.#below(10),
        leases: this.#below(3) === 0,
        idleHeartbeatMs: this.#below(4) === 0 ? 0 : 10_000,
        balanceLeaders: seed % 2 === 0,
        // The default log budget is never reached, but a few commands exceed this one.
        ...(seed % 3 === 0 && { snapshotLogBytes: 4096, maxTrailingBytes: 1024 }),
      },
      sent: (from, payload) => {
        if (payload.ok && payload.kind === "message") this.#checkNotGone(from.charAt(0), payload.group, "sends a message");
      },
      happened: (_host, { group, name }, event) => {
        const numbers = this.#numbers.get(name) ?? new Set();
        if (numbers.size > 0 && !numbers.has(group)) this.counters.reused += 1;
        this.#numbers.set(name, numbers.add(group));
        if (event.type === "quiescent") this.counters.rests += 1;
        if (event.type === "roleChanged" && event.role === "leader") this.counters.leaders += 1;
      },
      applied: (host, group, index, command) => {
        this.#checkNotGone(host, group, "applies a command");
        const key = `${group}/${index}`;
        const before = this.#committed.get(key);
        if (before !== undefined && before !== command)
          throw new Error(`${host} applies ${command} at ${index} of ${group}, where ${before} was committed`);
        this.#committed.set(key, command);
        const previousKey = this.#keys.get(command);
        if (previousKey !== undefined && previousKey !== key)
          throw new Error(`${command} is applied at ${previousKey} and at ${key}`);
        this.#keys.set(command, key);
      },
    });
  }

  #checkNotGone(host: string, group: number, deed: string): void {
    if (this.#gone.get(host)?.has(group) === true)
      throw new Error(`${host} confirmed the removal of group ${group}, and ${deed}`);
  }

  #below(limit: number): number {
    return this.#random.below(limit);
  }

  #pick<T>(from: readonly T[]): T {
    return from[this.#below(from.length)] as T;
  }

  run(steps: number): void {
    const world = this.world;
    world.until("the cluster is bootstrapped", () => world.hosts.every(({ host }) => host.root.running !== null), 60_000);
    for (let step = 0; step < steps; step += 1) {
      world.runUntil(() => this.#afterRemoval !== null, this.#below(400));
      if (this.#afterRemoval === null) this.#step();
      else this.#followRemoval(this.#afterRemoval);
    }
    this.#heal();
    // Balancing starts only after the hosts have been stable for a while, and must lose nothing either.
    for (let step = 0; step < 50; step += 1) {
      this.#write(this.#pick(this.#names), this.#pick(GROUPS));
      world.run(400);
    }
    this.#heal();
    this.#checkCalm([]);
    this.#loseHosts();
  }

  /** Takes the hosts away from their idle groups, one after another, and never returns them. */
  #loseHosts(): void {
    const lost: string[] = [];
    while (lost.length < this.#names.length / 2) {
      const name = this.#pick(this.#names.filter((each) => !lost.includes(each)));
      const { clock, host } = this.world.at(name);
      const way = this.#below(4);
      if (way === 0) this.world.kill(name);
      else if (way === 1) clock.pause();
      else if (way === 2) for (const { node } of host.groups) node.fail("its machine threw");
      else for (const other of this.#names) this.world.network.cut(`${name}:7000`, `${other}:7000`);
      lost.push(name);
      this.#checkCalm(lost);
    }
  }

  /** A group without a quorum must lose its leader before an idle heartbeat would reveal that. Any other must quiesce under one. */
  #checkCalm(lost: readonly string[]): void {
    const { world } = this;
    world.run(4000);
    const running = this.#names.filter((name) => !lost.includes(name));
    for (const [group, { voters }] of this.#configurations) {
      const nodes = running.map((name) => world.node(name, group)).filter(({ isUp }) => isUp);
      const cores = nodes.flatMap((node) => node.running?.raft ?? []).filter(({ id }) => voters.includes(id));
      const isLed = (): boolean => cores.some(({ role }) => role === "leader");
      const isCalm = (): boolean => nodes[0]?.hostProcess.idleHeartbeatMicros === 0 || cores.every(({ quiescent }) => quiescent);
      if (cores.length > voters.length / 2)
        world.until(`${group} quiesces without [${lost.join()}]`, () => isLed() && isCalm(), 15_000);
      else if (isLed()) throw new Error(`${group} still has a leader without ${lost.join()}`);
    }
  }

  #step(): void {
    const name = this.#pick(this.#names);
    const at = this.world.at(name);
    const roll = this.#below(100);
    if (roll < 38) return this.#write(name, this.#pick(GROUPS));
    if (roll < 40) return this.#fail(name, this.#pick(GROUPS));
    if (roll < 42) return this.#pause(name);
    if (roll < 44) return this.#reset();
    if (roll < 45) return this.#storm();
    if (roll < 47) return this.#close(name);
    if (roll < 48) return this.#flip(name);
    if (roll < 51) return this.#transfer(this.#pick(GROUPS));
    if (roll < 53) return this.#changeMembers(name, this.#pick(GROUPS));
    if (roll < 55) return this.#fillDisk(name);
    if (roll < 59) return this.#addStranger();
    if (roll < 67) return this.#make(name, this.#pick(GROUPS));
    if (roll < 74) return this.#remove(name, this.#pick(GROUPS));
    if (roll < 82 && at.clock.isAlive) {
      this.counters.kills += 1;
      return this.world.kill(name);
    }
    if (roll < 85 && at.clock.isAlive) {
      this.counters.powerLosses += 1;
      return this.world.losePower(name, this.#chance);
    }
    if (roll < 94) {
      this.#startAll();
      return;
    }
    if (roll < 97) return this.#cut();
    for (const heal of this.#heals) heal();
    this.#heals = [];
  }

  /** Paused for up to ten seconds, as by SIGSTOP. */
  #pause(name: string): void {
    const { clock } = this.world.at(name);
    if (!clock.isAlive || clock.isPaused) return;
    this.counters.pauses += 1;
    clock.pause();
    this.world.scheduler.schedule(this.#below(10_000_000), () => clock.resume());
  }

  /** One group fails on one process. The process and its other groups continue. */
  #fail(name: string, group: string): void {
    const { clock, host } = this.world.at(name);
    const hosted = host.find(group);
    if (!clock.isAlive || clock.isPaused || hosted?.state !== "open" || hosted.node.running === null) return;
    this.counters.failures += 1;
    hosted.node.fail("its machine threw");
    this.#broken.add(clock);
  }

  /** Processes that must end, or that lack a group. */
  readonly #broken = new WeakSet<VirtualClock>();

  #reset(): void {
    this.counters.resets += 1;
    this.world.network.reset(`${this.#pick(this.#names)}:7000`, `${this.#pick(this.#names)}:7000`);
  }

  /** Single messages are lost, duplicated and late. */
  #storm(): void {
    this.counters.storms += 1;
    const { network } = this.world;
    const lossy = { delayHigh: 20_000, lossPerMille: 100, duplicatePerMille: 50, reorderPerMille: 100 };
    const links = { bytesPerSecond: [5000, 50_000, 20_000], latency: 50_000, receiptMicros: 400_000 };
    network.setWeather({ ...FAIR_WEATHER, ...lossy, ...(this.counters.storms % 3 === 0 && { links }) });
    this.#heals.push(() => network.setWeather(FAIR_WEATHER));
  }

  /** Closes a process in an orderly way, whatever it is doing. */
  #close(name: string): void {
    const at = this.world.at(name);
    const { host, clock } = at;
    if (!clock.isAlive || !at.opened) return;
    this.counters.closes += 1;
    this.#broken.add(clock);
    host.close(() => {
      // Not within its own current turn.
      this.world.scheduler.schedule(0, () => clock.isAlive && this.world.kill(name));
    }, this.#below(2) === 0);
  }

  /** Flips a bit in a log before the next start. Always on the same process, so that the others have the data. */
  #flip(name: string): void {
    if (this.#flipped !== null && this.#flipped.name !== name) return;
    const { virtualDisk, clock } = this.world.at(name);
    if (clock.isAlive) this.world.kill(name);
    this.#mend();
    const path = this.#pick(virtualDisk.paths.filter((each) => each.endsWith(".segment")));
    const bytes = path === undefined ? undefined : virtualDisk.files.get(path);
    const offsets = [...(bytes?.keys() ?? [])].filter((offset) => bytes?.[offset] !== 0);
    if (path === undefined || offsets.length === 0) return;
    this.counters.flips += 1;
    this.#flipped = { name, path, offset: this.#pick(offsets), bit: 1 << this.#below(8) };
    this.#flipBit();
    this.world.start(name);
  }

  #flipped: { readonly name: string; readonly path: string; readonly offset: number; readonly bit: number } | null = null;

  #flipBit(): void {
    if (this.#flipped === null) return;
    const { name, path, offset, bit } = this.#flipped;
    const { virtualDisk } = this.world.at(name);
    if (virtualDisk.paths.includes(path))
      virtualDisk.damage(path, (bytes) => {
        bytes[offset] = (bytes[offset] ?? 0) ^ bit;
      });
  }

  /** A group that was refused because of this has changed nothing, and starts from what was there. */
  #mend(): void {
    this.#flipBit();
    this.#flipped = null;
  }

  /** Also starts those that found a full disk or a damaged log. */
  #startAll(): void {
    for (const { name, clock, refusal } of this.world.hosts) {
      if (refusal !== null && this.#flipped?.name === name) this.#mend();
      if (clock.isAlive && refusal === null && !this.#broken.has(clock)) continue;
      if (clock.isAlive) this.world.kill(name);
      this.world.start(name);
    }
  }

  #cut(): void {
    this.counters.cuts += 1;
    const [from, to] = [this.#pick(this.#names), this.#pick(this.#names)];
    if (from !== to) this.#heals.push(this.world.network.cut(`${from}:7000`, `${to}:7000`));
  }

  #write(name: string, group: string): void {
    const { host, clock } = this.world.at(name);
    const hosted = host.find(group);
    if (hosted?.node.running != null) this.#checkNotGone(name, hosted.record.group, "still lists it");
    if (hosted === null || hosted.state !== "open") return;
    if (!this.#handles.some(({ node }) => node === hosted.node)) this.#handles.push({ clock, node: hosted.node });
    this.#propose(hosted.node);
  }

  #propose(node: NodeHost<Ledger>): void {
    this.#command += 1;
    const command = this.#command;
    const wasGone = this.#names.every((name) => this.#gone.get(name)?.has(node.number));
    submitProposal(node, commandOf(command, 4 + this.#below(3000)), 5000, (error) => {
      if (error !== null) return;
      if (wasGone) throw new Error(`group ${node.number} acknowledges ${command}, which began after its removal`);
      this.counters.acknowledged += 1;
      this.#acknowledged.set(command, node.number);
    });
  }

  #transfer(group: string): void {
    const nodes = this.world.hosts.flatMap(({ host, clock }) => (clock.isAlive && host.find(group)?.node) || []);
    const node = nodes.find(({ running }) => running?.raft.role === "leader");
    if (node === undefined) return;
    submitTransfer(node, null, 5000, (error) => {
      if (error === null) this.counters.transfers += 1;
    });
  }

  /** A member leaves the group, or another process joins it, perhaps again. */
  #changeMembers(name: string, group: string): void {
    const node = this.world.at(name).host.find(group)?.node;
    const members = node?.running?.raft.configuration.members ?? [];
    if (node === undefined || members.length === 0) return;
    const absent = this.#names.filter((each) => members.every((member) => member.name !== each));
    const adds = absent.length > 0 && (members.length < 3 || this.#below(2) === 0);
    const who = adds ? this.#pick(absent) : this.#pick(members).name;
    const change = adds ? { add: [{ name: who, address: `${who}:7000` }] } : { remove: [who] };
    const wanted = { expectedIndex: null, timeoutMs: 5000, onProgress: null, untilCommitted: false };
    submitChange(node, { kind: "members", ...change }, wanted, (error) => {
      if (error === null) this.counters.changes += 1;
    });
  }

  /** Adds a host that has never opened the group, and often crashes it at a random step of opening it. */
  #addStranger(): void {
    const { world } = this;
    const running = world.hosts.filter(({ clock, opened }) => clock.isAlive && opened);
    const pairs = running.flatMap((at) => Array.from(at.host.foreignGroups, (record) => ({ at, record })));
    if (pairs.length === 0) return;
    const { at, record } = this.#pick(pairs);
    const leader = running.map(({ host }) => host.nodeOf(record.group)).find((node) => node?.running?.raft.role === "leader");
    if (leader === undefined) return;
    const add = [{ name: at.name, address: at.address }];
    submitChange(leader, { kind: "members", add }, CHANGE, () => undefined);
    const { virtualDisk, clock } = at;
    if (!world.runUntil(() => virtualDisk.folders.includes(folderOf(record.group)), 1000)) return;
    this.counters.arrivals += 1;
    const limit = virtualDisk.operations + this.#below(25);
    if (this.#below(3) === 0 || !world.runUntil(() => virtualDisk.operations >= limit, 1000) || !clock.isAlive) return;
    this.counters.arrivalCrashes += 1;
    if (this.#below(2) === 0) world.kill(at.name);
    else world.losePower(at.name, this.#chance);
    world.start(at.name);
  }

  /** While a host replays its group list, members that have not heard of a removal still ask it for its vote. */
  #sendStaleMessages(name: string): void {
    const { world } = this;
    const at = world.at(name);
    const groups = [...(this.#gone.get(name) ?? [])];
    const from = this.#pick(this.#names.filter((each) => each !== name));
    const message = { type: "RequestVote", term: 1, lastLogIndex: 0, lastLogTerm: 0, leadershipTransfer: false } as const;
    for (let round = 0; round < 20 && at.clock.isAlive; round += 1) {
      world.run(1 + this.#below(10));
      for (const group of groups) if (world.deliver(from, name, encodeMessage(group, message))) this.counters.staleMessages += 1;
    }
  }

  /** The disk is full for a while. */
  #fillDisk(name: string): void {
    const { virtualDisk } = this.world.at(name);
    virtualDisk.faults.full = true;
    this.counters.fullDisks += 1;
    this.#heals.push(() => {
      virtualDisk.faults.full = false;
    });
  }

  #make(name: string, group: string): void {
    if (!this.world.at(name).clock.isAlive) return;
    const members = this.#below(2) === 0 ? this.#names.slice(0, 1 + this.#below(this.#names.length)) : null;
    this.world.at(name).host.create(group, members, 5000, (error) => {
      if (error === null) this.counters.made += 1;
    });
  }

  /** Clients then use their old nodes, and often the name, and sometimes all hosts crash at once. */
  #remove(name: string, group: string): void {
    const { clock, host } = this.world.at(name);
    if (!clock.isAlive) return;
    host.remove(group, 5000, (error, _result, { group: number, unconfirmed } = { group: 0, unconfirmed: [] }) => {
      if (error !== null) return;
      this.counters.removed += 1;
      if (unconfirmed.length === 0) this.counters.confirmed += 1;
      for (const each of this.#names) if (!unconfirmed.some((id) => memberName(id) === each)) this.#gone.get(each)?.add(number);
      for (const { node } of this.#handles.filter((each) => each.clock.isAlive && each.node.number === number))
        this.#propose(node);
      this.#afterRemoval = group;
    });
  }

  #followRemoval(group: string): void {
    this.#afterRemoval = null;
    const roll = this.#below(3);
    if (roll === 0) return this.#make(this.#pick(this.#names), group);
    if (roll === 1) return;
    for (const { name, clock } of this.world.hosts) if (clock.isAlive) this.world.losePower(name, this.#chance);
    const first = this.#pick(this.#names);
    this.world.start(first);
    this.#sendStaleMessages(first);
  }

  /** The members, as one of them knows them. */
  #membersOf(group: string): readonly string[] {
    const nodes = this.#names.map((name) => this.world.node(name, group));
    const leader = (): NodeHost<Ledger> | undefined => nodes.find(({ running }) => running?.raft.role === "leader");
    const isLed = this.world.runUntil(() => leader() !== undefined, 5000);
    if (!isLed && !isBeyondRepair(nodes) && !this.#hasLostOnlyMember(group))
      throw new Error(`${group} has no leader, ten election timeouts and more after everybody is there`);
    const configuration = leader()?.running?.raft.configuration;
    if (configuration !== undefined) this.#configurations.set(group, configuration);
    // If the damage has taken the entries that added the others, a founder knows nobody to repair its log from, and stays closed.
    return (
      configuration?.members.map(({ name }) => name).filter((name) => !this.#isLastKnownMember(this.world.at(name), group)) ?? []
    );
  }

  /** The damage hit data that only one process had. The group stays closed there, and its files are kept. */
  #hasLostOnlyMember(group: string): boolean {
    return this.world.hosts.some((at) => this.#isLastKnownMember(at, group));
  }

  #isLastKnownMember({ host, virtualDisk }: VirtualHost, group: string): boolean {
    const isRefused = host.find(group)?.refusal?.includes("there is no other member") === true;
    return isRefused && this.counters.flips > 0 && virtualDisk.paths.some((path) => path.endsWith(".aside"));
  }

  #checkSwept(): void {
    for (const { name, host, virtualDisk } of this.world.hosts) {
      const folders = Array.from(host.groups, ({ record }) => folderOf(record.group));
      const isLeft = (path: string): boolean => /^groups\/\w{8}\b/.test(path) && !folders.some((each) => path.startsWith(each));
      const left = [...virtualDisk.paths, ...virtualDisk.folders].filter(isLeft);
      if (left.length > 0) throw new Error(`${name} still has ${left.join(", ")}`);
    }
  }

  /** All processes are back. Each group must continue, be the same everywhere, and lack nothing. */
  #heal(): void {
    const world = this.world;
    for (const heal of this.#heals.splice(0)) heal();
    // Twice, because a group may be refused because of a damaged log.
    for (let time = 0; time < 2; time += 1) {
      this.#startAll();
      world.until("all are open", () => world.hosts.every(({ opened, refusal }) => opened || refusal !== null), 60_000);
    }
    for (const { name, refusal } of world.hosts) if (refusal !== null) throw new Error(`${name}: ${refusal.message}`);
    // Earlier requests are settled by then, and every list is final.
    world.run(10_000);
    const recordsOn = ({ host }: VirtualHost) => [...Array.from(host.groups, ({ record }) => record), ...host.foreignGroups];
    const lists = (): string[] =>
      world.hosts.map((each) =>
        recordsOn(each)
          .map(({ group }) => group)
          .sort((one, other) => one - other)
          .join(),
      );
    world.until("all have the same groups", () => new Set(lists()).size === 1, 60_000);
    this.#checkSwept();
    for (const record of recordsOn(world.at("a"))) {
      const members = this.#membersOf(record.name);
      if (members.length === 0) continue;
      this.#command += 1;
      world.write(this.#pick(members), record.name, this.#command);
      const all = (): string[] =>
        members.map((name) => [...(world.node(name, record.name).running?.runner.machine.commands ?? [])].join());
      world.until(`${record.name} is the same everywhere`, () => new Set(all()).size === 1, 60_000);
      const there = new Set(world.read(members[0] ?? "", record.name));
      for (const [command, group] of this.#acknowledged)
        if (group === record.group && !there.has(command))
          throw new Error(`${command} was acknowledged, and is not in ${record.name}`);
    }
  }
}

/**
 * One of two voters has lost an unknown entry. It cannot vote, so no leader can be elected (docs/internals/corruption-repair.md).
 */
function isBeyondRepair(nodes: readonly NodeHost<Ledger>[]): boolean {
  const cores = nodes.flatMap(({ running }) => running?.raft ?? []);
  const damaged = cores.filter(({ recovering }) => recovering !== null).map(({ id }) => id);
  return cores.some(({ configuration: { voters } }) => voters.length === 2 && voters.some((id) => damaged.includes(id)));
}
