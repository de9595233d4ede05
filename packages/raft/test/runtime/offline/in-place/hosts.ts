/** Three hosts that run real replicas on a virtual network, each on a `MemoryTree`. */

import { hexadecimal } from "../../../../src/runtime/cluster-id.js";
import { checkReplicaOptions } from "../../../../src/runtime/discovery/options.js";
import { ReplicaHost, type ReplicaPorts } from "../../../../src/runtime/discovery/replica-host.js";
import { findWorkingCluster } from "../../../../src/runtime/discovery/working-cluster.js";
import { submitProposal } from "../../../../src/runtime/group/requests.js";
import { worstOf } from "../../../../src/runtime/log/finding.js";
import { finishRecovery, type RecoveryOutcome } from "../../../../src/runtime/offline/in-place.js";
import { type ScannedDirectory, scanDirectory } from "../../../../src/runtime/offline/scan-directory.js";
import type { Transport } from "../../../../src/runtime/ports.js";
import { runTask, type Task } from "../../../../src/runtime/task.js";
import { SeededRandom } from "../../../../src/sim/ports/random.js";
import { VirtualClock } from "../../../../src/sim/ports/virtual-clock.js";
import { runSync } from "../../../sim/crash-points/run-sync.js";
import { appendCommand, NumberList } from "../../../sim/deployment/number-list.js";
import { SECOND, VirtualWorld } from "../../virtual-world.js";
import { MemoryTree, Process } from "./memory-tree.js";

export const PREVIOUS = "before-recovery";

export interface Host {
  readonly address: string;
  tree: MemoryTree;
  running: { readonly process: Process; readonly clock: VirtualClock; readonly replica: ReplicaHost<NumberList> } | null;
}

export function scan(tree: MemoryTree): ScannedDirectory {
  return runSync(() => scanDirectory(tree.mount()));
}

export function clusterOf({ owner }: ScannedDirectory): string | null {
  return owner === null ? null : hexadecimal(owner.clusterId);
}

/** What the next start would make of a directory, if it finds a leader or not. Throws if the result could start but is damaged. */
export function afterStart(image: MemoryTree, objection: string | null = null): ScannedDirectory {
  runSync(() => finishRecovery(image.mount(), PREVIOUS, () => resultOf(objection)));
  const found = scan(image);
  if (found.blocked === null && worstOf(found.findings) === "damage") throw new Error(JSON.stringify(found.findings));
  return found;
}

export function* resultOf<T>(value: T): Task<T> {
  return (yield (done) => done(null, value)) as T;
}

export class Hosts {
  readonly #world: VirtualWorld;
  readonly #seed: number;
  #starts = 0;
  #writes = 0;
  #hasFormed = false;
  #partition: { readonly host: Host; readonly heals: readonly (() => void)[] } | null = null;
  /** The wall clock advances only when a test says so, which saves simulating idle minutes. */
  wallMs = 0;
  readonly all: readonly Host[];

  /** Forms a cluster of three voters. */
  constructor(seed: number) {
    this.#seed = seed;
    this.#world = new VirtualWorld(seed);
    this.all = ["a", "b", "c"].map((name) => ({ address: `${name}:7000`, tree: this.emptyTree(), running: null }));
    for (const host of this.all) this.open(host);
    const isReady = (): boolean => this.all.every(({ running }) => running?.replica.status().ready === true);
    this.#world.until("the cluster forms", isReady, 60_000);
    this.#hasFormed = true;
  }

  emptyTree(): MemoryTree {
    return new MemoryTree(() => this.wallMs);
  }

  /** The default is long enough for an election, and for a leader without a quorum to step down. */
  settle(seconds = 5): void {
    this.#world.run(seconds * 1000);
  }

