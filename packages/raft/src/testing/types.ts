/** The public types of `createTestCluster`. */
import type { Message, MessageType } from "../core/message.js";
import type { Entry } from "../core/types.js";
import type { RaftNode, RaftNodeOptions, StateMachine } from "../runtime/index.js";

/** Options of `createTestCluster`. */
export interface TestClusterOptions {
  /** The number of initial members, from 1 to 9. Their IDs are `a`, `b`, `c` and so on. Default 3. */
  readonly nodes?: number | undefined;
  /** The random seed for election timeouts, network and disk latency, and retry jitter. Default 1. */
  readonly seed?: number | undefined;
  /** The start time, as a `Date`, an ISO 8601 string or milliseconds since 1970. Default: the start of 2030, UTC. */
  readonly now?: Date | string | number | undefined;
  /**
   * Fails the test if a timer or a migration throws, or if a node fails: every asynchronous call then rejects, including `close`. By
   * default, these errors only cause a process warning.
   */
  readonly failOnError?: boolean | undefined;
  /** Options of `openRaftNode` for every node, such as `logger` or `snapshotLogEntries`. */
  readonly nodeOptions?: Omit<
    RaftNodeOptions,
    "id" | "address" | "listenAddress" | "join" | "cluster" | "directory" | "stateMachine" | "tls" | "secret" | "insecure"
  >;
}

/** What a test cluster's `restart` changes. The node keeps everything else. */
export interface RestartOptions<Machine extends StateMachine> {
  readonly stateMachine?: ((id: string) => Machine) | undefined;
  readonly nodeOptions?: TestClusterOptions["nodeOptions"];
}

/** Options of a test cluster's `setNetwork`. Only Raft's own messages are lost or reordered. */
export interface NetworkOptions {
  /** The probability that a message is lost, from 0 to 1. Default 0. */
  readonly loss?: number | undefined;
  /** The one-way delay or its range, up to 200. One message in a hundred takes ten times as long. Default `[0.05, 2]`. */
  readonly delayMs?: number | readonly [min: number, max: number] | undefined;
  /** The probability that a message is held back for up to 20 delays, while later ones pass it. Default 0. */
  readonly reorder?: number | undefined;
  /** Called when a message is about to arrive. If it returns true, the message is lost. */
  readonly drop?: ((message: SentMessage) => boolean) | undefined;
}

/** Options of a test cluster's `leader`, `settle` and `until`. */
export interface WaitOptions {
  /** The timeout in virtual time, up to an hour. The error reports each node's role and term. Default 60,000. */
  readonly timeoutMs?: number | undefined;
}

/** A node of a test cluster. After a crash it behaves like a closed node, and `restart` returns a new one. */
export interface TestNode<Machine extends StateMachine = StateMachine> extends RaftNode<Machine> {
  readonly id: string;
}

/** A test cluster's node or host, or its ID. */
export type NodeOrId = string | { readonly id: string };

/** A message, with the IDs of its sender and its recipient. */
export type SentMessage<Type extends MessageType = MessageType> = Extract<Message, { readonly type: Type }> & {
  readonly from: string;
  readonly to: string;
  /** Set once `setNetwork` has lost or dropped the message. */
  readonly lost?: true;
};

