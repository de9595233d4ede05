/** A cluster that a unit test scripts: its members, its partitions, and the conditions that a test waits for. */
import "../runtime/api/dispose-symbols.js";
import { hasQuorum } from "../core/membership/quorum.js";
import type { MessageType } from "../core/message.js";
import type { Entry } from "../core/types.js";
import { checkStartTime, MAX_TIME } from "../machine/testing/clock.js";
import { checkInteger } from "../machine/versioned/options.js";
import { detached, emptyContextReady } from "../platform/process/async-context.js";
import { checkOptionNames, invalid, shown } from "../runtime/api/given-options.js";
import { checkFactory } from "../runtime/api/machine-factory.js";
import { readOption, SWITCH } from "../runtime/api/option-rules.js";
import { checkNodeOptions, OPTION_NAMES } from "../runtime/api/options.js";
import type { RaftNodeOptions, StateMachine } from "../runtime/index.js";
import { memberName } from "../runtime/member-id.js";
import { firstAddress } from "../sim/cluster.js";
import { VirtualDisk } from "../sim/ports/virtual-disk.js";
import { MESSAGES, printTrace } from "../sim/reference/trace-lines.js";
import { describeEntry } from "./describe-entry.js";
import { Run } from "./run.js";
import { TestNetwork } from "./test-network.js";
import { TestProcess } from "./test-process.js";
import type {
  NetworkOptions,
  NodeOrId,
  RestartOptions,
  SentMessage,
  TestCluster,
  TestClusterOptions,
  TestNode,
  WaitOptions,
} from "./types.js";

/** The playground shows no more nodes than this. */
const IDS = Array.from("abcdefghijklmnop");
const WAIT_MS = 60_000;
/** Every heartbeat is simulated, so a longer time would look like a hang. */
const MAX_WAIT_MS = 3_600_000;
/** Several round trips: enough for a forwarded command to reach the leader, and for a new leader to start its handlers. */
const SETTLE_MS = 200;
const SETTLE_DELAYS = 8;
/** The longest pause between two checks of a condition that takes time. */
const MAX_BACKOFF_MS = 100;
/** How long an open watch keeps the process alive after the test's last call, unless a timer or an event is pending. */
const LINGER_MS = 10_000;
const STALLED =
  "a test cluster has unhandled events, but its time is stopped because no call is pending: wait for a handler with cluster.settle() or cluster.until()";

type Factory = (id: string) => StateMachine;

/**
 * Starts a cluster of real nodes on a simulated network, disks and clock, and resolves once it has a leader. `stateMachine` is a
 * definition, or a function that creates a `StateMachine` for the node with the given ID. See docs/guides/test-clusters.md.
 *
 * ```ts
 * await using cluster = await createTestCluster(counter, { seed: 7 });
 * cluster.crash(await cluster.leader());
 * await counter.client(await cluster.leader()).add(1);
 * ```
 */
export async function createTestCluster<Machine extends StateMachine>(
  stateMachine: (id: string) => Machine,
  options: TestClusterOptions = {},
): Promise<TestCluster<Machine>> {
  const misplaced = OPTION_NAMES.find((name) => Reflect.get(Object(options) as object, name) !== undefined);
  if (misplaced !== undefined) throw invalid(`createTestCluster has no option ${misplaced}: pass it in nodeOptions`);
  checkOptionNames("createTestCluster", options, ["nodes", "seed", "now", "failOnError", "nodeOptions"]);
  await emptyContextReady;
  const cluster = new ScriptedCluster(stateMachine, options);
  try {
    await cluster.start();
  } catch (error) {
    await cluster.close();
    throw error;
  }
  return cluster as TestCluster<StateMachine> as TestCluster<Machine>;
}

class ScriptedCluster implements TestCluster<StateMachine> {
  readonly #run: Run;
  readonly #factory: Factory;
  readonly #common: Omit<RaftNodeOptions, "id" | "directory" | "stateMachine">;
  /** The latest process of each node. */
  readonly #processes = new Map<string, TestProcess>();
  readonly #network: TestNetwork;
  /** Followers report their results with a heartbeat response, so it takes this long to find a divergence. */
  #reportMs = SETTLE_MS;
  #isClosed = false;

