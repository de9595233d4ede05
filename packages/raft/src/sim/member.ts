/** What the simulator knows of one node, and of the process that currently runs it. cluster.ts maintains both. */
import type { ConfigurationAt } from "../core/state.js";
import type { MemberId } from "../core/types.js";
import type { NodeHost, StateMachine } from "../runtime/index.js";
import type { CheckedMachine } from "./checks/apply-order-checker.js";
import type { StateMachineDisk } from "./ports/state-machine-disk.js";
import type { VirtualClock } from "./ports/virtual-clock.js";
import type { VirtualDisk } from "./ports/virtual-disk.js";

export interface NodeInstance<Machine extends StateMachine> {
  readonly clock: VirtualClock;
  readonly host: NodeHost<CheckedMachine<Machine>>;
  /** The definition that this process runs. */
  readonly deployed: number;
  opened: boolean;
  /** A disk fault was injected during this run of the process, so it may fail. */
  hadDiskFault: boolean;
  /** The node has reported that it can't continue. The process will end. */
  failed: boolean;
}

/** One node. Its disk outlives its processes. */
export interface Member<Machine extends StateMachine> {
  readonly place: number;
  readonly name: string;
  /** Where it listens. The port changes when the node moves. */
  address: string;
  readonly virtualDisk: VirtualDisk;
  /** Where its state machine keeps its state, in runs where machines do that. */
  readonly stateMachineDisk: StateMachineDisk;
  instance: NodeInstance<Machine> | null;
  starts: number;
  /** The definition for its next start: 0 is the workload's `stateMachine`, and the rest are its `deploys`. */
  deployed: number;
  /** True once its log has been durable, after which it no longer needs the other initial members to start. */
  founded: boolean;
  /** Its disk was damaged. Until the log is repaired, the node may refuse to start, or fail, and is not counted. */
  damaged: boolean;
  /** Its log was repaired by the current or the previous process. A crash may have undone the repair. */
  repaired: boolean;
  /** Its disk was damaged since its last start. */
  damagedSinceStart: boolean;
  /** From now on it starts without the commit index on its disk. That index is only a hint, so safety must not depend on it. */
  forgetsCommitIndex: boolean;
  /** Keeps the node down, regardless of the plan. */
  keptDown: boolean;
  /** Why the node is permanently out of service: it refused to start, or its disk was wiped. */
  outOfService: string | null;
  /** The node is not an initial member, and waits to be added. */
  joins: boolean;
  /** Its id, once its core runs. A wiped node gets a new one. */
  memberId: MemberId | null;
  /** The newest configuration in its log, with its index. */
  configuration: ConfigurationAt | null;
}
