/** The client must stop relying on a lease before the cluster can expire it. */
import type { StoreMutant } from "../mutant.js";
import { bugsIn } from "./bugs-in.js";

export const CLIENT_LEASES: readonly StoreMutant[] = [
  ...bugsIn("client/data/lease.ts", "client/lease-time.test.ts", [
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
      replace: "if (this.#open.size === 0) lease.lose(",
    },
    {
      id: "CE04",
      title: "closing the store does not abort its leases",
      find: 'for (const lease of this.#open) lease.lose("closed", "the store was closed");',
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
      find: "this.#expiry = new Expiry(validity.from, validity.ms, () => {",
      replace: "this.#expiry = new Expiry(validity.from, validity.ms, () => { void revoke();",
    },
    {
      id: "CE07",
      title: "a lost lease is still renewed",
      find: "this.#keepAlive?.remove(this);",
      replace: "",
    },
    {
      id: "CE08",
      title: "reading a lease's signal does not check the clock",
      find: "checkClockOnRead(this.#lost.signal);",
      replace: "",
    },
    {
      id: "CE09",
      title: "a renewal counts from its response",
      find: "this.#expiry.extend(from, ms);",
      replace: "this.#expiry.extend(now(), ms);",
    },
  ]),
  ...bugsIn("client/data/keep-alive.ts", "client/lease-time.test.ts", [
    {
      id: "CE10",
      title: "an unrequested keep-alive response extends the lease",
      find: "|| !renewal.request.isUnderWay) return;",
      replace: ") return;",
    },
    {
      id: "CE11",
      title: "a lease that the cluster does not know stays valid until its deadline",
      find: "renewal.lease.gone();",
      replace: "",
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
  ...bugsIn("client/basics/expiry.ts", "client/lease-time.test.ts", [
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
      find: "else lookAt(earliest);",
      replace: "",
    },
    {
      id: "CE17",
      title: "an idle process sleeps through a suspension",
      find: "Math.min(Math.ceil(remainingMs), MAX_SLEEP_MS)",
      replace: "Math.ceil(remainingMs)",
    },
    {
      id: "CE18",
      title: "a short lease waits for the deadline of a longer one",
      find: "if (first.monotonicMs < earliest.monotonicMs || first.wallMs < earliest.wallMs)",
      replace: "if (open.size === 1)",
    },
    {
      id: "CE19",
      title: "releasing one lease disarms the deadlines of the others",
      find: "if (open.size === 0) lookAt(NEVER);",
      replace: "lookAt(NEVER);",
    },
    {
      id: "CE20",
      title: "the expiry of one lease disarms the deadlines of the others",
      find: "lookAt([...open].reduce((first, { end }) => earlier(first, end), NEVER));",
      replace: "if (ended.length > 0) lookAt(NEVER);",
    },
    {
      id: "CE21",
      title: "a renewal after the wall clock was set back keeps the old wall deadline",
      find: "if (open.has(this) && end.wallMs < earliest.wallMs) lookAt(earlier(earliest, end));",
      replace: "",
    },
    {
      id: "CE22",
      title: "after a pause, callbacks run before the signal fires",
      find: "hook.enable();",
      replace: "hook.disable();",
      caughtBy: { file: "client/pause.test.ts", test: "time in which the machine slept" },
    },
  ]),
];
