/**
 * A whole cluster in one thread: real nodes (driver, write-ahead log, snapshots, bootstrap, wire) on virtual clocks, disks and a
 * virtual network, with clients. All guarantees are checked as the run goes on. The plan determines the run: the same plan gives
 * the same events, as the event hash shows.
 *
 * A run has these phases:
 * - Faults are injected.
 * - A random majority is healed, and the other nodes stay broken. The majority must elect a leader and reach equal logs without
 *   clients, and then make progress for clients.
 * - Everybody comes back. All nodes must reach the same state, and all damaged logs must be repaired.
 * - All nodes lose their power at once. What was acknowledged must be on the disks.
 *
 * This checks Liveness. At the end, Linearizability is checked once more, by search, if the workload has a model. Whenever states
 * are compared, the session tables must be equal too, for Exactly once (docs/internals/invariants.md).
 */

import { checkHistory, explain } from "../check/index.js";
import { matchAcrossCopies } from "../core/error-identity.js";
import { errorMessage } from "../core/error-message.js";
import { isPlaceholder } from "../core/membership/configuration.js";
import { hasQuorum } from "../core/membership/quorum.js";
import type { MemberId, Micros } from "../core/types.js";
import type { StateMachine } from "../runtime/api/state-machine.js";
import { memberName } from "../runtime/member-id.js";
import { compareStates, describeMember, hasConverged, membersOf } from "./checks/agreement.js";
import { ApplyOrderChecker } from "./checks/apply-order-checker.js";
import { watchCheckQuorum } from "./checks/check-quorum.js";
import { PersistentStateChecker } from "./checks/persistent-state-checker.js";
import { RaftRules } from "./checks/raft-rules.js";
import { ruleObserver, traceCheck } from "./checks/step-checks.js";
import { Cluster, type Note, nameAt, type Observer } from "./cluster.js";
import { FaultInjector } from "./faults/fault-injector.js";
import { Operator } from "./faults/operator.js";
import { Rollout } from "./faults/rollout.js";
import type { Member } from "./member.js";
import { electionTimeoutMs, type Plan } from "./plans/plan.js";
import { codesOf, factoryOf, planOf } from "./plans/workload-plan.js";
import { withControlledGlobals } from "./ports/controlled-globals.js";
import { SeededRandom } from "./ports/random.js";
import { Scheduler } from "./ports/scheduler.js";
import { FAIR_WEATHER, type NetworkIncident, VirtualNetwork } from "./ports/virtual-network.js";
import type { TraceRecord } from "./reference/index.js";
import type { Culprit } from "./reference/trace.js";
import { Coverage, type Situation } from "./reports/coverage.js";
import { EventHash } from "./reports/event-hash.js";
import type { Evidence } from "./reports/evidence.js";
import { watchSituations } from "./reports/situations.js";
import { Clients, type ReachableNode } from "./workloads/clients.js";
import { runPrograms } from "./workloads/programs.js";
import type { Workload } from "./workloads/workload.js";

const SECOND = 1_000_000;
/** Once the faults end, the cluster must recover within this many election timeouts plus GRACE_MICROS. */
const GRACE_TIMEOUTS = 40;
const GRACE_MICROS = 5 * SECOND;
const PROBE_MICROS = 10_000;
/** In parts per million: the fastest clock that session clients allow for. */
const FASTEST_CLOCK = 50_000;
const CALM_WRITES = 10;
const MODEL_STEPS = 2_000_000;

/** Options of a world. */
export interface WorldOptions<Machine extends StateMachine, State> {
  readonly plan: Plan;
  readonly workload: Workload<Machine, State>;
  /** Syncs of the log do nothing, as in a build that forgot to call them. Default false. */
  readonly withoutSync?: boolean;
  /** Additional observers. They do not affect the run. */
  readonly observers?: readonly Observer[];
  /** Called for every record of the trace (docs/guides/simulator.md). */
  readonly trace?: (record: TraceRecord) => void;
  /** Checks every step against the reference model. Default true. */
  readonly withReference?: boolean;
  /** Called with a description of every fault and what follows from it. */
  readonly report?: (at: Micros, text: string) => void;
  /** Collects commands and states for a failure report. */
  readonly evidence?: Evidence;
}

