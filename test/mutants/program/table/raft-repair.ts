/** Lost entries and their repair (docs/internals/corruption-repair.md); see "Protocol-Aware Recovery", FAST 2018. */
import { bugsIn, type Mutant } from "../mutant.js";

export const REPAIR: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/election/vote.ts", "core/recovery", [
    {
      id: "CR01",
      title: "who has lost entries votes",
      find: '  if (state.repair !== null) return "recovering";',
      replace: '  if (state.repair !== null && kind === "preVote") return "recovering";',
    },
    {
      id: "CR02",
      title: "who has lost entries promises its vote",
      find: '  if (state.repair !== null) return "recovering";',
      replace: '  if (state.repair !== null && kind === "vote") return "recovering";',
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/campaign.ts", "core/recovery", [
    {
      id: "CR03",
      title: "who has lost entries campaigns when its timer runs out",
      find: "  if (state.repair !== null) return onRepairTimeout(state, state.repair);\n",
      replace: "  if (state.repair !== null) onRepairTimeout(state, state.repair);\n",
    },
  ]),
  ...bugsIn("packages/raft/src/core/damaged-log/repair.ts", "core/recovery", [
    {
      id: "CR04",
      title: "haveFaulty counts as dontHave",
      find: 'return response?.status === "dontHave" && response.term > aboveTerm ? 0 : 1;',
      replace: "return response !== undefined && response.term > aboveTerm ? 0 : 1;",
    },
    {
      id: "CR05",
      title: "who has lost entries says of one that it does not have it",
      find: "return repair === null && index > log.start.index;",
      replace: "return index > log.start.index && repair?.onDisk !== null;",
    },
    {
      id: "CR06",
      title: "who has compacted an entry says that it does not have it",
      find: "return repair === null && index > log.start.index;",
      replace: "return repair === null && index + log.start.index >= 0;",
    },
    {
      id: "CR07",
      title: "who has lost an entry counts itself among those that do not have it: a minority discards",
      find: "    const response = repair.answers.get(id);\n",
      replace: "    if (id === state.id) return 0;\n    const response = repair.answers.get(id);\n",
    },
    {
      id: "CR08",
      title: "an entry is discarded in a term in which its leader can still commit it",
      find: "isAbsent(state, repair, lost, repair.promisedTerm)) return;",
      replace: "isAbsent(state, repair, lost, 0)) return;",
    },
    {
      id: "CR09",
      title: "a repair ends where its own log ends, not where the leader's does",
      find: 'if (Math.min(repair.agreed.index, log.durableIndex) >= goal.index) end(state, "led");',
      replace: 'if (log.durableIndex >= Math.min(repair.agreed.index, goal.index)) end(state, "led");',
    },
    {
      id: "CR10",
      title: "a repair ends before what the leader sent is durable",
      find: 'if (Math.min(repair.agreed.index, log.durableIndex) >= goal.index) end(state, "led");',
      replace: 'if (repair.agreed.index >= goal.index && log.durableIndex >= 0) end(state, "led");',
    },
    {
      id: "CR11",
      title: "a leader's answer to an earlier life counts",
      find: "message.requestId < repair.firstRequestId || ",
      replace: "",
    },
    {
      id: "CR13",
      title: "a leader goes on counting what a follower has lost",
      find: "  progress.matchIndex = agreed;\n",
      replace: "",
    },
    {
      id: "CR15",
      title: "an entry of another term takes the place of a lost one",
      find: "isLost(item) && item.index === entry.index && item.term === entry.term) ?? -1;",
      replace: "isLost(item) && item.index === entry.index) ?? -1;",
    },
    {
      id: "CR16",
      title: "the majority that lacks a lost entry is counted in an older configuration",
      find: `    if (item.type === "configuration") configuration = decodeConfiguration(item.data) ?? configuration;
`,
      replace: "",
    },
    {
      id: "CR29",
      title: "a leader counts on entries that it has replaced, after a disk went back to them",
      find: "const agreed = lastTerm === null || log.matches(durableIndex, lastTerm) ? durableIndex : 0;",
      replace: "const agreed = durableIndex;",
    },
    {
      id: "CR30",
      title: "a follower whose older log is long enough is told to commit what it has forgotten",
      find: "  if (progress.forgotten <= durableIndex) progress.forgotten = 0;\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/turn.ts", "core/recovery", [
    {
      id: "CR14",
      title: "that entries are lost is not written down",
      find: "hardState: state.repair === null ? hardState : { ...hardState, recovering: true },",
      replace: "hardState,",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/open-log.ts", "runtime/log/disk-faults-log", [
    {
      id: "CR17",
      title: "a log is taken as whole up to the first lost entry",
      find: "if (firstLost === -1 && !broken && hardState.recovering !== true) return",
      replace: "if (!broken && hardState.recovering !== true) return",
      caughtBy: { file: "runtime/log/log-history" },
    },
    {
      id: "CR18",
      title: "a log of which nothing is known is taken as an empty one",
      find: "if (firstLost === -1 && !broken && hardState.recovering !== true) return",
      replace: "if (firstLost === -1 && hardState.recovering !== true) return",
    },
    {
      id: "CR20",
      title: "the hint of what was committed outlives what it spoke of",
      find: "const commitIndex = Math.min(hardState.commitIndex, start.index + whole.length);",
      replace: "const commitIndex = Math.max(hardState.commitIndex, start.index);",
    },
    {
      id: "CR25",
      title: "a snapshot takes the place of lost entries in memory, and on the disk they stay before what is written next",
      find: "damage.length > 0 || isCovered || isLeftBehind",
      replace: "damage.length > 0 || isLeftBehind",
      caughtBy: { file: "runtime/log/repair-interrupted" },
    },
    {
      id: "CR26",
      title: "a damaged log is begun anew after a snapshot whose name is not durable",
      find: "  if (options.beforeWriting !== undefined) yield* options.beforeWriting();\n",
      replace: "",
      caughtBy: { file: "runtime/log/repair-interrupted" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/recovery.ts", "runtime/log/log", [
    {
      id: "CR19",
      title: "a vote that is lost with what followed it is taken as never cast",
      find: "    if (this.#unseen.size > 0)",
      replace: "    if (this.#unseen.size < 0)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/salvage.ts", "runtime/log/log", [
    {
      id: "CR22",
      title: "bytes of a command that look like a record are taken for one",
      find: "  if (next !== undefined && next.header.prevChecksum !== header.checksum) return false;\n",
      replace: "  if (next !== undefined && next.header.ordinal < 0) return false;\n",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/heartbeat.ts", "core/recovery", [
    {
      id: "CR28",
      title: "a member whose disk went back votes before it has caught up",
      find: "    handleDiskRollback(state, from, message.leaderCommit);\n",
      replace: "",
    },
    {
      id: "CR31",
      title: "a heartbeat commits entries of another leader, which an older disk has brought back",
      find: "  } else if (state.log.lastTerm === state.currentTerm) {\n",
      replace: "  } else {\n",
      caughtBy: { file: "core/replicated-log" },
    },
  ]),
];
