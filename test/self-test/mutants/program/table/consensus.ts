/** Raft's safety properties and liveness (docs/internals/invariants.md). */
import { bugsIn, type Mutant } from "../mutant.js";

export const CONSENSUS: readonly Mutant[] = [
  // Election Safety: at most one leader is elected per term.
  ...bugsIn("packages/raft/src/core/state.ts", "sim/reference/traced-raft", [
    {
      id: "EL03",
      title: "a restart forgets the vote",
      find: "this.votedFor = hardState.votedFor;",
      replace: "this.votedFor = null;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/vote.ts", "core/votes", [
    {
      id: "EL07",
      title: "a follower votes for several candidates in the same term",
      find: 'if (kind === "vote" && state.votedFor !== null && state.votedFor !== candidate) return "votedForOther";',
      replace:
        'if (kind === "vote" && state.votedFor !== null && state.votedFor !== candidate && state.role !== "follower") return "votedForOther";',
    },
  ]),
  ...bugsIn("packages/raft/src/core/handlers.ts", "core/votes", [
    {
      id: "EL09",
      title: "vote responses of an earlier term are counted",
      find: `  "RequestVote",
  "EntryStatusRequest",`,
      replace: `  "RequestVote",
  "RequestVoteResponse",
  "EntryStatusRequest",`,
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/role.ts", "core/votes", [
    {
      id: "EL15",
      title: "stepping down in the same term clears votedFor",
      find: 'const wasFollower = state.role === "follower";',
      replace: `const wasFollower = state.role === "follower";
  if (!wasFollower && term === state.currentTerm) state.votedFor = null;`,
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/campaign.ts", "core/pre-votes", [
    {
      id: "EL27",
      title: "granted pre-votes are counted as votes",
      find: '  else if (outcome === "won") startElection(state, "a quorum granted its pre-vote", false);',
      replace: `  else if (outcome === "won") {
    const { votes } = state;
    startElection(state, "a quorum granted its pre-vote", false);
    for (const [id, granted] of votes) if (id !== state.id) state.votes.set(id, granted);
  }`,
    },
  ]),
  ...bugsIn("packages/raft/src/core/membership/quorum.ts", "core/changes", [
    {
      id: "EL43",
      title: "half of an even number of voters counts as a majority",
      find: "return Math.floor(size / 2) + 1;",
      replace: "return Math.ceil(size / 2);",
    },
    {
      id: "EL44",
      title: "the votes of learners are counted",
      find: '  if (hasQuorum(configuration, (id) => votes.get(id) === true)) return "won";',
      replace: `  const counted = { ...configuration, voters: [...configuration.voters, ...configuration.learners] };
  if (hasQuorum(counted, (id) => votes.get(id) === true)) return "won";`,
      caughtBy: { file: "core/votes" },
    },
  ]),

  // Leader Completeness: a new leader has every committed entry.
  ...bugsIn("packages/raft/src/core/replication/log.ts", "core/votes", [
    {
      id: "EL11",
      title: "the up-to-date check accepts a log that is at least as long but has an older last term",
      find: "return lastLogTerm > this.lastTerm || (lastLogTerm === this.lastTerm && lastLogIndex >= this.lastIndex);",
      replace: "return lastLogTerm > this.lastTerm || lastLogIndex >= this.lastIndex;",
    },
    {
      id: "EL14",
      title: "a log with no entries after its snapshot reports 0 as its last term",
      find: "return this.termAt(this.lastIndex) ?? this.#start.term;",
      replace: "return this.#entries.at(-1)?.term ?? 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/vote.ts", "core/votes", [
    {
      id: "EL24",
      title: "a vote is granted without checking that the candidate's log is up to date",
      find: "  return state.log.isUpToDate(lastLogIndex, lastLogTerm) ? null :",
      replace: '  return kind === "vote" || state.log.isUpToDate(lastLogIndex, lastLogTerm) ? null :',
    },
  ]),

  // Persistent state: the disk backs every term, vote and acknowledgement that a node has sent.
  ...bugsIn("packages/raft/src/core/outbox.ts", "core/durability", [
    {
      id: "EL01",
      title: "votes and vote requests are sent before the term and vote are durable",
      find: "const needed = Math.max(ticket, state.persistence.hardStateTicket);",
      replace: "const needed = ticket;",
    },
    {
      id: "EL42",
      title: "responses that waited for a disk write are sent with the newer term",
      find: `    if (message.term < state.currentTerm) continue;
    if (ticket <= persistence.completedTicket) output.messages.push({ to, message });`,
      replace:
        "    if (ticket <= persistence.completedTicket) output.messages.push({ to, message: { ...message, term: state.currentTerm } });",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/campaign.ts", "core/changes", [
    {
      id: "EL02",
      title: "a candidate counts its own vote before it is durable",
      find: "  state.votes = new Map();",
      replace: "  state.votes = new Map([[state.id, true]]);",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/vote.ts", "core/votes", [
    {
      id: "EL04",
      title: "a vote is not persisted unless the term also changes",
      find: `    state.votedFor = candidate;
    markHardStateDirty(state);`,
      replace: `    state.votedFor = candidate;
    if (state.currentTerm === 0) markHardStateDirty(state);`,
    },
  ]),
  ...bugsIn("packages/raft/src/core/turn.ts", "core/votes", [
    {
      id: "EL05",
      title: "the term is persisted without the vote",
      find: "const hardState: HardState = { currentTerm, votedFor, commitIndex };",
      replace: "const hardState: HardState = { currentTerm, votedFor: votedFor === null ? votedFor : null, commitIndex };",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/role.ts", "core/votes", [
    {
      id: "EL06",
      title: "a vote is sent once the previous batch is durable, instead of the batch that records the vote",
      find: "state.persistence.hardStateTicket = state.persistence.nextTicket;",
      replace: "state.persistence.hardStateTicket = state.persistence.nextTicket - 1;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/append-entries.ts", "core/replicated-log", [
    {
      id: "RC05",
      title: "an append is acknowledged up to the end of the follower's log",
      find: `      prevLogIndex,
      matchIndex,
      hintIndex: 0,`,
      replace: `      prevLogIndex,
      matchIndex: log.lastIndex,
      hintIndex: 0,`,
    },
    {
      id: "RC06",
      title: "an append is acknowledged before it is durable",
      find: `    log.ticketOf(Math.min(matchIndex, log.lastIndex)),
`,
      replace: `    0,
`,
    },
    {
      id: "RC07",
      title: "an empty append acknowledges entries that are not durable yet",
      find: `    log.ticketOf(Math.min(matchIndex, log.lastIndex)),
`,
      replace: `    message.entries.length === 0 ? 0 : log.ticketOf(Math.min(matchIndex, log.lastIndex)),
`,
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log-append.ts", "core/replicated-log", [
    {
      id: "RC12",
      title: "entries that replace truncated entries are not written to disk",
      find: `  state.persistence.unsavedFrom = Math.min(state.persistence.unsavedFrom, from);
`,
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/write-segments.ts", "runtime/log/log-multi-segment", [
    {
      id: "WL20",
      title: "a segment header records the term without the vote",
      find: "return { hardState, start: start.index > last.index ? last : start, last };",
      replace: "return { hardState: { ...hardState, votedFor: null }, start: start.index > last.index ? last : start, last };",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/batch.ts", "runtime/log/log-history", [
    {
      id: "WL23",
      title: "batches that are written together store the hard state of the first instead of the last",
      find: "const newest = new Map(writes.map(({ group, batch }) => [group, batch.hardState]));",
      replace: "const newest = new Map([...writes].reverse().map(({ group, batch }) => [group, batch.hardState]));",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/log-closer.ts", "runtime/log/log-groups", [
    {
      id: "WB17",
      title: "the final commit index is stored without the vote",
      find: "{ ...hardState, commitIndex }",
      replace: "{ ...hardState, votedFor: null, commitIndex }",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/carry-forward.ts", "runtime/log/log-groups", [
    {
      id: "WB18",
      title: "entries are carried forward without the group's vote",
      find: "{ hardState, logStart: { position: start,",
      replace: "{ hardState: { ...hardState, votedFor: null }, logStart: { position: start,",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/process/data-directory.ts",
    { file: "runtime/host/closed-groups", test: "elects no second leader" },
    [
      {
        id: "CG01",
        title: "a closed group is reopened without its log, term and vote",
        find: `unread.set(group, null);
          return had;`,
        replace: "return had;",
      },
      {
        id: "FI17",
        title: "a node whose log is missing starts as if it had never voted",
        find: "if (found !== null && found.boot > 0 && segments === 0)",
        replace: "if (found !== null && found.boot < 0 && segments === 0)",
        caughtBy: { file: "runtime/node" },
      },
    ],
  ),

  // Durable commitment: a leader commits only entries of its own term that are durable on a quorum.
  ...bugsIn("packages/raft/src/core/replication/commit.ts", "core/replicated-log", [
    {
      id: "RC01",
      title: "a leader commits an entry of an earlier term by counting replicas",
      find: `  if (log.termAt(candidate) !== state.currentTerm) return;
`,
      replace: "",
    },
    {
      id: "RC08",
      title: "a leader counts its own entries before they are durable",
      find: "id === state.id ? log.durableIndex : (leadership.progress.get(id)?.matchIndex ?? 0),",
      replace: "id === state.id ? log.lastIndex : (leadership.progress.get(id)?.matchIndex ?? 0),",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log.ts", "core/replicated-log", [
    {
      id: "RC10",
      title: "a completed disk write also marks the entries of the next write as durable",
      find: "if (run.ticket > ticket) break;",
      replace: "if (run.ticket > ticket + 1) break;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/append-entries.ts", "core/replicated-log", [
    {
      id: "RC18",
      title: "a leader advances matchIndex to the hint of a rejected AppendEntries",
      find: 'enterProgress(state, progress, "probe", Math.min(nextIndex, message.prevLogIndex));',
      replace: `progress.matchIndex = Math.max(progress.matchIndex, agreed);
  enterProgress(state, progress, "probe", Math.min(nextIndex, message.prevLogIndex));`,
    },
  ]),
  ...bugsIn("packages/raft/src/core/handlers.ts", "core/replicated-log", [
    {
      id: "RC20",
      title: "a leader counts AppendEntries responses from an earlier term",
      find: `  "RequestVote",
  "EntryStatusRequest",`,
      replace: `  "RequestVote",
  "AppendEntriesResponse",
  "EntryStatusRequest",`,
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
  ]),
  ...bugsIn("packages/raft/src/core/replication/quiescence.ts", "sim/groups/random-hosts", [
    {
      id: "QU19",
      title: "a leader quiesces, which tells its followers to commit, before its log is committed",
      find: "if (commitIndex !== log.lastIndex || log.durableIndex !== log.lastIndex) return false;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/loop/proposal-dispatcher.ts", "runtime/group/sessions/client-session", [
    {
      id: "ND06",
      title: "a command is reported as successful as soon as the leader has appended it",
      find: "this.#parts.proposals.placed(batch, outcome.firstIndex, outcome.term, outcome.counts);",
      replace: `this.#parts.proposals.placed(batch, outcome.firstIndex, outcome.term, outcome.counts);
for (let offset = 0; offset < batch.length; offset += 1)
this.#parts.proposals.applied(outcome.firstIndex + offset, outcome.term, undefined);`,
    },
  ]),

  // State Machine Safety: every node applies the same entry at an index, and only once it is committed.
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
  ]),
  ...bugsIn("packages/raft/src/core/replication/heartbeat.ts", "core/replicated-log", [
    {
      id: "RC03",
      title: "a heartbeat carries a commit index that is not capped at the follower's matchIndex",
      find: "const leaderCommit = Math.min(Math.max(progress.matchIndex, progress.forgotten), state.commitIndex);",
      replace: "const leaderCommit = state.commitIndex;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/state.ts", "core/limits", [
    {
      id: "RC25",
      title: "a restarted node does not reapply the committed entries after its snapshot",
      find: "    this.deliveredIndex = snapshot.lastIncludedIndex;",
      replace: "    this.deliveredIndex = this.commitIndex;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/commit.ts", "core/replicated-log", [
    {
      id: "RC37",
      title: "entries are applied before they are durable locally",
      find: "Math.min(commitIndex, log.durableIndex, lastApplied",
      replace: "Math.min(commitIndex, log.lastIndex, lastApplied",
    },
  ]),
  ...bugsIn("packages/raft/src/core/snapshot/snapshot.ts", "core/snapshot-order", [
    {
      id: "SN04",
      title: "entries after an installed snapshot are kept although the log conflicts with the snapshot",
      find: "const keepSuffix = log.matches(lastIncludedIndex, lastIncludedTerm);",
      replace: "const keepSuffix = log.lastIndex > lastIncludedIndex;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-work.ts", "runtime/offline/disaster", [
    {
      id: "SN15",
      title: "a snapshot captures the state one turn later than its last included index",
      find: "      return runner.freeze();",
      replace: `      let frozen: ReturnType<typeof runner.freeze> | null = null;
      const frozenLate = (): ReturnType<typeof runner.freeze> => {
        frozen ??= runner.freeze();
        return frozen;
      };
      return { next: () => frozenLate().next() };`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-takeover.ts", "runtime/node", [
    {
      id: "SN22",
      title: "the state machine is replaced from a stale snapshot that the core has rejected",
      find: 'core.snapshotInstalled(now, metadata) ? "installed" : "overtaken"',
      replace: 'core.snapshotInstalled(now, metadata) || now > -1 ? "installed" : "overtaken"',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/driver.ts", "runtime/node", [
    {
      id: "ND27",
      title: "entries that were committed before a snapshot was installed are applied after it",
      find: "if (output.committed.length > 0) applyQueue.add(output.committed); this.#carryOut(output);",
      replace: "this.#carryOut(output); if (output.committed.length > 0) applyQueue.add(output.committed);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/wire/frame.ts", "runtime/wire/append-checksums", [
    {
      id: "ND15",
      title: "the checksum of a frame is not verified",
      find: "if (checksum === expected) {",
      replace: "if (checksum >= 0) {",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/peers/message-sender.ts", "runtime/host/shared-network", [
    {
      id: "GR09",
      title: "the messages of every group are sent as messages of group 0",
      find: "const bytes = encodeMessage(this.#group, message);",
      replace: "const bytes = encodeMessage(0, message);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/requests.ts", "runtime/requests", [
    {
      id: "FL15",
      title: "a command in the log changes when its caller reuses the buffer",
      find: "node.proposals.copy(command)",
      replace: "command",
    },
  ]),

  // Liveness: a leader without a quorum steps down, and a slow follower catches up.
  ...bugsIn("packages/raft/src/core/replication/quiescence.ts", "core/quiescence", [
    {
      id: "QU01",
      title: "a leader without a quorum quiesces, and stays in office",
      find: "return hasQuorum(configuration, isPresent);",
      replace: "return hasQuorum(configuration, isPresent) || true;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/signs-of-life.ts", "core/signs-of-life", [
    {
      id: "FL28",
      title: "a sign of life counts as a response, and so keeps a leader forever",
      find: "progress.signOfLifeAt = now;",
      replace: "progress.lastContact = now;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/reads.ts", "sim/slow/seeds", [
    {
      id: "FL20",
      title: "a late ReadIndex response is discarded",
      find: "this.#mustRetry && this.#inFlight.size >= maxRequests",
      replace: "this.#mustRetry && maxRequests > 0",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/follower-retention.ts", "sim/slow/seeds", [
    {
      id: "FL31",
      title: "the log is compacted while a follower receives a snapshot",
      find: "if (left < 0) break;",
      replace: "if (left !== 0) break;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/peers/member-hosts.ts", "runtime/host/live-hosts", [
    {
      id: "LH09",
      title: "a live host excuses a replica that it has reported as stopped",
      find: " || this.#troubles?.has(member) === true",
      replace: "",
    },
  ]),
];
