/**
 * A single-group node with a callback interface, on any implementation of the five ports. The simulator runs this same class on
 * virtual ports.
 */
import type { Raft } from "../../core/raft.js";
import type { RaftStart } from "../../core/start.js";
import { invalid, shown } from "../api/given-options.js";
import type { RaftNodeOptions } from "../api/node-options.js";
import { checkNodeOptions, type NodeOptions } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import { Group } from "../group/group.js";
import type { Ports } from "../ports.js";
import { asError } from "../task.js";
import { ProcessResources } from "./process-resources.js";

/** @internal A node, with callbacks in place of promises. */
export class NodeHost<Machine extends StateMachine> extends Group<Machine> {
  /** `newRaft` lets tools substitute an instrumented core, which must behave like `Raft`. */
  constructor(options: NodeOptions, ports: Ports, newMachine: () => Machine, newRaft?: (start: RaftStart) => Raft) {
    super(new ProcessResources(options, ports), { newMachine, newRaft });
  }
}

/** Creates a node without opening it. Throws a RaftError if an option is invalid. */
export function createNodeHost<Machine extends StateMachine>(
  given: RaftNodeOptions<Machine>,
  makePorts: (options: NodeOptions) => Ports,
  clusterId?: string,
): NodeHost<Machine> {
  const options = { ...checkNodeOptions(given), clusterId };
  if (clusterId !== undefined && (options.leases || !/^[0-9a-f]{32}$/.test(clusterId)))
    throw invalid(`clusterId is ${shown(clusterId)}: it must be 32 hexadecimal digits, and cannot be combined with leases`);
  return new NodeHost(options, makePorts(options), given.stateMachine);
}

/** Opens a node. `opened` is called once, with the node or an error. For `clusterId`, see `NodeOptions`. */
export function openHost<Machine extends StateMachine>(
  given: RaftNodeOptions<Machine>,
  makePorts: (options: NodeOptions) => Ports,
  opened: (error: Error | null, node: NodeHost<Machine> | null) => void,
  clusterId?: string,
): void {
  let node: NodeHost<Machine>;
  try {
    node = createNodeHost(given, makePorts, clusterId);
  } catch (error) {
    return opened(asError(error), null);
  }
  node.open((error) => opened(error, error === null ? node : null));
}
