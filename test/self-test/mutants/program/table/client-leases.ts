/** The client must stop relying on a lease before the cluster can expire it. */
import { bugsIn, type Mutant } from "../mutant.js";

export const CLIENT_LEASES: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/data/lease.ts", "client/lease-time", [
    {
      id: "CE01",
      title: "the first deadline counts from the grant's response instead of its request",
      find: "onSend: () => request.sent(),",
      replace: "",
    },
    {
      id: "CE02",
      title: "the first deadline uses the requested TTL instead of the granted one",
      find: "const validity = request.answered(ttl * 1000);",
      replace: "const validity = request.answered(ttlMs);",
    },
    {
      id: "CE03",
      title: "a lease that is granted while the store closes stays valid",
      find: "if (this.#calls.closing.aborted) lease.lose(",
      replace: "if (this.open.size === 0) lease.lose(",
    },
    {
      id: "CE04",
      title: "closing the store does not abort its leases",
      find: 'for (const lease of this.open) lease.lose("closed", "the store was closed");',
      replace: "",
    },
    {
      id: "CE05",
      title: "a lease is revoked before its holder is told to stop",
      find: 'this.lose("lost", "the lease was released");',
      replace: 'void Promise.resolve().then(() => this.lose("lost", "the lease was released"));',
    },
    {
      id: "CE06",
      title: "an expired lease is revoked while its holder may still be stopping",
      find: "this.#leases.open.delete(this);",
      replace: "void this.#leases.revoke(this);",
    },
    {
      id: "CE07",
      title: "a lost lease is still renewed",
      find: "this.#leases.keepAlive.remove(this);",
      replace: "",
    },
    {
      id: "CE09",
      title: "a renewal counts from its response",
      find: "this.#expiry.extend(from, ms);",
      replace: "this.#expiry.extend({ ...from, monotonicMs: performance.now(), wallMs: Date.now() }, ms);",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/keep-alive.ts", "client/lease-time", [
    {
      id: "CE10",
      title: "an unrequested keep-alive response extends the lease",
      find: "|| !renewal.request.isUnderWay) return;",
      replace: ") return;",
    },
    {
      id: "CE11",
      title: "a lease that the cluster does not know stays valid until its deadline",
      find: "return renewal.lease.forget(LEASE_GONE);",
      replace: "return;",
    },
    {
      id: "CE12",
      title: "a renewal assumes the previous TTL instead of the granted one",
      find: "renewal.request.answered(ttl * 1000)",
      replace: "renewal.request.answered(renewal.lease.ttlMs)",
    },
    {
      id: "CE13",
      title: "a renewal is repeated on the same stream, where a late response counts for the repetition",
      find: '() => this.#restart("silent")',
      replace: "() => this.#renew(lease)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/basics/expiry.ts", "client/lease-time", [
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
      id: "CE16",
      title: "a timer that fires early is not armed again",
      find: "> 0) this.#wakeAt(moment);",
      replace: "> this.#clock.maxSleepMs / 100) this.#wakeAt(moment);",
    },
    {
      id: "CE17",
      title: "an idle process sleeps through a suspension",
      find: "Math.min(Math.ceil(this.#msUntil(moment)), this.#clock.maxSleepMs)",
      replace: "Math.ceil(this.#msUntil(moment))",
    },
    {
      id: "CE18",
      title: "a short lease waits for the deadline of a longer one",
      find: "if (end.monotonicMs < earliest.monotonicMs || end.wallMs < earliest.wallMs)",
      replace: "if (this.#open.size === 1)",
    },
    {
      id: "CE19",
      title: "releasing one lease disarms the deadlines of the others",
      find: "if (this.#open.size === 0) this.#wakeAt(NEVER);",
      replace: "this.#wakeAt(NEVER);",
    },
    {
      id: "CE20",
      title: "the expiry of one lease disarms the deadlines of the others",
      find: "this.#wakeAt(this.#first());",
      replace: "if (ended.length > 0) this.#wakeAt(NEVER);",
    },
    {
      id: "CE21",
      title: "a renewal after the wall clock was set back keeps the old wall deadline",
      find: "if (this.#open.has(deadline)) this.#include(deadline);",
      replace: "",
    },
    {
      id: "CE08",
      title: "reading a lease's signal does not check the clock",
      find: "      this.fireExpired();\n      return Reflect",
      replace: "      return Reflect",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/basics/pause-checks.ts", "client/lease-time", [
    {
      id: "CE22",
      title: "after a pause, callbacks run before the signal fires",
      find: "this.#hook.enable();",
      replace: "this.#hook.disable();",
      caughtBy: { file: "client/pause", test: "time in which the machine slept" },
    },
    {
      id: "CE23",
      title: "a deadline fires in the middle of our own code, when that enters an async scope",
      find: " && !isOwnScope(resource)",
      replace: "",
      caughtBy: { file: "embedded/pause-checks", test: "a deadline that has passed" },
    },
    {
      id: "CE24",
      title: "a deadline fires in the middle of our own code, when that leaves an async scope",
      find: "    if (isOwnScope(executionAsyncResource())) return;\n",
      replace: "",
      caughtBy: { file: "embedded/pause-checks", test: "a deadline that has passed" },
    },
  ]),
];