  /** Cuts one host off from its peers, or with null heals the network. Clients and the operator still reach every host. */
  isolate(host: Host | null): void {
    for (const heal of this.#partition?.heals ?? []) heal();
    this.#partition = null;
    if (host === null) return;
    const { network } = this.#world;
    const pairs = this.all.filter((other) => other !== host).map((other) => [host.address, other.address] as const);
    this.#partition = { host, heals: pairs.flatMap(([one, other]) => [network.cut(one, other), network.cut(other, one)]) };
  }

  reaches(one: Host, other: Host): boolean {
    return this.#partition?.host !== one && this.#partition?.host !== other;
  }

  get #settings() {
    const timing = { electionTimeoutMs: 1000, heartbeatIntervalMs: 250 };
    const sizes = { segmentBytes: 65_536, snapshotLogEntries: 8, trailingEntries: 2 };
    const discovery = { discover: [], expect: 3, minVoters: 3, bootstrap: !this.#hasFormed, insecure: true };
    return checkReplicaOptions({ ...timing, ...sizes, ...discovery, directory: "data", stateMachine: () => new NumberList() });
  }

  #lookup(clock: VirtualClock): ReplicaPorts["lookup"] {
    const addresses = this.all.map(({ address }) => address);
    return (done) => clock.setImmediate(() => done(null, addresses));
  }

  /** The first half of `openReplica`. Returns undefined if the process dies. `delaySeconds` slows down one probe. */
  finish(host: Host, process: Process, delaySeconds = 0): RecoveryOutcome | undefined {
    const clock = new VirtualClock(this.#world.scheduler);
    const transport = this.#world.network.attach(host.address, clock);
    const probe: NonNullable<Transport["probe"]> = (address, ...rest) => {
      if (address !== host.address || delaySeconds === 0) transport.probe?.(address, ...rest);
      else clock.setTimer(clock.now() + delaySeconds * SECOND, () => transport.probe?.(address, ...rest));
    };
    const objection = () => findWorkingCluster(this.#settings, { clock, lookup: this.#lookup(clock), probe });
    let outcome: RecoveryOutcome | undefined;
    runTask(
      () => finishRecovery(host.tree.mount(process), PREVIOUS, objection),
      (error, result) => {
        if (error !== null) throw error;
        outcome = result;
      },
    );
    this.#world.until("the start ends", () => outcome !== undefined || !process.isAlive, 60_000);
    clock.kill();
    return outcome;
  }

  /** The second half of `openReplica`. Returns its error, or null. */
  open(host: Host): Error | null {
    this.#starts += 1;
    const [process, clock] = [new Process(), new VirtualClock(this.#world.scheduler)];
    const ports: ReplicaPorts = {
      clock,
      random: new SeededRandom(this.#seed, 100 + this.#starts),
      disk: host.tree.mount(process),
      lookup: this.#lookup(clock),
      findOwnAddress: (_addresses, done) => clock.setImmediate(() => done(host.address)),
      transportAt: (address) => this.#world.network.attach(address, clock),
    };
    const failed = (error: Error): never => {
      throw error;
    };
    const replica = new ReplicaHost(this.#settings, ports, () => new NumberList(), { failed });
    host.running = { process, clock, replica };
    const results: (Error | null)[] = [];
    replica.open((error) => results.push(error));
    this.#world.runUntil(() => results.length > 0, 1000);
    const [error = new Error("the replica did not open")] = results;
    if (error !== null) this.kill(host);
    return error;
  }

  kill(host: Host): void {
    if (host.running === null) return;
    host.running.process.isAlive = false;
    host.running.clock.kill();
    this.#world.network.crash(host.address);
    host.running = null;
  }

  /** The state of the host's node, or null if it has none. */
  viewOf({ running }: Host): { readonly clusterId: string; readonly hasLeader: boolean; readonly numbers: number[] } | null {
    const node = running?.replica.node;
    if (node?.running == null) return null;
    const { clusterId, leader } = node.status();
    return { clusterId, hasLeader: leader !== null, numbers: node.running.runner.machine.numbers };
  }

  /** Writes a new number through a host. Returns the number if the write is acknowledged. */
  write(host: Host): number | null {
    const node = host.running?.replica.node;
    if (node == null || this.viewOf(host)?.hasLeader !== true) return null;
    this.#writes += 1;
    const results: boolean[] = [];
    submitProposal(node, appendCommand(this.#writes), 2000, (error) => results.push(error === null));
    this.#world.runUntil(() => results.length > 0, 5000);
    return results[0] === true ? this.#writes : null;
  }
}
