/** The server must not expire a lease early, or confirm a renewal that the log does not have. */
import { bugsIn, type Mutant } from "../mutant.js";

export const SERVER_LEASES: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/store/leases/commands.ts", "store/leases", [
    {
      id: "SX01",
      title: "a grant replaces an existing lease",
      find: "if (leases.get(id) !== undefined) return LEASE_EXISTS;",
      replace: "",
    },
    {
      id: "SX02",
      title: "members delete the keys of a lease in different orders",
      find: "yield* sorting(keys, compareKeys)",
      replace: "keys",
    },
    {
      id: "SX03",
      title: "the keys of a lease are deleted at different revisions",
      find: "store.delete(key);",
      replace: "store.delete(key); store.commit();",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/table.ts", "store/leases", [
    {
      id: "SX04",
      title: "a key that was moved to another lease is deleted with the old one",
      find: "this.change(from, (lease) => lease.detach(key));",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/keeper.ts", "store/lease-keeper", [
    {
      id: "SX05",
      title: "time in which the process was paused counts against leases",
      find: "if (gap > MAX_GAP_MS) this.pausedMs += gap;",
      replace: "",
    },
    {
      id: "SX07",
      title: "a new term continues with the measurements of the previous one",
      find: "term !== this.term || term === 0",
      replace: "term === 0",
    },
    {
      id: "SX08",
      title: "a revoked lease is still scheduled for expiry",
      find: "if (table.get(lease.id) !== lease) continue;",
      replace: "",
    },
    {
      id: "SX09",
      title: "a checkpoint includes time without a quorum",
      find: "this.elapsed - quorumContactMs - at",
      replace: "this.elapsed - at",
      caughtBy: { file: "store/lease-timer" },
    },
    {
      id: "SX10",
      title: "a lease that was renewed since the last check is aged from the start of the measurement",
      find: "?.at ?? this.elapsed",
      replace: "?.at ?? 0",
    },
    {
      id: "SX11",
      title: "a checkpoint drops the youngest age, so that its leases are never aged",
      find: "younger === undefined || older",
      replace: "younger !== undefined && older",
      caughtBy: { file: "store/lease-timer" },
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/timer.ts", "store/lease-timer", [
    {
      id: "SX12",
      title: "leases expire during a leadership transfer, while renewals wait",
      find: "leader === null || transferring",
      replace: "leader === null",
    },
    {
      id: "SX90",
      title: "a refused expiry waits two seconds for its retry",
      find: "this.keeper.recheck(expiry.id);",
      replace: "false;",
    },
    {
      id: "SX91",
      title: "a backlog of refused expiries starves the event loop",
      find: "isRefused || !this.hasBacklog",
      replace: "!this.hasBacklog",
    },
    {
      id: "SX13",
      title: "a restored cluster trusts the checkpoint of the old one",
      find: "leases.checkpoint?.clusterId === clusterId ? leases.checkpoint : null",
      replace: "leases.checkpoint",
    },
    {
      id: "SX14",
      title: "a follower writes checkpoints",
      find: "leads && !this.isCheckpointing",
      replace: "!this.isCheckpointing",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/leases/lease-host.ts", "server/lease-host", [
    {
      id: "SX15",
      title: "an expiry can be committed in a later term",
      find: "{ caller: Lane.expiries, onlyInTerm }",
      replace: "{ caller: Lane.expiries }",
    },
    {
      id: "SX70",
      title: "the lease timer stops although there are leases",
      find: "leases.size === 0 && this.keeper.isIdle",
      replace: "leases.size >= 0",
    },
    {
      id: "SX71",
      title: "the time without leases counts as a pause",
      find: "if (this.#poll.wake()) this.deadlines.resume();",
      replace: "this.#poll.wake();",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/leases/renewals.ts", "server/lease-host", [
    {
      id: "SX17",
      title: "renewals in one batch get each other's TTL",
      find: "renewed.ttls[index]",
      replace: "renewed.ttls[0]",
    },
    {
      id: "SX18",
      title: "a renewal that could not be committed is reported as an expired lease",
      find: "(error: unknown) => ({ error })",
      replace: "(error: unknown) => (error instanceof Error ? { revision: 0, ttls: [0] } : { error })",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/leases/routes.ts", "server/lease-host", [
    {
      id: "SX20",
      title: "a lease can be shorter than an election",
      find: "Math.max(minTtl, asked.ttl)",
      replace: "asked.ttl",
    },
    {
      id: "SX21",
      title: "the list of leases is read from a member's own copy",
      find: "leases.all()));\n  };\n  return readInSteps(backend, context, false",
      replace: "leases.all()));\n  };\n  return readInSteps(backend, context, true",
    },
    {
      id: "SX22",
      title: "a lease's remaining time is read from a member's own copy",
      find: ": []);\n  };\n  return readInSteps(backend, context, false",
      replace: ": []);\n  };\n  return readInSteps(backend, context, true",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/leases/routes.ts", "server/deadlines", [
    {
      id: "SX23",
      title: "downtime counts against the lease of a lock",
      find: "asked.isRealTime === true ?",
      replace: "asked.ttl > 0 ?",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/table.ts", "server/deadlines", [
    {
      id: "SX24",
      title: "a renewed lease expires at its original deadline",
      find: "return 0;\n    this.dropDeadline(lease);",
      replace: "return 0;",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/kv.ts", "server/deadlines", [
    {
      id: "SX25",
      title: "a write sees a key that expired during downtime",
      find: ": barrier.then(() => admit(",
      replace: ": Promise.race([null, barrier]).then(() => admit(",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/commands.ts", "store/leases", [
    {
      id: "SX26",
      title: "a lease expires although it was renewed after its expiry was proposed",
      find: "store.leases.get(id)?.renewedAt === renewedAt",
      replace: "store.leases.get(id) !== undefined && renewedAt >= 0",
    },
    {
      id: "SX27",
      title: "the keys of a lease outlast it",
      find: "store.delete(key);",
      replace: "void key;",
    },
  ]),
];
