/**
 * The nodes of a simulated cluster: real `NodeHost`s on virtual ports, which are started, killed, powered off and restarted.
 *
 * This file checks "No spurious failure" (docs/internals/invariants.md). A node that fails from an injected disk fault restarts.
 * A node with a corrupt disk may run only to be repaired, and stays down if it has lost its vote. Any other failure is a bug.
 */

import type { Configuration } from "../core/membership/configuration.js";
import { joint } from "../core/membership/membership-change.js";
import type { Message } from "../core/message.js";
import { Raft } from "../core/raft.js";
import type { RaftStart } from "../core/start.js";
import type { MemberId, Micros } from "../core/types.js";
import { checkNodeOptions } from "../runtime/api/options.js";
import {
  type HeapGauge,
  type NodeEvent,
  NodeHost,
  type RaftNodeOptions,
  type StateMachine,
  type Transport,
} from "../runtime/index.js";
import { STORAGE_WARNINGS } from "../runtime/process/data-directory.js";
import { decodePayload } from "../runtime/wire/payload.js";
import type { ApplyOrderChecker, CheckedMachine, Slices } from "./checks/apply-order-checker.js";
import type { Member, NodeInstance } from "./member.js";
import { electionTimeoutMs, type Plan } from "./plans/plan.js";
import type { Surroundings } from "./ports/controlled-globals.js";
import { SeededRandom } from "./ports/random.js";
import type { Scheduler } from "./ports/scheduler.js";
import { StateMachineDisk } from "./ports/state-machine-disk.js";
import { VirtualClock } from "./ports/virtual-clock.js";
import { type DiskFaults, QUICK_SYNC_MICROS, VirtualDisk } from "./ports/virtual-disk.js";
import type { VirtualNetwork } from "./ports/virtual-network.js";
import { TracedRaft, type TraceRecord } from "./reference/index.js";
import type { Coverage } from "./reports/coverage.js";

/** Observes the cluster, for invariant checks, counters and traces. Observers are called before an event takes effect. */
export interface Observer {
  /** A node's core has started from the state on its disk. */
  started?(name: string, raft: Raft): void;
  /** The data directory is open. `raft` is null if the node has no log yet, and is waiting for the other initial members. */
  opened?(name: string, raft: Raft | null): void;
  stopped?(name: string): void;
  sent?(from: string, to: string, message: Message, raft: Raft | null): void;
  received?(to: string, from: string, message: Message): void;
  /** On a slow link, part of a message has moved between this node and its peer. */
  progressed?(name: string, peer: string): void;
  event?(name: string, event: NodeEvent, raft: Raft | null): void;
  /** After every step of a node. */
  stepped?(name: string): void;
  /** The node got an empty disk. */
  wiped?(name: string): void;
}

/** A message in flight, as the checks see it. */
export interface Note {
  readonly from: string;
  readonly message: Message;
}

export interface ClusterOptions<Machine extends StateMachine> {
  readonly plan: Plan;
  /** Default: n0, n1 and so on. */
  readonly nameOf?: (index: number) => string;
  readonly scheduler: Scheduler;
  readonly network: VirtualNetwork<Note>;
  readonly applyOrder: ApplyOrderChecker<Machine>;
  readonly coverage: Coverage;
  readonly observers: readonly Observer[];
  readonly complain: (text: string) => never;
  /** Called for every record of the trace (docs/guides/simulator.md). Null: no trace. */
  readonly trace: ((record: TraceRecord) => void) | null;
  /** Syncs of the log do nothing, as in a build that forgot to call them. */
  readonly withoutSync: boolean;
  /** Called when a process ends, for whatever reason. */
  readonly instanceEnded: (instance: NodeInstance<Machine>) => void;
  readonly report: (text: string) => void;
}

const RESTART_MICROS = 100_000;
const MAX_CHUNK_MICROS = 100_000;
/** The wall-clock time at which every run starts: 2030-01-01T00:00:00Z. */
const EPOCH_MS = 1_893_456_000_000;

export class Cluster<Machine extends StateMachine> {
  readonly #options: ClusterOptions<Machine>;
  readonly members: readonly Member<Machine>[];
  starts = 0;

