/**
 * Injects a plan's faults into a cluster, and heals each when its time is up. Faults that would make the cluster unrecoverable in
 * its current state are skipped.
 */
import type { Configuration } from "../../core/membership/configuration.js";
import type { Message } from "../../core/message.js";
import type { Micros } from "../../core/types.js";
import type { StateMachine } from "../../runtime/api/state-machine.js";
import type { Cluster, Note } from "../cluster.js";
import type { Member } from "../member.js";
import type { Incident, Moment } from "../plans/plan.js";
import type { SeededRandom } from "../ports/random.js";
import type { Scheduler } from "../ports/scheduler.js";
import type { VirtualNetwork } from "../ports/virtual-network.js";
import type { Coverage } from "../reports/coverage.js";
import { AdminRequests } from "./admin-requests.js";
import { damageDisk, damageNewest } from "./damage.js";
import type { Operator } from "./operator.js";
import type { Rollout } from "./rollout.js";

export interface FaultInjectorOptions<Machine extends StateMachine> {
  readonly cluster: Cluster<Machine>;
  readonly network: VirtualNetwork<Note>;
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly coverage: Coverage;
  readonly electionMicros: Micros;
  readonly complain: (text: string) => never;
  /** How many nodes are members at the start. */
  readonly initialMemberCount: number;
  /** Changes the members. */
  readonly operator: Operator<Machine>;
  readonly rollout: Rollout<Machine>;
  readonly report: (text: string) => void;
}

const POLL_MICROS = 500;
const POLLS = 100;
/** For the moment `opening`, the fault strikes within this time after the start. */
const OPENING_MICROS = 3000;
/** Responses to a leader are delayed gradually, in this many steps. */
const DELAY_STEPS = 8;

export class FaultInjector<Machine extends StateMachine> {
  readonly #options: FaultInjectorOptions<Machine>;
  /** The functions that heal the active faults, so that `end` can call them early. */
  readonly #heals = new Set<() => void>();
  readonly #cutOff = new Map<string, number>();
  #over = false;
  /** The fault to inject into the next snapshot transfer. */
  #interruption: Extract<Incident, { kind: "interrupt" }> | null = null;

  readonly #admin: AdminRequests<Machine>;

  constructor(options: FaultInjectorOptions<Machine>) {
    this.#options = options;
    this.#admin = new AdminRequests<Machine>(options);
  }

