/**
 * A cluster with placement, whose operator adds, retires, removes and replaces hosts at random, never with `force`, while programs create, restore, remove and write
 * to groups, and faults strike. A host is lost for good only if every group can survive that. A run has three parts:
 *
 * 1. The random steps.
 * 2. The faults end, and the operator replaces the lost hosts. Every group must reach its voters, and stay there.
 * 3. As many hosts fail as the groups tolerate, and then the hosts change again. Every group must keep accepting writes.
 */
import type { Configuration, MemberId } from "../../../src/core/index.js";
import { NO_CONFIGURATION } from "../../../src/core/membership/configuration.js";
import type { WantedChange } from "../../../src/runtime/group/membership/membership.js";
import { submitChange, submitProposal } from "../../../src/runtime/group/requests.js";
import { listOf, placementOf } from "../../../src/runtime/host/common/host-view.js";
import { removalsIn } from "../../../src/runtime/host/common/marked-hosts.js";
import type { RaftError } from "../../../src/runtime/index.js";
import { memberName } from "../../../src/runtime/member-id.js";
import { runTask } from "../../../src/runtime/task.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { backupWith, PlacedHosts } from "../../runtime/host/placement/placed-hosts.js";
import { CHANGE, restoreOn, upTo } from "../../runtime/host/recovery-world.js";
import { commandOf, type VirtualHost } from "../../runtime/host/virtual-hosts.js";
import { HostFaults } from "./host-faults.js";
import { pick } from "./host-plan.js";
import { PlacementPromises } from "./placement-promises.js";

const NAMES = "abcdefghi";
const STEPS = 200;
const MAX_GAP_MS = 1000;
const BACKUP_COMMANDS = 12;
const BACKUP = backupWith(BACKUP_COMMANDS);

/** How often each kind of step is drawn. Each run omits some of the faults. */
const WORK = {
  write: 30,
  create: 5,
  remove: 1,
  restore: 2,
  rebuild: 3,
  add: 6,
  retire: 4,
  drop: 3,
  withdraw: 1,
  dropLost: 3,
  startAll: 12,
  heal: 6,
};
const FAULTS = {
  lose: 2,
  wipe: 2,
  kill: 5,
  losePower: 2,
  close: 2,
  pause: 2,
  cut: 2,
  isolate: 3,
  storm: 1,
  reset: 2,
  fillDisk: 1,
  failMachine: 4,
};
type Kind = keyof typeof WORK | keyof typeof FAULTS;

/** What runs must achieve, or they would prove little. */
export const ACHIEVEMENTS = [
  "written",
  "created",
  "restored",
  "rebuilt",
  "added",
  "retired",
  "withdrawn",
  "dropped",
  "failMachine",
  "lose",
  "wipe",
] as const;

export class RandomPlacement {
  readonly timeline: string[] = [];
  readonly counts = new Map<string, number>();
  readonly #random: SeededRandom;
  readonly #replicas: number;
  readonly #zoneOf: (name: string) => string;
  readonly #world: PlacedHosts;
  readonly #faults: HostFaults;
  readonly #promises = new PlacementPromises((text) => this.#world.complain(text));
  /** The IDs that group 0 has listed. Such a host returns only with an empty disk. */
  readonly #admitted = new Set<MemberId>();
  /** Each host's ID, once it is known. */
  readonly #ids = new Map<string, MemberId>();
  /** When the departure of each host was first requested, and whether any request was a removal instead of a retirement. */
  readonly #departures = new Map<MemberId, { readonly since: number; readonly mayBeRemoved: boolean }>();
  /** The replicas whose state machines throw, as "host number". */
  readonly #failing = new Set<string>();
  /** Since when each host, and each replica as "host group", has not been running. */
  readonly #outSince = new Map<string, number>();
  readonly #unfinishedRestores = new Set<string>();
  readonly #groups: string[] = [];
  #nextValue = 100;

