/** Elections, terms and votes (Raft section 5.2 and 5.4.1, dissertation 4.2.3 and 9.6). */
import { bugsIn, type Mutant } from "../mutant.js";

export const ELECTION: readonly Mutant[] = [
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
  ...bugsIn("packages/raft/src/core/election/campaign.ts", "core/votes", [
    {
      id: "EL02",
      title: "a candidate counts its own vote before it is durable",
      find: "  state.votes = new Map();",
      replace: "  state.votes = new Map([[state.id, true]]);",
      caughtBy: { file: "core/changes" },
    },
    {
      id: "EL27",
      title: "granted pre-votes are counted as votes",
      find: '  else if (outcome === "won") startElection(state, "a quorum granted its pre-vote", false);',
      replace: `  else if (outcome === "won") {
    const { votes } = state;
    startElection(state, "a quorum granted its pre-vote", false);
    for (const [id, granted] of votes) if (id !== state.id) state.votes.set(id, granted);
  }`,
      caughtBy: { file: "core/pre-votes" },
    },
    {
      id: "EL28",
      title: "a refused vote is counted as granted",
      find: "if (state.votes?.get(from) !== true) state.votes?.set(from, voteGranted);",
      replace: "state.votes?.set(from, true);",
    },
    {
      id: "EL36",
      title: "a learner campaigns",
      find: "some(({ configuration }) => isVoter(configuration, state.id));",
      replace: "some(({ configuration }) => configuration.members.some((member) => member.id === state.id));",
    },
    {
      id: "EL46",
      title: "a learner that leads relies on leases",
      find: "state.leadership.leasesEnded = !mayCampaign(state);",
      replace: "",
      caughtBy: { file: "core/pre-votes" },
    },
    {
      id: "EL47",
      title: "a learner campaigns during a lease that it has promised",
      find: " || isBarred(state) || state.now < campaignsFrom(state)) return;",
      replace: " || isBarred(state)) return;",
      caughtBy: { file: "core/pre-votes" },
    },
  ]),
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
      id: "EL04",
      title: "a vote is not persisted unless the term also changes",
      find: "    state.votedFor = candidate;\n    markHardStateDirty(state);",
      replace: "    state.votedFor = candidate;\n    if (state.currentTerm === 0) markHardStateDirty(state);",
    },
    {
      id: "EL07",
      title: "a follower votes for several candidates in the same term",
      find: 'if (kind === "vote" && state.votedFor !== null && state.votedFor !== candidate) return "votedForOther";',
      replace:
        'if (kind === "vote" && state.votedFor !== null && state.votedFor !== candidate && state.role !== "follower") return "votedForOther";',
    },
    {
      id: "EL24",
      title: "a vote is granted without checking that the candidate's log is up to date",
      find: "  return state.log.isUpToDate(lastLogIndex, lastLogTerm) ? null :",
      replace: '  return kind === "vote" || state.log.isUpToDate(lastLogIndex, lastLogTerm) ? null :',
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
    {
      id: "EL15",
      title: "stepping down in the same term clears votedFor",
      find: 'const wasFollower = state.role === "follower";',
      replace: `const wasFollower = state.role === "follower";
  if (!wasFollower && term === state.currentTerm) state.votedFor = null;`,
    },
    {
      id: "EL16",
      title: "a message from the leader sets votedFor to that leader",
      find: "  noteLeaderOfTerm(state, leader);\n  if (state.role",
      replace: "  noteLeaderOfTerm(state, leader);\n  state.votedFor = leader;\n  if (state.role",
    },
    {
      id: "EL40",
      title: "a second leader in the same term goes undetected",
      find: "    known === null || known === leader,\n",
      replace: "    known === null || known.length > 0,\n",
    },
  ]),
  ...bugsIn("packages/raft/src/core/handlers.ts", "core/votes", [
    {
      id: "EL09",
      title: "vote responses of an earlier term are counted",
      find: '  "RequestVote",\n  "EntryStatusRequest",',
      replace: '  "RequestVote",\n  "RequestVoteResponse",\n  "EntryStatusRequest",',
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log.ts", "core/votes", [
    {
      id: "EL11",
      title: "the up-to-date check accepts a log that is at least as long but has an older last term",
      find: "return lastLogTerm > this.lastTerm || (lastLogTerm === this.lastTerm && lastLogIndex >= this.lastIndex);",
      replace: "return lastLogTerm > this.lastTerm || lastLogIndex >= this.lastIndex;",
    },
    {
      id: "EL12",
      title: "the up-to-date check compares only the last term",
      find: "return lastLogTerm > this.lastTerm || (lastLogTerm === this.lastTerm && lastLogIndex >= this.lastIndex);",
      replace: "return lastLogTerm >= this.lastTerm || lastLogIndex > Number.MAX_SAFE_INTEGER;",
      caughtBy: { file: "core/pre-votes" },
    },
    {
      id: "EL14",
      title: "a log with no entries after its snapshot reports 0 as its last term",
      find: "return this.termAt(this.lastIndex) ?? this.#start.term;",
      replace: "return this.#entries.at(-1)?.term ?? 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/membership/quorum.ts", "core/votes", [
    {
      id: "EL43",
      title: "half of an even number of voters counts as a majority",
      find: "return Math.floor(size / 2) + 1;",
      replace: "return Math.ceil(size / 2);",
      caughtBy: { file: "core/changes" },
    },
    {
      id: "EL44",
      title: "the votes of learners are counted",
      find: '  if (hasQuorum(configuration, (id) => votes.get(id) === true)) return "won";',
      replace:
        '  const counted = { ...configuration, voters: [...configuration.voters, ...configuration.learners] };\n  if (hasQuorum(counted, (id) => votes.get(id) === true)) return "won";',
    },
    {
      id: "EL45",
      title: "a candidate in a joint configuration wins with only one of the two majorities",
      find: '  if (hasQuorum(configuration, (id) => votes.get(id) === true)) return "won";',
      replace:
        '  const sets = [configuration.voters, configuration.votersOutgoing].map((voters) => ({ ...configuration, voters, votersOutgoing: [] }));\n  if (sets.some((set) => hasQuorum(set, (id) => votes.get(id) === true))) return "won";',
    },
  ]),
];
