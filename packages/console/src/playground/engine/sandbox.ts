/**
 * A simulated cluster that advances on demand. The nodes are the production runtime and core on the simulator's virtual ports,
 * and the simulator's invariant checks and reference model watch every step.
 */

import type { ExplainedEvent, Explanation, Mark } from "../model/frame.js";
import { ELECTION_MICROS, NAMES } from "../model/limits.js";
import type { Setup } from "../model/link.js";
import { explain, explainApply, explainExit, explainRestart, explainViolation } from "./explain.js";
import { NodeObserver } from "./node-observer.js";
import { planFor } from "./plan.js";
import {
  ApplyOrderChecker,
  Cluster,
  Coverage,
  EventHash,
  errorMessage,
  type Member,
  type NodeEvent,
  type Observer,
  PersistentStateChecker,
  type Raft,
  RaftRules,
  ruleObserver,
  Scheduler,
  STORAGE_WARNINGS,
  type TraceRecord,
  traceCheck,
} from "./raft.js";
import { Register } from "./register.js";
import { Wires } from "./wires.js";
import { nameOf } from "./words.js";

export type Node = Member<Register>;

/** Long enough for the bootstrap to finish, and then for every election timer to expire. */
const BOOTSTRAP_MICROS = 4 * ELECTION_MICROS;

export class Sandbox {
  readonly scheduler = new Scheduler();
  readonly wires: Wires;
  readonly cluster: Cluster<Register>;
  readonly hash = new EventHash();
  readonly events: ExplainedEvent[] = [];
  readonly marks: Mark[] = [];
  /** The names of the nodes on the ring. */
  readonly present: Set<string>;
  /** The latest core of each node. It outlives a crash, so that the view can still show the node's log. */
  readonly cores = new Map<string, Raft>();
  /** The requests that await a node's response. `abandon` is called if that node stops first. */
  readonly inFlight = new Set<{ readonly node: string; readonly abandon: () => void }>();
  /** The number of writes so far, which is also the value of the latest one. */
  writes = 0;
  violation: string | null = null;
  /** Called after every step of the scheduler. */
  afterStep: (() => void) | null = null;
  onEvent: ((name: string, event: NodeEvent) => void) | null = null;
  readonly #observed = new Map<string, NodeObserver>();
  /** The nodes that a committed configuration has listed since their disk was last wiped. */
  readonly #admitted: Set<string>;
  /** The scheduler's time when the bootstrap ended, which the user sees as time 0. */
  #origin = 0;

