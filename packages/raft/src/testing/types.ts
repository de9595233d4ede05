/** The public types of `createTestCluster`. */
import type { Message, MessageType } from "../core/message.js";
import type { Entry } from "../core/types.js";
import type { RaftNode, RaftNodeOptions, StateMachine } from "../runtime/index.js";

/** Options of `createTestCluster`. */
export interface TestClusterOptions {
  /** The number of initial members, from 1 to 9. Their IDs are `a`, `b`, `c` and so on. Default 3. */
  readonly nodes?: number | undefined;
  /** Determines the election timeouts, the delays of messages and disks, and the jitter of retries. Default 1. */
  readonly seed?: number | undefined;
  /** The time at which the clock starts, as a `Date`, an ISO 8601 string or milliseconds since 1970. Default: the start of 2030, UTC. */
  readonly now?: Date | string | number | undefined;
  /** Options of `openRaftNode` for every node, such as `logger` or `snapshotLogEntries`. */
  readonly nodeOptions?: Omit<
    RaftNodeOptions,
    "id" | "address" | "listenAddress" | "join" | "cluster" | "directory" | "stateMachine" | "tls" | "secret"
  >;
}

/** Options of a test cluster's `leader`, `settle` and `until`. */
export interface WaitOptions {
  /** The virtual time after which the wait fails, with each node's role and term. Default 60,000, and at most an hour. */
  readonly timeoutMs?: number | undefined;
}

/** A node of a test cluster. After a crash it behaves like a closed node, and `restart` returns a new one. */
export interface TestNode<Machine extends StateMachine = StateMachine> extends RaftNode<Machine> {
  readonly id: string;
}

/** A test cluster's node, or its ID. */
export type NodeOrId = string | { readonly id: string };

/** A message, with the IDs of its sender and its recipient. */
export type SentMessage<Type extends MessageType = MessageType> = Extract<Message, { readonly type: Type }> & {
  readonly from: string;
  readonly to: string;
};

/** Real nodes on a simulated network, disks and clock. Virtual time passes while a call to the cluster or to a node is pending. */
export interface TestCluster<Machine extends StateMachine> {
  /** The nodes that have not been crashed, closed or removed. */
  readonly nodes: readonly TestNode<Machine>[];
  /** The clock, in milliseconds since 1970. A versioned machine's functions get it from `Date.now()` and `new Date()`. */
  readonly now: number;
  /**
   * Returns the node with this ID, as of its latest start.
   *
   * ```ts
   * const { role, currentTerm } = cluster.node("a").status();
   * ```
   */
  node<Current extends StateMachine = Machine>(id: string): TestNode<Current>;
  /**
   * Waits for a leader that can reach a majority, and has committed an entry in its term.
   *
   * ```ts
   * await counter.client(await cluster.leader()).add(1);
   * ```
   */
  leader<Current extends StateMachine = Machine>(options?: WaitOptions): Promise<TestNode<Current>>;
  /**
   * Waits until there is a leader, every running member on its side of a partition has applied its whole log, and no event handler is
   * running. It takes at least 200 ms of virtual time, and does not wait for later timers or retries.
   *
   * ```ts
   * await cluster.settle();
   * ```
   */
  settle(options?: WaitOptions): Promise<void>;
  /**
   * Lets time pass until `condition` returns, or resolves to, a truthy value. It is checked after every step of the simulation.
   *
   * ```ts
   * await cluster.until(() => cluster.node("a").status().role === "candidate");
   * ```
   */
  until(condition: () => unknown, options?: WaitOptions): Promise<void>;
  /**
   * Lets up to an hour pass, with every heartbeat, timeout, timer and retry in it.
   *
   * ```ts
   * await cluster.advance(30_000);
   * ```
   */
  advance(ms: number): Promise<void>;
  /**
   * Sets the date forward at once, and then lets 200 ms pass for the machine timers that have fallen due. The jump does not
   * affect elections, timeouts, sessions or the retries of event handlers.
   *
   * ```ts
   * await cluster.skip(30 * 24 * 3_600_000);
   * ```
   */
  skip(ms: number): Promise<void>;
  /**
   * Cuts a node's power. It loses the writes that it has not synced, and its pending calls reject with the code `closed`.
   *
   * ```ts
   * cluster.crash(await cluster.leader());
   * ```
   */
  crash(node: NodeOrId): void;
  /**
   * Starts a node again from its disk, with its previous state machine or a new one. A running node is first closed gracefully.
   *
   * ```ts
   * const node = await cluster.restart("a");
   * ```
   */
  restart<Next extends StateMachine = Machine>(node: NodeOrId, stateMachine?: (id: string) => Next): Promise<TestNode<Next>>;
  /**
   * Starts a node with the next free ID and an empty disk, and resolves once it is a voter. By default, it runs the state machine
   * that the cluster was created with. To remove a node, use the leader's `membership`.
   *
   * ```ts
   * const d = await cluster.add();
   * ```
   */
  add<Next extends StateMachine = Machine>(stateMachine?: (id: string) => Next): Promise<TestNode<Next>>;
  /**
   * Separates each list of nodes from all other nodes, and replaces any earlier partition. As with TCP, a message that is held
   * back may still arrive if the partition heals within two seconds.
   *
   * ```ts
   * cluster.partition(["a", "b"]);
   * ```
   */
  partition(...sides: readonly (readonly NodeOrId[])[]): void;
  /**
   * Ends the partition.
   *
   * ```ts
   * cluster.heal();
   * ```
   */
  heal(): void;
  /**
   * Returns a copy of a running node's log, including uncommitted entries, but not those that a snapshot has replaced.
   *
   * ```ts
   * expect(cluster.log("a")).toEqual(cluster.log("b"));
   * ```
   */
  log(node: NodeOrId): Entry[];
  /**
   * Lists the messages of the given types, or of all types, in the order in which they were sent. Some may not have arrived.
   *
   * ```ts
   * console.table(cluster.messages("RequestVote", "AppendEntries"), ["from", "to", "type", "term"]);
   * ```
   */
  messages<Type extends MessageType = MessageType>(...types: readonly Type[]): SentMessage<Type>[];
  /**
   * Returns the run as the text of a trace file, which the playground opens. It also works after a failure, and after `close`.
   *
   * ```ts
   * await writeFile("run.trace.jsonl", cluster.trace());
   * ```
   */
  trace(): string;
  /**
   * Lets the members compare their last results, and stops them. Rejects if a safety check has failed at any time.
   *
   * ```ts
   * await cluster.close();
   * ```
   */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}
