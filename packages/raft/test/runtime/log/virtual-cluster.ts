/** A cluster of the crash simulator's nodes, in a virtual world. A test supplies their disks, and starts each of them. */
import { submitProposal } from "../../../src/runtime/group/requests.js";
import type { NodeEvent, RaftError } from "../../../src/runtime/index.js";
import type { Disk, Transport } from "../../../src/runtime/ports.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { commandOf, type NodeSetup, startNode, type VirtualNode } from "../../sim/crash-points/virtual-node.js";
import { VirtualWorld } from "../virtual-world.js";
import { BytesDisk } from "./bytes-disk.js";

export interface Outcome {
  readonly error: RaftError | null;
}

export class VirtualCluster extends VirtualWorld<never> {
  readonly names: readonly string[];
  readonly nodes = new Map<string, VirtualNode>();
  /** Each node's events, across restarts. */
  readonly events = new Map<string, NodeEvent[]>();
  /** Operations that were acknowledged, in order. */
  readonly acknowledged: number[] = [];
  /** The nodes whose transport has started. The others cannot have sent anything. */
  readonly spoke = new Set<string>();
  /** The number of the newest operation. */
  operation = 0;
  #boots = 0;

  constructor(names: readonly string[], seed = 1) {
    super(seed);
    this.names = names;
  }

  /** A node that is not one of this cluster's names needs `initialMembers`, and possibly `join`. */
  start(name: string, disk: Disk, overrides: Partial<NodeSetup> = {}): VirtualNode {
    this.#boots += 1;
    const events = this.events.get(name) ?? [];
    this.events.set(name, events);
    const node = startNode({
      name,
      initialMembers: this.names,
      scheduler: this.scheduler,
      network: this.network,
      disk,
      random: new SeededRandom(7, this.#boots),
      onEvent: (event) => events.push(event),
      watch: (transport: Transport) => ({
        ...transport,
        start: (handler) => {
          this.spoke.add(name);
          transport.start(handler);
        },
      }),
      ...overrides,
    });
    this.nodes.set(name, node);
    return node;
  }

  /** Starts a node and waits until it is open. Throws if opening fails. */
  open(name: string, disk: Disk): VirtualNode {
    const node = this.start(name, disk);
    this.runUntil(() => node.opened !== null, 30_000);
    if (node.opened === null) throw new Error(`${name} did not open`);
    if (node.opened.error !== null) throw node.opened.error;
    return node;
  }

  override kill(name: string): void {
    this.halt(name, this.nodes.get(name)?.clock);
    this.nodes.delete(name);
  }

  /** A leader counts only once it has committed an entry in its term. */
  leader(among: readonly string[] = this.names): string | null {
    return (
      among.find((name) => {
        const raft = this.nodes.get(name)?.host.running?.raft;
        return raft?.role === "leader" && raft.commitIndex > 0 && raft.termAt(raft.commitIndex) === raft.currentTerm;
      }) ?? null
    );
  }

  untilLeader(among: readonly string[] = this.names): string {
    if (!this.runUntil(() => this.leader(among) !== null, 30_000)) throw new Error("no leader within 30 s");
    return this.leader(among) ?? "";
  }

  /** Proposes a command at a node. The outcome is set once it settles. */
  propose(name: string): { outcome: Outcome | null } {
    const node = this.nodes.get(name);
    if (node === undefined) throw new Error(`${name} is down`);
    this.operation += 1;
    const { operation } = this;
    const settled: { outcome: Outcome | null } = { outcome: null };
    submitProposal(node.host, commandOf(operation), 5000, (error, result) => {
      if (result !== null) this.acknowledged.push(operation);
      settled.outcome = { error };
    });
    return settled;
  }

  /** Writes sequentially through this node, and throws if a write is not acknowledged. */
  write(name: string, count: number): void {
    for (let left = count; left > 0; left -= 1) {
      const settled = this.propose(name);
      this.runUntil(() => settled.outcome !== null, 10_000);
      if (settled.outcome === null || settled.outcome.error !== null)
        throw settled.outcome?.error ?? new Error("a write is not settled");
    }
  }

  operationsOf(name: string): readonly number[] {
    return this.nodes.get(name)?.host.running?.runner.machine.operations ?? [];
  }

  /** Waits up to a minute until there is a leader, and all nodes have applied its whole log. */
  areEqual(among: readonly string[] = this.names): boolean {
    const equal = (): boolean => {
      const leader = this.leader(among);
      const newest = leader === null ? -1 : this.nodes.get(leader)?.host.running?.raft.lastLogIndex;
      return among.every((name) => this.nodes.get(name)?.host.running?.raft.lastApplied === newest);
    };
    return this.runUntil(equal, 60_000);
  }

  untilEqual(among: readonly string[] = this.names): void {
    if (!this.areEqual(among)) throw new Error("the nodes did not converge within 60 s");
  }
}

export interface Past {
  readonly disk: BytesDisk;
  readonly acknowledged: readonly number[];
}

/** The disk of a single-member cluster that made the given number of writes in each run, and was killed each time. */
export function pastOf(...writesPerRun: readonly number[]): Past {
  let disk = new BytesDisk();
  const acknowledged: number[] = [];
  for (const writes of writesPerRun) {
    const cluster = new VirtualCluster(["a"]);
    cluster.operation = acknowledged.length;
    cluster.open("a", disk);
    cluster.untilLeader();
    cluster.write("a", writes);
    acknowledged.push(...cluster.acknowledged);
    cluster.kill("a");
    disk = disk.copy();
  }
  return { disk, acknowledged };
}

/** Members that have committed some writes and converged. `diskOf` copies a member's current disk. */
export function agreed(
  names: readonly string[],
  writes: number,
): { readonly cluster: VirtualCluster; readonly leader: string; readonly diskOf: (name: string) => BytesDisk } {
  const cluster = new VirtualCluster(names);
  const disks = new Map(names.map((name) => [name, new BytesDisk()]));
  for (const [name, disk] of disks) cluster.start(name, disk);
  const leader = cluster.untilLeader();
  cluster.write(leader, writes);
  cluster.untilEqual();
  return { cluster, leader, diskOf: (name) => disks.get(name)?.copy() ?? new BytesDisk() };
}
