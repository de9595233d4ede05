/** Reused leases and shared transactions keep locks exclusive, and the recipes built on them keep their guarantees. */
import type { StoreMutant } from "../mutant.js";
import { bugsIn } from "./bugs-in.js";

export const CLIENT_RECIPES: readonly StoreMutant[] = [
  ...bugsIn("client/recipes/claim.ts", "client/lock-reuse.test.ts", [
    {
      id: "CX01",
      title: "a lease is reused although a copy of its acquisition may still arrive",
      find: "if (!isRepeated) this.#unanswered -= 1;",
      replace: "this.#unanswered -= 1;",
    },
    {
      id: "CX02",
      title: "a lease is reused although its acquisition was never answered",
      find: "this.#unanswered === 0 &&",
      replace: "",
      caughtBy: { file: "client/lock-reuse.test.ts", test: "if its caller gave up" },
    },
    {
      id: "CX03",
      title: "a lease lives on after its release has failed",
      find: "} catch {\n      return false;",
      replace: "} catch {\n      return true;",
    },
    {
      id: "CX04",
      title: "a late copy of a release deletes the next holder's key",
      find: "{ compare, otherwise:",
      replace: "{ compare: [], otherwise:",
    },
    {
      id: "CX05",
      title: "a released lock ends the lease of its successor",
      find: "if (!this.#isReleased) this.lease.lose(",
      replace: "this.lease.lose(",
    },
    {
      id: "CX06",
      title: "a lock is released without aborting its signal",
      find: "      this.#abort();\n    }\n    this.#released",
      replace: "    }\n    this.#released",
    },
    {
      id: "CX07",
      title: "a lock's signal ignores the loss of its lease",
      find: 'else this.lease.ended.addEventListener("abort", this.#abort);',
      replace: "",
    },
    {
      id: "CX08",
      title: "the deletion of a short-lived lock's key goes unreported",
      find: "this.wasDeletedUnnoticed = !succeeded &&",
      replace: "this.wasDeletedUnnoticed = succeeded && !succeeded &&",
    },
  ]),
  ...bugsIn("client/recipes/batcher.ts", "client/lock-reuse.test.ts", [
    {
      id: "CX09",
      title: "two callers of one name enter at the same revision",
      find: "const { name } = each.part;",
      replace: "const name = String(batch.length);",
    },
    {
      id: "CX32",
      title: "callers of nested names enter at the same revision",
      find: "a === b || isBelow(a, b) || isBelow(b, a)",
      replace: "a === b || (isBelow(a, b) && isBelow(b, a))",
    },
    {
      id: "CX10",
      title: "one rejected caller fails all callers of its transaction",
      find: "batch.length > 1 && error",
      replace: "batch.length > 1000 && error",
    },
    {
      id: "CX31",
      title: "one deleted key is blamed on all releases of its transaction",
      find: "!succeeded && batch.length > 1",
      replace: "!succeeded && batch.length > 1000",
    },
  ]),
  ...bugsIn("client/recipes/lease-pool.ts", "client/lock-reuse.test.ts", [
    {
      id: "CX11",
      title: "a lease is handed to two callers at once",
      find: "      this.#removeIdle(lease, ttlMs);\n",
      replace: "",
    },
    {
      id: "CX12",
      title: "a lease is retired under its holder",
      find: "if (this.#removeIdle(lease, ttlMs)) void",
      replace: "void",
    },
  ]),
  ...bugsIn("protocol/recipes/entry.ts", "client/lock-reuse.test.ts", [
    {
      id: "CX13",
      title: "a holder is overlooked behind a page of data keys",
      find: "!more && kvs",
      replace: "kvs",
    },
    {
      id: "CX14",
      title: "a repeated acquisition is given another token",
      find: "put.response.prevKv?.createRevision ?? revision",
      replace: "revision",
    },
    {
      id: "CX15",
      title: "tryLock looks only at one key instead of the whole queue",
      find: ", rangeEnd: range.rangeEnd }",
      replace: " }",
    },
  ]),
  ...bugsIn("client/recipes/semaphore.ts", "client/lock-reuse.test.ts", [
    {
      id: "CX16",
      title: "a semaphore admits one caller too many at once",
      find: "keysBefore < this.#permits",
      replace: "keysBefore <= this.#permits",
    },
    {
      id: "CX17",
      title: "a semaphore admits a waiter too early",
      find: "ahead.length < this.#permits",
      replace: "ahead.length <= this.#permits",
    },
    {
      id: "CX18",
      title: "a waiter whose key was deleted takes a permit",
      find: "if (own?.createRevision !== token) return null;",
      replace: "",
    },
  ]),
  ...bugsIn("client/recipes/once.ts", "client/lock-reuse.test.ts", [
    {
      id: "CX19",
      title: "a waiter repeats the work that the holder completed",
      find: "if (await exists(calls, marker, reading())) break;",
      replace: "",
    },
    {
      id: "CX20",
      title: "work that lost its lock is recorded as complete",
      find: "compare: [wasCreatedAt(claim.key, claim.token)],",
      replace: "compare: [],",
    },
  ]),
  ...bugsIn("client/recipes/job-run.ts", "client/schedule.test.ts", [
    {
      id: "CX21",
      title: "a process with a slow clock repeats a tick",
      find: "Date.parse(last.tick) >= tick",
      replace: "Date.parse(last.tick) === tick",
    },
    {
      id: "CX22",
      title: "two processes claim the same tick",
      find: "compare: [isAtRevision(key, revision), ...noOverlap]",
      replace: "compare: noOverlap",
    },
    {
      id: "CX23",
      title: "a run starts while the previous one is in progress",
      find: "compare: [isAtRevision(key, revision), ...noOverlap]",
      replace: "compare: [isAtRevision(key, revision)]",
    },
    {
      id: "CX24",
      title: "a tick is dropped if the response to its claim is lost",
      find: "isOwn ? current.modRevision : 0",
      replace: "0",
    },
    {
      id: "CX25",
      title: "a run starts although its lease expired after the claim",
      find: "claimed?.claim.isOver === true",
      replace: "claimed?.claim.token === 0",
    },
    {
      id: "CX33",
      title: "a tick that has run is claimed again",
      find: "job.unstarted.includes(idOf(last))",
      replace: "job.unstarted.length >= 0",
    },
    {
      id: "CX34",
      title: "a run misses a deletion of its key that preceded the repetition of its claim",
      find: "claim.hold({ ...header, revision: claim.token });",
      replace: "claim.hold(header);",
    },
    {
      id: "CX26",
      title: "the end of a lost run overwrites the record of a later one",
      find: "compare: [isAtRevision(key, claim.token)],",
      replace: "compare: [],",
    },
  ]),
  ...bugsIn("client/recipes/counter.ts", "client/counter.test.ts", [
    {
      id: "CX27",
      title: "an increment with an unknown outcome is sent again",
      find: 'request, "write",',
      replace: 'request, "repeatable",',
    },
    {
      id: "CX28",
      title: "an increment overwrites a concurrent one",
      find: "compare: [isAtRevision(key, current?.modRevision ?? 0)],",
      replace: "compare: [],",
    },
    {
      id: "CX29",
      title: "an increment in flight is reported as not executed when it is aborted",
      find: 'increment.isSent ? "unknown" : "not-executed"',
      replace: '"not-executed"',
    },
    {
      id: "CX30",
      title: "an aborted increment is applied later",
      find: "      waiting.delete(increment);\n      this",
      replace: "      this",
    },
  ]),
];
