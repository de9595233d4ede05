/** etcd's lock recipe, which the client shares, and the server's Lock and Election services. */
import { bugsIn, type Mutant } from "../mutant.js";

export const SERVER_LOCKS: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/protocol/recipes/candidates.ts", "store/candidate-search", [
    {
      id: "SL01",
      title: "a candidate whose key was deleted and recreated keeps its old place in the queue",
      find: "if (own?.createRevision !== token) return",
      replace: "if (own === undefined) return",
    },
    {
      id: "SL02",
      title: "a candidate takes a held lock if the key just before its own is ordinary data",
      find: ': { is: "unknown" };',
      replace: ': { is: "now" };',
    },
    {
      id: "SL03",
      title: "a candidate waits for a younger one",
      find: "maxCreateRevision: token - 1",
      replace: "maxCreateRevision: 0",
    },
    {
      id: "SL04",
      title: "a former leader's resignation deletes its successor's key",
      find: "compare: [wasCreatedAt(key, token)]",
      replace: "compare: []",
      caughtBy: { file: "server/lock-queue" },
    },
  ]),
  ...bugsIn("packages/quorate/src/protocol/recipes/candidate-search.ts", "store/candidate-search", [
    {
      id: "SL06",
      title: "a candidate whose key was deleted during the search takes the lock",
      find: "if (own?.createRevision !== token) return",
      replace: "if (own === undefined) return",
    },
    {
      id: "SL07",
      title: "a listing without leases, as from etcd 3.7, hides the holder",
      find: "own.lease === 0n ? yield* readingLeases(name, named) : named",
      replace: "named",
    },
    {
      id: "SL08",
      title: "a holder's key that lost its lease counts as data",
      find: "keyValue.version === 1 ? null",
      replace: "keyValue.version >= 1 ? null",
    },
    {
      id: "SL09",
      title: "a holder's key that loses its lease during the search counts as data",
      find: "hasVersion(key, version),",
      replace: "",
    },
    {
      id: "SL10",
      title: "a key that was recreated during the search counts as older",
      find: "each.createRevision === batch[index]?.createRevision",
      replace: "each.createRevision > 0",
    },
    {
      id: "SL11",
      title: "only the first batch of keys is checked for the holder",
      find: "start < listed.length",
      replace: "start < 1",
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
      id: "SL15",
      title: "a holder's key that lost its lease does not block the lock",
      find: "keys.some(({ lease }) => live.has(lease))",
      replace: "false",
    },
    {
      id: "SL16",
      title: "a canceled call releases the lock of another call with the same lease",
      find: "wasCreatedAt(key, token), hasVersion(key, writes))",
      replace: "wasCreatedAt(key, token))",
    },
    {
      id: "SL17",
      title: "a canceled call stays in the queue",
      find: "failed = written;",
      replace: "",
    },
    {
      id: "SL23",
      title: "a caller that repeats its request is given another token",
      find: "token: own.createRevision",
      replace: "token: own.modRevision",
    },
    {
      id: "SL40",
      title: "a cleanup deletes a key whose turn has come since its search",
      find: ", ...wasCreatedBefore(turn.for, token))",
      replace: ")",
    },
    {
      id: "SL41",
      title: "a cleanup deletes a key that a later call has taken over",
      find: "isAtRevision(key, lastRevision), ",
      replace: "",
    },
    {
      id: "SL42",
      title: "a write with an unknown outcome stays in the queue",
      find: "onUnknown(settled);",
      replace: "",
    },
    {
      id: "SL43",
      title: "a call queues again after its retry has released the lock",
      find: "(await txn(this.#call, question)).response.succeeded && ",
      replace: "",
    },
    {
      id: "SL18",
      title: "a release between the read and the watch is missed",
      find: "turn.header.revision + 1",
      replace: "0",
    },
    {
      id: "SL19",
      title: "a former leader can proclaim a value",
      find: "[wasCreatedAt(key, revision)]",
      replace: "[wasCreatedAt(key, revision)].slice(1)",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/locks/contenders.ts", "server/lock-contenders", [
    {
      id: "MT03",
      title: "a write to a deleted key counts toward the cleanup of its successor",
      find: "if (abandoned.token > token) return abandoned;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/locks/leader.ts", "server/lock-queue", [
    {
      id: "SL20",
      title: "the youngest candidate is reported as the leader",
      find: "SortOrder.ASCEND",
      replace: "SortOrder.DESCEND",
    },
    {
      id: "SL21",
      title: "data below an election's name is reported as the leader",
      find: "oldest === null || isCandidate(name, oldest)",
      replace: "oldest === null || oldest.version > 0",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/locks/routes.ts", "server/lock-queue", [
    {
      id: "SL22",
      title: "a member that is cut off reports a former leader",
      find: "name, false)",
      replace: "name, true)",
    },
  ]),
];