  constructor(setup: Setup) {
    const complain = (text: string): never => {
      this.#violated(text);
      throw new Error(text);
    };
    this.wires = new Wires(this.scheduler, setup.seed);
    this.present = new Set(NAMES.slice(0, setup.nodes));
    this.#admitted = new Set(this.present);
    this.cluster = new Cluster<Register>({
      plan: planFor(setup),
      nameOf: (index) => NAMES.charAt(index),
      scheduler: this.scheduler,
      network: this.wires.network,
      applyOrder: new ApplyOrderChecker(() => new Register(), null, complain),
      coverage: new Coverage(),
      observers: [this.#observer(), ruleObserver(new RaftRules(complain), new PersistentStateChecker(complain))],
      complain,
      trace: traceCheck({ trace: (record) => this.#traced(record) }, complain),
      withoutSync: false,
      instanceEnded: () => {},
      report: () => {},
    });
    this.#bootstrap();
  }

  get now(): number {
    return this.scheduler.now() - this.#origin;
  }

  node(name: string): Node {
    return this.cluster.member(NAMES.indexOf(name));
  }

  /** Null unless the node is running. */
  raftOf(name: string): Raft | null {
    return this.cluster.raftOf(this.node(name));
  }

  /** The running leader with the highest term. */
  get leader(): string | null {
    const termOf = (name: string): number => this.raftOf(name)?.currentTerm ?? 0;
    const leaders = [...this.present].filter((name) => this.raftOf(name)?.role === "leader");
    return leaders.sort((a, b) => termOf(b) - termOf(a))[0] ?? null;
  }

  /** Whether a node's removal is committed. A node that is down or partitioned stays on the ring until it learns of that. */
  isRemoved(name: string): boolean {
    return (
      this.#admitted.has(name) && this.cluster.committedConfiguration?.members.every(({ id }) => nameOf(id) !== name) === true
    );
  }

  /**
   * Runs everything that is due up to and including `time`. The state at a time does not depend on the calls that led there,
   * which is what makes a link reproducible. If `isFound` becomes true, this stops early, possibly within a moment.
   */
  advanceTo(time: number, isFound: () => boolean = () => false): void {
    const continues = (): boolean => this.violation === null && !isFound();
    // A callback may schedule another for the same moment, so repeat until nothing runs before the marker.
    for (let steps = 2; steps > 1 && continues();) {
      let reached = false;
      this.scheduler.schedule(time - this.now, () => {
        reached = true;
      });
      for (steps = 0; !reached && continues(); steps += 1) this.guarded(() => this.#step());
    }
  }

  /** Runs code that enters a node. Any exception ends the run as a violation. */
  guarded(body: () => void): void {
    try {
      body();
    } catch (error) {
      this.#violated(errorMessage(error));
    }
  }

  endCampaign(name: string): void {
    this.node(name).instance?.host.running?.driver.feed((raft, now) => raft.stepDown(now, "the script ended its campaign"));
  }

  record(node: string | null, explanation: Explanation): void {
    this.events.push({ ...explanation, id: this.events.length, at: this.now, node });
  }

  #step(): void {
    this.scheduler.step();
    this.afterStep?.();
  }

  /** Applying an entry is not an event of the node, so it comes from the trace. */
  #traced(record: TraceRecord): void {
    if (record.type === "apply") this.record(nameOf(record.node), explainApply(nameOf(record.node), record.entry.index));
  }

  #violated(text: string): void {
    if (this.violation !== null) return;
    this.violation = text;
    this.record(null, explainViolation(text));
  }

  /**
   * In a new cluster, the first member campaigns at once, so that nobody waits for a timeout. That would hide how elections
   * normally begin, so all early campaigns are lost and then ended, which draws a new timeout on every node.
   */
  #bootstrap(): void {
    const initialMembers = [...this.present].map((name) => this.node(name));
    this.wires.loses = () => true;
    for (const node of initialMembers) this.cluster.start(node);
    this.advanceTo(BOOTSTRAP_MICROS);
    for (const { name } of initialMembers) this.endCampaign(name);
    this.advanceTo(this.now);
    this.wires.loses = null;
    this.wires.flights = [];
    this.wires.setDelays();
    this.events.length = 0;
    this.#origin = this.scheduler.now();
  }

  #observer(): Observer {
    const { hash, scheduler } = this;
    return {
      started: (name, raft) => {
        hash.add(scheduler.now(), name, raft.currentTerm, raft.lastLogIndex);
        this.cores.set(name, raft);
        const observed = new NodeObserver(raft);
        this.#observed.set(name, observed);
        this.record(name, explainRestart(observed.witness()));
      },
      opened: (name) => {
        this.wires.unpowered.delete(name);
        const warning = this.node(name)
          .instance?.host.status()
          .warnings.find((each) => each === STORAGE_WARNINGS.tornWrite);
        if (warning !== undefined)
          this.record(name, {
            title: `‹${name}› discarded a torn write`,
            why: `‹${name}› reports: ${warning}.`,
            rule: "tornWrite",
            tone: "warn",
          });
      },
      stopped: (name) => {
        this.wires.senderCrashed(name);
        this.#observed.delete(name);
        for (const { node, abandon } of this.inFlight) if (node === name) abandon();
      },
      sent: (from, to, message) => {
        hash.addMessage(scheduler.now(), from, to, message);
        this.#observed.get(from)?.sent(message);
      },
      received: (to, from, message) => this.#observed.get(to)?.received(from, message),
      event: (name, event) => {
        hash.addEvent(scheduler.now(), name, event);
        if (event.type === "roleChanged" && event.role === "leader") this.marks.push({ at: this.now, term: event.term });
        if (event.type === "configurationCommitted")
          for (const { id } of this.cluster.committedConfiguration?.members ?? []) this.#admitted.add(nameOf(id));
        const observed = this.#observed.get(name);
        observed?.follow(event);
        const explanation = observed === undefined ? null : explain(event, observed.witness());
        if (explanation !== null) this.record(name, explanation);
        this.onEvent?.(name, event);
      },
      // A removed node has exited, and its disk was wiped. It stays off the ring until it is added again.
      wiped: (name) => {
        this.record(name, explainExit(name));
        this.node(name).keptDown = true;
        this.present.delete(name);
        this.#admitted.delete(name);
        this.cores.delete(name);
      },
    };
  }
}