/** The statistics of a run that passed. */
export interface RunReport {
  readonly seed: number;
  /** Scheduler steps: deliveries, timers and callbacks. */
  readonly events: number;
  readonly simulatedMicros: Micros;
  readonly hash: number;
  readonly writes: number;
  readonly reads: number;
  readonly starts: number;
  readonly delivered: number;
  readonly coverage: Readonly<Record<Situation, number>>;
  /** True if the linearizability search ran out of budget. The apply-order checker has still checked the whole run. */
  readonly undecided: boolean;
}

/** Thrown when a simulated run violates a guarantee. */
export class Finding extends Error {
  override readonly name = "Finding";
  /** The failure message, without the seed and time. */
  readonly complaint: string;
  readonly at: Micros;
  readonly #plan: Plan;

  constructor(plan: Plan, at: Micros, complaint: string, cause?: unknown) {
    super(`seed ${plan.seed} at ${at / SECOND} s: ${complaint}`, cause === undefined ? undefined : { cause });
    this.#plan = plan;
    this.at = at;
    this.complaint = complaint;
  }

  /** The plan that was run. Not a plain property, because printing the error would print hundreds of lines of it. */
  get plan(): Plan {
    return this.#plan;
  }
}
matchAcrossCopies(Finding, "Finding");

/** @internal A simulated cluster that executes one plan. */
export class World<Machine extends StateMachine, State> {
  readonly #plan: Plan;
  readonly #workload: Workload<Machine, State>;
  readonly #scheduler = new Scheduler();
  readonly #random: SeededRandom;
  readonly #network: VirtualNetwork<Note>;
  readonly #coverage = new Coverage();
  readonly #hash = new EventHash();
  readonly #applyOrder: ApplyOrderChecker<Machine>;
  readonly #rules: RaftRules;
  readonly #cluster: Cluster<Machine>;
  readonly #clients: Clients<Machine, State>;
  readonly #faults: FaultInjector<Machine>;
  readonly #rollout: Rollout<Machine>;
  readonly #isVersioned: boolean;
  readonly #report: (text: string) => void;
  #complaint: string | null = null;
  #undecided = false;
  /**
   * Set while only a majority, the `core`, is healed. Clients then use only those nodes. `away` holds a function to bring back
   * each other node.
   */
  #healed: { core: readonly Member<Machine>[]; readonly away: Map<Member<Machine>, () => void> } | null = null;

