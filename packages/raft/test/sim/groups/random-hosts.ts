/**
 * Processes with many groups under random faults: kills, shutdowns, pauses, partitions, power losses, and full or damaged disks.
 * Meanwhile, groups are created, written, read, moved and removed. The world checks Raft's rules in each group, and the clients
 * check their history. This file checks that a removed group serves no call once its name is free, that it stays removed, and that
 * every other group recovers.
 */

import type { Configuration } from "../../../src/core/index.js";
import { submitChange, submitTransfer } from "../../../src/runtime/group/requests.js";
import type { GroupList } from "../../../src/runtime/host/list/group-list.js";
import { encodeMessage, type NodeHost } from "../../../src/runtime/index.js";
import { memberName } from "../../../src/runtime/member-id.js";
import { folderOf } from "../../../src/runtime/process/group-folders.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { CHANGE } from "../../runtime/host/recovery-world.js";
import { type Ledger, type VirtualHost, VirtualHosts, type VirtualHostsOptions } from "../../runtime/host/virtual-hosts.js";
import { HostClients, type ROUTED } from "./host-clients.js";
import { HostFaults } from "./host-faults.js";
import { GROUPS, type HostPlan, pick, STEP_KINDS, type Step } from "./host-plan.js";
import { QueriedLedger, RoutedClients } from "./routed-clients.js";

/** What runs must reach: every kind of step, and these situations. */
export const COUNTED = [
  ...STEP_KINDS,
  "acknowledged",
  "linearizableRead",
  "leaseRead",
  "servedByLease",
  "created",
  "removed",
  "removalConfirmed",
  "freedWhileRunning",
  "nameReused",
  "transferred",
  "membersChanged",
  "strangerOpened",
  "strangerCrashed",
  "staleMessage",
  "elected",
  "quiesced",
] as const;

export type Counted = (typeof COUNTED | typeof ROUTED)[number];

/** The random streams of the steps begin after those of the virtual ports. */
const FIRST_STEP_STREAM = 1000;

export class RandomHosts {
  readonly world: VirtualHosts;
  /** Called with a description of every step that takes effect. */
  onStep: ((text: string) => void) | null = null;
  onEvent: VirtualHostsOptions["happened"] | null = null;
  readonly #plan: HostPlan;
  readonly #names: readonly string[];
  readonly #faults: HostFaults;
  readonly #clients: HostClients;
  /** For the choices outside the steps. */
  readonly #random: SeededRandom;
  readonly #counts = new Map<Counted, number>();
  /** The number of every group, by name. */
  readonly #numbers = new Map<string, Set<number>>();
  /** The groups whose removal a host has confirmed, by the host's name. */
  readonly #gone: ReadonlyMap<string, Set<number>>;
  /** The configuration of each group that had a leader after the faults had healed. */
  readonly #configurations = new Map<string, Configuration>();
  /** Follows up on a removal that has just finished, outside any node's turn. */
  #afterRemoval: (() => void) | null = null;

  /** The highest `lastRemoval` that `#checkFreed` has seen. */
  #lastRemoval = 0;
  readonly #freed = new Set<number>();

  constructor(plan: HostPlan) {
    const { seed, hosts } = plan;
    const random = new SeededRandom(seed, 9);
    this.#plan = plan;
    this.#names = hosts;
    this.#random = random;
    this.#gone = new Map(hosts.map((name) => [name, new Set()]));
    this.world = new VirtualHosts(hosts, {
      seed,
      ledger: QueriedLedger,
      options: {
        snapshotLogEntries: 5 + random.below(40),
        trailingEntries: random.below(10),
        leases: random.chance(500),
        idleHeartbeatMs: random.chance(250) ? 0 : 10_000,
        balanceLeaders: seed % 2 === 0,
        // The default log budget is never reached, but a few commands exceed this one.
        ...(seed % 3 === 0 && { snapshotLogBytes: 4096, maxTrailingBytes: 1024 }),
        ...(seed % 5 === 1 && { purgePeriodMs: 4000 }),
      },
      sent: (from, payload) => {
        if (payload.ok && payload.kind === "message") this.#checkNotGone(from.charAt(0), payload.group, "sends a message");
      },
      happened: (host, record, event) => {
        const numbers = this.#numbers.get(record.name) ?? new Set();
        if (numbers.size > 0 && !numbers.has(record.group)) this.#count("nameReused");
        this.#numbers.set(record.name, numbers.add(record.group));
        if (event.type === "quiescent") this.#count("quiesced");
        if (event.type === "roleChanged" && event.role === "leader") this.#count("elected");
        if (event.type === "readConfirmed" && event.lease === true) this.#count("servedByLease");
        this.onEvent?.(host, record, event);
      },
      applied: (host, group, index, command) => {
        this.#checkNotGone(host, group, "applies a command");
        this.#clients.applied(host, group, index, command);
      },
    });
    this.#faults = new HostFaults(this.world, (kind, text) => this.#report(kind, text));
    this.#clients = new (plan.isRouted === true ? RoutedClients : HostClients)(this.world, (what) => this.#count(what));
  }

