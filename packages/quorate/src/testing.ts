/**
 * quorate/testing: a cluster for a test, which cleans up after itself.
 *
 * ```ts
 * await using cluster = await startCluster({ nodes: 3 });
 * const leader = await cluster.waitForLeader();
 * await leader.kill();
 * ```
 */
export { type ClusterNode, type ClusterOptions, startCluster, type TestCluster } from "./testing/index.js";