  constructor(options: ClusterOptions<Machine>) {
    this.#options = options;
    const { plan, scheduler, withoutSync, network, nameOf = (index) => `n${index}` } = options;
    this.members = Array.from({ length: plan.nodes + plan.standby }, (_, index) => ({
      place: index,
      name: nameOf(index),
      address: firstAddress(nameOf(index)),
      virtualDisk: new VirtualDisk({
        scheduler,
        random: new SeededRandom(plan.seed, 100 + index),
        location: `/${nameOf(index)}`,
        syncMicros: plan.syncMicros,
        answersAtOnce: plan.syncMicros <= QUICK_SYNC_MICROS,
        ...(withoutSync ? { ignoresSync: (path: string) => path.endsWith(".segment") } : {}),
      }),
      stateMachineDisk: new StateMachineDisk(),
      instance: null,
      starts: 0,
      deployed: 0,
      founded: false,
      damaged: false,
      repaired: false,
      damagedSinceStart: false,
      forgetsCommitIndex: false,
      keptDown: false,
      outOfService: null,
      joins: index >= plan.nodes,
      memberId: null,
      configuration: null,
    }));
    for (const member of this.members) {
      member.virtualDisk.onFault = (what) => this.#hadDiskFault(member, what);
      member.virtualDisk.onRemoved = (path) => {
        if (path.endsWith(".segment")) options.coverage.note("segmentsPurged");
      };
    }
    network.onProgress = (at, peer) => {
      for (const observer of options.observers) observer.progressed?.(nameAt(at), nameAt(peer));
    };
    network.onDelivered = (_from, to, note) => {
      for (const observer of options.observers) observer.received?.(nameAt(to), note.from, note.message);
    };
  }

  member(index: number): Member<Machine> {
    const found = this.members[index];
    if (found === undefined) throw new RangeError(`there is no node ${index}`);
    return found;
  }

  /** Members that are not out of service. */
  get inService(): readonly Member<Machine>[] {
    return this.members.filter((member) => member.outOfService === null);
  }

  /** True once every initial member has a durable log. From then on, a majority is enough. */
  get founded(): boolean {
    return this.#initialMembers.every((member) => member.founded);
  }

  get #initialMembers(): readonly Member<Machine>[] {
    return this.members.slice(0, this.#options.plan.nodes);
  }

  /** The index of the newest configuration that some node knows to be committed. */
  committedConfigurationIndex = 0;
  committedConfiguration: Configuration | null = null;
  /** Called for every configuration that a leader appends. */
  onChangeStep: ((leader: Member<Machine>, configuration: Configuration) => void) | null = null;
  /** Ids that any configuration has listed. A removed id never comes back. */
  readonly everMembers = new Set<MemberId>();

  /** The configurations that are in effect on some node, or will be once new voters catch up. Progress needs a quorum of each. */
  get configurationsInForce(): readonly Configuration[] {
    return this.members.flatMap(({ configuration: known, outOfService }) => {
      if (outOfService !== null || known === null || known.index < this.committedConfigurationIndex) return [];
      const { configuration } = known;
      return configuration.staged === null ? [configuration] : [configuration, joint(configuration, configuration.staged)];
    });
  }

  raftOf(member: Member<Machine>): Raft | null {
    return member.instance?.host.running?.raft ?? null;
  }

  // ---- Processes ----

  startAfter(member: Member<Machine>, delay: Micros): void {
    this.#options.scheduler.schedule(delay, () => this.start(member));
  }