  constructor(seed: number) {
    const random = new SeededRandom(seed, 11);
    this.#random = random;
    const replicas = pick(random, [1, 2, 3, 3, 4, 5]);
    const zones = pick(random, [2, 3, NAMES.length]);
    const initial = Math.max(replicas, 3) + random.below(3);
    this.#replicas = replicas;
    this.#zoneOf = (name) => `zone-${NAMES.indexOf(name) % zones}`;
    this.#world = new PlacedHosts(NAMES.slice(0, initial), NAMES.slice(initial), {
      seed,
      each: (name) => ({ placement: { replicas, zone: this.#zoneOf(name) } }),
      applied: (host, group) => {
        if (this.#failing.has(`${host} ${group}`)) throw new Error("the database is corrupt");
      },
      happened: (_host, record, event) => this.#promises.happened(record, event),
    });
    this.#faults = new HostFaults(this.#world, (kind, text) => this.#note(kind, text));
    this.#note("start", `${initial} hosts in ${zones} zones, with ${replicas} replicas`);
  }

  run(): void {
    const random = this.#random;
    const weights = Object.entries({ ...WORK, ...FAULTS }).filter(([kind]) => kind in WORK || random.chance(700));
    const kinds = weights.flatMap(([kind, weight]) => Array.from({ length: weight }, () => kind as Kind));
    for (let step = 0; step < STEPS; step += 1) {
      this.#observe();
      this.#step(step < 3 ? "create" : pick(random, kinds));
      this.#world.run(random.below(MAX_GAP_MS));
    }
    this.#repair();
    this.#checkSettled();
    this.#changeHostsDuringOutage();
    this.#repair();
    this.#checkSettled();
  }

  #note(kind: string, text: string): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    if (kind !== "written") this.timeline.push(`${this.#world.now.toFixed(3)} ${text}`);
  }

  // ---- What the operator sees ----

  /** The configurations of group 0 that may be in force, the most advanced first. */
  get #hostConfigurations(): readonly Configuration[] {
    const cores = this.#world.hosts.flatMap(({ host }) => host.root.running?.raft ?? []);
    cores.sort((a, b) => b.commitIndex - a.commitIndex);
    const committed = cores[0]?.configurationAt(cores[0].commitIndex) ?? this.#world.complain("group 0 has not started");
    const later = cores.filter(({ configurationIndex }) => configurationIndex > committed.index);
    return [committed.configuration, ...later.map(({ configuration }) => configuration)];
  }

  get #members(): readonly MemberId[] {
    return [...new Set(this.#hostConfigurations.flatMap(({ members }) => members.map(({ id }) => id)))];
  }

  #observe(): void {
    for (const { name, host } of this.#world.hosts) {
      if (host.root.running !== null) this.#ids.set(name, host.root.running.raft.id);
      const list = listOf(host.root);
      if (list !== "notStarted") for (const record of list.groups) this.#promises.listed(record);
    }
    const members = this.#members;
    for (const id of members) this.#admitted.add(id);
    for (const [id, { since, mayBeRemoved }] of this.#departures) {
      if (members.includes(id) || !this.#departures.delete(id)) continue;
      const isOut = (key: string): boolean => (this.#outSince.get(key) ?? since) < since;
      this.#promises.departed(id, (voter, group) => isOut(memberName(voter)) || isOut(`${memberName(voter)} ${group}`));
      if (!mayBeRemoved) this.#promises.retired(id);
    }
    this.#observeOutages();
  }

  #observeOutages(): void {
    const out = this.#world.hosts.flatMap(({ name, clock, host }) =>
      clock.isAlive ? [...host.groups].flatMap(({ node }) => (node.state === "failed" ? `${name} ${node.name}` : [])) : name,
    );
    for (const key of this.#outSince.keys()) if (!out.includes(key)) this.#outSince.delete(key);
    for (const key of out) if (!this.#outSince.has(key)) this.#outSince.set(key, this.#world.now);
  }

  /** A call names a host, so it can reach a successor of the one that was meant. */
  #requestDeparture(name: string, isRemoval: boolean): void {
    for (const id of this.#members.filter((each) => memberName(each) === name)) {
      const { since = this.#world.now, mayBeRemoved = false } = this.#departures.get(id) ?? {};
      this.#departures.set(id, { since, mayBeRemoved: mayBeRemoved || isRemoval });
    }
  }

  #isLost(name: string): boolean {
    return this.#promises.lost.has(this.#ids.get(name) ?? "");
  }

  /** The hosts that can take a call. */
  get #serving(): readonly VirtualHost[] {
    const members = this.#members;
    return this.#world.hosts.filter(
      ({ name, clock, opened, host }) =>
        clock.isAlive &&
        !clock.isPaused &&
        opened &&
        host.root.state === "running" &&
        members.includes(this.#ids.get(name) ?? ""),
    );
  }

