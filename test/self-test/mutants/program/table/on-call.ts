/** Incident response commands must not expose the store to other users, or delete more than the operator asked for. */
import { bugsIn, type Mutant } from "../mutant.js";

const HOLDERS = "client/holders";

export const ON_CALL: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/coordination/unlock.ts", HOLDERS, [
    {
      id: "OC01",
      title: "unlock deletes a later holder's key of the same name",
      find: "compare: [isAtRevision(holder.key, holder.modRevision)]",
      replace: "compare: [isAtRevision(holder.key, holder.modRevision)].slice(1)",
      caughtBy: { file: HOLDERS, test: "spares a later holder" },
    },
    {
      id: "OC02",
      title: "unlock evicts a waiter",
      find: "locksNamed(calls, name, kind, options);\n",
      replace:
        "locksNamed(calls, name, kind, options);\n    for (const lock of locks) Object.assign(lock, { holders: [...lock.holders, ...lock.waiters] });\n",
      caughtBy: { file: HOLDERS, test: "evicts only the holder with the token" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/queue.ts", HOLDERS, [
    {
      id: "OC03",
      title: "a user who may not write holder records cannot lock",
      find: 'hasCode(error, "lost") || mayBeRecord;',
      replace: 'hasCode(error, "lost");',
      caughtBy: { file: HOLDERS, test: "may not write records" },
    },
  ]),
  ...bugsIn("packages/quorate/src/cli/offline/backup-series.ts", "cli/backup-series", [
    {
      id: "OC04",
      title: "backups of a store that restarted empty rotate out the backups of the lost data",
      find: "incarnations.get(old.name) === old.incarnation",
      replace: "true",
      caughtBy: { file: "cli/backup-series", test: "own older backups" },
    },
  ]),
  ...bugsIn("packages/quorate/src/cli/console/run.ts", "cli/console", [
    {
      id: "OC05",
      title: "the attached console accepts any secret",
      find: "timingSafeEqual(given, Buffer.from(prefix))",
      replace: "timingSafeEqual(given, given)",
      caughtBy: { file: "cli/console", test: "needs its link" },
    },
  ]),
];
