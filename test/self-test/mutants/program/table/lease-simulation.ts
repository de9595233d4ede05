/** The lease simulation must catch each of these bugs without the help of other tests. */
import { bugsIn, type Mutant, type NamedTest } from "../mutant.js";

const STORM: NamedTest = { file: "sim/leases", test: "no lease expires early, and each expires" };
const CHURN: NamedTest = { file: "sim/leases", test: "while leadership keeps moving" };

export const LEASE_SIMULATION: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/store/leases/keeper.ts", CHURN, [
    {
      id: "LS01",
      title: "a new leader gives leases no grace period",
      find: "Math.min(GRACE_MS, ttl * 1000)",
      replace: "0",
    },
    {
      id: "LS02",
      title: "time without a leader counts against leases",
      find: "this.checkpointedAt = this.elapsed;\n      this.moments = [];",
      replace: "this.checkpointedAt = this.elapsed;",
    },
    {
      id: "LS03",
      title: "a checkpoint also ages leases that were renewed after it",
      find: "({ index, at: this.elapsed - ageMs })",
      replace: "({ index: index + 20, at: this.elapsed - ageMs })",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/keeper.ts", STORM, [
    {
      id: "LS04",
      title: "a lease never expires if the proposal to expire it is lost",
      find: "this.reported.set(lease.id, { lease, at: this.elapsed });",
      replace: "",
    },
    {
      id: "LS05",
      title: "leases restored from a snapshot never expire",
      find: "for (const lease of table.all())",
      replace: "for (const lease of [])",
    },
    {
      id: "LS06",
      title: "a lease's TTL is measured from its second-to-last renewal",
      find: "this.moments[this.positionOf(renewedAt)]?.at",
      replace: "this.moments[this.positionOf(renewedAt) - 1]?.at",
    },
    {
      id: "LS07",
      title: "a leader's proposal to expire a lease carries the wrong renewal index",
      find: "renewedAt: lease.renewedAt });",
      replace: "renewedAt: lease.renewedAt + 1 });",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/timer.ts", CHURN, [
    {
      id: "LS08",
      title: "a leader that has lost its quorum keeps counting down lease TTLs",
      find: "leaderHeardMs ?? 0",
      replace: "0",
    },
    {
      id: "LS09",
      title: "every new leader gives leases their full TTL again",
      find: "leases.checkpoint?.clusterId === clusterId",
      replace: "false",
    },
    {
      id: "LS10",
      title: "members other than the leader expire leases",
      find: 'role === "leader" && term !== 0;',
      replace: `term !== 0;
    const self: this & { propose?: LeaseMember["propose"] } = this;
    const propose = (self.propose ??= member.propose);
    member.propose = (command, _, settled) => propose(command, 0, settled);`,
      caughtBy: STORM,
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/table.ts", STORM, [
    {
      id: "LS11",
      title: "a renewal does not extend a lease",
      find: "lease.renewedAt = index;",
      replace: "",
    },
    {
      id: "LS12",
      title: "a renewal succeeds although it reaches the log after the lease has expired",
      find: "if (lease === undefined) return 0;",
      replace: "if (lease === undefined) return 1;",
    },
  ]),
];
