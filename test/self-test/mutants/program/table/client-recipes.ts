/** Reused leases and batched transactions keep locks exclusive, and the recipes built on them keep their guarantees. */
import { bugsIn, type Mutant } from "../mutant.js";

export const CLIENT_RECIPES: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/coordination/claim.ts", "client/lock-reuse", [
    {
      id: "CX01",
      title: "a lease is reused although a copy of its acquisition may still arrive",
      find: "if (!isRepeated) this.#inFlight -= 1;",
      replace: "this.#inFlight -= 1;",
    },
    {
      id: "CX02",
      title: "a lease is reused although its acquisition never got a response",
      find: "this.#inFlight === 0 &&",
      replace: "",
      caughtBy: { file: "client/lock-reuse", test: "if its caller gave up" },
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
  ...bugsIn("packages/quorate/src/client/coordination/batcher.ts", "client/lock-reuse", [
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
  ...bugsIn("packages/quorate/src/client/coordination/lease-pool.ts", "client/lock-reuse", [
    {
      id: "CX11",
      title: "a lease is handed to two callers at once",
      find: "      this.#idle.delete(lease);\n",
      replace: "",
    },
    {
      id: "CX12",
      title: "a reusable lease is revoked while a lock holder still uses it",
      find: "if (this.#idle.delete(lease)) void",
      replace: "void",
    },
  ]),
  ...bugsIn("packages/quorate/src/protocol/recipes/entry.ts", "client/lock-reuse", [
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
  ...bugsIn("packages/quorate/src/client/coordination/semaphore.ts", "client/lock-reuse", [
    {
      id: "CX16",
      title: "a semaphore admits one caller too many at once",
      find: "keysBefore < this.permits",
      replace: "keysBefore <= this.permits",
    },
    {
      id: "CX17",
      title: "a semaphore admits a waiter too early",
      find: "ahead.length < this.permits",
      replace: "ahead.length <= this.permits",
    },
    {
      id: "CX18",
      title: "a waiter whose key was deleted takes a permit",
      find: "if (own?.createRevision !== token) return null;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/once-attempt.ts", "client/lock-reuse", [
    {
      id: "CX19",
      title: "a waiter repeats the work that the holder completed",
      find: "compare: [wasCreatedAt(this.#marker, 0)]",
      replace: "compare: []",
    },
    {
      id: "CX20",
      title: "work is recorded as complete although a later attempt has started",
      find: "txnRequest({ compare: [hasValue(this.#key, this.#id)]",
      replace: "txnRequest({ compare: []",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/counter.ts", "client/counter", [
    {
      id: "CX27",
      title: "an increment with an unknown outcome is sent again",
      find: 'request, "write",',
      replace: 'request, "repeatable",',
    },
    {
      id: "CX28",
      title: "an increment overwrites a concurrent one",
      find: "const compare = [isAtRevision(key, current?.modRevision ?? 0)];",
      replace: "const compare: never[] = [];",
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
    {
      id: "CX60",
      title: "an increment that timed out while its lease was being granted is applied",
      find: "if (batch.some((each) => !waiting.has(each))) return null;",
      replace: "",
    },
    {
      id: "CX61",
      title: "every increment extends the TTL of its counter",
      find: "if (lease !== 0n || ttl === null)",
      replace: "if (ttl === null)",
      caughtBy: { file: "client/store", test: "later ones do not extend it" },
    },
  ]),
  ...bugsIn("packages/quorate/src/protocol/recipes/batches.ts", "client/lock-reuse", [
    {
      id: "CX09",
      title: "two callers of one lock are enqueued at the same revision",
      find: "const { name } = each.part;",
      replace: "const name = String(batch.length);",
    },
    {
      id: "CX32",
      title: 'lock "a" is enqueued in the same revision as an earlier lock "a/b"',
      find: "this.#names.has(name) || this.#ancestors.has(name)",
      replace: "this.#names.has(name)",
    },
    {
      id: "CX70",
      title: "a lock is enqueued at the same revision as an earlier lock whose name is an ancestor of its own",
      find: "this.#names.has(ancestor)",
      replace: "this.#names.has(name + ancestor)",
    },
  ]),
];
