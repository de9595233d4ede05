/** A whole node on virtual ports and a given disk, for workloads and for recoveries. */

import { checkNodeOptions } from "../../../src/runtime/api/options.js";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { LOG_LOST } from "../../../src/runtime/group/status/status.js";
import type { NodeEvent, RaftNodeOptions } from "../../../src/runtime/index.js";
import { NodeHost } from "../../../src/runtime/index.js";
import type { Disk, Transport } from "../../../src/runtime/ports.js";
import { STORAGE_WARNINGS } from "../../../src/runtime/process/data-directory.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { Scheduler } from "../../../src/sim/ports/scheduler.js";
import { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { VirtualNetwork } from "../../../src/sim/ports/virtual-network.js";
import { encodeOperation, RecordMachine } from "./record-machine.js";

const SECOND = 1_000_000;

export interface NodeSetup {
  readonly name: string;
  /** The names of the initial members. Their addresses are derived from the names. */
  readonly initialMembers: readonly string[];
  /** The node waits to be added. Default false. */
  readonly join?: boolean;
  readonly scheduler: Scheduler;
  readonly network: VirtualNetwork;
  readonly disk: Disk;
  readonly random: SeededRandom;
  readonly watch?: (transport: Transport) => Transport;
  readonly onEvent?: (event: NodeEvent) => void;
}

export interface VirtualNode {
  readonly host: NodeHost<RecordMachine>;
  readonly clock: VirtualClock;
  /** Null until the node has opened or failed to. */
  readonly opened: { error: Error | null } | null;
  readonly failure: string | null;
}

export function addressOf(name: string): string {
  return `${name}:7000`;
}

export function startNode(setup: NodeSetup): VirtualNode {
  const { name, initialMembers, join = false, scheduler, network, disk, random, watch, onEvent } = setup;
  const clock = new VirtualClock(scheduler);
  const attached = network.attach(addressOf(name), clock);
  // Small values, so that within a few dozen commands segments change, snapshots are taken and the log is compacted.
  const options: RaftNodeOptions<RecordMachine> = {
    id: name,
    cluster: initialMembers.map((initialMember) => ({ name: initialMember, address: addressOf(initialMember) })),
    address: addressOf(name),
    join,
    directory: name,
    stateMachine: () => new RecordMachine(),
    heartbeatIntervalMs: 20,
    electionTimeoutMs: 100,
    segmentBytes: 64 * 1024,
    snapshotLogEntries: 8,
    snapshotLogBytes: 1024,
    trailingEntries: 2,
  };
  const transport = watch?.(attached) ?? attached;
  const host = new NodeHost<RecordMachine>(checkNodeOptions(options), { clock, random, disk, transport }, options.stateMachine);
  const node: { -readonly [Key in keyof VirtualNode]: VirtualNode[Key] } = { host, clock, opened: null, failure: null };
  if (onEvent !== undefined) host.onEvent = onEvent;
  host.onFailure = (reason) => {
    node.failure = reason;
  };
  host.open((error) => {
    node.opened = { error };
  });
  return node;
}

/** Opens a node on a network of its own. Throws if that fails. */
export function openAlone(setup: Omit<NodeSetup, "scheduler" | "network">): { node: VirtualNode; scheduler: Scheduler } {
  const scheduler = new Scheduler();
  const node = startNode({ ...setup, scheduler, network: new VirtualNetwork({ scheduler, random: new SeededRandom(1, 9) }) });
  scheduler.runUntil(() => node.opened !== null || node.failure !== null, 20 * SECOND);
  if (node.failure !== null) throw new Error(`it has failed: ${node.failure}`);
  if (node.opened === null) throw new Error("it does not open within 20 s");
  if (node.opened.error !== null) throw node.opened.error;
  // A node must never mistake the effects of a crash for corruption.
  const { segmentLeftBehind } = STORAGE_WARNINGS;
  const damage = node.host.status().warnings.filter((warning) => warning.endsWith(segmentLeftBehind) || warning === LOG_LOST);
  if (damage.length > 0) throw new Error(`a crash alone was reported as damage: ${damage.join("; ")}`);
  return { node, scheduler };
}

/** The command of an operation. Its size depends on the number. */
export function commandOf(operation: number): Uint8Array {
  return encodeOperation(operation, (operation * 37) % (operation % 11 === 0 ? 7000 : 150));
}

export function proposeTo({ host }: VirtualNode, operation: number, acknowledged: () => void): void {
  submitProposal(host, commandOf(operation), 2000, (_error, result) => {
    if (result !== null) acknowledged();
  });
}
