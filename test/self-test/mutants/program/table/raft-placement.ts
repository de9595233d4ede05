/** Placement: what keeps earlier releases out, quorums intact, and retired hosts unlisted. */
import { bugsIn, type Mutant } from "../mutant.js";

const RUNTIME = "packages/raft/src/runtime";
const MOVES = "runtime/host/placement/moves";
const RECORD = "runtime/host/placement/placement";
const RETIRE = "runtime/host/placement/retire";
const RELEASES = "runtime/host/departures/releases";
const VERDICT = "runtime/host/departures/verdict";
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
      find: "return this.#hasHeardOfMark;",
      replace: "return false;",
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
  ...bugsIn(`${RUNTIME}/host/placement/mover.ts`, { file: MOVES, test: "older than its state" }, [
    {
      id: "PM08",
      title: "a group moves to code that is older than its state",
      find: "staged.promote.every(isFit) &&",
      replace: "(staged.promote.every(isFit) || true) &&",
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
  ...bugsIn(`${RUNTIME}/host/departures/verdict.ts`, VERDICT, [
    {
      id: "PM12",
      title: "a deposed leader releases a host",
      find: "lastTerm >= term",
      replace: "lastTerm >= 0",
    },
    {
      id: "PM13",
      title: "a group without a leader releases a host",
      find: 'current === undefined) return "unconfirmed"',
      replace: 'current === undefined) return "released"',
      caughtBy: { file: RETIRE, test: "only replica of a group" },
    },
    {
      id: "BK36",
      title: "a host's removal counts voters whose replica has failed",
      find: "?.isRunning === true",
      replace: "!== undefined",
    },
    {
      id: "DR06",
      title: "a host's removal counts voters that are no longer hosts",
      find: "hosts.includes(id) && !leaving",
      replace: "hosts.length > 0 && !leaving",
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/departures/confirmed-leaders.ts`, { file: RELEASES, test: "cut off from its group" }, [
    {
      id: "PM14",
      title: "a leader releases a host without a confirmation",
      find: 'submitRead(group, "linearizable"',
      replace: 'submitRead(group, "stale"',
    },
    {
      id: "PM09",
      title: "a leader responds before it has applied the mark",
      find: "list.knownThrough < index) return null;",
      replace: "list.knownThrough < 0) return null;\n    index = 0;",
      caughtBy: { file: RETIRE, test: "list is stale" },
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/departures/marks.ts`, VERDICT, [
    {
      id: "PM07",
      title: "a leader with a stale list moves groups back to a retiring host",
      find: 'submitRead(this.#root, "linearizable"',
      replace: 'submitRead(this.#root, "stale"',
      caughtBy: { file: RETIRE, test: "list is stale" },
    },
    {
      id: "PM18",
      title: "a leader moves its group by a read of the list from an earlier term",
      find: "termLedBy(group) === terms.get(group)",
      replace: "terms.has(group)",
      caughtBy: { file: RETIRE, test: "from an earlier term" },
    },
    {
      id: "PM17",
      title: "a new leader changes its voters without reading the marks",
      find: "this.#readIn.get(group) === termLedBy(group)",
      replace: "this.#readIn.has(group) || true",
      caughtBy: { file: RELEASES, test: "a new leader" },
    },
    {
      id: "PM20",
      title: "a replica is promoted on a marked host",
      find: "!now.voters.includes(id))) return false",
      replace: "!now.voters.includes(id))) return true",
    },
    {
      id: "PM21",
      title: "a group comes to depend on a marked host",
      find: "keeps((id) => stays(id) && isUp(id))",
      replace: "keeps((id) => stays(id) || isUp(id))",
    },
    {
      id: "PM24",
      title: "a group gives up a failed voter, and loses its quorum for good with the marked host",
      find: "return keeps(stays) && ",
      replace: "return ",
    },
  ]),
  ...bugsIn(
    `${RUNTIME}/host/departures/host-removal.ts`,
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
  ...bugsIn(`${RUNTIME}/host/departures/farewell.ts`, { file: RELEASES, test: "a load balancer" }, [
    {
      id: "PM22",
      title: "a departing host stays ready to the end",
      find: "clock.now() < this.#askedUntil ||",
      replace: "clock.now() < -this.#askedUntil ||",
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/departures/retire-calls.ts`, { file: RETIRE, test: "still being committed" }, [
    {
      id: "PM23",
      title: "a cancellation misses a mark that is being committed",
      find: '(host.stage !== "active" && stage === "retiring")',
      replace: '(host.stage === "active") === (stage === "active")',
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/departures/removal-marks.ts`, { file: RELEASES, test: "is checked again" }, [
    {
      id: "PM25",
      title: "a replacement that has waited completes without another check",
      find: "isLeft && !awaitsChange(root, mark)",
      replace: "isLeft",
    },
  ]),
];