  get #spares(): readonly string[] {
    const taken = this.#members.map(memberName);
    return NAMES.split("").filter((name) => !taken.includes(name));
  }

  // ---- The random steps ----

  #step(kind: Kind): void {
    const [random, faults] = [this.#random, this.#faults];
    const member = pick(random, this.#members);
    const name = memberName(member);
    const via = random.pick(this.#serving);
    if (kind === "startAll") this.#startAll();
    else if (kind === "heal") faults.heal();
    else if (kind === "storm") faults.storm(random);
    else if (kind === "lose" || kind === "wipe") this.#lose(member, kind);
    else if (kind === "failMachine") this.#failMachine(name);
    else if (kind === "kill" || kind === "fillDisk") faults[kind](name);
    else if (kind in FAULTS) faults[kind as "losePower" | "close" | "pause" | "cut" | "isolate" | "reset"](name, random);
    else if (via !== undefined) this.#call(kind, via, member);
  }

  #call(kind: Kind, via: VirtualHost, member: MemberId): void {
    const random = this.#random;
    const group = random.pick(this.#groups) ?? "none";
    const [name, lost] = [memberName(member), this.#members.find((id) => this.#promises.lost.has(id))];
    const spare = random.pick(this.#spares);
    if (kind === "write") for (let left = 5; left > 0; left -= 1) this.#write(random.pick(this.#groups) ?? "none");
    else if (kind === "create") for (let left = 1 + random.below(3); left > 0; left -= 1) this.#create();
    else if (kind === "restore") this.#restore(via);
    else if (kind === "rebuild") this.#rebuild(via, name);
    else if (kind === "retire") this.#retire(via, member);
    else if (kind === "drop") this.#drop(via, name, spare);
    else if (kind === "add" && spare !== undefined) this.#changeHosts(via, this.#additionOf(spare), "added");
    else if (kind === "dropLost" && lost !== undefined && random.chance(500)) this.#retire(via, lost);
    else if (kind === "dropLost" && lost !== undefined)
      this.#changeHosts(via, { kind: "members", remove: [memberName(lost)] }, "removed");
    else if (kind === "withdraw") {
      const retiring = via.host.placer.status()?.hosts.find((host) => host.retiring)?.name;
      via.host.retireCalls.cancel(
        retiring ?? name,
        undefined,
        this.#outcomeOf(retiring ? "withdrawn" : "kept", retiring ?? name),
      );
    } else if (kind === "remove") {
      this.#promises.doom(group);
      via.host.remove(group, {}, this.#outcomeOf("groupRemoved", group));
    }
  }

  #outcomeOf(kind: string, subject: string, onSuccess?: () => void): (error: Error | null) => void {
    this.#note("call", `call: ${kind} ${subject}`);
    return (error) => {
      this.#note(error === null ? kind : "refused", `${kind} ${subject}: ${error?.message ?? "done"}`);
      if (error === null) onSuccess?.();
    };
  }

  #startAll(): void {
    for (const { name, clock, refusal, host } of this.#world.hosts) {
      const hasFailed = [...host.groups].some(({ node }) => node.state === "failed");
      if ((clock.isAlive && refusal === null && !hasFailed) || this.#isLost(name)) continue;
      this.#note("startAll", `${name} is restarted`);
      if (clock.isAlive) this.#world.kill(name);
      this.#world.start(name);
    }
    this.#outSince.clear();
  }

  /** The replica fails with the next command that it applies, also after a restart, until the faults end. */
  #failMachine(name: string): void {
    const { record } = this.#random.pick([...this.#world.at(name).host.groups]) ?? {};
    if (record === undefined) return;
    this.#note("failMachine", `the state machine of ${record.name} fails on ${name}`);
    this.#failing.add(`${name} ${record.group}`);
    this.#write(record.name);
  }

  /** Takes a failed replica of the host, if it has one. The new replica works. */
  #rebuild(via: VirtualHost, name: string): void {
    const { census } = this.#world.at(name).host;
    const node = this.#random.pick([...(census.broken.size > 0 ? census.broken : census.replicas)]);
    if (node?.name == null) return;
    this.#failing.delete(`${name} ${node.number}`);
    via.host.rebuilds.rebuild(
      node.name,
      name,
      undefined,
      this.#outcomeOf("rebuilt", `${node.name} on ${name} through ${via.name}`),
    );
  }

  /** Removes or replaces a host, whatever its state. */
  #drop(via: VirtualHost, name: string, spare: string | undefined): void {
    const isReplaced = spare !== undefined && this.#random.chance(300);
    if (isReplaced || this.#members.length > 3)
      this.#changeHosts(via, { ...(isReplaced && this.#additionOf(spare)), kind: "members", remove: [name] }, "dropped");
  }

  #lose(host: MemberId, kind: "lose" | "wipe"): void {
    const promises = this.#promises;
    const name = memberName(host);
    const unreplaced = this.#members.filter((id) => promises.lost.has(id)).length;
    // A new group may start with the hosts that are lost.
    if (this.#unfinishedRestores.size > 0 || 2 * (unreplaced + 1) >= this.#replicas || host !== this.#ids.get(name)) return;
    // A release holds only until the next fault.
    if (this.#world.hosts.some(({ host }) => removalsIn(host.root).length > 0)) return;
    if (promises.lost.has(host) || !promises.allSurvive(host)) return;
    if (!this.#hostConfigurations.every((members) => promises.survives(members, host))) return;
    this.#note(kind, `${host} is lost with its disk${kind === "wipe" ? ", and restarts with an empty one" : ""}`);
    promises.lost.add(host);
    if (kind === "wipe") this.#wipe(name);
    else this.#faults.kill(name);
  }

  #wipe(name: string): void {
    this.#promises.lost.add(this.#ids.get(name) ?? "");
    this.#ids.delete(name);
    this.#world.wipe(name);
  }

  #additionOf(name: string): WantedChange {
    if (this.#admitted.has(this.#ids.get(name) ?? "")) this.#wipe(name);
    return { kind: "members", add: [{ name, address: this.#world.at(name).address }] };
  }

  /** The index keeps a late removal from reaching a successor with the same name. */
  #changeHosts(via: VirtualHost, wanted: WantedChange, kind: string): void {
    const { root, changeHosts } = via.host;
    if (root.running?.raft.configuration.members.some(({ id }) => !this.#members.includes(id)) !== false) return;
    const expectedIndex = root.running.raft.configurationIndex;
    const removed = wanted.kind === "members" ? (wanted.remove ?? []) : [];
    for (const name of removed) this.#requestDeparture(name, true);
    changeHosts(wanted, { ...CHANGE, expectedIndex }, this.#outcomeOf(kind, `${JSON.stringify(wanted)} through ${via.name}`));
  }

  #retire(via: VirtualHost, host: MemberId): void {
    const name = memberName(host);
    this.#requestDeparture(name, false);
    via.host.retireCalls.retire(
      name,
      { timeoutMs: undefined, onProgress: null },
      this.#outcomeOf("retired", `${host} through ${via.name}`),
    );
  }

  /** Two hosts create the same group at once. */
  #create(): void {
    const group = `g${this.#groups.length}`;
    this.#groups.push(group);
    for (const via of new Set([pick(this.#random, this.#serving), pick(this.#random, this.#serving)]))
      via.host.create(
        group,
        null,
        20_000,
        this.#outcomeOf("created", `${group} through ${via.name}`, () => this.#promises.acknowledged(group, [])),
      );
  }

  #restore(via: VirtualHost): void {
    const group = `r${this.#groups.length}`;
    this.#groups.push(group);
    this.#unfinishedRestores.add(group);
    const report = this.#outcomeOf("restored", `${group} on ${via.name}`);
    runTask(
      () => restoreOn(via.host, group, BACKUP),
      (error) => {
        report(error);
        if (error !== null && (error as RaftError).outcome !== "executed") return;
        this.#unfinishedRestores.delete(group);
        this.#promises.acknowledged(group, upTo(BACKUP_COMMANDS));
      },
    );
  }

  /** Writes through any replica. */
  #write(group: string, onSuccess?: () => void): void {
    const nodes = this.#serving.flatMap(({ host }) => host.find(group)?.node ?? []).filter((node) => node.state === "running");
    const [node, value] = [this.#random.pick(nodes), this.#nextValue++];
    if (node === undefined) return;
    submitProposal(node, commandOf(value), 5000, (error) => {
      if (error !== null) return;
      this.#note("written", "");
      this.#promises.acknowledged(group, [value]);
      onSuccess?.();
    });
  }

  // ---- After the faults ----

  get #operator(): VirtualHost {
    const isStaying = ({ name, host }: VirtualHost): boolean =>
      host.root.leader() !== null && host.placer.status()?.hosts.some((each) => each.name === name && !each.retiring) === true;
    this.#world.until("a host serves", () => this.#serving.some(isStaying), 60_000);
    return this.#serving.find(isStaying) as VirtualHost;
  }

  /** Does what the messages advise, one step per round, until there are enough hosts, and none is lost or retiring. */
  #repair(): void {
    const world = this.#world;
    this.#note("repair", "the faults end");
    this.#faults.heal();
    this.#failing.clear();
    world.run(10_000);
    this.#startAll();
    world.run(20_000);
    for (const group of this.#unfinishedRestores) {
      if (this.#promises.promisedGroups.includes(group)) continue;
      this.#promises.doom(group);
      this.#operator.host.remove(group, {}, this.#outcomeOf("groupRemoved", group));
    }
    for (let round = 0; round < 100; round += 1) {
      this.#observe();
      const via = this.#operator;
      const { learners, staged, members } = via.host.root.running?.raft.configuration ?? NO_CONFIGURATION;
      const placed = placementOf(via.host.root)?.hosts ?? [];
      const staying = placed.filter(({ id, stage }) => stage === "active" && !this.#promises.lost.has(id));
      const lost = members.find(({ id }) => this.#promises.lost.has(id));
      const [spare] = this.#spares;
      if (staged !== null) submitChange(via.host.root, { kind: "cancel" }, CHANGE, this.#outcomeOf("cancelled", "an addition"));
      else if (learners.length > 0) this.#changeHosts(via, { kind: "members", remove: learners.map(memberName) }, "removed");
      else if (staying.length < Math.max(this.#replicas, 3) + 1 && spare !== undefined)
        this.#changeHosts(via, this.#additionOf(spare), "added");
      else if (lost !== undefined && placed.some(({ id, stage }) => id === lost.id && stage === "active"))
        this.#retire(via, lost.id);
      else if (staying.length === members.length) return;
      world.run(5000);
    }
    world.complain(`the retirements do not end: ${JSON.stringify(this.#operator.host.placer.status())}`);
  }

  #checkSettled(): void {
    const world = this.#world;
    world.settle(this.#operator.name, 400_000);
    const groups = this.#promises.promisedGroups;
    const hosts = this.#members;
    const indexes = (): string => groups.map((group) => world.leaderOf(group)?.running?.raft.configurationIndex).join();
    for (const group of groups) {
      const { voters, members } = world.configurationOf(group);
      const inZoneOf = (host: MemberId): number =>
        voters.filter((id) => this.#zoneOf(memberName(id)) === this.#zoneOf(memberName(host))).length;
      const isSpread = hosts.every((host) => voters.includes(host) || voters.every((id) => inZoneOf(id) <= inZoneOf(host) + 1));
      if (
        voters.length !== this.#replicas ||
        members.length !== voters.length ||
        !isSpread ||
        voters.some((id) => !hosts.includes(id))
      )
        world.complain(`${group} has settled on ${members.map(({ id }) => id).join()}, among the hosts ${hosts.join()}`);
      this.#promises.checkValues(group, world.valuesOf(group));
    }
    const before = indexes();
    world.run(60_000);
    for (const group of groups) world.configurationOf(group);
    if (indexes() !== before) world.complain("a group has moved, although no host has changed");
  }

  #changeHostsDuringOutage(): void {
    const [world, random] = [this.#world, this.#random];
    for (let left = Math.floor((this.#replicas - 1) / 2); left > 0; left -= 1)
      this.#faults.kill(pick(random, this.#serving).name);
    world.run(5000);
    const spare = random.pick(this.#spares);
    if (spare !== undefined) this.#changeHosts(this.#operator, this.#additionOf(spare), "added");
    this.#retire(this.#operator, pick(random, this.#members));
    for (let round = 0; round < 5; round += 1) {
      const waiting = new Set(this.#promises.promisedGroups);
      for (const end = world.now + 10; waiting.size > 0; world.run(500)) {
        if (world.now > end)
          world.complain(`${[...waiting].join()} accept no writes, although only a minority of their hosts is down`);
        this.#observe();
        for (const group of waiting) this.#write(group, () => waiting.delete(group));
      }
      world.run(1000);
    }
  }
}