  /** Whether partitions separate this node from a majority. */
  isCutOff(name: string): boolean {
    return (this.#cutOff.get(name) ?? 0) > 0;
  }

  /** The last step of a membership change made the configuration joint. */
  #isJoint = false;
  /** Faults that wait for a step of a membership change. */
  readonly #changeFaults: { readonly plan: Extract<Incident, { kind: "ambush" }>; spares: number }[] = [];

  plan(incidents: readonly Incident[]): void {
    this.#options.cluster.onChangeStep = (leader, configuration) => this.#changeStep(leader, configuration);
    for (const incident of incidents) this.#options.scheduler.schedule(incident.at, () => this.#inject(incident));
  }

  /** Stops injecting faults, and heals all active faults immediately. */
  end(): void {
    this.#over = true;
    for (const heal of [...this.#heals]) heal();
    for (const member of this.#options.cluster.members) member.virtualDisk.repair();
  }

  #inject(incident: Incident): void {
    if (this.#over) return;
    const { cluster, report, coverage, electionMicros } = this.#options;
    const node = (index: number): Member<Machine> => cluster.member(index);
    switch (incident.kind) {
      case "kill":
      case "powerLoss":
        return this.#atMoment(node(incident.node), incident.moment, () =>
          this.#takeDown(node(incident.node), incident.kind === "powerLoss", incident.down),
        );
      case "blackout":
        return this.#atMoment(node(incident.node), incident.moment, () => this.#blackout(incident.down));
      case "pause":
        return this.#pause(node(incident.node), incident.lasts);
      case "clockJump": {
        const { instance, name } = node(incident.node);
        if (instance === null) return;
        report(`the clock of ${name} jumps ahead by ${incident.by / 1000} ms`);
        coverage.note("clockJumped");
        return instance.clock.jump(incident.by);
      }
      case "isolate":
        return this.#isolate(node(incident.node), incident.deaf, incident.mute, incident.lasts);
      case "partition":
        return this.#partition(incident.sides, incident.oneWay, incident.lasts);
      case "bridge":
        return this.#bridge(node(incident.node), incident.sides, incident.lasts);
      case "reset": {
        const [one, other] = [node(incident.node), node(incident.other)];
        if (one === other) return;
        report(`the connections between ${one.name} and ${other.name} are reset`);
        coverage.note("connectionReset");
        return this.#options.network.reset(one.address, other.address);
      }
      case "slowDisk": {
        const { virtualDisk, name } = node(incident.node);
        report(`the disk of ${name} takes ${incident.extra / 1000} ms longer for each sync`);
        virtualDisk.faults.extraSyncMicros = incident.extra;
        return this.#healAfter(incident.lasts, () => {
          virtualDisk.faults.extraSyncMicros = 0;
        });
      }
      case "fullDisk": {
        const { virtualDisk, name } = node(incident.node);
        report(`the disk of ${name} is full`);
        virtualDisk.faults.full = true;
        return this.#healAfter(incident.lasts, () => {
          virtualDisk.faults.full = false;
        });
      }
      case "failSync":
      case "failWrite": {
        const { virtualDisk, name } = node(incident.node);
        report(`the next ${incident.kind === "failSync" ? "sync" : "write"} of ${name} fails`);
        if (incident.kind === "failSync") virtualDisk.faults.failingSyncs = 1;
        else virtualDisk.faults.failingWrites = 1;
        // A power loss soon after the restart discards what the failed sync left in the page cache.
        if (incident.down % 2 === 0) this.#later(incident.down, () => this.#takeDown(node(incident.node), true, electionMicros));
        return;
      }
      case "badReads": {
        const member = node(incident.node);
        this.#takeDown(member, false, incident.down);
        member.virtualDisk.faults.failingReads = incident.failing;
        member.virtualDisk.faults.shortReads = incident.short;
        return;
      }
      case "damage":
        return this.#damage(node(incident.node), incident);
      case "members":
        return this.#options.operator.request(incident);
      case "ambush":
        this.#changeFaults.push({ plan: incident, spares: incident.spares });
        return;
      case "strand":
        return this.#strand(incident);
      case "interrupt":
        this.#interruption = incident;
        return this.#isolate(node(incident.node), true, true, incident.alone);
      case "lateAnswers":
        return this.#delayResponses(incident);
      case "wipe": {
        const member = node(incident.node);
        if (!cluster.founded || !this.#mayLose(member)) return;
        report(`${member.name} gets an empty disk`);
        coverage.note("wiped");
        cluster.wipe(member);
        return cluster.startAfter(member, incident.down);
      }
      case "transfer":
        return this.#admin.transfer(node(incident.node), incident.to === null ? null : node(incident.to), incident.timeout);
      case "stepDown":
        return this.#admin.stepDown(node(incident.node));
      case "close":
        return this.#admin.close(node(incident.node), incident.down);
      case "deploy":
        return this.#deploy(node(incident.node), incident);
      case "refuse":
        return this.#refuse(node(incident.node), incident.sides, incident.lasts);
    }
  }

  #deploy(member: Member<Machine>, { deployed, graceful, down }: Extract<Incident, { kind: "deploy" }>): void {
    if (!this.#options.rollout.select(member, deployed)) return;
    if (graceful) this.#admin.close(member, down);
    else this.#takeDown(member, false, down);
  }

