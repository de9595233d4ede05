// The slow tests that CI leaves to the release check, because each takes more than about ten seconds. Simulations, released data
// and differential tests are sampled instead. `TESTS=slow npm test` runs them all, so run those of the part that you change.

/** @param {string} folder @param {string} stems */
const within = (folder, stems) => stems.split(" ").map((stem) => `${folder}/${stem}.slow.test.ts`);

export const RELEASE_ONLY = [
  ...within("packages/raft/test/check", "budget"),
  ...within("packages/raft/test/e2e", "drills fifty-starts sigstop user-code"),
  ...within("packages/raft/test/machine", "isolation retained-memory test-machine"),
  ...within("packages/raft/test/platform", "full-host small-heap versioned-machine"),
  ...within("packages/raft/test/runtime", "log-trimming"),
  ...within("packages/raft/test/runtime/host", "calming footprint leader-balancer live-hosts log-budget other-names"),
  ...within(
    "packages/raft/test/runtime/host",
    "closed-groups departures/releases overload placement/retire removal routes tombstones",
  ),
  // The other files of this simulation are its sample.
  ...within("packages/raft/test/sim/slow", "overload within-capacity"),
  ...within("packages/raft/test/testing", "abandoned"),

  ...within("packages/quorate/test/cli", "cluster-backup custom-machine etcd/processes hold jobs node-socket offline"),
  ...within("packages/quorate/test/cli", "processes purge running-node simulate"),
  ...within("packages/quorate/test/client", "docs failover failures held holders job-standing slow-link tutorials two-clusters"),
  ...within("packages/quorate/test/e2e", "billing drills enable-peer-tls jobs kill replace watches"),
  ...within("packages/quorate/test/embedded", "attach container directories host-process node-cluster on-call placements"),
  ...within("packages/quorate/test/embedded", "running-work shortages shutdown thread"),
  ...within("packages/quorate/test/server", "auth/closed-port auth/cluster ca-withdrawal clients-etcdctl console/cluster"),
  ...within("packages/quorate/test/server", "clients-etcdctl-holding deadlines disk-use retention"),
  ...within("packages/quorate/test/testing", "advance cluster leftovers"),
  ...within("packages/quorate/test", "deploy/examples discovery/in-place exposure/starts migration/commands"),
  ...within("packages/quorate/test", "public-calls/refusals transport/floods"),

  ...within("packages/console/test", "console/cluster console/logout playground/browser"),
  ...within("examples/test", "nightly-job on-disk raft-alerts raft-alerts-faults seats simulate"),
  ...within("test/architecture", "publish published server-modules"),
];
