/** The public types of `createTestHosts`. */
import type { ObjectKinds } from "../runtime/api/object-kinds.js";
import type { RaftHost, RaftHostOptions } from "../runtime/facade/raft-host.js";
import type { StateMachine } from "../runtime/index.js";
import type { NodeOrId, TestClusterOptions, TestControls, WaitOptions } from "./types.js";

/** The options of `openRaftHost`, without those for its identity, its directory and its connections. */
export type TestHostOptions<Machine extends StateMachine = StateMachine, Kinds extends ObjectKinds = ObjectKinds> = Omit<
  RaftHostOptions<Machine, Kinds>,
  "id" | "address" | "listenAddress" | "join" | "cluster" | "directory" | "tls" | "secret" | "insecure"
>;

/** Options of `createTestHosts`. */
export interface TestHostsOptions extends Pick<TestClusterOptions, "seed" | "now" | "failOnError"> {
  /** The number of initial hosts, from 1 to 9. Their IDs are `a`, `b`, `c` and so on. Default 3. */
  readonly hosts?: number | undefined;
}

/** A host of a test cluster. After a crash it behaves like a closed host, and `restart` returns a new one. */
export interface TestHost<Machine extends StateMachine = StateMachine, Kinds extends ObjectKinds = Record<never, never>>
  extends RaftHost<Machine, Kinds> {
  readonly id: string;
}

/** Real hosts on a simulated network, disks and clock. Virtual time passes while a call to the cluster or a host is pending. */
export interface TestHosts<Machine extends StateMachine = StateMachine, Kinds extends ObjectKinds = Record<never, never>>
  extends TestControls {
  /** The hosts that have not crashed, and have not been closed or removed. */
  readonly hosts: readonly TestHost<Machine, Kinds>[];
  /**
   * Returns the most recently started instance of the host with this ID.
   *
   * ```ts
   * await testHosts.host("a").objects.counter("acme").add(1);
   * ```
   */
  host(id: string): TestHost<Machine, Kinds>;
  /**
   * Waits for a host that leads a group, can exchange messages with a majority of it, and has committed an entry in its term. The
   * group of an object is named `KIND/NAME`.
   *
   * ```ts
   * testHosts.crash(await testHosts.leader("counter/acme"));
   * ```
   */
  leader(group: string, options?: WaitOptions): Promise<TestHost<Machine, Kinds>>;
  /**
   * Restarts a host from its disk. A running host is first closed gracefully. `change` replaces some of its options, as a deploy does.
   *
   * ```ts
   * const host = await testHosts.restart("a", { objects: { counter, bank } });
   * ```
   */
  restart<NextMachine extends StateMachine = Machine, NextKinds extends ObjectKinds = Kinds>(
    host: NodeOrId,
    change?: TestHostOptions<NextMachine, NextKinds>,
  ): Promise<TestHost<NextMachine, NextKinds>>;
  /**
   * Starts a host with the next free ID and an empty disk, and resolves once it has joined. It has the options that the cluster was
   * created with, except those in `change`. With `placement`, it then takes its share of the groups. To remove a host, call `retire`.
   *
   * ```ts
   * const d = await testHosts.add();
   * ```
   */
  add<NextMachine extends StateMachine = Machine, NextKinds extends ObjectKinds = Kinds>(
    change?: TestHostOptions<NextMachine, NextKinds>,
  ): Promise<TestHost<NextMachine, NextKinds>>;
}
