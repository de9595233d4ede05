/** Closing a store keeps running work exclusive, and never records interrupted work as complete. */
import { bugsIn, type Mutant } from "../mutant.js";

export const CLIENT_DRAIN: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/store.ts", "client/drain", [
    {
      id: "CD01",
      title: "leases are given up before the work has stopped",
      find: "await calls.drain.finish(",
      replace: "leases.lose();\n  await calls.drain.finish(",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/claim.ts", "client/drain", [
    {
      id: "CD02",
      title: "a holder is not told of a loss during the drain",
      find: "if (!this.#isReleased) this.lease.lose(",
      replace: "if (!this.#isReleased && !this.#context.calls.drain.signal.aborted) this.lease.lose(",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/lock.ts", "client/drain", [
    {
      id: "CD04",
      title: "a lock is released before its await using block has ended",
      find: "    this.#delayClose();\n    return () =>",
      replace: "    return () =>",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/once.ts", "client/drain", [
    {
      id: "CD05",
      title: "once records work that returned early at shutdown",
      find: "    work.resultOf(end);\n",
      replace: '    if (end.is === "failed") work.resultOf(end);\n',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/work.ts", "client/drain", [
    {
      id: "CD07",
      title: "once rejects with the bare reason of a signal, which has no outcome",
      find: 'abortedBy(end.reason, "executed");',
      replace: "end.reason;",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/lease.ts", "client/drain", [
    {
      id: "CD06",
      title: "holders work on after their member has failed",
      find: "for (const lease of this.open) lease.abandon(reason);",
      replace: "void reason;",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/work.ts", "client/drain", [
    {
      id: "CD03",
      title: "a function that was asked to stop counts as complete",
      find: "(!isStopped || isMarkedFinished)",
      replace: "(!isStopped || isMarkedFinished || isStopped)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/once.ts", "client/once", [
    {
      id: "CD08",
      title: "a once starts although a shutdown has arrived while it acquired its lock",
      find: " && (caller?.refusalOfOnce() ?? null) === null",
      replace: "",
    },
    {
      id: "CD09",
      title: "once waits out an outage although its signal option is aborted",
      find: "if (signal === undefined) return await cleanedUp",
      replace: "if (signal === undefined || FINISH_MS > 0) return await cleanedUp",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/work.ts", "client/once", [
    {
      id: "CD11",
      title: "close tells other work to stop while a once may obey its signal",
      find: "[...this.#callers.graces].filter(({ isActive }) => isActive)",
      replace: "[...this.enclosingGraces(), ...this.#nestedGraces()]",
    },
    {
      id: "CD12",
      title: "a once starts after its stopped caller has ended",
      find: "if (orphaned !== null) return orphaned;",
      replace: "void orphaned;",
    },
    {
      id: "CD13",
      title: "a function inside a once waits for that once during close",
      find: " && this.enclosingGraces().length === 0",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/once-attempt.ts", "client/once", [
    {
      id: "CD10",
      title: "once() does not retry recording its result when the first write, which uses a lease, fails",
      find: "options).catch(() => null);",
      replace: "options);",
    },
    {
      id: "CD14",
      title: "close leaves the key of a once that was acquiring its lock",
      find: "whileClosing: true",
      replace: "whileClosing: false",
    },
    {
      id: "CD15",
      title: "a once leaves its key if its first write gets no response",
      find: "this.#mayHaveStarted = true;",
      replace: "",
    },
  ]),
];
