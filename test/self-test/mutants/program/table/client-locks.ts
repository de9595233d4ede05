/** A lock has one holder, who learns when it is lost. An outcome is reported only with proof. */
import { bugsIn, type Mutant } from "../mutant.js";

export const CLIENT_LOCKS: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/coordination/lock-queue.ts", "client/lock-races", [
    {
      id: "CL01",
      title: "a candidate takes the lock as soon as its predecessor is gone",
      find: "this.remainingMs());\n        continue;",
      replace: "this.remainingMs());\n        return turn.header;",
    },
    {
      id: "CL02",
      title: "a waiter whose key was deleted takes the lock",
      find: 'if (turn.is === "over") return null;',
      replace: 'if (turn.is === "over") return turn.header;',
    },
    {
      id: "CL04",
      title: "a holder's key that lost its lease does not block the lock",
      find: "keys.find(({ lease }) => live.has(lease))",
      replace: "undefined",
    },
    {
      id: "CL05",
      title: "the lease list of a lagging member is trusted",
      find: "if (revision >= token)",
      replace: "if (revision >= 0)",
    },
    {
      id: "CL06",
      title: "a member's lease list is trusted because another member has caught up",
      find: "caughtUp.has(memberId)",
      replace: "caughtUp.size > 0",
    },
    {
      id: "CL07",
      title: "a lease list is trusted because of its own header, which etcd fills in later",
      find: "caughtUp.has(memberId)",
      replace: "revision >= token",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/queue.ts", "client/lock-races", [
    {
      id: "CL03",
      title: "a lock is returned although its lease expired during the last request",
      find: "claim.check();",
      replace: "",
    },
    {
      id: "CL08",
      title: "a caller that gives up stays in the queue",
      find: "const released = claim.release();",
      replace: "const released = Promise.resolve();",
    },
    {
      id: "CL09",
      title: "a holder does not watch its own key",
      find: "claim.hold(proof);",
      replace: "",
    },
    {
      id: "CL13",
      title: "a failed acquisition reports the outcome of its last request",
      find: 'throw withOutcome(error, "not-executed");',
      replace: "throw error;",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/hand-offs.ts", "client/hand-offs", [
    {
      id: "HO01",
      title: "a waiter misses the deletion of its key",
      find: "this.#tokens.get(id) !== token) settle(null);",
      replace: "this.#tokens.get(id) !== token) settle(this.#revision);",
    },
    {
      id: "HO02",
      title: "a waiter is granted the lock after only some of a revision's events",
      find: "this.#revision = keyValue.modRevision;",
      replace: "this.#revision = keyValue.modRevision;\n        this.settleDue();",
    },
    {
      id: "HO03",
      title: "a waiter is blocked by ordinary data that was under the lock's name before it joined the queue",
      find: "!others.every((each) => isCandidate(keyName, each))",
      replace: "keyName.length < 0",
    },
    {
      id: "HO04",
      title: "a waiter is blocked by ordinary data that is written while it watches the queue",
      find: "isDelete || isCandidate(keyName, keyValue)",
      replace: "isDelete || keyValue.key.length > 0",
    },
    {
      id: "HO05",
      title: "a waiter takes the lock on watch events alone from etcd 3.5, whose watches can have gaps",
      find: "minor >= 6",
      replace: "minor >= 5",
    },
    {
      id: "HO07",
      title: "a lock and a semaphore share one cached view of the queue",
      find: "const known = this.#queues.get(id);",
      replace: "const [known] = this.#queues.values();",
    },
    {
      id: "HO09",
      title: "after a process pause, a waiter takes the lock on a watch event that arrives past its deadline",
      find: "revision !== null && clock.monotonicMs() < deadline",
      replace: "revision !== null",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/queue.ts", "client/hand-offs", [
    {
      id: "HO08",
      title: "the deadline for trusting watch events counts from the enqueue response instead of the request",
      find: "sentAt + SHORT_WAIT_MS",
      replace: "since + SHORT_WAIT_MS",
    },
  ]),
  ...bugsIn("packages/quorate/src/protocol/recipes/entry.ts", "client/hand-offs", [
    {
      id: "HO06",
      title: "a partial listing is taken for the whole queue",
      find: "others: more ? null : kvs",
      replace: "others: kvs",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/own-key.ts", "client/lock-races", [
    {
      id: "CL10",
      title: "a holder waits for a read to confirm the deletion of its key",
      find: 'if (change === "deleted") claim.lose(KEY_DELETED);',
      replace: "",
    },
    {
      id: "CL11",
      title: "a holder mistakes a recreated key for its own",
      find: "own?.createRevision !== token",
      replace: "own === undefined",
    },
    {
      id: "CL12",
      title: "a holder whose key lost its lease misses the revocation",
      find: "isDetached = own?.lease !== lease.id;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/lock.ts", "client/lock-races", [
    {
      id: "CL14",
      title: "a function that outlived its lock is reported as successful",
      find: '"result" in end && work.claim.isOver;',
      replace: '"result" in end && work.claim.token < 0;',
    },
    {
      id: "CL15",
      title: "a function that outlived its lock is reported as not executed",
      find: "return work.resultOf(isLost",
      replace:
        'if (isLost) throw new StoreError("lost", KEY_DELETED, { outcome: "not-executed" });\n    return work.resultOf(isLost',
    },
    {
      id: "CL16",
      title: "the lock is released while the function still runs",
      find: "work.run(() => body(lock));",
      replace: "work.run(() => void body(lock) as Result);",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/lead.ts", "client/lock-races", [
    {
      id: "CL17",
      title: "the result of a deposed leader counts",
      find: "if (work.claim.isOver || (",
      replace: 'if ((work.claim.isOver && "error" in end) || (',
    },
    {
      id: "CL18",
      title: "the error of a deposed leader ends the campaign",
      find: "if (work.claim.isOver || (",
      replace: 'if ((work.claim.isOver && "result" in end) || (',
    },
    {
      id: "CL21",
      title: "interrupted work is reported as not executed",
      find: "hasRun = true;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/calls.ts", "client/outcome", [
    {
      id: "CL22",
      title: "a write with an unknown outcome is sent again",
      find: 'const mayRepeat = next.safety !== "unsafe" &&',
      replace: "const mayRepeat =",
    },
    {
      id: "CL24",
      title: "a write with a malformed response is reported as not executed",
      find: 'kind === "read" ? "not-executed" : "unknown"',
      replace: '"not-executed"',
      caughtBy: { file: "client/outcome", test: "is reported as" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/retry-decision.ts", "client/outcome", [
    {
      id: "CL23",
      title: "a rejected attempt hides that an earlier one may have been executed",
      find: "if (isRejected) return earlier;",
      replace: 'if (isRejected) return "not-executed";',
      caughtBy: { file: "client/outcome", test: "a rejected attempt" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/transport/verdicts.ts", "client/outcome", [
    {
      id: "CL25",
      title: "a call without a status is reported as not executed",
      find: '[noStatus, "unavailable", "unknown"',
      replace: '[noStatus, "unavailable", "not-executed"',
    },
    {
      id: "CL26",
      title: "an unfamiliar error is reported as not executed",
      find: 'outcome = "unknown", retry',
      replace: 'outcome = "not-executed", retry',
      caughtBy: { file: "client/outcome", test: "is reported as" },
    },
    {
      id: "CL27",
      title: "a write that crossed etcd's quota is reported as not executed",
      find: '"noSpace", "unknown"',
      replace: '"noSpace", "not-executed"',
      caughtBy: { file: "client/outcome", test: "is reported as" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/work.ts", "client/lock-races", [
    {
      id: "CL19",
      title: "a leader's signal ignores the loss of the lock",
      find: "holderSignal(this.#lostSignal(), close.signal,",
      replace: "holderSignal(close.signal,",
    },
    {
      id: "CL20",
      title: "reading a leader's signal does not check the clock",
      find: "deadlines.holderSignal(this.#lostSignal(), close.signal, this.#timeout, request?.signal, this.#owner)",
      replace: "deadlines && AbortSignal.any([this.claim.ended, close.signal, request?.signal ?? close.signal])",
    },
  ]),
];
