/** A node that is alone in its process: callback style, on any four ports. The simulator runs this very class on virtual ones. */
import type { Raft } from "../../core/raft.js";
import type { RaftStart } from "../../core/start.js";
import type { RaftNodeOptions } from "../api/node-options.js";
import { checkNodeOptions, type NodeOptions } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import { Group } from "../group/group.js";
import type { Ports } from "../ports.js";
import { asError } from "../task.js";
import { HostProcess } from "./host-process.js";

/** A node, with callbacks in place of promises. */
export class NodeHost<Machine extends StateMachine> extends Group<Machine> {
  /** `newRaft`: for tools that watch the core itself; the core must be one all the same. */
  constructor(options: NodeOptions, ports: Ports, newMachine: () => Machine, newRaft?: (start: RaftStart) => Raft) {
    super(new HostProcess(options, ports), { newMachine, newRaft });
  }
}

/** Opens a node. `opened` is called once: with the node, or with the reason why it can't be. */
export function openHost<Machine extends StateMachine>(
  given: RaftNodeOptions<Machine>,
  makePorts: (options: NodeOptions) => Ports,
  opened: (error: Error | null, node: NodeHost<Machine> | null) => void,
): void {
  let node: NodeHost<Machine>;
  try {
    const options = checkNodeOptions(given);
    node = new NodeHost(options, makePorts(options), given.stateMachine);
  } catch (error) {
    return opened(asError(error), null);
  }
  node.open((error) => opened(error, error === null ? node : null));
}
