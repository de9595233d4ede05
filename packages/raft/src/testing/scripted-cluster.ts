/** What the clusters that a unit test scripts have in common: their processes, their partitions, and the waits of a test. */

import { hasQuorum } from "../core/membership/quorum.js";
import type { Raft } from "../core/raft.js";
import { checkStartTime, MAX_TIME } from "../machine/testing/clock.js";
import { checkInteger } from "../machine/versioned/options.js";
import { emitWarning } from "../platform/log/process-warning.js";
import { detached, emptyContextReady } from "../platform/process/async-context.js";
import { checkOptionNames, invalid, shown } from "../runtime/api/given-options.js";
import { readOption, SWITCH } from "../runtime/api/option-rules.js";
import type { NodeOptions } from "../runtime/api/options.js";
import { statusOf } from "../runtime/group/status/status.js";
import type { NodeStatus, RaftNodeOptions } from "../runtime/index.js";
import { memberName } from "../runtime/member-id.js";
import { firstAddress } from "../sim/cluster.js";
import { VirtualDisk } from "../sim/ports/virtual-disk.js";
import { Run } from "./run.js";
import { TestNetwork } from "./test-network.js";
import type { TestProcess } from "./test-process.js";
import type { NetworkOptions, NodeOrId, TestClusterOptions, TestControls, WaitOptions } from "./types.js";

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

/** Segments are filled with zeros in advance, which takes memory here. */
export const SEGMENT_BYTES = 65_536;

/** The working cores of one group, by the ID of their process. */
export type Cores = ReadonlyMap<string, Raft>;

export function initialMembers(option: string, count = 3): RaftNodeOptions["cluster"] {
  return IDS.slice(0, checkInteger(option, count, 1, 9)).map((name) => ({ name, address: firstAddress(name) }));
}

/** A cluster that fails to start is closed. */
export async function started<Cluster extends ScriptedCluster<TestProcess>>(create: () => Cluster): Promise<Cluster> {
  await emptyContextReady;
  const cluster = create();
  try {
    await cluster.start();
  } catch (error) {
    await cluster.close();
    throw error;
  }
  return cluster;
}

export abstract class ScriptedCluster<Process extends TestProcess> implements TestControls {
  protected readonly run: Run;
  /** The latest process of each member. */
  protected readonly processes = new Map<string, Process>();
  /** What the errors call a member. */
  readonly #noun: "node" | "host";
  readonly #network: TestNetwork;
  /** Followers report their results with a heartbeat response, so it takes this long to find a divergence. */
  #reportMs = SETTLE_MS;
  #isClosed = false;

