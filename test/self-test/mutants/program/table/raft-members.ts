/** Membership changes (Raft section 6, dissertation chapter 4). */
import { bugsIn, type Mutant } from "../mutant.js";

export const MEMBERS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/membership/membership.ts", "core/changes", [
    {
      id: "MT02",
      title: "a learner that caught up and then went down is promoted",
      find: "silent || progress.matchIndex < target",
      replace: "progress.matchIndex < target",
    },
    {
      id: "MB01",
      title: "a configuration change is accepted before an entry of the leader's term is committed",
      find: 'if (state.commitIndex < leadership.firstIndexOfTerm) return { refusal: "termNotCommitted" };',
      replace: 'if (state.commitIndex < 0) return { refusal: "termNotCommitted" };',
    },
    {
      id: "MB02",
      title: "a configuration change is accepted while the previous one is uncommitted",
      find: 'if (latest.index > state.commitIndex || isJoint(latest.configuration)) return { refusal: "changePending" };',
      replace: 'if (isJoint(latest.configuration)) return { refusal: "changePending" };',
    },
    {
      id: "MB03",
      title: "the leader leaves the joint configuration before it is committed",
      find: "if (index > state.commitIndex || state.commitIndex < leadership.firstIndexOfTerm) return;",
      replace:
        "if ((index > state.commitIndex && !isJoint(configuration)) || state.commitIndex < leadership.firstIndexOfTerm) return;",
    },
    {
      id: "MB26",
      title: "a configuration change is accepted although the expected configuration index is stale",
      find: "if (expectedIndex !== null && expectedIndex !== latest.index)",
      replace: "if (expectedIndex !== null && expectedIndex > latest.index)",
    },
    {
      id: "MB40",
      title: "a removed member rejoins under its old ID",
      find: "if (next.members.some(({ id }) => hasLeftBefore(state, id)))",
      replace: 'if (next.members.some(({ id }) => hasLeftBefore(state, id) && id === ""))',
    },
  ]),
  ...bugsIn("packages/raft/src/core/membership/quorum.ts", "core/changes", [
    {
      id: "MB04",
      title: "an entry in a joint configuration commits with one majority of the old and new voters combined",
      find: "return Math.min(incoming, majorityValue(configuration.votersOutgoing, valueAt));",
      replace: "return majorityValue([...new Set([...configuration.voters, ...configuration.votersOutgoing])], valueAt);",
    },
    {
      id: "MB05",
      title: "a candidate in a joint configuration wins with one majority of the old and new voters combined",
      find: '  if (hasQuorum(configuration, (id) => votes.get(id) === true)) return "won";',
      replace:
        '  const voters = [...new Set([...configuration.voters, ...configuration.votersOutgoing])];\n  if (hasQuorum({ ...configuration, voters, votersOutgoing: [] }, (id) => votes.get(id) === true)) return "won";',
      caughtBy: { file: "core/votes" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/commit.ts", "core/changes", [
    {
      id: "MB06",
      title: "a leader that is no longer a voter counts itself toward the commit quorum",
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
      title: "the leader keeps its old replication progress for a removed member that rejoins",
      find: "    } else if (progress.removalNotice === null) {\n      targets.set(id, progress);",
      replace: "    } else {\n      progress.removalNotice = null;\n      targets.set(id, progress);",
    },
    {
      id: "MB13",
      title: "truncating several configuration entries from the log rolls back only the newest",
      find: "while (latestConfiguration(state).index >= from) {",
      replace: "if (latestConfiguration(state).index >= from) {",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/vote.ts", "core/changes", [
    {
      id: "MB21",
      title: "a node that has not received any configuration grants votes",
      find: "if (configurationOf(state).voters.length === 0) return",
      replace: "if (configurationOf(state).voters.length < 0) return",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/membership/membership.ts", "runtime/strangers", [
    {
      id: "MB23",
      title: "a node whose data directory holds a former member's log is admitted as a new member",
      find: "let isFormer = wasMember;\n      if (!wasMember)",
      replace: "let isFormer = wasMember && name === id;\n      if (!isFormer)",
    },
    {
      id: "MB33",
      title: "a member that was just removed is readmitted as new, based on a report from before it joined",
      find: "this.#wereMembers.delete(id);\n    this.#identify();",
      replace: 'if (id === "") this.#wereMembers.delete(id);\n    this.#identify();',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/foreign-directory.ts", "runtime/advice", [
    {
      id: "MB90",
      title: "a directory whose entries are all in older segments is said to be unused",
      find: "isBlank(hardState) && last.index === 0",
      replace: "true",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/membership/membership.ts", "runtime/advice", [
    {
      id: "MB91",
      title: "a lagging follower advises moving a current member's directory aside",
      find: "report.lastIndex <= raft.configurationIndex",
      replace: "true",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/cluster-bootstrap.ts", "runtime/strangers", [
    {
      id: "MB41",
      title: "a sole initial member that was wiped and partly readmitted bootstraps a cluster of its own",
      find: "storage.joined || ",
      replace: "",
    },
    {
      id: "MB60",
      title: "an initial member that is started with join forgets the initial configuration",
      find: "storage.joined || (!isInitial",
      replace: "storage.joined || this.#options.join || (!isInitial",
      caughtBy: { file: "runtime/join" },
    },
    {
      id: "MB61",
      title: "a member that is started with join and a partial list of members takes that list for the initial configuration",
      find: "hasSameNames(cluster, [{ name: id }, ...storage.founders])",
      replace: "hasSameNames(cluster, cluster) && cluster.length > 0",
      caughtBy: { file: "runtime/join" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/status/hazards.ts", "runtime/join", [
    {
      id: "MB62",
      title: "a sole initial member that would bootstrap again after the loss of its disk does not warn",
      find: "if (!wouldBootstrapAgain(this.#group)) return false;",
      replace: "if (wouldBootstrapAgain(this.#group)) return false;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/membership/sole-initial-member.ts", "runtime/join", [
    {
      id: "MB70",
      title: "a sole initial member without join promotes a learner",
      find: "change.add.length + change.promote.length > 0",
      replace: "change.add.length > 0",
    },
    {
      id: "MB71",
      title: "one forced change lets a member's later changes pass too",
      find: "each.from === from && each.requestId === requestId",
      replace: "each.from === from",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/peers/incoming-messages.ts", "runtime/join", [
    {
      id: "MB72",
      title: "a sole initial member without join adds a voter if another member forwards the change",
      find: 'if (message.type === "ChangeRequest" && growth.intercept(from, message)) return;',
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-takeover.ts", "runtime/machine-factory", [
    {
      id: "MB63",
      title: "a snapshot is restored into the live state",
      find: "runner.durable === null && machine === runner.machine",
      replace: "false",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/state-loader.ts", "runtime/machine-factory", [
    {
      id: "MB95",
      title: "two groups share one state machine",
      find: "claims.set(machine, this.#claim);",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/data-directory.ts", "runtime/strangers", [
    {
      id: "MB44",
      title: "a node that has joined a cluster can bootstrap another if its log never reached the disk",
      find: "hasHistory || owner.joined?.takenInAt != null;",
      replace: "hasHistory;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/shutdown.ts", "runtime/strangers", [
    {
      id: "MB45",
      title: "a node that learns of its removal keeps acknowledging commands until it stops",
      find: `      group.running?.driver.feed((raft, now) => raft.dismiss(now));
      if (group.mayReturn) return this.#awaitReturn();`,
      replace: `      if (group.mayReturn) group.running?.driver.feed((raft, now) => raft.dismiss(now));
      if (group.mayReturn) return this.#awaitReturn();`,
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
