/** Placement: what keeps earlier releases out, quorums intact, and retired hosts unlisted. */
import { bugsIn, type Mutant } from "../mutant.js";

const RUNTIME = "packages/raft/src/runtime";
const MOVES = "runtime/host/placement/moves";
const RECORD = "runtime/host/placement/placement";
const RETIRE = "runtime/host/placement/retire";
const RULES = "runtime/host/placement/move-rules";

export const PLACEMENT: readonly Mutant[] = [
  ...bugsIn(`${RUNTIME}/host/format-gate.ts`, "runtime/host/format-gate", [
    {
      id: "PM01",
      title: "a canary marks its directory, and cannot be rolled back",
      find: "hostsOf(root).every(isPresent) && !this.#hasOlderPeer",
      replace: "hostsOf(root).every(isPresent)",
    },
    {
      id: "GT01",
      title: "the directories are marked while a host that may be older is down",
      find: "hostsOf(root).every(isPresent) && !",
      replace: "hostsOf(root).some(isPresent) && !",
    },
    {
      id: "GT02",
      title: "a host stores the list before it has marked its directory",
      find: "    return this.#hasHeardOfMark;",
      replace: "    return false;",
    },
    {
      id: "GT03",
      title: "a marked host admits a peer of release 0.13.0",
      find: "version >= DEPARTURE_PROTOCOL || !this.isOpen",
      replace: "version > 0 || !this.isOpen",
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/placement/record-rules.ts`, RECORD, [
    {
      id: "PM02",
      title: "the number is recorded before every directory is marked",
      find: "note?.isMarked === true && note.replicas",
      replace: "note !== null && note.replicas",
    },
  ]),
  ...bugsIn(`${RUNTIME}/process/transport-events.ts`, "runtime/strangers", [
    {
      id: "PM03",
      title: "an earlier release takes part through a custom transport",
      find: "if (!(version >= PROTOCOL_VERSIONS.min))",
      replace: "if (version < 0)",
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/list/group-list.ts`, RECORD, [
    {
      id: "PM04",
      title: "a change of the placement overwrites one that its proposer has not seen",
      find: "revision !== this.placementRevision",
      replace: "revision < 0",
    },
    {
      id: "PM05",
      title: "a group is created on a retiring host",
      find: 'stage === "active" &&',
      replace: "stage !== undefined &&",
    },
    {
      id: "PM06",
      title: "the list's snapshot omits the placement",
      find: "from === 0 && placed.revision > 0",
      replace: "placed.revision < 0",
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/placement/mover.ts`, { file: RETIRE, test: "list is stale" }, [
    {
      id: "PM07",
      title: "a leader with a stale list moves groups back to a retiring host",
      find: 'submitRead(root, "linearizable"',
      replace: 'submitRead(root, "stale"',
    },
    {
      id: "PM08",
      title: "a group moves to code that is older than its state",
      find: "staged.promote.every(isFit) &&",
      replace: "(staged.promote.every(isFit) || true) &&",
      caughtBy: { file: MOVES, test: "older than its state" },
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/locating/group-surveys.ts`, { file: RETIRE, test: "list is stale" }, [
    {
      id: "PM09",
      title: "a leader vouches for its groups before it has applied the retirement mark",
      find: "revisionOf(this.#host.root) >= note.revision",
      replace: "revisionOf(this.#host.root) >= 0",
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/placement/move-rules.ts`, RULES, [
    {
      id: "PM10",
      title: "a group gives up a live voter while another is down",
      find: "losesVoter && down.length > 0",
      replace: "losesVoter && down.length < 0",
    },
    {
      id: "PM11",
      title: "a live voter leaves before one that is down",
      find: "(id) => isLost(view, id), (id) => target !== null",
      replace: "(id) => target !== null",
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/departures/retirement-verdict.ts`, RULES, [
    {
      id: "PM12",
      title: "a deposed leader vouches for its group",
      find: "leader.lastTerm >= report.lastTerm",
      replace: "leader.lastTerm >= 0",
    },
    {
      id: "PM13",
      title: "a retirement removes the host that has a group's only replica",
      find: 'return "unreported";',
      replace: 'return "leaderless";',
      caughtBy: { file: RETIRE, test: "only replica" },
    },
    {
      id: "PM14",
      title: "a retirement costs a leaderless group the quorum that it could regain",
      find: "needed.has(group) ||",
      replace: "",
      caughtBy: { file: RETIRE, test: "a leaderless group" },
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/departures/retirements.ts`, "sim/groups/random-placement", [
    {
      id: "PM15",
      title: "a retiring host is removed before its groups have left",
      find: 'stage === "leaving" || (yield* this.#release(id, findings))',
      replace: 'stage === "retiring"',
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/placement/mover.ts`, { file: MOVES, test: "recovers a damaged log" }, [
    {
      id: "PM16",
      title: "a recovering member counts as caught up",
      find: "isUp(id) && !isRecovering &&",
      replace: "isUp(id) &&",
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/departures/retirement-verdict.ts`, { file: RETIRE, test: "a former member's report" }, [
    {
      id: "PM17",
      title: "a retirement trusts a former member's report, and removes a group's only replica",
      find: 'mayBeStale ? "unreported" : "leaderless"',
      replace: 'mayBeStale ? "leaderless" : "leaderless"',
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/placement/mover.ts`, { file: RETIRE, test: "from an earlier term" }, [
    {
      id: "PM18",
      title: "a leader moves its group by a read of the list from an earlier term",
      find: "group.running?.raft.currentTerm !== term",
      replace: "term === 0",
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/departures/retirement-verdict.ts`, { file: RULES, test: "either half" }, [
    {
      id: "PM20",
      title: "a retirement overlooks that one half of a joint configuration can have continued alone",
      find: "isQuorumOfEitherHalf(report, isSilent)",
      replace: "isQuorumOf(report, isSilent)",
    },
    {
      id: "PM21",
      title: "a retirement removes a learner that a silent leader has promoted",
      find: "mayHavePassedOn || mayBePromoted",
      replace: "mayHavePassedOn || (mayBePromoted && mayHavePassedOn)",
      caughtBy: { file: RETIRE, test: "may have promoted the host" },
    },
  ]),
];