  constructor(options: WorldOptions<Machine, State>) {
    const { workload, withoutSync = false, observers = [], report } = options;
    const codes = codesOf(workload);
    this.#isVersioned = codes.some(({ version }) => version > 0);
    const plan = planOf(options.plan, workload, this.#isVersioned);
    this.#plan = plan;
    this.#workload = workload;
    this.#random = new SeededRandom(plan.seed, 2);
    this.#report = (text) => report?.(this.#scheduler.now(), text);
    const complain = (text: string): never => {
      this.#complaint ??= text;
      throw new Error(text);
    };
    this.#network = new VirtualNetwork<Note>({
      scheduler: this.#scheduler,
      random: new SeededRandom(plan.seed, 3),
      weather: plan.weather,
    });
    this.#network.onIncident = (what) => this.#noteNetwork(what);
    this.#applyOrder = new ApplyOrderChecker<Machine>(factoryOf(workload, codes), workload.invariant ?? null, complain);
    this.#applyOrder.evidence = options.evidence ?? null;
    this.#rules = new RaftRules(complain);
    const persistentState = new PersistentStateChecker(complain);
    this.#cluster = new Cluster<Machine>({
      plan,
      scheduler: this.#scheduler,
      network: this.#network,
      applyOrder: this.#applyOrder,
      coverage: this.#coverage,
      observers: [
        this.#hashing(),
        ruleObserver(this.#rules, persistentState),
        this.#situations(),
        watchCheckQuorum({
          coverage: this.#coverage,
          complain,
          now: () => this.#scheduler.now(),
          electionMicros: (name) => 1000 * electionTimeoutMs(plan, Number(name.slice(1))),
        }),
        { sent: (from, to, message) => this.#faults.sent(from, to, message) },
        ...observers,
        runPrograms<Machine, State>({
          workload,
          cluster: () => this.#cluster,
          clients: () => this.#clients,
          timeoutMs: plan.clients.timeoutMs,
        }),
      ],
      complain,
      trace: traceCheck(options, complain),
      withoutSync,
      instanceEnded: ({ host }) => {
        this.#coverage.noteSessions(host.status().sessions);
        this.#clients.nodeGone(host);
      },
      report: this.#report,
    });
    this.#rollout = new Rollout({
      codes,
      cluster: this.#cluster,
      complain,
      report: this.#report,
    });
    if (plan.standby === 0) this.#applyOrder.onMigrated = (version) => this.#rollout.migrated(version);
    this.#clients = new Clients<Machine, State>({
      seed: plan.seed,
      plan: plan.clients,
      workload,
      scheduler: this.#scheduler,
      applyOrder: this.#applyOrder,
      coverage: this.#coverage,
      complain,
      clocksAreFair:
        plan.drift.every((drift) => drift <= FASTEST_CLOCK) && !plan.incidents.some(({ kind }) => kind === "clockJump"),
      reachableNodes: () => this.#reachableNodes(),
    });
    const operator = new Operator<Machine>({
      plan,
      cluster: this.#cluster,
      coverage: this.#coverage,
      isCutOff: (name) => this.#faults.isCutOff(name),
      report: this.#report,
    });
    this.#faults = new FaultInjector<Machine>({
      initialMemberCount: plan.nodes,
      operator,
      rollout: this.#rollout,
      cluster: this.#cluster,
      network: this.#network,
      scheduler: this.#scheduler,
      random: this.#random,
      coverage: this.#coverage,
      electionMicros: plan.options.electionTimeoutMs * 1000,
      complain,
      report: this.#report,
    });
  }

  /** The simulated time. */
  get now(): Micros {
    return this.#scheduler.now();
  }

  /** After a failure: the node and the entry at fault, if the failed check was one of a state machine. */
  get culprit(): Culprit | undefined {
    return this.#applyOrder.culprit;
  }

  /** Runs the whole plan. Throws a `Finding` at the first broken guarantee. */
  run(): RunReport {
    return this.#isVersioned ? withControlledGlobals(() => this.#run()) : this.#run();
  }

  #run(): RunReport {
    try {
      this.#injectFaults();
      this.#healMajority();
      this.#losePowerEverywhere();
      this.#checkHistory();
    } catch (error) {
      const text = errorMessage(error);
      throw new Finding(this.#plan, this.#scheduler.now(), this.#complaint ?? text, error);
    }
    return {
      seed: this.#plan.seed,
      events: this.#scheduler.steps,
      simulatedMicros: this.#scheduler.now(),
      hash: this.#hash.value,
      writes: this.#clients.writes,
      reads: this.#clients.reads,
      starts: this.#cluster.starts,
      delivered: this.#network.delivered,
      coverage: this.#coverage.counts(),
      undecided: this.#undecided,
    };
  }

  // ---- The phases ----

  #injectFaults(): void {
    for (const member of this.#cluster.members) this.#cluster.startAfter(member, this.#random.below(200_000));
    this.#clients.begin();
    this.#faults.plan(this.#plan.incidents);
    this.#runFor(this.#plan.stormMicros, this.#plan.stormEvents);
  }

  /** Heals a random majority, which must make progress while everything else stays broken. */
  #healMajority(): void {
    const { members, inService } = this.#cluster;
    this.#clients.pause();
    this.#faults.end();
    this.#network.setWeather(FAIR_WEATHER);
    // A damaged node may be about to detect its corruption, or may need entries that only a node outside the core has.
    const sound = inService.filter(({ damaged }) => !damaged);
    // Until the cluster has bootstrapped, all initial members are needed.
    const core = this.#cluster.founded ? this.#chooseCore(sound) : members;
    const outsiders = inService.filter((member) => !core.includes(member));
    this.#faultsEnded = true;
    this.#report(`the faults end; healed: ${core.map(({ name }) => name).join(", ")}; the others are ${this.#plan.outsiders}`);
    const away = new Map(outsiders.map((member) => [member, this.#exclude(member)]));
    for (const member of core) this.#cluster.startAfter(member, SECOND / 10);
    this.#healed = { core, away };
    this.#waitFor("a leader and equal logs in the healed majority, without clients", () =>
      hasConverged(this.#cluster, this.#healed?.core ?? []),
    );
    if (this.#plan.clients.count > 0) {
      const writes = this.#clients.writes + CALM_WRITES;
      this.#clients.begin();
      // Abandoned sessions may fill the session table, so new sessions may have to wait for them to expire.
      const expiryMicros = 2000 * (this.#plan.clients.sessions?.expireAfterMs ?? 0);
      this.#waitFor("progress for clients of the healed majority", () => this.#clients.writes >= writes, expiryMicros);
      this.#clients.pause();
    }
    this.#healed = null;
    for (const back of away.values()) back();
    for (const member of inService) this.#cluster.startAfter(member, SECOND / 10);
    this.#waitFor(
      "equal states when all nodes are back",
      () => !this.#clients.busy && hasConverged(this.#cluster, this.#cluster.inService, true),
    );
    this.#rollout.complete((what, isDone) => this.#waitFor(what, isDone));
    compareStates(this.#cluster, this.#applyOrder, (complaint) => this.#fail(complaint));
    const { eventually } = this.#workload;
    if (eventually !== undefined) this.#waitFor(eventually.what, eventually.holds);
  }

  /** A random quorum of every configuration that may be in force, not much larger than necessary. */
  #chooseCore(sound: readonly Member<Machine>[]): readonly Member<Machine>[] {
    let core = this.#shuffled(sound);
    let extra = this.#plan.coreExtra;
    for (const member of [...core]) {
      const smaller = core.filter((each) => each !== member);
      if (!this.#suffices(smaller)) continue;
      if (extra > 0) extra -= 1;
      else core = smaller;
    }
    return core;
  }

  #suffices(members: readonly Member<Machine>[]): boolean {
    const is = ({ memberId, name }: Member<Machine>, id: MemberId): boolean =>
      memberId === id || (isPlaceholder(id) && name === nameAt(memberName(id)));
    const has = (id: MemberId): boolean => members.some((member) => is(member, id));
    return this.#cluster.configurationsInForce.every((configuration) => hasQuorum(configuration, has));
  }

  /**
   * The leader may still append a membership change that was in flight when the core was chosen. Brings back any nodes that the
   * change needs, and returns whether there were any.
   */
  #growCore(): boolean {
    const healed = this.#healed;
    if (healed === null) return false;
    let grown = false;
    // A wiped node was in neither set. If it was added again meanwhile, it may even lead.
    for (const member of this.#cluster.inService) {
      if (healed.core.includes(member) || healed.away.has(member)) continue;
      healed.core = [...healed.core, member];
      this.#report(`${member.name} was added again, so it must converge too`);
      grown = true;
    }
    for (const [member, back] of healed.away) {
      if (this.#suffices(healed.core)) break;
      healed.away.delete(member);
      healed.core = [...healed.core, member];
      this.#report(`${member.name} is needed for a membership change, so it is healed too`);
      back();
      this.#cluster.startAfter(member, SECOND / 10);
      grown = true;
    }
    return grown;
  }

  /** Cuts the power to all nodes at once. Every acknowledged write must survive. */
  #losePowerEverywhere(): void {
    this.#report("all nodes lose power for the last time");
    for (const member of this.#cluster.inService) {
      this.#cluster.losePower(member, this.#random);
      this.#cluster.startAfter(member, this.#random.between(1, SECOND));
    }
    this.#waitFor("equal states after the last power failure", () => hasConverged(this.#cluster, this.#cluster.inService, true));
    compareStates(this.#cluster, this.#applyOrder, (complaint) => this.#fail(complaint));
  }

  #checkHistory(): void {
    for (const { instance } of this.#cluster.members)
      if (instance !== null) this.#coverage.noteSessions(instance.host.status().sessions);
    this.#clients.check();
    const { model } = this.#workload;
    if (model === undefined) return;
    const result = checkHistory(this.#clients.history, model, { maxSteps: MODEL_STEPS });
    if (result.verdict === "not") this.#fail(explain(result));
    this.#undecided = result.verdict === "unknown";
  }

  /** Takes a member out while only the core is healed. Returns how to bring it back. */
  #exclude(member: Member<Machine>): () => void {
    const { instance } = member;
    // A node that is down can't be paused or cut off. It stays down.
    switch (instance === null ? "down" : this.#plan.outsiders) {
      case "paused":
        instance?.clock.pause();
        return () => instance?.clock.resume();
      case "cut": {
        const heals = this.#cluster.members.flatMap((other) =>
          other === member
            ? []
            : [this.#network.cut(member.address, other.address), this.#network.cut(other.address, member.address)],
        );
        return () => {
          for (const heal of heals) heal();
        };
      }
      case "down":
        this.#cluster.kill(member);
        member.keptDown = true;
        return () => {
          member.keptDown = false;
        };
    }
  }

  #waitFor(what: string | (() => string), isDone: () => boolean, moreMicros: Micros = 0): void {
    const slowestMicros = Math.max(...this.#cluster.members.map(({ place }) => 1000 * electionTimeoutMs(this.#plan, place)));
    const grace = GRACE_MICROS + GRACE_TIMEOUTS * slowestMicros + moreMicros;
    let done = false;
    let grown = false;
    const probe = (): void => {
      grown ||= this.#growCore();
      this.#rollout.upgradeStuck();
      done = isDone();
      if (!done) this.#scheduler.schedule(PROBE_MICROS, probe);
    };
    this.#scheduler.schedule(PROBE_MICROS, probe);
    do {
      // A node that came back restarts the deadline.
      grown = false;
      this.#scheduler.runUntil(() => done || grown || this.#complaint !== null, grace);
      this.#throwComplaint();
    } while (grown && !done);
    if (done) return;
    const states = this.#cluster.members.map((member) => `${member.name}: ${describeMember(member)}`);
    this.#fail(
      `this did not happen within ${grace / SECOND} s: ${typeof what === "string" ? what : what()}\n${states.join("\n")}`,
    );
  }

  #runFor(micros: Micros, events: number): void {
    const scheduler = this.#scheduler;
    scheduler.runUntil(() => this.#complaint !== null || scheduler.steps >= events, micros);
    this.#throwComplaint();
  }

  #throwComplaint(): void {
    if (this.#complaint !== null) throw new Error(this.#complaint);
  }

  #fail(complaint: string): never {
    this.#complaint ??= complaint;
    throw new Error(complaint);
  }

  // ---- Queries ----

  #isAlive(name: string): boolean {
    return this.#cluster.members.some((member) => member.name === name && member.instance !== null);
  }

  /** The faults have ended. */
  #faultsEnded = false;

  #reachableNodes(): readonly ReachableNode<Machine>[] {
    const reachableNodes: ReachableNode<Machine>[] = [];
    const { members, committedConfiguration } = this.#cluster;
    // A removed node may never learn of its removal if all the members that it knew are gone too. Clients eventually stop using
    // such a node.
    const required = this.#faultsEnded && committedConfiguration !== null ? membersOf(committedConfiguration, members) : members;
    for (const member of this.#healed?.core ?? required) {
      const { name, instance, outOfService } = member;
      if (instance === null || !instance.opened || instance.failed || outOfService !== null) continue;
      if (instance.host.state === "joining" || instance.host.state === "removed") continue;
      reachableNodes.push({
        name,
        deployed: instance.deployed,
        host: instance.host,
        isPaused: () => instance.clock.isPaused,
        isOver: () => member.instance !== instance,
      });
    }
    return reachableNodes;
  }

  #noteNetwork(what: NetworkIncident): void {
    if (what === "lost") this.#coverage.note("messageLost");
    else if (what === "duplicated") this.#coverage.note("messageDuplicated");
    else if (what === "reordered") this.#coverage.note("messageReordered");
    else if (what === "arrivedLate") this.#coverage.note("arrivedLate");
    else if (what === "queueFull") this.#coverage.note("queueFull");
  }

  #situations(): Observer {
    return watchSituations<Machine>({
      coverage: this.#coverage,
      cluster: () => this.#cluster,
      isOnDisk: this.#plan.onDisk === true,
      isCutOff: (name) => this.#faults.isCutOff(name),
      isLeading: (id) =>
        this.#cluster.members.some((member) => {
          const raft = this.#cluster.raftOf(member);
          return raft?.id === id && raft.role === "leader";
        }),
      leadersNow: () => this.#rules.leadersNow((name) => this.#isAlive(name)),
    });
  }

  #hashing(): Observer {
    const hash = this.#hash;
    const scheduler = this.#scheduler;
    return {
      started: (name, raft) => hash.add(scheduler.now(), name, raft.currentTerm, raft.lastLogIndex),
      event: (name, event) => hash.addEvent(scheduler.now(), name, event),
      sent: (from, to, message) => hash.addMessage(scheduler.now(), from, to, message),
    };
  }

  #shuffled<T>(items: readonly T[]): T[] {
    const all = [...items];
    for (let index = all.length - 1; index > 0; index -= 1) {
      const other = this.#random.below(index + 1);
      const [a, b] = [all[index], all[other]];
      if (a === undefined || b === undefined) continue;
      all[index] = b;
      all[other] = a;
    }
    return all;
  }
}