  start(member: Member<Machine>): void {
    if (member.instance !== null || member.keptDown || (member.outOfService !== null && member.outOfService !== "wiped")) return;
    const { plan, scheduler, observers, coverage } = this.#options;
    this.starts += 1;
    member.starts += 1;
    const clock = new VirtualClock(scheduler, plan.drift[member.place] ?? 0);
    const random = new SeededRandom(plan.seed, 1000 * (1 + member.place) + member.starts);
    const options = this.#nodeOptions(member, clock);
    const host = new NodeHost<CheckedMachine<Machine>>(
      checkNodeOptions(options),
      {
        clock,
        random,
        disk: member.virtualDisk.mount((body) => clock.asNode(body)),
        transport: this.#transport(member, clock),
        heap: this.#heap(member),
      },
      options.stateMachine,
      (start) => this.#newRaft(member, start),
    );
    const instance: NodeInstance<Machine> = {
      clock,
      host,
      deployed: member.deployed,
      opened: false,
      hadDiskFault: false,
      failed: false,
    };
    member.instance = instance;
    let raft: Raft | null = null;
    const noticeCore = (): void => {
      if (raft !== null || host.running === null) return;
      raft = host.running.raft;
      if (raft.commitIndex > 0) coverage.note("hintUsedAfterRestart");
      if (plan.onDisk === true && raft.lastApplied > 0) coverage.note("machineKeptItself");
      if (raft.votedFor !== null) coverage.note("voteKeptOverRestart");
      member.memberId = raft.id;
      if (raft.configuration.voters.length > 0)
        member.configuration = { index: raft.configurationIndex, configuration: raft.configuration };
      for (const observer of observers) observer.started?.(member.name, raft);
    };
    clock.afterRun = () => {
      if (member.instance !== instance) return;
      noticeCore();
      if (host.isUp && host.running?.runner.isDropped === true) {
        coverage.note("stateDropped");
        if (host.running.raft.role !== "follower") this.#options.complain(`${member.name} campaigns without a state`);
      }
      for (const observer of observers) observer.stepped?.(member.name);
    };
    host.onEvent = (event) => {
      if (member.instance !== instance) return;
      noticeCore();
      if (event.type === "entriesDurable" && event.durableIndex > 0) member.founded = true;
      if (raft !== null) this.#configured(member, event, raft);
      if (event.type === "recovered") {
        member.damaged = false;
        member.repaired = true;
      }
      for (const observer of observers) observer.event?.(member.name, event, raft);
    };
    host.onFailure = (reason) => this.#failed(member, instance, reason);
    host.open((error) => {
      if (member.instance !== instance) return;
      if (error !== null) return this.#refused(member, instance, error.message);
      instance.opened = true;
      noticeCore();
      for (const warning of host.status().warnings) this.#warned(member, warning);
      const isRecovering = (host.running?.raft.recovering ?? null) !== null;
      if (isRecovering) {
        if (!member.damaged && !member.repaired)
          this.#options.complain(`${member.name} reports that part of its log is lost, but nothing was damaged`);
        member.damaged = true;
        coverage.note("damageRecovering");
      } else if (member.damagedSinceStart) {
        coverage.note("damageHarmless");
        member.damaged = false;
      }
      if (!isRecovering) member.repaired = false;
      member.damagedSinceStart = false;
      for (const observer of observers) observer.opened?.(member.name, host.running?.raft ?? null);
    });
  }

