/** Replication, commitment and what is counted as durable in the core (Raft section 5.3 and 5.4.2). */
import { bugsIn, type Mutant } from "../mutant.js";

export const REPLICATION: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/replication/commit.ts", "core/replicated-log", [
    {
      id: "RC01",
      title: "an entry of an earlier term is committed by counting",
      find: "  if (log.termAt(candidate) !== state.currentTerm) return;\n",
      replace: "",
    },
    {
      id: "RC08",
      title: "a leader counts its own entries before they are durable",
      find: "id === state.id ? log.durableIndex : (leadership.progress.get(id)?.matchIndex ?? 0),",
      replace: "id === state.id ? log.lastIndex : (leadership.progress.get(id)?.matchIndex ?? 0),",
    },
    {
      id: "RC14",
      title: "a late message lowers the commit index",
      find: "if (commitIndex > state.commitIndex) setCommitIndex(state, commitIndex);",
      replace: `if (commitIndex > state.commitIndex) setCommitIndex(state, commitIndex);
  else state.commitIndex = commitIndex;`,
    },
    {
      id: "RC37",
      title: "entries are given to the state machine before they are durable here",
      find: "Math.min(commitIndex, log.durableIndex, lastApplied",
      replace: "Math.min(commitIndex, log.lastIndex, lastApplied",
    },
    {
      id: "RC41",
      title: "entries that did not fit into a share for the state machine are never given to it",
      find: "state.deliveredIndex += entries.length;",
      replace: "state.deliveredIndex = upTo;",
      caughtBy: { file: "core/limits" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/append-entries.ts", "core/replicated-log", [
    {
      id: "RC02",
      title: "a follower commits up to the end of its log, not of what the message verified",
      find: "followCommit(state, message.leaderCommit, matchIndex);",
      replace: "followCommit(state, message.leaderCommit, log.lastIndex);",
    },
    {
      id: "RC04",
      title: "an append cuts what follows it, also where the entries agree",
      find: "index > log.start.index && !log.matches(index, term)",
      replace: "index > log.start.index && !(log.matches(index, term) && index <= state.commitIndex)",
    },
    {
      id: "RC05",
      title: "an append is acknowledged up to the end of the follower's log",
      find: "      prevLogIndex,\n      matchIndex,\n      hintIndex: 0,",
      replace: "      prevLogIndex,\n      matchIndex: log.lastIndex,\n      hintIndex: 0,",
    },
    {
      id: "RC06",
      title: "an append is acknowledged before it is durable",
      find: "    log.ticketOf(Math.min(matchIndex, log.lastIndex)),\n",
      replace: "    0,\n",
    },
    {
      id: "RC07",
      title: "an empty append acknowledges entries that are not durable yet",
      find: "    log.ticketOf(Math.min(matchIndex, log.lastIndex)),\n",
      replace: "    message.entries.length === 0 ? 0 : log.ticketOf(Math.min(matchIndex, log.lastIndex)),\n",
    },
    {
      id: "RC13",
      title: "a late acknowledgement lowers matchIndex",
      find: "  if (advanced) {\n    progress.matchIndex = message.matchIndex;",
      replace: "  if (message.success) {\n    progress.matchIndex = message.matchIndex;",
    },
    {
      id: "RC16",
      title: "a previous entry inside the snapshot is taken for a conflict",
      find: "if (prevLogIndex >= log.start.index && !log.matches(prevLogIndex, prevLogTerm)) {",
      replace: "if (!log.matches(prevLogIndex, prevLogTerm)) {",
    },
    {
      id: "RC18",
      title: "the hint of a refusal is taken for a match",
      find: 'enterProgress(state, progress, "probe", Math.min(nextIndex, message.prevLogIndex));',
      replace: `progress.matchIndex = Math.max(progress.matchIndex, agreed);
  enterProgress(state, progress, "probe", Math.min(nextIndex, message.prevLogIndex));`,
    },
    {
      id: "RC35",
      title: "entries whose terms can't be are appended, and stop the node",
      find: "if (entry.index !== index + 1 || entry.term < term || entry.term > message.term) return false;",
      replace: "if (entry.index !== index + 1 || entry.term < 0 * term) return false;",
    },
    {
      id: "RC36",
      title: "an acknowledgement beyond the leader's log is believed",
      find: "  if (message.matchIndex > state.log.lastIndex) return",
      replace: "  if (message.matchIndex > Number.MAX_SAFE_INTEGER) return",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/heartbeat.ts", "core/replicated-log", [
    {
      id: "RC03",
      title: "a heartbeat carries the commit index, however little the follower is known to have",
      find: "const leaderCommit = Math.min(Math.max(progress.matchIndex, progress.forgotten), state.commitIndex);",
      replace: "const leaderCommit = state.commitIndex;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log.ts", "core/replicated-log", [
    {
      id: "RC09",
      title: "a truncation leaves the durable index where it was",
      find: "    this.#durableIndex = Math.min(this.#durableIndex, last);\n",
      replace: "",
    },
    {
      id: "RC10",
      title: "a completed batch also confirms the entries of the next one",
      find: "if (run.ticket > ticket) break;",
      replace: "if (run.ticket > ticket + 1) break;",
    },
    {
      id: "RC11",
      title: "an entry that was cut and appended again is confirmed by the batch that wrote the old one",
      find: `    while (this.#runs.length > 0 && (this.#runs.at(-2)?.last ?? this.#durableIndex) >= last) this.#runs.pop();
    const run = this.#runs.at(-1);
    if (run !== undefined) run.last = Math.min(run.last, last);
`,
      replace: "",
    },
    {
      id: "RC28",
      title: "compaction forgets the term of the last entry that it takes away",
      find: "this.#start = { index, term: term ?? 0 };",
      replace: "this.#start = { index, term: 0 };",
      caughtBy: { file: "core/configuration" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log-append.ts", "core/replicated-log", [
    {
      id: "RC12",
      title: "entries that replace others are not written again",
      find: "  state.persistence.unsavedFrom = Math.min(state.persistence.unsavedFrom, from);\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/handlers.ts", "core/replicated-log", [
    {
      id: "RC20",
      title: "acknowledgements of an earlier term count",
      find: '  "RequestVote",\n  "EntryStatusRequest",',
      replace: '  "RequestVote",\n  "AppendEntriesResponse",\n  "EntryStatusRequest",',
    },
  ]),
  ...bugsIn("packages/raft/src/core/membership/quorum.ts", "core/membership", [
    {
      id: "RC21",
      title: "learners count for commitment",
      find: "const incoming = majorityValue(configuration.voters, valueAt);",
      replace: "const incoming = majorityValue([...configuration.voters, ...configuration.learners], valueAt);",
    },
    {
      id: "RC22",
      title: "in a joint configuration one of the two majorities commits",
      find: "return Math.min(incoming, majorityValue(configuration.votersOutgoing, valueAt));",
      replace: "return Math.max(incoming, majorityValue(configuration.votersOutgoing, valueAt));",
      caughtBy: { file: "core/check-quorum" },
    },
    {
      id: "RC23",
      title: "what one voter less than a majority has is committed",
      find: "return values[majority(voters.length) - 1] ?? 0;",
      replace: "return values[Math.max(0, majority(voters.length) - 2)] ?? 0;",
      caughtBy: { file: "core/changes" },
    },
    {
      id: "RC24",
      title: "indexes are put in order as texts: 9 above 10",
      find: "voters.map(valueAt).sort((a, b) => b - a)",
      replace: "voters.map(valueAt).sort().reverse()",
      caughtBy: { file: "core/flow" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/state.ts", "core/limits", [
    {
      id: "RC25",
      title: "a restart does not apply again what it may believe committed",
      find: "    this.deliveredIndex = snapshot.lastIncludedIndex;",
      replace: "    this.deliveredIndex = this.commitIndex;",
    },
    {
      id: "RC26",
      title: "after a restart the commit index may be below the snapshot",
      find: "this.commitIndex = Math.max(snapshot.lastIncludedIndex, Math.min(hardState.commitIndex, this.log.lastIndex));",
      replace: "this.commitIndex = Math.min(hardState.commitIndex, this.log.lastIndex);",
      caughtBy: { file: "core/replicated-log" },
    },
  ]),
];