  /** Refuses connections to this node, as a firewall does. Connections that it dials itself work. */
  #refuse(member: Member<Machine>, sides: readonly number[], lasts: Micros): void {
    const { cluster, network, report, coverage } = this.#options;
    const others = cluster.members.filter(({ place }) => sides[place] === 1 && place !== member.place);
    if (others.length === 0) return;
    const names = others.map(({ name }) => name).join(", ");
    report(`${member.name} refuses connections from ${names}, for ${Math.round(lasts / 1000)} ms`);
    coverage.note("connectionsRefused");
    const heals = others.map((other) => network.refuse(other.address, member.address));
    this.#healLinks(lasts, heals, []);
  }

  /** Called after each step of a membership change. Injects the fault that is due into the leader. */
  #changeStep(leader: Member<Machine>, { votersOutgoing, staged }: Configuration): void {
    const wasJoint = this.#isJoint;
    this.#isJoint = votersOutgoing.length > 0;
    const leavesJoint = wasJoint && !this.#isJoint;
    const ready = this.#changeFaults.findIndex(
      ({ plan, spares }) => spares === 0 && (plan.how !== "forgetCommitIndex" || leavesJoint),
    );
    for (const fault of this.#changeFaults) fault.spares = Math.max(0, fault.spares - 1);
    const [fault] = ready < 0 ? [] : this.#changeFaults.splice(ready, 1);
    if (fault === undefined || this.#over) return;
    const { how, after, lasts } = fault.plan;
    const { instance } = leader;
    const isJoint = this.#isJoint;
    this.#later(after, () => {
      if (this.#over || leader.instance !== instance) return;
      const stage = isJoint ? "struckWhileJoint" : staged === null && wasJoint ? "struckAtEnd" : "struckAtBeginning";
      this.#options.coverage.note(stage);
      if (how === "isolate") this.#isolate(leader, true, true, lasts);
      else if (how === "forgetCommitIndex") this.#forgetCommitIndex(lasts);
      else this.#takeDown(leader, how === "powerLoss", lasts);
    });
  }

  /** A node then holds several configurations that it does not know to be committed, and must count votes in the latest. */
  #forgetCommitIndex(maxDown: Micros): void {
    const { cluster, random, coverage, report } = this.#options;
    report("all nodes forget their commit index");
    coverage.note("commitIndexForgotten");
    for (const member of cluster.members) member.forgetsCommitIndex = true;
    this.#blackout(cluster.members.map(() => random.between(1, maxDown)));
  }

  // ---- Nodes ----

  #takeDown(member: Member<Machine>, power: boolean, down: Micros): void {
    if (member.instance === null || this.#over) return;
    const { cluster, random, coverage, report } = this.#options;
    report(`${member.name} ${power ? "loses power" : "is killed"}, for ${Math.round(down / 1000)} ms`);
    coverage.note(power ? "powerLost" : "killed");
    if (power) cluster.losePower(member, random);
    else cluster.kill(member);
    cluster.startAfter(member, down);
  }

  #blackout(down: readonly Micros[]): void {
    if (this.#over) return;
    const { cluster, random, coverage, report } = this.#options;
    report("all nodes lose power");
    coverage.note("blackout");
    for (const member of cluster.members) {
      cluster.losePower(member, random);
      cluster.startAfter(member, down[member.place] ?? 1);
    }
  }

  /** Waits up to 50 ms for the node to reach this moment, and then injects the fault regardless. */
  #atMoment(member: Member<Machine>, moment: Moment, inject: () => void, polls = POLLS): void {
    if (this.#over) return;
    if (moment === "opening") {
      const { cluster, random } = this.#options;
      if (member.instance !== null) this.#takeDown(member, false, POLL_MICROS);
      cluster.startAfter(member, POLL_MICROS);
      return this.#later(POLL_MICROS + random.between(1, OPENING_MICROS), inject);
    }
    if (moment === "now" || polls === 0 || this.#isAt(member, moment)) return inject();
    this.#later(POLL_MICROS, () => this.#atMoment(member, moment, inject, polls - 1));
  }

  #isAt(member: Member<Machine>, moment: "writing" | "electing" | "snapshotting" | "applying"): boolean {
    if (member.instance === null) return true;
    if (moment === "applying") return member.instance.host.running?.runner.isBusy === true;
    if (moment === "writing") return member.virtualDisk.isDirty;
    const raft = this.#options.cluster.raftOf(member);
    if (moment === "electing") return raft?.role === "candidate" || raft?.role === "preCandidate";
    return member.virtualDisk.paths.some((path) => path.startsWith("snapshot") && path.endsWith(".tmp"));
  }

  #pause(member: Member<Machine>, lasts: Micros): void {
    const { instance } = member;
    if (instance === null || instance.clock.isPaused) return;
    const { report, coverage, electionMicros } = this.#options;
    report(`${member.name} is paused for ${Math.round(lasts / 1000)} ms`);
    if (lasts >= electionMicros) coverage.note("pausedLong");
    instance.clock.pause();
    this.#healAfter(lasts, () => instance.clock.resume());
  }

  /** Only a minority may be damaged or lost at a time, and no member before all initial members have a durable log. */
  #mayLose(member: Member<Machine>): boolean {
    const { members } = this.#options.cluster;
    // In runs with membership changes, the operator guarantees this, because it knows the plan.
    if (members.length > this.#options.initialMemberCount) return true;
    const lost = members.filter((each) => each.outOfService !== null || each.damaged || each === member).length;
    return lost <= Math.floor((members.length - 1) / 2);
  }

  #damage(member: Member<Machine>, incident: Extract<Incident, { kind: "damage" }>): void {
    const { cluster, random, report } = this.#options;
    if (!cluster.founded || !this.#mayLose(member) || member.outOfService !== null) return;
    if (incident.how === "garbledLoss") {
      report(`${member.name} loses power, and its writes in flight are corrupted`);
      member.damaged = true;
      member.damagedSinceStart = true;
      cluster.losePower(member, random, true);
    } else {
      cluster.kill(member);
      const what = damageDisk(member.virtualDisk, incident, random);
      if (what !== null) {
        report(`on the disk of ${member.name}, ${what}`);
        member.damaged = true;
        member.damagedSinceStart = true;
      }
    }
    cluster.startAfter(member, incident.down);
  }

  /**
   * Isolates the leader, possibly with entries that no other node has, and corrupts one of its entries. Afterwards, the other
   * nodes can reach only this node.
   */
  #strand({ node, alone, down, lasts }: Extract<Incident, { kind: "strand" }>): void {
    const { cluster, network, random, report } = this.#options;
    const leader = cluster.members.find((member) => cluster.raftOf(member)?.role === "leader");
    const member = leader ?? cluster.member(node);
    if (!cluster.founded || member.instance === null || !this.#mayLose(member) || member.outOfService !== null) return;
    this.#isolate(member, true, true, alone);
    this.#later(alone, () => {
      if (this.#over || member.instance === null || !this.#mayLose(member) || member.outOfService !== null) return;
      cluster.kill(member);
      const what = damageNewest(member.virtualDisk, random);
      if (what !== null) {
        report(`on the disk of ${member.name}, ${what}; and only ${member.name} reaches the others`);
        member.damaged = true;
        member.damagedSinceStart = true;
      }
      const others = cluster.members.filter((other) => other !== member);
      const heals = others.flatMap((one) =>
        others.flatMap((other) => (one === other ? [] : [network.cut(one.address, other.address)])),
      );
      this.#healLinks(down + lasts, heals, []);
      cluster.startAfter(member, down);
    });
  }

  /** Delays all messages to the leader, and then drops its outgoing messages while old responses are still arriving. */
  #delayResponses({ node, extra, mutedAfter, lasts }: Extract<Incident, { kind: "lateAnswers" }>): void {
    const { cluster, network, report, coverage } = this.#options;
    const member = cluster.members.find((each) => cluster.raftOf(each)?.role === "leader") ?? cluster.member(node);
    report(`messages to ${member.name} are delayed by ${Math.round(extra / 1000)} ms`);
    coverage.note("answersLate");
    const others = cluster.members.filter((other) => other !== member);
    const slow = (by: Micros): void => {
      for (const other of others) network.slow(other.address, member.address, by);
    };
    // Step by step, because a leader that hears nothing for an election timeout steps down.
    for (let step = 1; step <= DELAY_STEPS; step += 1)
      this.#later(Math.floor((mutedAfter * step) / (DELAY_STEPS + 1)), () => {
        if (!this.#over) slow(Math.floor((extra * step) / DELAY_STEPS));
      });
    this.#healAfter(mutedAfter + lasts, () => slow(0));
    this.#later(mutedAfter, () => {
      if (!this.#over) this.#isolate(member, false, true, lasts);
    });
  }

  /** Called for every message that is sent. Interrupts a planned snapshot transfer after its first chunk. */
  sent(from: string, to: string, message: Message): void {
    const incident = this.#interruption;
    if (incident === null || this.#over || message.type !== "InstallSnapshot" || message.offset === 0) return;
    this.#interruption = null;
    const { cluster, network, report } = this.#options;
    const [leader, follower] = [from, to].map((name) => cluster.members.find((member) => member.name === name));
    if (leader === undefined || follower === undefined) return;
    // Not within the current step.
    this.#later(1, () => {
      report(`${to} has received part of a snapshot from ${from}`);
      if (incident.how === "kill") return this.#takeDown(leader, false, incident.lasts);
      if (incident.how === "cut") return this.#isolate(leader, true, true, incident.lasts);
      report(`the connections between ${from} and ${to} are reset`);
      network.reset(leader.address, follower.address);
    });
  }

  // ---- Links ----

  /** Isolates a node in one or both directions. An isolated leader keeps appending entries that will be overwritten. */
  #isolate(member: Member<Machine>, deaf: boolean, mute: boolean, lasts: Micros): void {
    const { cluster, network, report, coverage } = this.#options;
    const how = deaf && mute ? "is cut off" : deaf ? "cannot receive messages" : "cannot send messages";
    report(`${member.name} ${how} for ${Math.round(lasts / 1000)} ms`);
    if (deaf !== mute) coverage.note("oneWayCut");
    const heals: (() => void)[] = [];
    for (const other of cluster.members) {
      if (other === member) continue;
      if (deaf) heals.push(network.cut(other.address, member.address));
      if (mute) heals.push(network.cut(member.address, other.address));
    }
    this.#healLinks(lasts, heals, [member]);
  }

  #partition(sides: readonly number[], oneWay: boolean, lasts: Micros): void {
    const { cluster, network, report, coverage } = this.#options;
    const [left, right] = [0, 1].map((side) => cluster.members.filter(({ place }) => sides[place] === side));
    if (left === undefined || right === undefined || left.length === 0 || right.length === 0) return;
    const names = (members: readonly Member<Machine>[]): string => members.map(({ name }) => name).join(", ");
    report(
      `${names(left)} | ${names(right)}: ${oneWay ? "nothing passes from left to right" : "partitioned"} for ${Math.round(lasts / 1000)} ms`,
    );
    if (oneWay) coverage.note("oneWayCut");
    const max = Math.max(left.length, right.length);
    const majority = Math.floor(cluster.members.length / 2) + 1;
    if (max < majority) coverage.note("majorityCut");
    const heals = left.flatMap((one) =>
      right.flatMap((other) => {
        const there = network.cut(one.address, other.address);
        return oneWay ? [there] : [there, network.cut(other.address, one.address)];
      }),
    );
    const minority = oneWay ? [] : [left, right].filter((side) => side.length < majority).flat();
    this.#healLinks(lasts, heals, minority);
  }

  /** Partitions the cluster into two sides, with one node that can reach both. */
  #bridge(bridge: Member<Machine>, sides: readonly number[], lasts: Micros): void {
    const { cluster, network, report, coverage } = this.#options;
    const others = cluster.members.filter((member) => member !== bridge);
    const [left, right] = [0, 1].map((side) => others.filter(({ place }) => sides[place] === side));
    if (left === undefined || right === undefined || left.length === 0 || right.length === 0) return;
    report(`only ${bridge.name} can still reach all nodes, for ${Math.round(lasts / 1000)} ms`);
    coverage.note("bridge");
    const heals = left.flatMap((one) =>
      right.flatMap((other) => [network.cut(one.address, other.address), network.cut(other.address, one.address)]),
    );
    this.#healLinks(lasts, heals, []);
  }

  #healLinks(lasts: Micros, heals: readonly (() => void)[], cutOff: readonly Member<Machine>[]): void {
    const count = (by: number): void => {
      for (const { name } of cutOff) this.#cutOff.set(name, (this.#cutOff.get(name) ?? 0) + by);
    };
    count(1);
    this.#healAfter(lasts, () => {
      count(-1);
      for (const heal of heals) heal();
    });
  }

  // ---- Time ----

  #later(delay: Micros, body: () => void): void {
    this.#options.scheduler.schedule(delay, body);
  }

  /** Heals after this time, or when the faults end, whichever comes first. */
  #healAfter(delay: Micros, heal: () => void): void {
    const once = (): void => {
      if (this.#heals.delete(once)) heal();
    };
    this.#heals.add(once);
    this.#later(delay, once);
  }
}