  #newRaft(member: Member<Machine>, stored: RaftStart): Raft {
    const { trace } = this.#options;
    const start = member.forgetsCommitIndex ? { ...stored, hardState: { ...stored.hardState, commitIndex: 0 } } : stored;
    return trace === null ? new Raft(start) : new TracedRaft(start, trace);
  }

  kill(member: Member<Machine>): void {
    this.#end(member);
    member.virtualDisk.kill();
  }

  losePower(member: Member<Machine>, random: SeededRandom, garbles = false): void {
    this.#end(member);
    this.#loseOfMachine(member);
    if (garbles) member.virtualDisk.powerLoss(random, { keepPerMille: 500, torn: false, garbles: true });
    else member.virtualDisk.powerLoss(random);
  }

  /** Restarts the node at another port of its host after the current step, unless it is down by then. */
  move(member: Member<Machine>, address: string): void {
    const { instance } = member;
    this.#options.scheduler.schedule(1, () => {
      if (instance === null || member.instance !== instance || instance.clock.isPaused || member.keptDown) return;
      this.#options.report(`${member.name} moves to ${address}`);
      this.kill(member);
      member.address = address;
      this.startAfter(member, RESTART_MICROS);
    });
  }

  wipe(member: Member<Machine>): void {
    this.#erase(member);
    member.outOfService = "wiped";
    // In a run with membership changes, the node can be removed and added again.
    if (this.#options.plan.standby > 0) member.joins = true;
    for (const observer of this.#options.observers) observer.wiped?.(member.name);
  }

  /** The node was removed. Its directory is deleted, and it waits with an empty disk until it is added again. */
  retire(member: Member<Machine>): void {
    this.#options.report(`${member.name} has left the cluster, and is waiting with an empty disk`);
    this.#erase(member);
    member.virtualDisk.repair();
    member.joins = true;
    member.damaged = false;
    member.damagedSinceStart = false;
    member.outOfService = null;
    for (const observer of this.#options.observers) observer.wiped?.(member.name);
    this.startAfter(member, RESTART_MICROS);
  }

  #erase(member: Member<Machine>): void {
    this.#end(member, true);
    member.virtualDisk.wipe();
    member.stateMachineDisk.wipe();
    member.configuration = null;
  }

  #configured(member: Member<Machine>, event: NodeEvent, raft: Raft): void {
    const { coverage, scheduler } = this.#options;
    if (event.type === "configurationChanged") {
      member.configuration = raft.configurationAt(event.index);
      const { configuration } = member.configuration;
      for (const { id } of configuration.members) this.everMembers.add(id);
      if (raft.role === "leader") this.onChangeStep?.(member, configuration);
    } else if (event.type === "configurationCommitted") {
      if (event.index > this.committedConfigurationIndex) {
        this.committedConfigurationIndex = event.index;
        this.committedConfiguration = raft.configurationAt(event.index).configuration;
      }
      if (member.outOfService !== "wiped" || !raft.configuration.members.some(({ id }) => id === raft.id)) return;
      coverage.note("wipedAddedAgain");
      member.outOfService = null;
    } else if (event.type === "removed") {
      const { instance } = member;
      if (this.committedConfiguration?.members.some(({ id }) => id === raft.id) === true)
        this.#options.complain(`${member.name} reports that it was removed, but the latest committed configuration lists it`);
      scheduler.schedule(1, () => {
        if (member.instance === instance) this.retire(member);
      });
    }
  }

  #loseOfMachine({ stateMachineDisk, place, starts }: Member<Machine>): void {
    const { lost } = stateMachineDisk;
    stateMachineDisk.losePower(new SeededRandom(this.#options.plan.seed, 1_000_000 + 1000 * place + starts));
    if (stateMachineDisk.lost > lost) this.#options.coverage.note("machineLostTransactions");
  }

  #end(member: Member<Machine>, forGood = false): void {
    const { instance } = member;
    if (instance === null) return;
    const { coverage, observers, network, instanceEnded } = this.#options;
    const raft = instance.host.running?.raft ?? null;
    if (!instance.opened) coverage.note("killedWhileOpening");
    if (raft?.role === "leader") coverage.note("leaderCrashed");
    if (raft?.transferring === true) coverage.note("transferLeaderCrashed");
    if (raft?.role === "candidate") coverage.note("candidateCrashed");
    if (instance.host.running?.runner.isDropped === true) coverage.note("crashedWithoutState");
    else if (instance.host.running?.runner.isBusy === true) coverage.note("crashedBetweenSlices");
    member.instance = null;
    if (raft !== null) this.#options.trace?.({ type: "stop", node: raft.id, ...(forGood ? { forGood } : {}) });
    instance.clock.kill();
    network.crash(member.address);
    for (const observer of observers) observer.stopped?.(member.name);
    instanceEnded(instance);
  }

  // ---- Faults, and the failures that they may cause ----

  #hadDiskFault(member: Member<Machine>, what: keyof DiskFaults): void {
    const { coverage } = this.#options;
    if (member.instance !== null) member.instance.hadDiskFault = true;
    if (what === "failingSyncs") coverage.note("syncFailed");
    if (what === "failingWrites") coverage.note("writeFailed");
    if (what === "failingReads") coverage.note("readFailed");
    if (what === "shortReads") coverage.note("readFellShort");
    if (what === "full") coverage.note("noSpace");
  }

  /** The node reports that it can't continue. Its process ends and is started again. */
  #failed(member: Member<Machine>, instance: NodeInstance<Machine>, reason: string): void {
    // A removed node ends by itself; see #configured.
    if (member.instance !== instance || instance.host.state === "removed") return;
    if (!instance.hadDiskFault && !member.damaged) this.#options.complain(`${member.name} has failed: ${reason}`);
    instance.failed = true;
    this.#options.report(`${member.name} fails: ${reason}`);
    this.#options.scheduler.schedule(0, () => {
      if (member.instance === instance) this.#restartRepaired(member);
    });
  }

  #restartRepaired(member: Member<Machine>): void {
    this.kill(member);
    member.virtualDisk.repair();
    this.startAfter(member, RESTART_MICROS);
  }

  #refused(member: Member<Machine>, instance: NodeInstance<Machine>, reason: string): void {
    const { coverage, complain, report, scheduler } = this.#options;
    if (instance.hadDiskFault) {
      report(`${member.name} cannot open its directory: ${reason}`);
      return this.#restartRepaired(member);
    }
    if (!member.damaged) complain(`${member.name} could not be opened: ${reason}`);
    coverage.note("damageRefused");
    report(`${member.name} finds damage and stays down: ${reason}`);
    member.outOfService = reason;
    scheduler.schedule(0, () => this.kill(member));
  }

  #warned(member: Member<Machine>, warning: string): void {
    const { coverage } = this.#options;
    if (warning.endsWith(STORAGE_WARNINGS.snapshotPutAside)) coverage.note("snapshotPutAside");
    if (warning !== STORAGE_WARNINGS.tornWrite) return;
    coverage.note("tornTail");
    if (this.replacing.has(member.name)) coverage.note("tornTailAfterConflict");
  }

  /** Nodes whose last change to the log replaced entries. Maintained by situations.ts. */
  readonly replacing = new Set<string>();

  // ---- Ports ----

  #nodeOptions(member: Member<Machine>, clock: VirtualClock): RaftNodeOptions<CheckedMachine<Machine>> {
    const { plan, applyOrder } = this.#options;
    const disk = {
      at: member.stateMachineDisk,
      timing: {
        syncMicros: plan.syncMicros,
        later: (delay: Micros, body: () => void): void => void clock.setTimer(clock.now() + delay, body),
      },
    };
    const owner = { node: member.name };
    const code = { deployed: member.deployed, surroundings: this.#surroundings(member, clock) };
    return {
      id: member.name,
      cluster: this.#initialMembers.map(({ name }) => ({ name, address: firstAddress(name) })),
      address: member.address,
      join: member.joins,
      directory: member.name,
      stateMachine: () => applyOrder.machineFor(owner, plan.onDisk === true ? disk : null, this.#slices(clock), code),
      ...plan.options,
      electionTimeoutMs: electionTimeoutMs(plan, member.place),
      priority: plan.priorities[member.place] ?? 1,
    };
  }

  #surroundings({ place, starts }: Member<Machine>, clock: VirtualClock): Surroundings {
    const { seed, skewMs } = this.#options.plan;
    const startedAt = clock.now();
    return {
      wallMs: () => EPOCH_MS + (skewMs?.[place] ?? 0) + Math.floor(clock.now() / 1000),
      monotonicMs: () => (clock.now() - startedAt) / 1000,
      random: new SeededRandom(seed, 2_000_000 + 1000 * place + starts),
    };
  }

  /** The heap is full only during restores, because the checks expect every migration to finish. */
  #heap(member: Member<Machine>): HeapGauge | undefined {
    const { seed, fullHeapPerMille } = this.#options.plan;
    if (fullHeapPerMille === undefined) return undefined;
    const random = new SeededRandom(seed, 3_000_000 + 1000 * member.place + member.starts);
    const read: HeapGauge["read"] = () => {
      const running = member.instance?.host.running;
      const isFull = running?.runner.isRestoring === true && running.raft.role !== "leader" && random.chance(fullHeapPerMille);
      // A simulated state is restored at once, which would leave no time for anything to happen without it.
      if (isFull) member.instance?.clock.takes(random.below(MAX_CHUNK_MICROS));
      return isFull ? { limit: 1, used: 1, live: 0, collections: 0 } : null;
    };
    return { read, close: () => undefined };
  }

  /** The same commands take long on every node and after every restart. */
  #slices(clock: VirtualClock): Slices | null {
    const { plan, coverage } = this.#options;
    const { longCommands } = plan;
    if (longCommands === undefined) return null;
    const { oneIn, mostSlices, sliceMicros } = longCommands;
    return {
      of: (operation) => (operation % oneIn === 0 ? 2 + ((operation / oneIn) % mostSlices) : 1),
      done: () => {
        coverage.note("commandSliced");
        clock.takes(sliceMicros);
      },
    };
  }

  /** Shows every protocol message to the observers as it is sent, and attaches the decoded message for when it arrives. */
  #transport(member: Member<Machine>, clock: VirtualClock): Transport {
    const { network, observers, complain } = this.#options;
    const inner = network.attach(member.address, clock);
    return {
      ...inner,
      send: (peer, channel, payload) => {
        const decoded = decodePayload(payload);
        if (!decoded.ok) return complain(`${member.name} sent a payload that cannot be decoded: ${decoded.reason}`);
        if (decoded.kind !== "message") return inner.send(peer, channel, payload);
        const { message } = decoded;
        if (!inner.sendNoted(peer, channel, payload, { from: member.name, message })) return false;
        const raft = member.instance?.host.running?.raft ?? null;
        for (const observer of observers) observer.sent?.(member.name, nameAt(peer), message, raft);
        return true;
      },
    };
  }
}

/** The node's address in the initial configuration. */
export function firstAddress(name: string): string {
  return `${name}:7000`;
}

/** The name of the node that a peer id or address stands for. */
export function nameAt(peer: string): string {
  const colon = peer.indexOf(":");
  return colon < 0 ? peer : peer.slice(0, colon);
}
