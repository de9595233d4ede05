/** Lost entries and their repair (docs/internals/corruption-repair.md); see "Protocol-Aware Recovery", FAST 2018. */
import { bugsIn, type Mutant } from "../mutant.js";

export const REPAIR: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/election/vote.ts", "core/recovery", [
    {
      id: "CR01",
      title: "a member that has lost entries grants a vote",
      find: '  if (state.repair !== null) return "recovering";',
      replace: '  if (state.repair !== null && kind === "preVote") return "recovering";',
    },
    {
      id: "CR02",
      title: "a member that has lost entries grants a pre-vote",
      find: '  if (state.repair !== null) return "recovering";',
      replace: '  if (state.repair !== null && kind === "vote") return "recovering";',
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/campaign.ts", "core/recovery", [
    {
      id: "CR03",
      title: "a member that has lost entries campaigns when its election timeout expires",
      find: "  if (state.repair !== null) return onRepairTimeout(state, state.repair);\n",
      replace: "  if (state.repair !== null) onRepairTimeout(state, state.repair);\n",
    },
  ]),
  ...bugsIn("packages/raft/src/core/damaged-log/repair.ts", "core/recovery", [
    {
      id: "CR04",
      title: "a repair counts a haveFaulty response as dontHave",
      find: 'return !(response?.status === "dontHave" && response.term > aboveTerm);',
      replace: "return !(response !== undefined && response.term > aboveTerm);",
    },
    {
      id: "CR05",
      title: "a member that has lost entries responds dontHave for an entry that it may have had",
      find: "return repair === null && index > log.start.index &&",
      replace: "return index > log.start.index && repair?.onDisk !== null &&",
    },
    {
      id: "CR06",
      title: "a member responds dontHave for an entry that it has compacted",
      find: "return repair === null && index > log.start.index &&",
      replace: "return repair === null && index + log.start.index >= 0 &&",
    },
    {
      id: "CR07",
      title: "a member counts itself as dontHave for its lost entry, so a minority can discard the entry",
      find: "    const response = repair.answers.get(id);\n",
      replace: "    if (id === state.id) return false;\n    const response = repair.answers.get(id);\n",
    },
    {
      id: "CR08",
      title: "a lost entry is discarded on responses from a term in which its leader can still commit it",
      find: "isAbsent(state, repair, lost, repair.promisedTerm)) return;",
      replace: "isAbsent(state, repair, lost, 0)) return;",
    },
    {
      id: "CR09",
      title: "a repair ends before the member has caught up with the leader's last index",
      find: 'if (Math.min(repair.agreed.index, log.durableIndex) >= goal.index) end(state, "led");',
      replace: 'if (log.durableIndex >= Math.min(repair.agreed.index, goal.index)) end(state, "led");',
    },
    {
      id: "CR10",
      title: "a repair ends before the entries from the leader are durable",
      find: 'if (Math.min(repair.agreed.index, log.durableIndex) >= goal.index) end(state, "led");',
      replace: 'if (repair.agreed.index >= goal.index && log.durableIndex >= 0) end(state, "led");',
    },
    {
      id: "CR13",
      title: "a leader does not lower matchIndex for a follower that has lost entries",
      find: "  progress.matchIndex = agreed;\n",
      replace: "",
    },
    {
      id: "CR15",
      title: "a lost entry is repaired with an entry that has the same index but another term",
      find: "isLost(item) && item.index === entry.index && item.term === entry.term) ?? -1;",
      replace: "isLost(item) && item.index === entry.index) ?? -1;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/recovery.ts", "runtime/log/disk-faults-log", [
    {
      id: "CR20",
      title: "the stored commit index still covers lost entries, so their replacements count as committed",
      find: "const commitIndex = Math.min(hardState.commitIndex, start.index + whole.length);",
      replace: "const commitIndex = Math.max(hardState.commitIndex, start.index);",
    },
    {
      id: "CR18",
      title: "a log that is damaged beyond salvage is treated as intact and empty",
      find: "if (firstLost === -1 && !broken && hardState.recovering !== true) return",
      replace: "if (firstLost === -1 && hardState.recovering !== true) return",
    },
    {
      id: "CR17",
      title: "the log is silently truncated at its first lost entry, and no repair starts",
      find: "if (firstLost === -1 && !broken && hardState.recovering !== true) return",
      replace: "if (!broken && hardState.recovering !== true) return",
      caughtBy: { file: "runtime/log/log-history" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/open-log.ts", "runtime/log/disk-faults-log", [
    {
      id: "CR25",
      title: "lost entries that a snapshot covers are dropped in memory, but stay on disk ahead of new writes",
      find: "damage.length > 0 || isCovered || isLeftBehind",
      replace: "damage.length > 0 || isLeftBehind",
      caughtBy: { file: "runtime/log/repair-interrupted" },
    },
    {
      id: "CR26",
      title: "a damaged log is reset to follow a snapshot before that snapshot is durable",
      find: "  if (options.beforeWriting !== undefined) yield* options.beforeWriting();\n",
      replace: "",
      caughtBy: { file: "runtime/log/repair-interrupted" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/recovery.ts", "runtime/log/log", [
    {
      id: "CR19",
      title: "a node starts although the lost log records may have held its latest vote",
      find: "    if (this.#unseen.size > 0)",
      replace: "    if (this.#unseen.size < 0)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/salvage.ts", "runtime/log/log", [
    {
      id: "CR22",
      title: "salvage mistakes bytes inside a command for a log record",
      find: "  if (next !== undefined && next.header.prevChecksum !== header.checksum) return false;\n",
      replace: "  if (next !== undefined && next.header.ordinal < 0) return false;\n",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/heartbeat.ts", "core/recovery", [
    {
      id: "CR28",
      title: "a member whose disk was rolled back votes before it has caught up",
      find: "    handleDiskRollback(state, from, message.leaderCommit);\n",
      replace: "",
    },
  ]),
];
