/** Bugs in the log budget that the groups of a host share, and in the limit of the log on disk. */
import { bugsIn, type Mutant } from "../mutant.js";

export const LOG_BUDGET: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/snapshots/log-share.ts", "runtime/host/log-budget", [
    {
      id: "LB01",
      title: "the budget takes entries from a connected follower",
      find: "return neededByConnected(raft, group.options, group.clock.now(), (id) => peers.reaches(id));",
      replace: "return neededByConnected(raft, group.options, group.clock.now(), (id) => !peers.reaches(id));",
    },
    {
      id: "LB02",
      title: "the budget takes entries that are smaller than the snapshot",
      find: "Math.max(keptBytes, this.#snapshotBytes)",
      replace: "keptBytes",
    },
    {
      id: "LB03",
      title: "the log that a restart loads is not bounded",
      find: "this.#budgets.onlyOnDisk.update(this.#onDisk);",
      replace: "return;",
    },
    {
      id: "LB04",
      title: "a snapshot is retried constantly on a full disk",
      find: "if (hasFailed) this.#retryAt =",
      replace: "if (!hasFailed) this.#retryAt =",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/shared/log-budget.ts", "runtime/host/log-budget", [
    {
      id: "LB05",
      title: "the budget overrides an option that asks for a long log",
      find: "if (asksForLongLog(options)) return null;",
      replace: "void asksForLongLog;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/packed-entries.ts", "core/log", [
    {
      id: "LB06",
      title: "compacted entries stay in memory with their chunk",
      find: "first?.buffers.fill(NO_BUFFER, 0, first.bufferOf[this.#removed]);",
      replace: "first?.buffers.fill(NO_BUFFER, 0, 0);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-policy.ts", "runtime/log-trimming", [
    {
      id: "LB07",
      title: "the limit of the log ignores the free space",
      find: "Math.min(wanted, (volumeBytes - snapshotBytes) / 2)",
      replace: "wanted",
      caughtBy: { file: "runtime/log-trimming", test: "fits a small volume even if" },
    },
    {
      id: "LB08",
      title: "an early snapshot waits for its turn on a nearly full volume",
      find: "return isNearlyFull ? 0 : 1.5 * dueBytes;",
      replace: "return isNearlyFull ? Number.POSITIVE_INFINITY : 1.5 * dueBytes;",
      caughtBy: { file: "runtime/log-trimming", test: "without waiting for a turn" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/early-snapshots.ts", "runtime/log-trimming", [
    {
      id: "LB09",
      title: "a trim that has failed twice waits while the log fills the volume",
      find: "Math.min(Math.max(2 * this.#retryMicros, WATCH_MICROS), RETRY_MICROS)",
      replace: "RETRY_MICROS",
      caughtBy: { file: "runtime/log-trimming", test: "after a brief lack of space" },
    },
    {
      id: "LB10",
      title: "an early snapshot delays a migration",
      find: "seen.isMigrating || (seen.applied",
      replace: "seen.isMigrating && (seen.applied",
      caughtBy: { file: "runtime/log-trimming", test: "delays a migration" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/log-compaction.ts", "runtime/log-trimming", [
    {
      id: "LB11",
      title: "obsolete snapshots keep the space that a trim needs",
      find: "this.#prune(() => undefined); const release =",
      replace: "const release =",
      caughtBy: { file: "runtime/log-trimming", test: "loses its obsolete snapshots" },
    },
    {
      id: "LB12",
      title: "a trim releases the log without a second copy of the snapshot",
      find: "this.#ensureTwoSnapshots(raft.snapshot.lastIncludedIndex, release, copyThrottle);",
      replace: "void copyThrottle; release(raft.snapshot.lastIncludedIndex);",
      caughtBy: { file: "runtime/log-trimming", test: "survives a damaged snapshot" },
    },
  ]),
];
