/** Seeded bugs in how a host closes and reopens the groups of which it is a former member. */
import { bugsIn, type Mutant } from "../mutant.js";

const CLOSED = "runtime/host/closed-groups";
const FAULTS = "runtime/host/closed-group-faults";

export const CLOSED_GROUPS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/process/data-directory.ts", CLOSED, [
    {
      id: "CG01",
      title: "a closed group is reopened without its log, term and vote",
      find: "unread.set(group, null);\n          return had;",
      replace: "return had;",
      caughtBy: { file: CLOSED, test: "elects no second leader" },
    },
    {
      id: "CG02",
      title: "a group that stays closed across a restart comes back empty",
      find: "[...refusals.keys(), ...closed.keys()].map((group) => [group, null]));",
      replace: "[...refusals.keys()].map((group) => [group, null])); for (const group of closed.keys()) recovered.delete(group);",
      caughtBy: { file: CLOSED, test: "elects no second leader" },
    },
    {
      id: "CG03",
      title: "a group whose log cannot be read is reopened empty",
      find: "unread.set(group, read.message);",
      replace: "unread.delete(group);",
      caughtBy: { file: CLOSED, test: "is refused while the log cannot be read" },
    },
    {
      id: "CG04",
      title: "a group is reopened from a snapshot that its log does not reach",
      find: "log !== undefined && log.start.index >",
      replace: "log !== undefined && -1 >",
      caughtBy: { file: CLOSED, test: "is refused if the snapshots were damaged" },
    },
    {
      id: "CG05",
      title: "startup does not check the damaged log of a closed group against its snapshots",
      find: "yield* closed.get(group)?.() ?? [];",
      replace: "",
      caughtBy: { file: CLOSED, test: "copes with an entry that was damaged" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/start-group.ts", CLOSED, [
    {
      id: "CG06",
      title: "a reopened group repeats its request IDs",
      find: "Math.max(firstRequestOf(storage.boot), storage.nextRequestId)",
      replace: "firstRequestOf(storage.boot)",
      caughtBy: { file: CLOSED, test: "uses fresh request IDs" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/unloading.ts", CLOSED, [
    {
      id: "CG07",
      title: "a reopened group repeats the IDs of its reads",
      find: "Math.max(running.driver.newRequestId(), reads.takeNumber())",
      replace: "running.driver.newRequestId()",
      caughtBy: { file: CLOSED, test: "uses fresh request IDs" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/write-ahead-log.ts", CLOSED, [
    {
      id: "CG08",
      title: "a group's log is read back before its last writes have finished",
      find: "while (groups.some((group) => this.#hasWrites(group)))",
      replace: "while (groups.length < 0)",
      caughtBy: { file: CLOSED, test: "waits for the writes" },
    },
    {
      id: "CG09",
      title: "the entries in the active segment are not read back",
      find: "[...this.#full.all, ...active]",
      replace: "[...this.#full.all]",
      caughtBy: { file: CLOSED, test: "elects no second leader" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/group-closer.ts", CLOSED, [
    {
      id: "CG11",
      title: "a host closes a group before its removal is committed",
      find: "!raft.reachable.some(",
      replace: "!raft.configuration.members.some(",
      caughtBy: { file: CLOSED, test: "not while its removal is uncommitted" },
    },
    {
      id: "CG13",
      title: "a host closes a group that it is restoring",
      find: " || this.#parts.census.restoring.has(node)",
      replace: "",
      caughtBy: { file: "runtime/host/restore-group", test: "replaces the empty group of a restore that release 0.13.0" },
    },
    {
      id: "CG14",
      title: "a host closes groups without placement before its directory is marked",
      find: "mayClose ? this.#review() : new Map<Group, Micros>()",
      replace: "this.#review()",
      caughtBy: { file: CLOSED, test: "only with placement" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/group-files.ts", CLOSED, [
    {
      id: "CG15",
      title: "a group that was reopened still counts as closed after a restart",
      find: "yield* replaceGroupFile(disk, { record, closedWith: null, tombstone });",
      replace:
        "yield* replaceGroupFile(disk, { record, tombstone, closedWith: yield* (function* () { try { return (yield* readGroupFile(disk, record.group)).closedWith; } catch { return null; } })() });",
      caughtBy: { file: CLOSED, test: "any step of being added again" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/reconciler.ts", CLOSED, [
    {
      id: "CG16",
      title: "a request for a vote does not reopen a closed group",
      find: "this.#advance(group, list, summoner !== null);",
      replace: "this.#advance(group, list, summoner === 'leader');",
      caughtBy: { file: FAULTS, test: "added back as it learns of its removal" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/locating/group-surveys.ts", CLOSED, [
    {
      id: "CG17",
      title: "a former member no longer reports where its group went",
      find: ", ...closedReports]",
      replace: "]",
      caughtBy: { file: CLOSED, test: "still reports where the group went" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/shutdown.ts", CLOSED, [
    {
      id: "CG18",
      title: "a host that was added back is dismissed for its earlier removal",
      find: " || this.#hasReturnedSince(configurationIndex)",
      replace: "",
      caughtBy: { file: FAULTS, test: "added back as it learns of its removal" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/write-ahead-log.ts", CLOSED, [
    {
      id: "CG19",
      title: "a closed group that has lost entries is reopened as if it were intact",
      find: "recoveredFrom({ hardState, start, entries, broken: false })",
      replace:
        "recoveredFrom({ hardState: { ...hardState, recovering: false }, start, entries: entries.slice(0, Math.max(0, entries.findIndex(({ type }) => type === 'lost'))), broken: false })",
      caughtBy: { file: FAULTS, test: "lost entry does not pin the log" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/read-back.ts", CLOSED, [
    {
      id: "CG20",
      title: "a lost entry of a closed group pins the shared log",
      find: "items.every((item) => item !== undefined)",
      replace: "items.every((item): item is LogItem => item !== undefined && item.type !== 'lost')",
      caughtBy: { file: FAULTS, test: "lost entry does not pin the log" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/write-ahead-log.ts", CLOSED, [
    {
      id: "CG21",
      title: "a group is carried forward while it is being reopened, which removes the segments that are being read",
      find: " || this.#beingRecovered.includes(group)",
      replace: "",
      caughtBy: { file: FAULTS, test: "slow reopening" },
    },
  ]),
];