  countOf(what: Counted): number {
    return this.#counts.get(what) ?? 0;
  }

  #count(what: Counted): void {
    this.#counts.set(what, this.countOf(what) + 1);
  }

  #report(what: Counted, text: string): void {
    this.#count(what);
    this.onStep?.(text);
  }

  #checkNotGone(host: string, group: number, deed: string): void {
    if (this.#gone.get(host)?.has(group) === true)
      this.world.complain(`group ${group}: ${host} confirmed its removal, and ${deed}`);
  }

  run(): void {
    const { world } = this;
    const random = this.#random;
    world.until("the cluster is bootstrapped", () => world.hosts.every(({ host }) => host.root.running !== null), 60_000);
    for (const step of this.#plan.steps) {
      this.#runTo(step.atMs);
      this.#take(step, new SeededRandom(this.#plan.seed, FIRST_STEP_STREAM + step.number));
    }
    this.#runTo(this.#plan.endMs);
    this.#heal();
    // Balancing starts only after the hosts have been stable for a while, and must lose nothing either.
    for (let count = 0; count < 50; count += 1) {
      this.#write(pick(random, this.#names), pick(random, GROUPS), random);
      world.run(400);
    }
    this.#heal();
    this.#checkCalm([]);
    this.#loseHosts();
  }

  #runTo(atMs: number): void {
    const { world } = this;
    const isDue = (): boolean => this.#afterRemoval !== null || this.#listWithNews() !== undefined;
    while (world.runUntil(isDue, Math.max(0, atMs - 1000 * world.now))) {
      this.#checkFreed();
      const follow = this.#afterRemoval;
      this.#afterRemoval = null;
      follow?.();
    }
  }

  #listWithNews(): GroupList | undefined {
    const lists = this.world.hosts.map(({ host }) => host.root.running?.runner.machine);
    return lists.find((list) => list !== undefined && list.lastRemoval > this.#lastRemoval);
  }

  /** The promise holds from the moment at which any host frees a name, whether or not the caller is still there. */
  #checkFreed(): void {
    const list = this.#listWithNews();
    if (list === undefined) return;
    this.#lastRemoval = list.lastRemoval;
    for (const group of [...this.#numbers.values()].flatMap((numbers) => [...numbers])) {
      if (this.#freed.has(group) || !list.hasFreed(group)) continue;
      this.#freed.add(group);
      if (this.#clients.freed(group)) this.#count("freedWhileRunning");
    }
  }

  #take({ kind, host, group }: Step, random: SeededRandom): void {
    switch (kind) {
      case "write":
        this.#report(kind, `a client writes to ${group} on ${host}`);
        return this.#write(host, group, random);
      case "read":
        this.#report(kind, `a client reads ${group} on ${host}`);
        return this.#clients.read(host, group, random);
      case "burst":
        this.#report(kind, `clients keep ${group} busy`);
        return this.#clients.burst(group, random);
      case "create":
        return this.#create(host, group, random);
      case "remove":
        return this.#remove(host, group, random);
      case "transfer":
        return this.#transfer(group, random);
      case "changeMembers":
        return this.#changeMembers(host, group, random);
      case "addStranger":
        return this.#addStranger(random);
      case "isolateLeader":
        return this.#isolateLeader(host, group, random);
      case "pauseLeader":
        return this.#pauseLeader(group, random);
      case "storm":
        return this.#faults.storm(random);
      case "failGroup":
        return this.#faults.failGroup(host, group);
      default:
        return this.#faults[kind](host, random);
    }
  }

  // ---- Requests ----

  #write(name: string, group: string, random: SeededRandom): void {
    const hosted = this.world.at(name).host.find(group);
    if (hosted?.node.running != null) this.#checkNotGone(name, hosted.record.group, "still lists it");
    this.#clients.write(name, group, random);
  }

  #leaderOf(group: string): VirtualHost | undefined {
    return this.world.hosts.find(({ host, clock }) => clock.isAlive && host.find(group)?.node.running?.raft.role === "leader");
  }

  /** After a single write, its log differs from the next leader's only in the term of the last entry. */
  #isolateLeader(otherwise: string, group: string, random: SeededRandom): void {
    const name = this.#leaderOf(group)?.name ?? otherwise;
    this.#faults.isolate(name, random);
    if (random.chance(300)) this.#write(name, group, random);
    else this.#clients.burst(group, random);
  }

  /** When it resumes, it still believes that it leads, and finds reads ahead of its timers. Only the expiry of its lease stops it. */
  #pauseLeader(group: string, random: SeededRandom): void {
    const leader = this.#leaderOf(group);
    if (leader === undefined) return;
    this.#count("pauseLeader");
    this.#faults.pause(leader.name, random);
    for (const each of GROUPS) this.#clients.read(leader.name, each, random, "lease");
    // By then, the others have usually elected another leader.
    this.world.scheduler.schedule(2_500_000, () => this.#clients.burst(group, random));
  }

  #transfer(group: string, random: SeededRandom): void {
    const leader = this.#leaderOf(group);
    if (leader === undefined) return;
    this.#report("transfer", `${leader.name} is asked to hand over ${group}`);
    submitTransfer(this.world.node(leader.name, group), null, 5000, (error) => {
      if (error === null) this.#count("transferred");
    });
    if (random.chance(500)) this.#clients.burst(group, random);
  }

  /** A member leaves the group, or another process joins it, perhaps again. */
  #changeMembers(name: string, group: string, random: SeededRandom): void {
    const node = this.world.at(name).host.find(group)?.node;
    const members = node?.running?.raft.configuration.members ?? [];
    if (node === undefined || members.length === 0) return;
    const absent = this.#names.filter((each) => members.every((member) => member.name !== each));
    const adds = absent.length > 0 && (members.length < 3 || random.chance(500));
    const who = adds ? pick(random, absent) : pick(random, members).name;
    const change = adds ? { add: [{ name: who, address: `${who}:7000` }] } : { remove: [who] };
    this.#report("changeMembers", `${name} is asked to ${adds ? "add" : "remove"} ${who} in ${group}`);
    const wanted = { expectedIndex: null, timeoutMs: 5000, onProgress: null, untilCommitted: false };
    submitChange(node, { kind: "members", ...change }, wanted, (error) => {
      if (error === null) this.#count("membersChanged");
    });
  }

  /** Adds a host that has never opened the group, and often crashes it at a random step of opening it. */
  #addStranger(random: SeededRandom): void {
    const { world } = this;
    const running = world.hosts.filter(({ clock, opened }) => clock.isAlive && opened);
    const pairs = running.flatMap((at) => Array.from(at.host.foreignGroups, (record) => ({ at, record })));
    if (pairs.length === 0) return;
    const { at, record } = pick(random, pairs);
    const leader = running.map(({ host }) => host.nodeOf(record.group)).find((node) => node?.running?.raft.role === "leader");
    if (leader === undefined) return;
    this.#report("addStranger", `${at.name} is added to ${record.name}`);
    const add = [{ name: at.name, address: at.address }];
    submitChange(leader, { kind: "members", add }, CHANGE, () => undefined);
    const { virtualDisk, clock } = at;
    if (!world.runUntil(() => virtualDisk.folders.includes(folderOf(record.group)), 1000)) return;
    this.#count("strangerOpened");
    const limit = virtualDisk.operations + random.below(25);
    if (random.chance(333) || !world.runUntil(() => virtualDisk.operations >= limit, 1000) || !clock.isAlive) return;
    this.#report("strangerCrashed", `${at.name} crashes while it opens ${record.name}, and is restarted`);
    if (random.chance(500)) world.kill(at.name);
    else world.losePower(at.name, random);
    world.start(at.name);
  }

  /** While a host replays its group list, members that have not heard of a removal still ask it for its vote. */
  #sendStaleMessages(name: string, random: SeededRandom): void {
    const { world } = this;
    const at = world.at(name);
    const groups = [...(this.#gone.get(name) ?? [])];
    const from = pick(
      random,
      this.#names.filter((each) => each !== name),
    );
    const message = { type: "RequestVote", term: 1, lastLogIndex: 0, lastLogTerm: 0, leadershipTransfer: false } as const;
    for (let round = 0; round < 20 && at.clock.isAlive; round += 1) {
      world.run(1 + random.below(10));
      for (const group of groups) if (world.deliver(from, name, encodeMessage(group, message))) this.#count("staleMessage");
    }
  }

  #create(name: string, group: string, random: SeededRandom): void {
    if (!this.world.at(name).clock.isAlive) return;
    const members = random.chance(600) ? this.#names.slice(0, 1 + random.below(this.#names.length)) : null;
    this.#report("create", `${name} is asked to create ${group} on ${members?.join(", ") ?? "any hosts"}`);
    this.world.at(name).host.create(group, members, 5000, (_error, hosted) => {
      if (hosted === null) return;
      this.#count("created");
      this.#clients.created(group, hosted.record.group);
    });
  }

  /** Clients then use their old nodes, and often the name, and sometimes all hosts crash at once. */
  #remove(name: string, group: string, random: SeededRandom): void {
    const { clock, host } = this.world.at(name);
    if (!clock.isAlive) return;
    if (random.chance(500)) this.#splitOff(group, name, random);
    this.#report("remove", `${name} is asked to remove ${group}`);
    host.remove(group, {}, (error, removed) => {
      const { group: number, unconfirmed } = removed ?? { group: 0, unconfirmed: [] };
      if (error !== null) return;
      this.#count("removed");
      if (unconfirmed.length === 0) this.#count("removalConfirmed");
      for (const each of this.#names) if (!unconfirmed.some((id) => memberName(id) === each)) this.#gone.get(each)?.add(number);
      this.#clients.writeToOldNodes(number, () => {
        if (unconfirmed.length === 0)
          this.world.complain(`group ${number}: a write that began after its removal is acknowledged`);
      });
      this.#afterRemoval = () => this.#followRemoval(group, random);
    });
  }

  /** Cuts a group's leader and often another host off from the caller, while the group is busy and may be changing its members. */
  #splitOff(group: string, caller: string, random: SeededRandom): void {
    const leader = this.#leaderOf(group)?.name;
    if (leader === undefined || leader === caller) return;
    this.#clients.read(leader, group, random, "lease");
    if (random.chance(500)) this.#changeMembers(leader, group, random);
    const others = this.#names.filter((each) => each !== leader && each !== caller);
    const names = others.length > 1 ? [leader, pick(random, others)] : [leader];
    this.world.run(random.below(20));
    this.#faults.split(names, random);
    this.#clients.burst(group, random);
  }

  #followRemoval(group: string, random: SeededRandom): void {
    const roll = random.below(3);
    if (roll === 0) return this.#create(pick(random, this.#names), group, random);
    if (roll === 1) return;
    for (const name of this.#names) this.#faults.losePower(name, random);
    const first = pick(random, this.#names);
    this.#report("startAll", `${first} is restarted`);
    this.world.start(first);
    this.#sendStaleMessages(first, random);
  }

  // ---- After the faults ----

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
    return isRefused && this.countOf("flipBit") > 0 && virtualDisk.paths.some((path) => path.endsWith(".aside"));
  }

  #checkSwept(): void {
    for (const { name, host, virtualDisk } of this.world.hosts) {
      // A former member keeps a tombstone for as long as the group is listed.
      const closed = [...host.foreignGroups].filter(({ group }) => host.closedReportOf(group) !== null);
      const folders = [...Array.from(host.groups, ({ record }) => record), ...closed].map(({ group }) => folderOf(group));
      const isLeft = (path: string): boolean => /^groups\/\w{8}\b/.test(path) && !folders.some((each) => path.startsWith(each));
      const left = [...virtualDisk.paths, ...virtualDisk.folders].filter(isLeft);
      if (left.length > 0) throw new Error(`${name} still has ${left.join(", ")}`);
    }
  }

  /** All processes are back. Each group must continue, be the same everywhere, and lack nothing. */
  #heal(): void {
    const world = this.world;
    this.#faults.heal();
    // Twice, because a group may be refused because of a damaged log.
    for (let time = 0; time < 2; time += 1) {
      this.#faults.startAll();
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
    world.until("all removals have finished", () =>
      world.hosts.every(({ host }) => host.root.running?.runner.machine.removing.size === 0),
    );
    this.#checkSwept();
    for (const record of recordsOn(world.at("a"))) {
      const members = this.#membersOf(record.name);
      if (members.length === 0) continue;
      this.#clients.writeAndCheck(pick(this.#random, members), record.name);
      const all = (): string[] =>
        members.map((name) => [...(world.node(name, record.name).running?.runner.machine.commands ?? [])].join());
      world.until(`${record.name} is the same everywhere`, () => new Set(all()).size === 1, 60_000);
    }
  }

  /** Takes the hosts away from their idle groups, one after another, and never returns them. */
  #loseHosts(): void {
    const lost: string[] = [];
    while (lost.length < this.#names.length / 2) {
      const name = pick(
        this.#random,
        this.#names.filter((each) => !lost.includes(each)),
      );
      const { clock, host } = this.world.at(name);
      const way = this.#random.below(4);
      if (way === 0) this.world.kill(name);
      else if (way === 1) clock.pause();
      else if (way === 2) for (const { node } of host.groups) node.fail("its machine threw");
      else for (const other of this.#names) this.world.network.cut(`${name}:7000`, `${other}:7000`);
      this.onStep?.(`${name} is lost for good`);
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
}

/**
 * One of two voters has lost an unknown entry. It cannot vote, so no leader can be elected (docs/internals/disk-faults.md).
 */
function isBeyondRepair(nodes: readonly NodeHost<Ledger>[]): boolean {
  const cores = nodes.flatMap(({ running }) => running?.raft ?? []);
  const damaged = cores.filter(({ recovering }) => recovering !== null).map(({ id }) => id);
  return cores.some(({ configuration: { voters } }) => voters.length === 2 && voters.some((id) => damaged.includes(id)));
}