  constructor(
    factory: Factory,
    { nodes = 3, seed = 1, now = "2030-01-01T00:00:00Z", failOnError = false, nodeOptions }: TestClusterOptions,
  ) {
    readOption("failOnError", SWITCH, failOnError);
    checkOptionNames("nodeOptions", nodeOptions ?? {}, OPTION_NAMES);
    const cluster = IDS.slice(0, checkInteger("nodes", nodes, 1, 9)).map((name) => ({ name, address: firstAddress(name) }));
    this.#factory = factory;
    // Segments are filled with zeros in advance, which takes memory here.
    this.#common = { segmentBytes: 65_536, ...nodeOptions, cluster };
    this.#run = new Run(checkInteger("seed", seed, 0, 2 ** 32 - 1), checkStartTime(now), failOnError, () => this.#endAll());
    this.#network = new TestNetwork(this.#run.network);
    const hasBacklog = (): boolean =>
      this.nodes
        .map((node) => node.status().machine)
        .some((machine) => machine !== undefined && machine.timers + machine.events > 0);
    let backlogAt = 0;
    this.#run.time.isAbandoned = (idleMs) => {
      if (idleMs <= LINGER_MS || idleMs > WAIT_MS) return idleMs > WAIT_MS;
      if (hasBacklog()) backlogAt = this.#run.time.now();
      // A watch has yet to report the last timer's change.
      return this.#run.time.now() - backlogAt > SETTLE_MS;
    };
    this.#run.time.onStall = () => {
      if (this.nodes.some((node) => (node.status().machine?.events ?? 0) > 0)) process.emitWarning(STALLED, "QuorateWarning");
    };
  }

  async start(): Promise<void> {
    await Promise.all(this.#common.cluster.map(({ name }) => this.#create(name, this.#factory, false)));
    const { electionTimeoutMs, heartbeatIntervalMs } = checkNodeOptions(this.#process("a").options);
    this.#reportMs = Math.max(SETTLE_MS, 2 * heartbeatIntervalMs);
    await this.settle({ timeoutMs: Math.min(MAX_WAIT_MS, WAIT_MS + 10 * electionTimeoutMs) });
  }

  // ---- Nodes ----

  get nodes(): TestNode[] {
    // A removed node runs on until it hears of its removal, so the other nodes' configurations count too.
    const committed = [...this.#processes.values()].flatMap(({ raft }) => raft?.configurationAt(raft.commitIndex) ?? []);
    const isRemoved = ({ raft }: TestProcess): boolean =>
      committed.some(
        ({ index, configuration }) =>
          index > (raft?.memberAt ?? index) && configuration.members.every(({ id }) => id !== raft?.id),
      );
    return this.#alive.filter((each) => !isRemoved(each)).map(({ node }) => node);
  }

  node<Current extends StateMachine>(id: string): TestNode<Current> {
    return this.#process(id).node as TestNode<Current>;
  }

  crash(node: NodeOrId): void {
    this.#process(node).crash();
  }

  async restart<Next extends StateMachine>(
    node: NodeOrId,
    change: ((id: string) => Next) | RestartOptions<Next> = {},
  ): Promise<TestNode<Next>> {
    const old = this.#process(node);
    if (typeof change !== "function") checkOptionNames("restart", change, ["stateMachine", "nodeOptions"]);
    if (typeof change !== "function" && "apply" in change) checkFactory(change);
    const { stateMachine: factory, nodeOptions }: RestartOptions<Next> =
      typeof change === "function" ? { stateMachine: change } : change;
    checkOptionNames("nodeOptions", nodeOptions ?? {}, OPTION_NAMES);
    const stateMachine = factory === undefined ? old.options.stateMachine : machineOf(old.id, factory);
    const options = { ...old.options, ...nodeOptions, id: old.id, stateMachine };
    this.#reportMs = Math.max(this.#reportMs, 2 * checkNodeOptions(options).heartbeatIntervalMs);
    await old.node.close();
    if (this.#process(node) !== old) throw invalid(`${old.id} is already being restarted: await the first call`);
    await this.#open(options, old.disk);
    return this.node(old.id);
  }

  async add<Next extends StateMachine>(factory?: (id: string) => Next): Promise<TestNode<Next>> {
    const id = IDS[this.#processes.size];
    if (id === undefined) throw invalid(`a test cluster can have at most ${IDS.length} nodes, including removed ones`);
    await this.#create(id, factory ?? this.#factory, true);
    await (await this.leader()).membership.add({ name: id, address: firstAddress(id) });
    return this.node(id);
  }

  async #create(id: string, factory: Factory, join: boolean): Promise<void> {
    const { scheduler } = this.#run.time;
    const disk = new VirtualDisk({ scheduler, random: this.#run.newRandom(), location: `/${id}`, syncMicros: 500 });
    const own = { id, join, address: firstAddress(id), directory: id, stateMachine: machineOf(id, factory) };
    await this.#open({ ...this.#common, ...own }, disk);
  }

  #open(options: RaftNodeOptions, disk: VirtualDisk): Promise<void> {
    this.#throwIfOver();
    const started = new TestProcess(this.#run, options, disk);
    this.#processes.set(started.id, started);
    this.#cutLinks();
    return this.#run.call(detached(() => started.open()));
  }

  get #alive(): TestProcess[] {
    return [...this.#processes.values()].filter(({ isAlive }) => isAlive);
  }

  #process(node: NodeOrId): TestProcess {
    const found = this.#processes.get(typeof node === "string" ? node : node?.id);
    if (found !== undefined) return found;
    throw invalid(`the node is ${shown(node)}: pass a node, or one of the IDs ${[...this.#processes.keys()].join(", ")}`);
  }

  // ---- The network ----

  partition(...sides: readonly (readonly NodeOrId[])[]): void {
    const ids = sides.map((side) => [side].flat().map((node) => this.#process(node).id));
    const twice = ids.flat().find((id, index, all) => all.indexOf(id) !== index);
    if (twice !== undefined) throw invalid(`the partition lists ${twice} twice: a node can be on only one side`);
    this.#network.sides = ids;
    this.#cutLinks();
  }

  cut(from: NodeOrId, to: NodeOrId): void {
    const ids = [this.#process(from).id, this.#process(to).id] as const;
    if (ids[0] === ids[1]) throw invalid(`cut was given ${ids[0]} twice: pass two different nodes`);
    this.#network.cuts = [...this.#network.cuts, ids];
    this.#cutLinks();
  }

  heal(): void {
    this.#network.cuts = [];
    this.partition();
  }

  setNetwork(options: NetworkOptions = {}): void {
    this.#network.set(options);
  }

  #cutLinks(): void {
    this.#network.update([...this.#processes.keys()]);
  }

  get #settleMs(): number {
    return Math.max(this.#reportMs, SETTLE_DELAYS * this.#network.maxDelayMs);
  }

  // ---- Time ----

  get now(): number {
    return this.#run.time.date;
  }

  async advance(ms: number): Promise<void> {
    if (typeof ms === "number" && ms > MAX_WAIT_MS)
      throw invalid(`ms is ${ms}: advance simulates at most an hour, so use skip to reach a later timer`);
    await this.#run.call(this.#run.time.sleep(checkInteger("ms", ms, 0, MAX_WAIT_MS)));
  }

  async skip(ms: number): Promise<void> {
    this.#run.time.epoch += checkInteger("ms", ms, 0, MAX_TIME - this.now);
    for (const each of this.#alive) each.wake();
    await this.advance(SETTLE_MS);
  }

  async until(condition: () => unknown, options?: WaitOptions): Promise<void> {
    if (typeof condition !== "function") throw invalid(`the condition is ${shown(condition)}: pass a function`);
    await this.#wait("the condition did not become true", condition, options);
  }

  async leader<Current extends StateMachine>(options?: WaitOptions): Promise<TestNode<Current>> {
    return this.node((await this.#wait("no leader was elected", () => this.#leader(), options)).id);
  }

  async settle(options?: WaitOptions): Promise<void> {
    const settled = () => this.#wait("the cluster did not settle", () => this.#isSettled(), options);
    await settled();
    await this.advance(this.#settleMs);
    await settled();
  }

  /**
   * Resolves with the first truthy result of `find`, which is called after every step. If `find` takes time, as a read does, it causes
   * steps itself, so it is called less often as the wait goes on.
   */
  async #wait<Found>(
    problem: string,
    find: () => Found | Promise<Found> | undefined,
    options: WaitOptions = {},
  ): Promise<Awaited<Found>> {
    checkOptionNames("a wait", options, ["timeoutMs"]);
    const timeoutMs = checkInteger("timeoutMs", options.timeoutMs ?? WAIT_MS, 0, MAX_WAIT_MS);
    const { time, call } = this.#run;
    let isOver = false;
    const poll = async (): Promise<Awaited<Found> | undefined> => {
      for (const start = time.now(); !isOver; ) {
        this.#throwIfOver();
        const before = time.now();
        const found = await find();
        if (found) return found;
        const waitedMs = time.now() - start;
        const pauseMs = Math.floor(Math.min(MAX_BACKOFF_MS, waitedMs / 10, (timeoutMs - waitedMs) / 2));
        await (time.now() > before && pauseMs > 0 ? time.sleep(pauseMs) : time.nextStep());
      }
      return undefined;
    };
    const found = await call(Promise.race([poll(), time.sleep(timeoutMs)]));
    isOver = true;
    if (found) return found;
    const lines = Array.from(this.#processes.values(), (each) => each.describe());
    lines.push(...this.#network.describe());
    if (time.runningHandlers > 0) lines.push(`event handlers still running: ${time.runningHandlers}`);
    throw new Error([`${problem} within ${timeoutMs} ms of virtual time (seed ${this.#run.seed})`, ...lines].join("\n  "));
  }

  /** A deposed or isolated leader keeps its role for a while, so the role alone is not enough. */
  #leader(): TestProcess | undefined {
    return this.#alive.find(({ id, running: raft }) => {
      if (raft?.role !== "leader" || raft.transferring || raft.termAt(raft.commitIndex) !== raft.currentTerm) return false;
      const follows = (peer: string): boolean =>
        this.#network.connects(id, peer) && this.#processes.get(peer)?.running?.currentTerm === raft.currentTerm;
      return hasQuorum(raft.configuration, (member) => follows(memberName(member)));
    });
  }

  #isSettled(): boolean {
    const { scheduler, runningHandlers } = this.#run.time;
    const leader = this.#leader();
    if (leader?.raft == null || runningHandlers > 0 || scheduler.nextAt === scheduler.now()) return false;
    const { id: leaderId, lastLogIndex, configuration } = leader.raft;
    return this.#alive
      .filter(({ id }) => this.#network.connects(leader.id, id) && configuration.members.some(({ name }) => name === id))
      .every(({ running }) => running?.leaderId === leaderId && running.lastApplied === lastLogIndex);
  }

  // ---- Status ----

  log(node: NodeOrId): Entry[] {
    const { id, raft, isAlive } = this.#process(node);
    if (!isAlive) throw invalid(`${id} is down: restart it to see what its disk has kept`);
    if (raft === null) return [];
    return Array.from({ length: raft.lastLogIndex - raft.logStart.index }, (_, offset) => {
      const { index, term, type, data } = raft.entryAt(raft.logStart.index + 1 + offset) as Entry;
      return { index, term, type, data: new Uint8Array(data) };
    });
  }

  describeLog(node: NodeOrId): string[] {
    return this.log(node).map(describeEntry);
  }

  messages<Type extends MessageType>(...types: readonly Type[]): SentMessage<Type>[] {
    for (const type of types)
      if (!Object.hasOwn(MESSAGES, type))
        throw invalid(`the message type is ${shown(type)}: use ${Object.keys(MESSAGES).join(", ")}`);
    const { messages } = this.#run.history;
    return messages.filter(({ type }) => types.length === 0 || types.includes(type as Type)) as SentMessage<Type>[];
  }

  trace(): string {
    return printTrace(this.#run.history.records, this.#run.failure?.message);
  }

  // ---- Closing ----

  async close(): Promise<void> {
    this.#isClosed = true;
    // The members' last reports of their results must not be lost.
    this.#network.set({ delayMs: this.#network.maxDelayMs || undefined });
    await this.advance(this.#settleMs).finally(() => this.#endAll());
    await this.advance(0);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #endAll(): void {
    for (const each of this.#alive) each.end();
  }

  #throwIfOver(): void {
    this.#run.throwIfFailed();
    if (this.#isClosed) throw invalid("the test cluster is closed: await every call before the test ends");
  }
}

function machineOf(id: string, factory: Factory): () => StateMachine {
  checkFactory(factory);
  return () => factory(id);
}
