/** Membership changes (Raft section 6, dissertation chapter 4). */
import { bugsIn, type Mutant } from "../mutant.js";

export const MEMBERS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/membership/membership.ts", "core/changes", [
    {
      id: "MB01",
      title: "a change is taken before an entry of the leader's term is committed",
      find: 'if (state.commitIndex < leadership.firstIndexOfTerm) return { refusal: "termNotCommitted" };',
      replace: 'if (state.commitIndex < 0) return { refusal: "termNotCommitted" };',
    },
    {
      id: "MB02",
      title: "a change is taken while the last one is not committed",
      find: 'if (latest.index > state.commitIndex || isJoint(latest.configuration)) return { refusal: "changePending" };',
      replace: 'if (isJoint(latest.configuration)) return { refusal: "changePending" };',
    },
    {
      id: "MB03",
      title: "the joint configuration is left before it is committed",
      find: "if (index > state.commitIndex || state.commitIndex < leadership.firstIndexOfTerm) return;",
      replace:
        "if ((index > state.commitIndex && !isJoint(configuration)) || state.commitIndex < leadership.firstIndexOfTerm) return;",
    },
    {
      id: "MB26",
      title: "a change is made although the configuration is not the one that was expected",
      find: "if (expectedIndex !== null && expectedIndex !== latest.index)",
      replace: "if (expectedIndex !== null && expectedIndex > latest.index)",
    },
    {
      id: "MB40",
      title: "a member that left comes back under its old id",
      find: "if (next.members.some(({ id }) => hasLeftBefore(state, id)))",
      replace: 'if (next.members.some(({ id }) => hasLeftBefore(state, id) && id === ""))',
    },
  ]),
  ...bugsIn("packages/raft/src/core/membership/quorum.ts", "core/changes", [
    {
      id: "MB04",
      title: "a majority of old and new voters taken together commits",
      find: "return Math.min(incoming, majorityValue(configuration.votersOutgoing, valueAt));",
      replace: "return majorityValue([...new Set([...configuration.voters, ...configuration.votersOutgoing])], valueAt);",
    },
    {
      id: "MB05",
      title: "a majority of old and new voters taken together elects",
      find: '  if (quorumValue(configuration, (id) => (votes.get(id) === true ? 1 : 0)) === 1) return "won";',
      replace:
        '  const voters = [...new Set([...configuration.voters, ...configuration.votersOutgoing])];\n  if (quorumValue({ ...configuration, voters, votersOutgoing: [] }, (id) => (votes.get(id) === true ? 1 : 0)) === 1) return "won";',
      caughtBy: { file: "core/votes" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/commit.ts", "core/changes", [
    {
      id: "MB06",
      title: "a leader that is no voter any more counts itself",
      find: "const candidate = quorumValue(configurationOf(state), (id) =>",
      replace: `const now = configurationOf(state);
  const candidate = quorumValue({ ...now, voters: [...new Set([...now.voters, state.id])] }, (id) =>`,
    },
  ]),
  ...bugsIn("packages/raft/src/core/reads/read-index.ts", "core/reads", [
    {
      id: "MB07",
      title: "a read in a joint configuration is confirmed by the new voters alone",
      find: "const confirmed = quorumValue(configurationOf(state), (id) =>",
      replace: "const confirmed = quorumValue({ ...configurationOf(state), votersOutgoing: [] }, (id) =>",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log-append.ts", "core/changes", [
    {
      id: "MB11",
      title: "a member that left and comes back keeps what the leader knew of it",
      find: "    } else if (progress.removalNotice === null) {\n      targets.set(id, progress);",
      replace: "    } else {\n      progress.removalNotice = null;\n      targets.set(id, progress);",
    },
    {
      id: "MB13",
      title: "of several configurations that are cut from the log only the newest goes",
      find: "while (latestConfiguration(state).index >= from) {",
      replace: "if (latestConfiguration(state).index >= from) {",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/vote.ts", "core/changes", [
    {
      id: "MB21",
      title: "a member that nobody has told of any configuration votes",
      find: "if (configurationOf(state).voters.length === 0) return",
      replace: "if (configurationOf(state).voters.length < 0) return",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/membership/membership.ts", "runtime/strangers", [
    {
      id: "MB23",
      title: "a directory that holds an earlier membership's log is taken in as a new member",
      find: "let isFormer = wasMember;\n      if (!wasMember)",
      replace: "let isFormer = wasMember && name === id;\n      if (!isFormer)",
    },
    {
      id: "MB33",
      title: "a member that was just removed is taken in again as new, by what it said before it was a member",
      find: "this.#wereMembers.delete(id);\n    this.#identify();",
      replace: 'if (id === "") this.#wereMembers.delete(id);\n    this.#identify();',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/host-process.ts", "runtime/strangers", [
    {
      id: "MB41",
      title: "the only founder, wiped and half taken in again, founds a cluster by itself",
      find: "storage.joined || ",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/data-directory.ts", "runtime/strangers", [
    {
      id: "MB44",
      title: "a node that was a member may found a cluster, because its log never came to the disk",
      find: "hasLived || owner.joined?.takenInAt != null;",
      replace: "hasLived;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/group.ts", "runtime/strangers", [
    {
      id: "MB45",
      title: "a node that hears that it is no member acknowledges commands until it stops",
      find: `      this.#started?.driver.feed((raft, now) => raft.dismiss(now));
      if (this.mayReturn) return;`,
      replace: "      if (this.mayReturn) return this.#started?.driver.feed((raft, now) => raft.dismiss(now));",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/campaign.ts", "core/changes", [
    {
      id: "MB46",
      title: "votes are counted in the committed configuration",
      find: "voteOutcome(configurationOf(state), state.votes)",
      replace: "voteOutcome(possibleConfigurations(state)[0]?.configuration ?? configurationOf(state), state.votes)",
    },
    {
      id: "MB47",
      title: "votes are counted in the committed configuration if the commit index lags by two or more (etcd-io/raft#558)",
      find: "voteOutcome(configurationOf(state), state.votes)",
      replace: "voteOutcome(possibleConfigurations(state).slice(0, -2)[0]?.configuration ?? configurationOf(state), state.votes)",
    },
  ]),
];
