// The slow tests that CI leaves to the release check, because each starts many processes, keeps a real cluster
// under load, or tests the packaging. `TESTS=slow npm test` runs them too.

const QUORATE = [
  // Real clusters under faults.
  ...["e2e/billing", "e2e/drills", "e2e/enable-peer-tls", "e2e/kill", "e2e/replace", "e2e/watches"],
  ...["client/failover", "client/two-clusters", "deploy/examples", "discovery/in-place"],
  // Whole procedures on the command line.
  ...["cli/etcd/processes", "cli/processes", "cli/running-node", "cli/simulate", "client/tutorials", "migration/commands"],
  ...["embedded/attach", "embedded/container", "embedded/on-call", "server/clients-etcdctl"],
  // Growth over time.
  ...["server/disk-use", "server/retention", "testing/leftovers"],
];

export const RELEASE_ONLY = [
  ...QUORATE.map((stem) => `packages/quorate/test/${stem}`),
  ...["drills", "fifty-starts"].map((stem) => `packages/raft/test/e2e/${stem}`),
  ...["seats", "simulate"].map((stem) => `examples/test/${stem}`),
  // Packaging.
  ...["publish", "published"].map((stem) => `test/architecture/${stem}`),
].map((stem) => `${stem}.slow.test.ts`);