  constructor(noun: "node" | "host", { seed = 1, now = "2030-01-01T00:00:00Z", failOnError = false }: TestClusterOptions) {
    readOption("failOnError", SWITCH, failOnError);
    this.#noun = noun;
    this.run = new Run(checkInteger("seed", seed, 0, 2 ** 32 - 1), checkStartTime(now), failOnError, () => this.#endAll());
    this.#network = new TestNetwork(this.run.network);
    const machines = (): NonNullable<NodeStatus["machine"]>[] =>
      this.alive.flatMap(({ groups }) => groups).flatMap((node) => (node.isUp && statusOf(node).machine) || []);
    let backlogAt = 0;
    this.run.time.isAbandoned = (idleMs) => {
      if (idleMs <= LINGER_MS || idleMs > WAIT_MS) return idleMs > WAIT_MS;
      if (machines().some(({ timers, events }) => timers + events > 0)) backlogAt = this.run.time.now();
      // A watch has yet to report the last timer's change.
      return this.run.time.now() - backlogAt > SETTLE_MS;
    };
    this.run.time.onStall = () => {
      if (machines().some(({ events }) => events > 0)) emitWarning(STALLED);
    };
  }

  abstract start(): Promise<void>;
  /** Whether every group `isCaughtUp`. */
  protected abstract hasSettled(): boolean;

  // ---- Processes ----

  crash(node: NodeOrId): void {
    this.process(node).crash();
  }

  protected nextId(): string {
    const id = IDS[this.processes.size];
    if (id !== undefined) return id;
    throw invalid(`a test cluster can have at most ${IDS.length} ${this.#noun}s, including removed ones`);
  }

  protected newDisk(id: string): VirtualDisk {
    const { scheduler } = this.run.time;
    return new VirtualDisk({ scheduler, random: this.run.newRandom(), location: `/${id}`, syncMicros: 500 });
  }

  protected open(create: () => Process): Promise<void> {
    this.#throwIfOver();
    const created = create();
    this.processes.set(created.id, created);
    for (const { options } of created.groups) this.#reportMs = Math.max(this.#reportMs, 2 * options.heartbeatIntervalMs);
    this.#cutLinks();
    return this.run.call(detached(() => created.open()));
  }

  protected async replace(old: Process, closed: Promise<void>, create: () => Process): Promise<void> {
    await closed;
    if (this.process(old) !== old) throw invalid(`${old.id} is already being restarted: await the first call`);
    await this.open(create);
  }

  protected get alive(): Process[] {
    return [...this.processes.values()].filter(({ isAlive }) => isAlive);
  }

  protected process(node: NodeOrId): Process {
    const found = this.processes.get(typeof node === "string" ? node : node?.id);
    if (found !== undefined) return found;
    const noun = this.#noun;
    throw invalid(`the ${noun} is ${shown(node)}: pass a ${noun}, or one of the IDs ${[...this.processes.keys()].join(", ")}`);
  }

  // ---- The network ----

  partition(...sides: readonly (readonly NodeOrId[])[]): void {
    const ids = sides.map((side) => [side].flat().map((node) => this.process(node).id));
    const twice = ids.flat().find((id, index, all) => all.indexOf(id) !== index);
    if (twice !== undefined) throw invalid(`the partition lists ${twice} twice: a ${this.#noun} can be on only one side`);
    this.#network.sides = ids;
    this.#cutLinks();
  }

  cut(from: NodeOrId, to: NodeOrId): void {
    const ids = [this.process(from).id, this.process(to).id] as const;
    if (ids[0] === ids[1]) throw invalid(`cut was given ${ids[0]} twice: pass two different ${this.#noun}s`);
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
    this.#network.update([...this.processes.keys()]);
  }

  get #settleMs(): number {
    return Math.max(this.#reportMs, SETTLE_DELAYS * this.#network.maxDelayMs);
  }

  // ---- Time ----

  get now(): number {
    return this.run.time.date;
  }

  async advance(ms: number): Promise<void> {
    if (typeof ms === "number" && ms > MAX_WAIT_MS)
      throw invalid(`ms is ${ms}: advance simulates at most an hour, so use skip to reach a later timer`);
    await this.run.call(this.run.time.sleep(checkInteger("ms", ms, 0, MAX_WAIT_MS)));
  }

  async skip(ms: number): Promise<void> {
    this.run.time.epoch += checkInteger("ms", ms, 0, MAX_TIME - this.now);
    for (const each of this.alive) each.wake();
    await this.advance(SETTLE_MS);
  }

  async until(condition: () => unknown, options?: WaitOptions): Promise<void> {
    if (typeof condition !== "function") throw invalid(`the condition is ${shown(condition)}: pass a function`);
    await this.wait("the condition did not become true", condition, options);
  }

  protected settleFirst({ electionTimeoutMs }: NodeOptions): Promise<void> {
    return this.settle({ timeoutMs: Math.min(MAX_WAIT_MS, WAIT_MS + 10 * electionTimeoutMs) });
  }

  async settle(options?: WaitOptions): Promise<void> {
    const settled = () => this.wait("the cluster did not settle", () => this.#isSettled(), options);
    await settled();
    await this.advance(this.#settleMs);
    await settled();
  }

  /**
   * Resolves with the first truthy result of `find`, which is called after every step. If `find` takes time, as a read does, it causes
   * steps itself, so it is called less often as the wait goes on.
   */
  protected async wait<Found>(
    problem: string,
    find: () => Found | Promise<Found> | undefined,
    options: WaitOptions = {},
  ): Promise<Awaited<Found>> {
    checkOptionNames("a wait", options, ["timeoutMs"]);
    const timeoutMs = checkInteger("timeoutMs", options.timeoutMs ?? WAIT_MS, 0, MAX_WAIT_MS);
    const { time, call } = this.run;
    let isOver = false;
    const poll = async (): Promise<Awaited<Found> | undefined> => {
      for (const start = time.now(); !isOver;) {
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
    const lines = this.describe();
    if (time.runningHandlers > 0) lines.push(`event handlers still running: ${time.runningHandlers}`);
    throw new Error([`${problem} within ${timeoutMs} ms of virtual time (seed ${this.run.seed})`, ...lines].join("\n  "));
  }

  /** The lines that explain a timeout. */
  protected describe(): string[] {
    return [...Array.from(this.processes.values(), (each) => each.describe()), ...this.#network.describe()];
  }

  /** A deposed or isolated leader keeps its role for a while, so the role alone is not enough. */
  protected leaderOf(cores: Cores): string | undefined {
    return [...cores].find(([id, raft]) => {
      if (raft.role !== "leader" || raft.transferring || raft.termAt(raft.commitIndex) !== raft.currentTerm) return false;
      const follows = (peer: string): boolean =>
        this.#network.connects(id, peer) && cores.get(peer)?.currentTerm === raft.currentTerm;
      return hasQuorum(raft.configuration, (member) => follows(memberName(member)));
    })?.[0];
  }

  /** Whether a group has a leader, whose whole log every member that it can reach has applied. */
  protected isCaughtUp(cores: Cores): boolean {
    const leader = this.leaderOf(cores);
    if (leader === undefined) return false;
    const { id: leaderId, lastLogIndex, configuration } = cores.get(leader) as Raft;
    return this.alive
      .filter(({ id }) => this.#network.connects(leader, id) && configuration.members.some(({ name }) => name === id))
      .every(({ id }) => cores.get(id)?.leaderId === leaderId && cores.get(id)?.lastApplied === lastLogIndex);
  }

  #isSettled(): boolean {
    const { scheduler, runningHandlers } = this.run.time;
    return runningHandlers === 0 && scheduler.nextAt !== scheduler.now() && this.hasSettled();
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
    for (const each of this.alive) each.end();
  }

  #throwIfOver(): void {
    this.run.throwIfFailed();
    if (this.#isClosed) throw invalid("the test cluster is closed: await every call before the test ends");
  }
}
