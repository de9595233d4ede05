/** What a simulation replicates, and what its clients do with it. Users write this part to test their own state machine. */
import type { Key, Model } from "../../check/index.js";
import type { Term } from "../../core/types.js";
import type { Consistency, NodeStatus } from "../../runtime/api/node.js";
import type { StateMachine } from "../../runtime/api/state-machine.js";
import type { Clock } from "../../runtime/ports.js";
import type { SeededRandom } from "../ports/random.js";

/** A command that changes the state. The history shows `f`, `key`, `input` and what `answer` returns. */
export interface WriteOperation {
  /** The name of the operation in the model: "write", "cas", "transfer". */
  readonly f: string;
  /** The object that it concerns, if the model has several. Default null. */
  readonly key?: Key;
  readonly input?: unknown;
  readonly command: Uint8Array;
  /** Turns what `apply` returned into plain data. Default: the output is null. */
  readonly answer?: (result: Uint8Array) => unknown;
}

/** Reads the state and must not change it. The history shows what `query` returns (plain data). */
export interface ReadOperation<Machine> {
  readonly f: string;
  readonly key?: Key;
  readonly input?: unknown;
  readonly query: (machine: Machine) => unknown;
  /** Default "linearizable". Reads with another consistency are checked against that, and are not part of the history. */
  readonly consistency?: Consistency;
}

/** A client's next operation. */
export type ClientOperation<Machine> = WriteOperation | ReadOperation<Machine>;

/** What a workload knows about the client whose next operation it chooses. */
export interface ClientView {
  /** The number of the client, from 0. */
  readonly client: number;
  /** Counts all operations of the run. Useful for values that must be unique. */
  readonly number: number;
  /** How many of the workload's `deploys` the client's node has received. */
  readonly deployed?: number;
  /** The version of a versioned machine's state, as the client's node knows it. Otherwise 0. */
  readonly stateVersion?: number;
}

/**
 * One lifetime of a node's process. All state machines that it creates, at startup and for each received snapshot, get the same
 * object.
 */
export interface SimulatedProcess {
  readonly node: string;
}

/** The node, as the rest of the program in its process sees it. When the process ends, no callback runs any more. */
export interface SimulatedNode<Machine> extends SimulatedProcess {
  readonly clock: Clock;
  status(): NodeStatus;
  /**
   * Proposes a command. `settle` receives null if the command was refused or its outcome is unknown. `onlyInTerm` works as in the
   * node's `propose`.
   */
  propose(command: Uint8Array, settle: (result: Uint8Array | null) => void, onlyInTerm?: Term): void;
  /** `settle` is not called if the read fails. */
  query<T>(consistency: Consistency, query: (machine: Machine) => T, settle: (value: T) => void): void;
}

/** A state machine under test, and what clients do with it. */
export interface Workload<Machine extends StateMachine, State = unknown> {
  readonly name: string;
  /**
   * Creates an empty state machine, like the node option of the same name. Without `owner`, the machine is used only for
   * comparison.
   */
  readonly stateMachine: (owner?: SimulatedProcess) => Machine;
  /**
   * Later definitions of the state machine, in the order in which they are deployed. During the faults, the nodes restart one at a
   * time with the next definition, and are sometimes rolled back. They all end on the last one. Queries and the invariant must
   * accept the machines of every definition. The invariant skips a node that is waiting for a migration.
   */
  readonly deploys?: readonly ((owner?: SimulatedProcess) => StateMachine)[];
  /** Returns the next operation of a client. Use no randomness but `random`, so that the seed determines the run. */
  readonly operation: (random: SeededRandom, view: ClientView) => ClientOperation<Machine>;
  /**
   * A model for a linearizability search over the responses. By default, responses are checked only against the log, which needs
   * no model.
   */
  readonly model?: Model<State>;
  /** An invariant that is checked on every node after every batch. Returns a description of the violation, or null. */
  readonly invariant?: (machine: Machine) => string | null;
  /** Application code that runs alongside each node, with its own timers. Called once per process, after the node has opened. */
  readonly program?: (node: SimulatedNode<Machine>) => void;
  /** A condition that must eventually hold, once all faults are healed and the clients have stopped. */
  readonly eventually?: { readonly what: string; readonly holds: () => boolean };
}
