/**
 * @quorate/raft/testing: runs a state machine, or a whole cluster of nodes or hosts, in memory and in virtual time.
 *
 * ```ts
 * const machine = createTestMachine(seats);
 * await machine.client.hold("A1");
 * machine.advance(30_000);
 * ```
 */

// The bundler creates a chunk for each combination of entry points that share code. Sharing all of the main entry point keeps it
// from splitting the chunks that every program loads.
import "./index.js";

export { createTestMachine } from "./machine/testing/test-machine.js";
export type { DeployOptions, TestMachine, TestMachineOptions } from "./machine/testing/types.js";
export type { TestHost, TestHostOptions, TestHosts, TestHostsOptions } from "./testing/host-types.js";
export { createTestCluster } from "./testing/test-cluster.js";
export { createTestHosts } from "./testing/test-hosts.js";
export type {
  NetworkOptions,
  NodeOrId,
  RestartOptions,
  SentMessage,
  TestCluster,
  TestClusterOptions,
  TestControls,
  TestNode,
  WaitOptions,
} from "./testing/types.js";
