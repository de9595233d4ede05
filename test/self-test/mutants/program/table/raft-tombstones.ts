/** Seeded bugs in how a former member deletes its data and returns, and in the rebuilding of a replica. */
import { bugsIn, type Mutant } from "../mutant.js";

const CORE = "core/tombstone";
const TOMBSTONES = "runtime/host/tombstones";
const REBUILD = "runtime/host/rebuild";
const HOST = "packages/raft/src/runtime/host";

export const TOMBSTONE_BUGS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/election/vote.ts", CORE, [
    {
      id: "TS01",
      title: "a returning member votes before it has caught up",
      find: 'if (isBehindTombstone(state)) return "noConfiguration";',
      replace: "",
      caughtBy: { file: CORE, test: "it votes" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/campaign.ts", TOMBSTONES, [
    {
      id: "TS02",
      title: "a returning member campaigns with a prefix that lists it as the only voter",
      find: "state.dismissed || isBehindTombstone(state);",
      replace: "state.dismissed;",
      caughtBy: { file: TOMBSTONES, test: "does not lead with a prefix" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/campaign.ts", CORE, [
    {
      id: "TS03",
      title: "a returning member accepts a leadership transfer",
      find: " || isBehindTombstone(state)) return ignore",
      replace: ") return ignore",
      caughtBy: { file: CORE, test: "accepts a leadership transfer" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/damaged-log/repair.ts", CORE, [
    {
      id: "TS04",
      title: "a returning member denies an entry that it has deleted",
      find: " && !isBehindTombstone(state);",
      replace: ";",
      caughtBy: { file: CORE, test: "lacks an entry" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/membership/tombstone.ts", CORE, [
    {
      id: "TS05",
      title: "a returning member counts entries that are not durable",
      find: "{ index: log.durableIndex, term: log.termAt(log.durableIndex) ?? 0 }",
      replace: "{ index: log.lastIndex, term: log.lastTerm }",
      caughtBy: { file: CORE, test: "only once they are durable" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/process-resources.ts", TOMBSTONES, [
    {
      id: "TS06",
      title: "a member that has deleted its data starts as an initial member",
      find: "group.tombstone === null && ",
      replace: "",
      caughtBy: { file: TOMBSTONES, test: "elects no second leader" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/state-loader.ts", TOMBSTONES, [
    {
      id: "TS07",
      title: "a returning member's damaged prefix counts as beyond repair",
      find: "if (tombstone !== null && isBehind(endOf(found), tombstone.last)) return null;",
      replace: "",
      caughtBy: { file: TOMBSTONES, test: "does not lead with a prefix" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/write-ahead-log.ts", TOMBSTONES, [
    {
      id: "TS08",
      title: "the deletion forgets the vote",
      find: "votedFor: state.hardState.votedFor, commitIndex: 0",
      replace: "votedFor: null, commitIndex: 0",
      caughtBy: { file: TOMBSTONES, test: "keeps only its tombstone" },
    },
    {
      id: "TS09",
      title: "entries below the former start of an erased log count as released",
      find: "state.recordedStart = Math.min(state.recordedStart, start.index);",
      replace: "",
      caughtBy: { file: TOMBSTONES, test: "below the former start" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/recovery.ts", TOMBSTONES, [
    {
      id: "TS10",
      title: "after a restart, deleted entries keep their segments",
      find: "if (isFromScratch(logStart)) for",
      replace: "if (isFromScratch(logStart) && group < 0) for",
      caughtBy: { file: TOMBSTONES, test: "keep no segment alive" },
    },
  ]),
  ...bugsIn(`${HOST}/lifecycle/exclusions.ts`, TOMBSTONES, [
    {
      id: "TS11",
      title: "a leader allows a deletion before the removal is committed",
      find: "configurationIndex > commitIndex || ",
      replace: "",
      caughtBy: { file: TOMBSTONES, test: "while its removal is not committed" },
    },
    {
      id: "TS12",
      title: "a leader allows the deletion of a member",
      find: " || progress.has(member)",
      replace: "",
      caughtBy: { file: TOMBSTONES, test: "of a voter that has failed" },
    },
    {
      id: "TS13",
      title: "a leader allows a deletion without a quorum's confirmation",
      find: 'submitRead(node, "linearizable"',
      replace: 'submitRead(node, "stale"',
      caughtBy: { file: TOMBSTONES, test: "no quorum confirms" },
    },
    {
      id: "TS14",
      title: "a replica that has resumed accepts an earlier response",
      find: "note.requestId < candidate.firstRequestId || ",
      replace: "",
      caughtBy: { file: TOMBSTONES, test: "after a late response" },
    },
    {
      id: "TS15",
      title: "a replica that has resumed counts as silent since its first request",
      find: "    this.#candidates.delete(group);\n",
      replace: "",
      caughtBy: { file: TOMBSTONES, test: "after a late response" },
    },
    {
      id: "TS16",
      title: "data is deleted although a host may be rolled back",
      find: " || directory()?.hasDepartureFormats !== true",
      replace: "",
      caughtBy: { file: TOMBSTONES, test: "may run release 0.13.0" },
    },
    {
      id: "TS17",
      title: "a failed replica returns with request IDs that it has used",
      find: "nextRequestIdOf(hosted.node))",
      replace: "0)",
      caughtBy: { file: TOMBSTONES, test: "uses fresh request IDs" },
    },
  ]),
  ...bugsIn(`${HOST}/lifecycle/group-eraser.ts`, TOMBSTONES, [
    {
      id: "TS18",
      title: "data is deleted before the tombstone is durable",
      find: 'yield* markObsoleteAs("obsolete", parts, emptied);',
      replace: "",
      caughtBy: { file: TOMBSTONES, test: "any step of the deletion" },
    },
    {
      id: "TS27",
      title: "a deleted log counts as intact once its tombstone is lost",
      find: 'next === "staysClosed"',
      replace: "false",
      caughtBy: { file: TOMBSTONES, test: "whose tombstones are lost" },
    },
    {
      id: "TS19",
      title: "a failed deletion counts as finished",
      find: "emptied.filter(({ group }) => !failures.has(group))",
      replace: "emptied",
      caughtBy: { file: TOMBSTONES, test: "a deletion that fails" },
    },
  ]),
  ...bugsIn(`${HOST}/lifecycle/group-starter.ts`, TOMBSTONES, [
    {
      id: "TS20",
      title: "a returning member loses its tombstone with a restart",
      find: "yield* writeGroupFiles(disk, files);",
      replace: "yield* writeGroupFiles(disk, files.map((file) => ({ ...file, tombstone: null })));",
      caughtBy: { file: TOMBSTONES, test: "does not lead with a prefix" },
    },
    {
      id: "TS21",
      title: "a group starts on data whose deletion has not finished",
      find: 'yield* eraseGroups(this.#parts, recordsOf(batch), "starts")',
      replace: "new Map<number, Error>()",
      caughtBy: { file: TOMBSTONES, test: "a deletion that fails" },
    },
  ]),
  ...bugsIn(`${HOST}/locating/group-reports.ts`, TOMBSTONES, [
    {
      id: "TS22",
      title: "a returning member reports the voters of its prefix",
      find: "raft?.isBehindTombstone !== false",
      replace: "raft === undefined",
      caughtBy: { file: TOMBSTONES, test: "does not lead with a prefix" },
    },
  ]),
  ...bugsIn(`${HOST}/rebuilding/rebuild-steps.ts`, REBUILD, [
    {
      id: "TS23",
      title: "a rebuild removes a voter without checking the others",
      find: "if (obstacle !== null) return obstacle;",
      replace: "",
      caughtBy: { file: REBUILD, test: "would have no quorum" },
    },
    {
      id: "TS24",
      title: "a rebuilt replica is added again before its data is deleted",
      find: 'tombstone?.data === "deleted" || ',
      replace: "true || ",
      caughtBy: { file: REBUILD, test: "replaces its data" },
    },
    {
      id: "TS25",
      title: "a rebuild reuses a database that cannot be deleted",
      find: "return keepsData ?",
      replace: "return keepsData && false ?",
      caughtBy: { file: REBUILD, test: "without destroy" },
    },
  ]),
  ...bugsIn(`${HOST}/placement/mover.ts`, REBUILD, [
    {
      id: "TS26",
      title: "placement adds a replica again while it is being rebuilt",
      find: " && this.#host.isRebuilding(group.number)",
      replace: " && group.number < 0",
      caughtBy: { file: REBUILD, test: "replaces its data" },
    },
  ]),
];
