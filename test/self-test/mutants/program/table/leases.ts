/** A holder stops relying on a lease before the cluster expires it. */
import { bugsIn, type Mutant } from "../mutant.js";

export const LEASES: readonly Mutant[] = [
  // The client's deadline is never later than the cluster's, even after a pause or a change of the clock.
  ...bugsIn("packages/quorate/src/client/data/lease.ts", "client/lease-time", [
    {
      id: "CE01",
      title: "the first deadline counts from the grant's response instead of its request",
      find: "onSend: () => request.sent(),",
      replace: "",
    },
    {
      id: "CE05",
      title: "a lease is revoked before its holder is told to stop",
      find: 'this.lose("lost", "the lease was released");',
      replace: 'void Promise.resolve().then(() => this.lose("lost", "the lease was released"));',
    },
    {
      id: "CE09",
      title: "a renewal counts from its response",
      find: "this.#expiry.extend(from, ms);",
      replace: "this.#expiry.extend({ ...from, monotonicMs: performance.now(), wallMs: Date.now() }, ms);",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/basics/expiry.ts", "client/lease-time", [
    {
      id: "CE08",
      title: "reading a lease's signal does not check the clock",
      find: `      this.fireExpired();
      return Reflect`,
      replace: "      return Reflect",
    },
    {
      id: "CE14",
      title: "time in which the machine was suspended does not count",
      find: "|| end.wallMs <= wallMs",
      replace: "",
    },
    {
      id: "CE15",
      title: "setting the wall clock back extends a lease",
      find: "end.monotonicMs <= monotonicMs ||",
      replace: "",
    },
    {
      id: "EM02",
      title: "a lock or lease holder's signal is not checked for expiry after a process pause",
      find: "this === SYSTEM_DEADLINES ?",
      replace: "this !== SYSTEM_DEADLINES ?",
      caughtBy: { file: "embedded/pause-checks" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/keep-alive.ts", "client/lease-time", [
    {
      id: "CE10",
      title: "an unrequested keep-alive response extends the lease",
      find: "|| !renewal.request.isUnderWay) return;",
      replace: ") return;",
    },
  ]),
  ...bugsIn(
    "packages/quorate/src/client/basics/pause-checks.ts",
    { file: "client/pause", test: "time in which the machine slept" },
    [
      {
        id: "CE22",
        title: "after a pause, callbacks run before the signal fires",
        find: "this.#hook.enable();",
        replace: "this.#hook.disable();",
      },
    ],
  ),
  ...bugsIn("packages/quorate/src/protocol/recipes/lease-request.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM37",
      title: "a holder relies on its lease for longer than the TTL",
      find: "ttlMs * (1 - EARLY)",
      replace: "ttlMs * (2 - EARLY)",
    },
  ]),

  // The server never expires a lease early.
  ...bugsIn("packages/quorate/src/store/leases/keeper.ts", { file: "sim/leases", test: "while leadership keeps moving" }, [
    {
      id: "LS01",
      title: "a new leader gives leases no grace period",
      find: "Math.min(GRACE_MS, ttl * 1000)",
      replace: "0",
    },
    {
      id: "LS02",
      title: "time without a leader counts against leases",
      find: `this.checkpointedAt = this.elapsed;
      this.moments = [];`,
      replace: "this.checkpointedAt = this.elapsed;",
    },
    {
      id: "LS03",
      title: "a checkpoint also ages leases that were renewed after it",
      find: "({ index, at: this.elapsed - ageMs })",
      replace: "({ index: index + 20, at: this.elapsed - ageMs })",
    },
    {
      id: "SX05",
      title: "time in which the process was paused counts against leases",
      find: "if (gap > MAX_GAP_MS) this.pausedMs += gap;",
      replace: "",
      caughtBy: { file: "store/lease-keeper" },
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/timer.ts", { file: "sim/leases", test: "while leadership keeps moving" }, [
    {
      id: "LS08",
      title: "a leader that has lost its quorum keeps counting down lease TTLs",
      find: "leaderHeardMs ?? 0",
      replace: "0",
    },
  ]),
  ...bugsIn(
    "packages/quorate/src/store/leases/table.ts",
    { file: "sim/leases", test: "no lease expires early, and each expires" },
    [
      {
        id: "LS12",
        title: "a renewal succeeds although it reaches the log after the lease has expired",
        find: "if (lease === undefined) return 0;",
        replace: "if (lease === undefined) return 1;",
      },
      {
        id: "SX04",
        title: "a key that was moved to another lease is deleted with the old one",
        find: "this.change(from, (lease) => lease.detach(key));",
        replace: "",
        caughtBy: { file: "store/leases" },
      },
    ],
  ),
  ...bugsIn("packages/quorate/src/api/leases/lease-host.ts", "server/lease-host", [
    {
      id: "SX15",
      title: "an expiry can be committed in a later term",
      find: "{ caller: Lane.expiries, onlyInTerm }",
      replace: "{ caller: Lane.expiries }",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/commands.ts", "store/leases", [
    {
      id: "SX26",
      title: "a lease expires although it was renewed after its expiry was proposed",
      find: "store.leases.get(id)?.renewedAt === renewedAt",
      replace: "store.leases.get(id) !== undefined && renewedAt >= 0",
    },
  ]),

  // A lease that is not renewed expires, and its keys are deleted with it.
  ...bugsIn(
    "packages/quorate/src/store/leases/keeper.ts",
    { file: "sim/leases", test: "no lease expires early, and each expires" },
    [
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
    ],
  ),
  ...bugsIn("packages/quorate/src/store/leases/timer.ts", { file: "sim/leases", test: "while leadership keeps moving" }, [
    {
      id: "LS09",
      title: "every new leader gives leases their full TTL again",
      find: "leases.checkpoint?.clusterId === clusterId",
      replace: "false",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/commands.ts", "store/leases", [
    {
      id: "SX03",
      title: "the keys of a lease are deleted at different revisions",
      find: "store.delete(key);",
      replace: "store.delete(key); store.commit();",
    },
    {
      id: "SX27",
      title: "the keys of a lease outlast it",
      find: "store.delete(key);",
      replace: "void key;",
    },
  ]),
];
