/** Membership changes, the identity of members, and the lifecycle of a host's groups. */
import { bugsIn, type Mutant } from "../mutant.js";

export const MEMBERSHIP: readonly Mutant[] = [
  // Quorum intersection: decisions use the latest configuration, with both majorities if it is joint.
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
      replace: `  const voters = [...new Set([...configuration.voters, ...configuration.votersOutgoing])];
  if (hasQuorum({ ...configuration, voters, votersOutgoing: [] }, (id) => votes.get(id) === true)) return "won";`,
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
  ...bugsIn("packages/raft/src/core/election/campaign.ts", "core/changes", [
    {
      id: "MB46",
      title: "votes are counted in the committed configuration",
      find: "voteOutcome(configurationOf(state), state.votes)",
      replace: "voteOutcome(possibleConfigurations(state)[0]?.configuration ?? configurationOf(state), state.votes)",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log-append.ts", "core/changes", [
    {
      id: "MB13",
      title: "truncating several configuration entries from the log rolls back only the newest",
      find: "while (latestConfiguration(state).index >= from) {",
      replace: "if (latestConfiguration(state).index >= from) {",
    },
  ]),
  ...bugsIn("packages/raft/src/core/snapshot/snapshot.ts", "core/membership", [
    {
      id: "SN06",
      title: "a follower ignores the configuration of an installed snapshot",
      find: "[{ index: metadata.configurationIndex, configuration: metadata.configuration }, ...above]",
      replace: "[before, ...above]",
    },
    {
      id: "SN14",
      title: "a snapshot can carry a configuration from after its last included index",
      find: "state.configurations.findLast((each) => each.index <= index);",
      replace: "state.configurations.findLast((each) => each.index <= Math.max(index, state.log.lastIndex));",
      caughtBy: { file: "core/configuration" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/state.ts", "core/membership", [
    {
      id: "SN18",
      title: "a restarted node ignores configurations that it does not know to be committed",
      find: "this.configurations = configurationsIn(start);",
      replace: "this.configurations = configurationsIn(start).filter(({ index }) => index <= this.commitIndex);",
    },
  ]),

  // One change at a time: a leader appends a configuration only after the previous one is committed.
  ...bugsIn("packages/raft/src/core/membership/membership.ts", "core/changes", [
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
  ]),

  // A member that has lost its data returns as a new one, and only one process runs under an ID.
  ...bugsIn("packages/raft/src/runtime/member-id.ts", "runtime/members", [
    {
      id: "ND11",
      title: "a member ID ignores the incarnation, so a node that lost its disk keeps its identity",
      find: 'return incarnation.toString(16).padStart(16, "0");',
      replace: 'return (incarnation * 0n).toString(16).padStart(16, "0");',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/static-bootstrap.ts", "runtime/members", [
    {
      id: "ND12",
      title: "bootstrap accepts a new incarnation of an initial member that is already recorded",
      find: 'if (known === undefined && hasSameState) return "record";',
      replace: 'if (known !== incarnation) return "record";',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/peers.ts", "runtime/members", [
    {
      id: "ND14",
      title: "a message is sent to another incarnation that has the member's name",
      find: "const link = this.#linkTo.get(to);",
      replace: "const link = this.#linkTo.get(to) ?? this.#links.get(memberName(to));",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/membership/membership.ts", "runtime/strangers", [
    {
      id: "MB23",
      title: "a node whose data directory holds a former member's log is admitted as a new member",
      find: `let isFormer = wasMember;
      if (!wasMember)`,
      replace: `let isFormer = wasMember && name === id;
      if (!isFormer)`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/replica-file.ts", "runtime/discovery/replicas", [
    {
      id: "DS11",
      title: "a replica that lost its log keeps its identity",
      find: "if (stored.hasNode && identity === null)",
      replace: "if (stored.hasNode && identity === null && stored.cluster === null)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/relocation.ts", "runtime/discovery/copies", [
    {
      id: "DS24",
      title: "a copy of a member starts although the original member responds",
      find: "const twins = [...neighbors.reports.values()].filter((report) => isTwin(report, own));",
      replace: "const twins = [...neighbors.reports.values()].filter((report) => isTwin(report, own) && report.isLeaving);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/vetting.ts", "runtime/copies", [
    {
      id: "DS28",
      title: "a second process is accepted at a member's address while the first is connected",
      find: "if (isListed && !peers.reaches(id) && !isKnownCopy)",
      replace: "if (isListed && !isKnownCopy)",
    },
  ]),

  // One cluster: bootstrap and recovery never create a second cluster beside a working one.
  ...bugsIn("packages/raft/src/runtime/process/static-bootstrap.ts", "runtime/members", [
    {
      id: "ND13",
      title: "an initial member completes bootstrap before the others have reported the same incarnations",
      find: "return isAgreed && this.#records.size === this.#others.length + 1;",
      replace: "return this.#records.size === this.#others.length + 1 && ours.length > 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/cluster-bootstrap.ts", "runtime/strangers", [
    {
      id: "MB41",
      title: "a sole initial member that was wiped and partly readmitted bootstraps a cluster of its own",
      find: "storage.joined || ",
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
  ...bugsIn("packages/raft/src/runtime/discovery/applicant.ts", "sim/deployment/deployment", [
    {
      id: "DS01",
      title: "a replica forgets a cluster that discovery stops listing",
      find: "this.#witness ??= members[0] ?? null;",
      replace: "this.#witness = members[0] ?? null;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/bootstrap.ts", "runtime/discovery/bootstrap", [
    {
      id: "DS04",
      title: "a bootstrap ballot succeeds with fewer replicas than expected",
      find: "quorum.length < expect ||",
      replace: "quorum.length < expect - 1 ||",
    },
    {
      id: "DS05",
      title: "a proposer ignores an earlier accepted proposal",
      find: "latestAccepted(promises)?.cluster ??",
      replace: "latestAccepted(promises.slice(0, 1))?.cluster ??",
    },
    {
      id: "DS06",
      title: "an acceptor accepts a ballot below its promise",
      find: "compare(ballot, state.promised) < 0) return state;",
      replace: "(accept === null && compare(ballot, state.promised) < 0)) return state;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/recover.ts", "runtime/offline/recover", [
    {
      id: "OF05",
      title: "a recovered cluster may reuse the old cluster's ID",
      find: "if (newClusterId === oldClusterId)",
      replace: 'if (newClusterId === "")',
    },
    {
      id: "OF09",
      title: "a recovery does not block its source directory, so the old cluster can still be started",
      find: "createFresh(target, clock, member, state, mark)",
      replace: "createFresh(target, clock, member, state, mark.length > 9 ? mark : null)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/working-cluster.ts", "runtime/offline/in-place/operator", [
    {
      id: "OF23",
      title: "a replica recovers in place although the replicas that it discovers have a leader",
      find: "report !== null && report.leader !== null",
      replace: 'report !== null && report.leader === ""',
    },
  ]),
  ...bugsIn("packages/quorate/src/cli/etcd/membership.ts", "cli/etcd/membership", [
    {
      id: "ET06",
      title: "a leftover --force-new-cluster splits the cluster at the next restart",
      find: "?.forced === true",
      replace: "?.forced === null",
    },
  ]),

  // Tombstones: a former member deletes only what its tombstone covers, and never starts as an initial member again.
  ...bugsIn("packages/raft/src/core/membership/tombstone.ts", { file: "core/tombstone", test: "only once they are durable" }, [
    {
      id: "TS05",
      title: "a returning member counts entries that are not durable",
      find: "{ index: log.durableIndex, term: log.termAt(log.durableIndex) ?? 0 }",
      replace: "{ index: log.lastIndex, term: log.lastTerm }",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/process/process-resources.ts",
    { file: "runtime/host/tombstones", test: "elects no second leader" },
    [
      {
        id: "TS06",
        title: "a member that has deleted its data starts as an initial member",
        find: "group.tombstone === null && ",
        replace: "",
      },
    ],
  ),
  ...bugsIn(
    "packages/raft/src/runtime/log/write-ahead-log.ts",
    { file: "runtime/host/tombstones", test: "keeps only its tombstone" },
    [
      {
        id: "TS08",
        title: "the deletion forgets the vote",
        find: "votedFor: state.hardState.votedFor, commitIndex: 0",
        replace: "votedFor: null, commitIndex: 0",
      },
    ],
  ),
  ...bugsIn(
    "packages/raft/src/runtime/host/lifecycle/exclusions.ts",
    { file: "runtime/host/tombstones", test: "while its removal is not committed" },
    [
      {
        id: "TS11",
        title: "a leader allows a deletion before the removal is committed",
        find: "configurationIndex > commitIndex || ",
        replace: "",
      },
      {
        id: "TS13",
        title: "a leader allows a deletion without a quorum's confirmation",
        find: 'submitRead(node, "linearizable"',
        replace: 'submitRead(node, "stale"',
        caughtBy: { file: "runtime/host/tombstones", test: "no quorum confirms" },
      },
    ],
  ),
  ...bugsIn(
    "packages/raft/src/runtime/host/lifecycle/group-eraser.ts",
    { file: "runtime/host/tombstones", test: "any step of the deletion" },
    [
      {
        id: "TS18",
        title: "data is deleted before the tombstone is durable",
        find: 'yield* recordDataAs("obsolete", parts, emptied);',
        replace: "",
      },
    ],
  ),
  ...bugsIn(
    "packages/raft/src/runtime/host/lifecycle/group-starter.ts",
    { file: "runtime/host/tombstones", test: "does not lead with a prefix" },
    [
      {
        id: "TS20",
        title: "a returning member loses its tombstone with a restart",
        find: "yield* writeGroupFiles(disk, files);",
        replace: "yield* writeGroupFiles(disk, files.map((file) => ({ ...file, tombstone: null })));",
      },
    ],
  ),

  // A removed group serves no call once its name is free, and stays removed. No other group is deleted.
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/reconcile-rules.ts", "runtime/host/shared-log", [
    {
      id: "GR10",
      title: "a stale group list removes a newer group, along with its votes and its log",
      find: "group > list.knownThrough",
      replace: "group < 0",
    },
    {
      id: "GR25",
      title: "a restart recreates a removed group while it replays a stale group list",
      find: "fence > list.knownThrough",
      replace: "fence < 0",
      caughtBy: { file: "runtime/host/group-files" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/list/group-list.ts", "runtime/raft-host", [
    {
      id: "GR12",
      title: "a recreated group reuses the number, and so the log, of a removed group",
      find: `    this.#add(created);
    return encodeOutcome("made", index);`,
      replace: `    this.#add({ ...created, group: this.#byName.size + 1 });
    return encodeOutcome("made", this.#byName.size);`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/groups/removal-verdict.ts", "runtime/host/removal-verdict", [
    {
      id: "RS01",
      title: "a removal ignores the old voters of a joint configuration",
      find: "isBlocked(voters) && isBlocked(votersOutgoing)",
      replace: "isBlocked(voters)",
    },
    {
      id: "RS12",
      title: "a name is freed although a majority of the group's voters has not stopped",
      find: ".length < majority(half.length);",
      replace: ".length <= majority(half.length);",
      caughtBy: { file: "sim/groups/random-hosts" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/groups/removals.ts", "runtime/host/removal-stop", [
    {
      id: "RS07",
      title: "a name is freed while a partitioned leader holds a lease",
      find: 'if (is === "stopped") stopped.push(group);',
      replace: 'if (is === "stopped" || is === "leased") stopped.push(group);',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/group-stopper.ts", "runtime/host/removal-stop", [
    {
      id: "RS09",
      title: "a host reports a stop before it is durable",
      find: "{ report, number: null, freedAt: null }",
      replace: "{ report, number: ++this.count, freedAt: null }",
    },
    {
      id: "RS10",
      title: "a group's data is deleted before its name is free",
      find: "!list.hasFreed(group)) continue;",
      replace: "!list.hasRemoved(group)) continue;",
    },
  ]),

  // No move, rebuild or departure of a host causes quorum loss.
  ...bugsIn("packages/raft/src/runtime/host/placement/move-rules.ts", "runtime/host/placement/move-rules", [
    {
      id: "PM10",
      title: "a group gives up a live voter while another is down",
      find: "losesVoter && down.length > 0",
      replace: "losesVoter && down.length < 0",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/departures/verdict.ts", "runtime/host/departures/verdict", [
    {
      id: "PM12",
      title: "a deposed leader releases a host",
      find: "lastTerm >= term",
      replace: "lastTerm >= 0",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/departures/retirements.ts", "sim/groups/random-placement", [
    {
      id: "PM15",
      title: "a retiring host is removed before its groups have left",
      find: 'stage === "leaving" || (yield* this.#release(call, id, findings))',
      replace: 'stage === "retiring"',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/departures/marks.ts", "runtime/host/departures/verdict", [
    {
      id: "PM21",
      title: "a group comes to depend on a marked host",
      find: "keeps((id) => stays(id) && isUp(id))",
      replace: "keeps((id) => stays(id) || isUp(id))",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/host/departures/host-removal.ts",
    { file: "runtime/host/host-removal", test: "two concurrent removals" },
    [
      {
        id: "BK38",
        title: "two concurrent removals pass separately",
        find: "{ ...options, expectedIndex, timeoutMs",
        replace: "{ ...options, timeoutMs",
      },
    ],
  ),
  ...bugsIn(
    "packages/raft/src/runtime/host/rebuilding/rebuild-steps.ts",
    { file: "runtime/host/rebuild", test: "would have no quorum" },
    [
      {
        id: "TS23",
        title: "a rebuild removes a voter without checking the others",
        find: "if (obstacle !== null) return obstacle;",
        replace: "",
      },
    ],
  ),
];
