/**
 * The harness for complete nodes in one thread, on virtual clocks, disks and a network. Its subclasses only choose what a process
 * runs: a single group (virtual-nodes.ts), many groups (host/virtual-hosts.ts), or the crash simulator's node on a disk that
 * the test supplies (log/virtual-cluster.ts).
 */
import type { NodeEvent } from "../../src/runtime/index.js";
import type { HeapGauge, Ports } from "../../src/runtime/ports.js";
import { SeededRandom } from "../../src/sim/ports/random.js";
import { Scheduler } from "../../src/sim/ports/scheduler.js";
import { VirtualClock } from "../../src/sim/ports/virtual-clock.js";
import { VirtualDisk } from "../../src/sim/ports/virtual-disk.js";
import { VirtualNetwork, type WatchedTransport } from "../../src/sim/ports/virtual-network.js";
import { addressOf } from "../sim/crash-points/virtual-node.js";

export const SECOND = 1_000_000;

/** The node options that tests start from. */
export const DEFAULT_OPTIONS = { heartbeatIntervalMs: 100, electionTimeoutMs: 1000, segmentBytes: 65_536 };

export interface VirtualProcess {
  readonly name: string;
  readonly address: string;
  virtualDisk: VirtualDisk;
  /** The clock of its latest start. */
  clock: VirtualClock;
  /** The events since its first start. */
  events: NodeEvent[];
  boots: number;
  /** The gauge of its next start. */
  heap?: HeapGauge;
}

export class VirtualWorld<Process extends VirtualProcess = VirtualProcess> {
  readonly scheduler = new Scheduler();
  readonly network: VirtualNetwork<string>;
  protected readonly seed: number;
  protected readonly processes: Process[] = [];
  /** The first violation. An exception inside a node only stops that node, so `runUntil` throws it again. */
  #violation: Error | null = null;

  constructor(seed = 1) {
    this.seed = seed;
    this.network = new VirtualNetwork({ scheduler: this.scheduler, random: new SeededRandom(seed, 3) });
  }

  /** The virtual time, in seconds. */
  get now(): number {
    return this.scheduler.now() / SECOND;
  }

  run(ms: number): void {
    this.runUntil(() => false, ms);
  }

  /** Returns whether the condition held within the limit. */
  runUntil(condition: () => boolean, limitMs: number): boolean {
    const holds = this.scheduler.runUntil(() => this.#violation !== null || condition(), Math.round(limitMs * 1000));
    if (this.#violation !== null) throw this.#violation;
    return holds;
  }

  /** Ends the run with a violation, even from inside a node. */
  complain(text: string): never {
    this.#violation ??= new Error(text);
    throw this.#violation;
  }

  /** Throws unless the condition holds within the limit. */
  until(what: string, condition: () => boolean, limitMs = 20_000): void {
    if (!this.runUntil(condition, limitMs)) throw new Error(`not within ${limitMs} ms: ${what}`);
  }

  /** Runs until the operation has called back, and returns its result or throws its error. */
  result<T>(start: (done: (error: Error | null, result: T | null) => void) => unknown): T {
    const outcomes: [Error | null, T | null][] = [];
    start((error, result) => outcomes.push([error, result]));
    this.until("the operation ends", () => outcomes.length > 0);
    const [error, result] = outcomes[0] ?? [];
    if (error != null) throw error;
    return result as T;
  }

  at(name: string): Process {
    const found = this.processes.find((each) => each.name === name);
    if (found === undefined) throw new Error(`there is no process ${name}`);
    return found;
  }

  emptyDisk(name: string): VirtualDisk {
    const random = new SeededRandom(this.seed, name.charCodeAt(0));
    return new VirtualDisk({ scheduler: this.scheduler, random, location: `/${name}`, syncMicros: 500 });
  }

  kill(name: string): void {
    this.halt(name, this.at(name).clock);
    this.at(name).virtualDisk.kill();
  }

  losePower(name: string, random: SeededRandom): void {
    this.halt(name, this.at(name).clock);
    this.at(name).virtualDisk.powerLoss(random);
  }

  /** Blocks messages between two sets of processes, in both directions. Returns a function that heals the partition. */
  partition(one: readonly string[], other: readonly string[]): () => void {
    const heals = one
      .map(addressOf)
      .flatMap((from) => other.map(addressOf).flatMap((to) => [this.network.cut(from, to), this.network.cut(to, from)]));
    return () => {
      for (const heal of heals) heal();
    };
  }

  /** Stops a process's timers, and breaks its connections. */
  protected halt(name: string, clock: VirtualClock | undefined): void {
    clock?.kill();
    this.network.crash(addressOf(name));
  }

  /** Adds a process with an empty disk. Its other fields are set when it starts. */
  protected add(name: string): void {
    const process = { name, address: addressOf(name), virtualDisk: this.emptyDisk(name), events: [], boots: 0 };
    this.processes.push(process as unknown as Process);
  }

  protected createClock(_process: Process): VirtualClock {
    return new VirtualClock(this.scheduler);
  }

  /** Creates the ports for a process's next start. Its randomness depends on `firstSeed` and the number of its starts. */
  protected boot(process: Process, firstSeed = 0): Ports & { readonly transport: WatchedTransport<string> } {
    const clock = this.createClock(process);
    process.clock = clock;
    process.boots += 1;
    return {
      clock,
      heap: process.heap,
      random: new SeededRandom(firstSeed + process.boots, process.name.charCodeAt(0)),
      disk: process.virtualDisk.mount((body) => clock.asNode(body)),
      transport: this.network.attach(process.address, clock),
    };
  }
}
