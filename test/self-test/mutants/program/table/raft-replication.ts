/** Replication, commitment and what is counted as durable in the core (Raft section 5.3 and 5.4.2). */
import { bugsIn, type Mutant } from "../mutant.js";

export const REPLICATION: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/message-shape.ts", "core/own-driver", [
    {
      id: "RC90",
      title: "a follower acknowledges an entry whose data are not bytes",
      find: " && bytes(data)",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/commit.ts", "core/replicated-log", [
    {
      id: "RC01",
      title: "a leader commits an entry of an earlier term by counting replicas",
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
      title: "entries are applied before they are durable locally",
      find: "Math.min(commitIndex, log.durableIndex, lastApplied",
      replace: "Math.min(commitIndex, log.lastIndex, lastApplied",
    },
    {
      id: "RC41",
      title: "committed entries that exceed the size limit of an apply batch are never applied",
      find: "state.deliveredIndex += entries.length;",
      replace: "state.deliveredIndex = upTo;",
      caughtBy: { file: "core/limits" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/append-entries.ts", "core/replicated-log", [
    {
      id: "RC02",
      title: "a follower commits up to its last index instead of the last index that AppendEntries matched",
      find: "followCommit(state, message.leaderCommit, matchIndex);",
      replace: "followCommit(state, message.leaderCommit, log.lastIndex);",
    },
    {
      id: "RC04",
      title: "AppendEntries truncates a follower's uncommitted entries even if they do not conflict",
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
      id: "RC18",
      title: "a leader advances matchIndex to the hint of a rejected AppendEntries",
      find: 'enterProgress(state, progress, "probe", Math.min(nextIndex, message.prevLogIndex));',
      replace: `progress.matchIndex = Math.max(progress.matchIndex, agreed);
  enterProgress(state, progress, "probe", Math.min(nextIndex, message.prevLogIndex));`,
    },
    {
      id: "RC35",
      title: "a follower appends entries with invalid terms, which stop the node",
      find: "if (entry.index !== index + 1 || entry.term < term || entry.term > message.term) return false;",
      replace: "if (entry.index !== index + 1 || entry.term < 0 * term) return false;",
    },
    {
      id: "RC36",
      title: "a leader accepts an acknowledgement beyond the end of its log",
      find: "  if (message.matchIndex > state.log.lastIndex) return",
      replace: "  if (message.matchIndex > Number.MAX_SAFE_INTEGER) return",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/heartbeat.ts", "core/replicated-log", [
    {
      id: "RC03",
      title: "a heartbeat carries a commit index that is not capped at the follower's matchIndex",
      find: "const leaderCommit = Math.min(Math.max(progress.matchIndex, progress.forgotten), state.commitIndex);",
      replace: "const leaderCommit = state.commitIndex;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log.ts", "core/replicated-log", [
    {
      id: "RC09",
      title: "a log truncation does not lower the durable index",
      find: "    this.#durableIndex = Math.min(this.#durableIndex, last);\n",
      replace: "",
    },
    {
      id: "RC10",
      title: "a completed disk write also marks the entries of the next write as durable",
      find: "if (run.ticket > ticket) break;",
      replace: "if (run.ticket > ticket + 1) break;",
    },
    {
      id: "RC11",
      title: "an entry appended after a truncation is marked durable by the write of the entry that it replaced",
      find: `    while (this.#runs.length > 0 && (this.#runs.at(-2)?.last ?? this.#durableIndex) >= last) this.#runs.pop();
    const run = this.#runs.at(-1);
    if (run !== undefined) run.last = Math.min(run.last, last);
`,
      replace: "",
    },
    {
      id: "RC28",
      title: "compaction loses the term of the last compacted entry",
      find: "this.#start = { index, term: term ?? 0 };",
      replace: "this.#start = { index, term: 0 };",
      caughtBy: { file: "core/configuration" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log-append.ts", "core/replicated-log", [
    {
      id: "RC12",
      title: "entries that replace truncated entries are not written to disk",
      find: "  state.persistence.unsavedFrom = Math.min(state.persistence.unsavedFrom, from);\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/handlers.ts", "core/replicated-log", [
    {
      id: "RC20",
      title: "a leader counts AppendEntries responses from an earlier term",
      find: '  "RequestVote",\n  "EntryStatusRequest",',
      replace: '  "RequestVote",\n  "AppendEntriesResponse",\n  "EntryStatusRequest",',
    },
  ]),
  ...bugsIn("packages/raft/src/core/membership/quorum.ts", "core/membership", [
    {
      id: "RC21",
      title: "learners count toward the commit quorum",
      find: "const incoming = majorityValue(configuration.voters, valueAt);",
      replace: "const incoming = majorityValue([...configuration.voters, ...configuration.learners], valueAt);",
    },
    {
      id: "RC23",
      title: "an entry is committed by one voter fewer than a majority",
      find: "return values[majority(voters.length) - 1] ?? 0;",
      replace: "return values[Math.max(0, majority(voters.length) - 2)] ?? 0;",
      caughtBy: { file: "core/changes" },
    },
    {
      id: "RC24",
      title: "match indexes are sorted as strings, so 9 ranks above 10",
      find: "voters.map(valueAt).sort((a, b) => b - a)",
      replace: "voters.map(valueAt).sort().reverse()",
      caughtBy: { file: "core/flow" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/state.ts", "core/limits", [
    {
      id: "RC25",
      title: "a restarted node does not reapply the committed entries after its snapshot",
      find: "    this.deliveredIndex = snapshot.lastIncludedIndex;",
      replace: "    this.deliveredIndex = this.commitIndex;",
    },
    {
      id: "RC26",
      title: "after a restart, the commit index can be below the snapshot's index",
      find: "this.commitIndex = Math.max(snapshot.lastIncludedIndex, Math.min(hardState.commitIndex, this.log.lastIndex));",
      replace: "this.commitIndex = Math.min(hardState.commitIndex, this.log.lastIndex);",
      caughtBy: { file: "core/replicated-log" },
    },
  ]),
];
