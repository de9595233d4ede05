/** Bugs in the log budget that the groups of a host share. */
import { bugsIn, type Mutant } from "../mutant.js";

export const LOG_BUDGET: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/snapshots/log-share.ts", "runtime/process/log-budget", [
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
  ...bugsIn("packages/raft/src/runtime/group/shared/log-budget.ts", "runtime/process/log-budget", [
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
];
