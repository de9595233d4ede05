/** Locks, semaphores, `once` and jobs (the client invariants in docs/internals/invariants.md). */
import { bugsIn, type Mutant } from "../mutant.js";

export const COORDINATION: readonly Mutant[] = [
  // Exclusion: a lock has one holder, and a semaphore has no more holders than permits.
  ...bugsIn("packages/quorate/src/client/coordination/lock-queue.ts", "client/lock-races", [
    {
      id: "CL01",
      title: "a candidate takes the lock as soon as its predecessor is gone",
      find: `this.remainingMs());
        continue;`,
      replace: `this.remainingMs());
        return turn.header;`,
    },
    {
      id: "CL02",
      title: "a waiter whose key was deleted takes the lock",
      find: 'if (turn.is === "over") return null;',
      replace: 'if (turn.is === "over") return turn.header;',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/queue.ts", "client/lock-races", [
    {
      id: "CL03",
      title: "a lock is returned although its lease expired during the last request",
      find: "claim.check();",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/lock.ts", "client/lock-races", [
    {
      id: "CL16",
      title: "the lock is released while the function still runs",
      find: "work.run(() => body(lock));",
      replace: "work.run(() => void body(lock) as Result);",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/lifecycle.ts", "client/drain", [
    {
      id: "CD01",
      title: "leases are given up before the work has stopped",
      find: "await calls.drain.finish(",
      replace: `leases.lose();
  await calls.drain.finish(`,
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/hand-offs.ts", "client/hand-offs", [
    {
      id: "HO02",
      title: "a waiter is granted the lock after only some of a revision's events",
      find: "this.#revision = keyValue.modRevision;",
      replace: `this.#revision = keyValue.modRevision;
        this.settleDue();`,
    },
    {
      id: "HO09",
      title: "after a process pause, a waiter takes the lock on a watch event that arrives past its deadline",
      find: "revision !== null && clock.monotonicMs() < deadline",
      replace: "revision !== null",
    },
    {
      id: "CM61",
      title: "the cached view of a queue admits one waiter too many",
      find: "    let rank = 0;",
      replace: "    let rank = -1;",
      caughtBy: { file: "sim/client", test: "keeps its promises" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/claim.ts", "client/lock-reuse", [
    {
      id: "CX01",
      title: "a lease is reused although a copy of its acquisition may still arrive",
      find: "if (!isRepeated) this.#inFlight -= 1;",
      replace: "this.#inFlight -= 1;",
    },
    {
      id: "CX04",
      title: "a late copy of a release deletes the next holder's key",
      find: "{ compare, otherwise:",
      replace: "{ compare: [], otherwise:",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/lease-pool.ts", "client/lock-reuse", [
    {
      id: "CX11",
      title: "a lease is handed to two callers at once",
      find: `      this.#idle.delete(lease);
`,
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/semaphore.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM32",
      title: "a semaphore admits one holder too many",
      find: "keysBefore < this.permits",
      replace: "keysBefore <= this.permits",
    },
  ]),
  ...bugsIn("packages/quorate/src/protocol/recipes/candidates.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM34",
      title: "a waiter takes the lock while an older candidate holds it",
      find: "if (before === undefined) return",
      replace: "if (before === undefined || token > 0) return",
    },
    {
      id: "SL01",
      title: "a candidate whose key was deleted and recreated keeps its old place in the queue",
      find: "if (own?.createRevision !== token) return",
      replace: "if (own === undefined) return",
      caughtBy: { file: "store/candidate-search" },
    },
    {
      id: "SL04",
      title: "a former leader's resignation deletes its successor's key",
      find: "compare: [wasCreatedAt(key, token)]",
      replace: "compare: []",
      caughtBy: { file: "server/lock-queue" },
    },
  ]),
  ...bugsIn("packages/quorate/src/protocol/recipes/entry.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM35",
      title: "a new candidate takes the lock immediately, although the queue is not empty",
      find: "kvs.every(",
      replace: "kvs.slice(1).every(",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/locks/queue.ts", "server/lock-queue", [
    {
      id: "SL12",
      title: "a waiter takes the lock as soon as its predecessor changes",
      find: "await this.#untilOneChanges([turn.for, key], turn.header.revision + 1, signal);",
      replace: "return this.#untilOneChanges([turn.for, key], turn.header.revision + 1, signal).then(() => turn.header);",
    },
    {
      id: "SL13",
      title: "a member that is cut off grants a lock from its own copy",
      find: "txn(this.#call, step.value)",
      replace:
        'txn(this.#call, { ...step.value, success: step.value.success.map((op) => (op.kind === "range" ? { ...op, request: { ...op.request, serializable: true } } : op)) })',
    },
    {
      id: "SL14",
      title: "a waiter whose lease has ended gets the lock",
      find: 'if (turn.is === "over") throw sessionExpired();',
      replace: "",
    },
    {
      id: "SL19",
      title: "a former leader can proclaim a value",
      find: "[wasCreatedAt(key, revision)]",
      replace: "[wasCreatedAt(key, revision)].slice(1)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/unlock.ts", { file: "client/holders", test: "spares a later holder" }, [
    {
      id: "OC01",
      title: "unlock deletes a later holder's key of the same name",
      find: "compare: [isAtRevision(holder.key, holder.modRevision)]",
      replace: "compare: [isAtRevision(holder.key, holder.modRevision)].slice(1)",
    },
  ]),

  // Token order: a token is the creation revision of its holder's key, and exceeds those of earlier holders.
  ...bugsIn("packages/quorate/src/protocol/recipes/entry.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM36",
      title: "a token is not the revision of its key",
      find: "prevKv?.createRevision ?? revision",
      replace: "prevKv?.createRevision ?? revision + 1",
    },
    {
      id: "CX14",
      title: "a repeated acquisition is given another token",
      find: "put.response.prevKv?.createRevision ?? revision",
      replace: "revision",
      caughtBy: { file: "client/lock-reuse" },
    },
  ]),
  ...bugsIn("packages/quorate/src/protocol/recipes/batches.ts", "client/lock-reuse", [
    {
      id: "CX09",
      title: "two callers of one lock are enqueued at the same revision",
      find: "const { name } = each.part;",
      replace: "const name = String(batch.length);",
    },
  ]),

  // How work ends: a holder learns of a loss, and interrupted work never counts as finished.
  ...bugsIn("packages/quorate/src/client/coordination/queue.ts", "client/lock-races", [
    {
      id: "CL09",
      title: "a holder does not watch its own key",
      find: "claim.hold(proof);",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/work.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CL19",
      title: "a leader's signal ignores the loss of the lock",
      find: "holderSignal(this.#lostSignal(), close.signal,",
      replace: "holderSignal(close.signal,",
      caughtBy: { file: "client/lock-races" },
    },
    {
      id: "CM01",
      title: "a function whose signal was aborted counts as finished",
      find: 'else signal.addEventListener("abort", () => this.notify(signal.reason));',
      replace: "",
    },
    {
      id: "CM07",
      title: "check() passes after a loss",
      find: `      this.claim.check();
`,
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/claim.ts", "client/lock-reuse", [
    {
      id: "CX07",
      title: "a lock's signal ignores the loss of its lease",
      find: 'else this.lease.ended.addEventListener("abort", this.#abort);',
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/lead.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM20",
      title: "lead returns the function's result although leadership was lost",
      find: "work.claim.isOver || (isClosing",
      replace: "(isClosing",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/lock.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM24",
      title: "a lock call resolves although the lock was lost while its function ran",
      find: '"result" in end && work.claim.isOver',
      replace: '"result" in end && work.claim.token < 0',
    },
  ]),

  // Queues move: the head of a queue gets to run, and the key of an abandoned call disappears.
  ...bugsIn("packages/quorate/src/client/coordination/queue.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM31",
      title: "a caller that gives up leaves its key in the queue",
      find: "const released = claim.release();",
      replace: "const released = Promise.resolve();",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/semaphore.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM33",
      title: "a waiter sleeps although a permit is free",
      find: "permits: this.permits, token",
      replace: "permits: this.permits - 1, token",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/locks/queue.ts", "server/lock-queue", [
    {
      id: "SL17",
      title: "a canceled call stays in the queue",
      find: "failed = written;",
      replace: "",
    },
    {
      id: "SL18",
      title: "a release between the read and the watch is missed",
      find: "turn.header.revision + 1",
      replace: "0",
    },
  ]),

  // Ledger: a `once` is recorded only if its function has done all its work, and then does not run again.
  ...bugsIn("packages/quorate/src/client/coordination/once.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM25",
      title: "an interrupted once is marked as completed",
      find: `    work.resultOf(end);
`,
      replace: `    if ("error" in end) work.resultOf(end);
`,
    },
    {
      id: "CD05",
      title: "once records work that returned early at shutdown",
      find: `    work.resultOf(end);
`,
      replace: `    if (end.is === "failed") work.resultOf(end);
`,
      caughtBy: { file: "client/drain" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/once-attempt.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM26",
      title: "once is marked as completed after a later attempt has started",
      find: "txnRequest({ compare: [hasValue(this.#key, this.#id)]",
      replace: "txnRequest({ compare: []",
    },
    {
      id: "CM28",
      title: "once runs again for a caller that has waited",
      find: "compare: [wasCreatedAt(this.#marker, 0)]",
      replace: "compare: []",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/record-expiry.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM69",
      title: "the step that attaches the lease recreates a deleted record",
      find: "compare: [hasValue(key, value)]",
      replace: "compare: []",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/nested-onces.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM83",
      title: "once() ignores the loss of a nested lock that has not been released yet",
      find: "holder?.isReleased !== true",
      replace: "holder === null",
    },
  ]),

  // Attempts and ticks: each attempt of a job runs at most once, no runs overlap, and no tick or retry is dropped.
  ...bugsIn("packages/quorate/src/client/jobs/claimed-ticks.ts", "client/schedule", [
    {
      id: "CX21",
      title: "a process with a slow clock runs a tick after a later one",
      find: 'MAX_SKEW_MS) return "taken";',
      replace: 'MAX_SKEW_MS) return wasClaimed ? "taken" : "free";',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/claims.ts", "client/schedule", [
    {
      id: "CX23",
      title: "a run starts while the previous one is in progress",
      find: 'isHeld ? "alive" : "dead"',
      replace: 'isHeld ? "dead" : "dead"',
    },
    {
      id: "CX24",
      title: "a tick is dropped if the response to its claim is lost",
      find: "this.#unstarted = [...this.#unstarted, runIdOf(record)].slice(-MAX_UNSTARTED);",
      replace: "void MAX_UNSTARTED;",
    },
    {
      id: "CM43",
      title: "two processes claim the same attempt",
      find: "compare: [isAtRevision(key, keys.recordRevision), ",
      replace: "compare: [",
      caughtBy: { file: "sim/client", test: "keeps its promises" },
    },
    {
      id: "CM44",
      title: "a run that still holds its lease is treated as dead",
      find: 'isHeld ? "alive" : "dead"',
      replace: 'isHeld ? "dead" : "dead"',
      caughtBy: { file: "sim/client", test: "keeps its promises" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/run.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM40",
      title: "a late result replaces the record of a later attempt",
      find: "[isAtRevision(key, claim.token), hasValue(key, jsonBytes(record))]",
      replace: "[isAtRevision(key, claim.token), hasValue(key, jsonBytes(record))].slice(2)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/scheduler.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM47",
      title: "a tick is skipped without a reason",
      find: "state.next = ticks.after(tick);",
      replace: "state.next = ticks.after(ticks.after(tick) ?? tick);",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/attempts.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM49",
      title: "the last retry is dropped",
      find: "failures > retries",
      replace: "failures >= retries",
    },
  ]),
];