/** The time, the faults and the waits that `createTestCluster` and `createTestHosts` have in common. */
export interface TestControls {
  /** The virtual time, in milliseconds since 1970. A versioned machine gets it from `Date` and `Temporal.Now`. */
  readonly now: number;
  /**
   * Waits until each group has a leader, every running member that it can exchange messages with has applied its whole log, and
   * no event handler is running. Takes at least 200 ms of virtual time, and does not wait for later timers or retries.
   *
   * ```ts
   * await cluster.settle();
   * ```
   */
  settle(options?: WaitOptions): Promise<void>;
  /**
   * Advances virtual time until `condition` returns, or resolves to, a truthy value. The condition is checked after every
   * simulation step. A condition that takes time itself, such as a read, is checked after pauses that grow to 100 ms.
   *
   * ```ts
   * await cluster.until(() => cluster.node("a").status().role === "candidate");
   * ```
   */
  until(condition: () => unknown, options?: WaitOptions): Promise<void>;
  /**
   * Advances virtual time by `ms`, up to an hour, and runs every heartbeat, timeout, timer and retry that is due in that period.
   *
   * ```ts
   * await cluster.advance(30_000);
   * ```
   */
  advance(ms: number): Promise<void>;
  /**
   * Moves the wall clock forward by `ms`, and then advances virtual time by 200 ms so that overdue machine timers fire. The jump
   * does not affect elections, timeouts, sessions or the retries of event handlers.
   *
   * ```ts
   * await cluster.skip(30 * 24 * 3_600_000);
   * ```
   */
  skip(ms: number): Promise<void>;
  /**
   * Simulates a power failure. The node or host loses its unsynced writes, and its pending calls reject with the code `closed`.
   *
   * ```ts
   * cluster.crash(await cluster.leader());
   * ```
   */
  crash(node: NodeOrId): void;
  /**
   * Isolates each list of nodes or hosts from all others, and replaces any earlier partition. As with TCP, a message that is held
   * back may still arrive if the partition heals within two seconds.
   *
   * ```ts
   * cluster.partition(["a", "b"]);
   * ```
   */
  partition(...sides: readonly (readonly NodeOrId[])[]): void;
  /**
   * Blocks the messages from one node or host to another, until `heal`. The other direction stays open, but as with TCP, it cannot reconnect.
   *
   * ```ts
   * cluster.cut("a", "b");
   * ```
   */
  cut(from: NodeOrId, to: NodeOrId): void;
  /**
   * Makes the network unreliable, and replaces the earlier settings. Without options, it is reliable again.
   *
   * ```ts
   * cluster.setNetwork({ loss: 0.1, delayMs: [1, 20], drop: ({ type }) => type === "InstallSnapshot" });
   * ```
   */
  setNetwork(options?: NetworkOptions): void;
  /**
   * Heals the partition and all cuts. The settings of `setNetwork` stay.
   *
   * ```ts
   * cluster.heal();
   * ```
   */
  heal(): void;
  /**
   * Waits for the members to compare their final results, and then stops them. Rejects if a safety check has failed at any time.
   *
   * ```ts
   * await cluster.close();
   * ```
   */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Real nodes on a simulated network, disks and clock. Virtual time passes while a call to the cluster or a node is pending. */
export interface TestCluster<Machine extends StateMachine> extends TestControls {
  /** The nodes that have not crashed, and have not been closed or removed. */
  readonly nodes: readonly TestNode<Machine>[];
  /**
   * Returns the most recently started instance of the node with this ID.
   *
   * ```ts
   * const { role, currentTerm } = cluster.node("a").status();
   * ```
   */
  node<Current extends StateMachine = Machine>(id: string): TestNode<Current>;
  /**
   * Waits for a leader that can exchange messages with a majority, and has committed an entry in its term.
   *
   * ```ts
   * await counter.client(await cluster.leader()).add(1);
   * ```
   */
  leader<Current extends StateMachine = Machine>(options?: WaitOptions): Promise<TestNode<Current>>;
  /**
   * Restarts a node from its disk, optionally with a new state machine or other options. A running node is first closed gracefully.
   *
   * ```ts
   * const node = await cluster.restart("a");
   * await cluster.restart("b", { nodeOptions: { snapshotLogEntries: 10 } });
   * ```
   */
  restart<Next extends StateMachine = Machine>(
    node: NodeOrId,
    change?: ((id: string) => Next) | RestartOptions<Next>,
  ): Promise<TestNode<Next>>;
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
   * Returns a copy of a running node's log, including uncommitted entries, but not those that a snapshot has replaced.
   *
   * ```ts
   * expect(cluster.log("a")).toEqual(cluster.log("b"));
   * ```
   */
  log(node: NodeOrId): Entry[];
  /**
   * Like `log`, but with one line for each entry, which has its command's name and changes. Long values are abbreviated.
   *
   * ```ts
   * expect(cluster.describeLog("a")).toEqual(cluster.describeLog("b"));
   * ```
   */
  describeLog(node: NodeOrId): string[];
  /**
   * Lists the messages of the given types, or of all types, in the order in which they were sent. Some may not have arrived.
   *
   * ```ts
   * console.table(cluster.messages("RequestVote", "AppendEntries"), ["from", "to", "type", "term"]);
   * ```
   */
  messages<Type extends MessageType = MessageType>(...types: readonly Type[]): SentMessage<Type>[];
  /**
   * Returns the run as the text of a trace file, which the playground can open. Also works after a failure or `close`.
   *
   * ```ts
   * await writeFile("run.trace.jsonl", cluster.trace());
   * ```
   */
  trace(): string;
}
