/** Seeded bugs in the backups and restores of a host's groups. */
import { bugsIn, type Mutant } from "../mutant.js";

const HOST = "packages/raft/src/runtime/host";
const CLUSTER = "runtime/host/cluster-backup";
const GROUP = "runtime/host/restore-group";
const RANDOM = "sim/groups/random-restores";

export const HOST_BACKUPS: readonly Mutant[] = [
  ...bugsIn(`${HOST}/backups/fill-group.ts`, CLUSTER, [
    {
      id: "BU01",
      title: "a restore drops the backup's sessions",
      find: "for (const { bytes, part } of chunks.splice(0)) yield*",
      replace: 'for (const { bytes, part } of chunks.splice(0)) if (part === "machine") yield*',
      caughtBy: { file: GROUP, test: "keeps the sessions, so that a retry is not executed again" },
    },
  ]),
  ...bugsIn(`${HOST}/backups/jobs.ts`, CLUSTER, [
    {
      id: "BU03",
      title: "a restored group starts with an empty log",
      find: "directory.setRecovered(job.group, log);",
      replace: "",
      caughtBy: { file: GROUP, test: "a survivor's backup has all" },
    },
    {
      id: "BU04",
      title: "a group is replaced by a backup that cannot be loaded",
      find: "loads && !node.loader.isOnDisk",
      replace: "loads && node.loader.isOnDisk",
      caughtBy: { file: CLUSTER, test: "that its state machine cannot load" },
    },
  ]),
  ...bugsIn(`${HOST}/backups/group-restorer.ts`, CLUSTER, [
    {
      id: "BU05",
      title: "two restores of one name run at the same time",
      find: "if (this.#active.has(name)) throw",
      replace: "if (this.#active.size < 0) throw",
      caughtBy: { file: GROUP, test: "is refused while another one of the same name" },
    },
    {
      id: "BU06",
      title: "a backup that was replaced during the restore is accepted",
      find: "new ByteReader(data).u32() === checksum",
      replace: "new ByteReader(data).u32() >= 0 * checksum",
      caughtBy: { file: GROUP, test: "fails if the file is replaced by another backup" },
    },
    {
      id: "BU07",
      title: "a group is published although a voter lacks the backup",
      find: "const transfers = voters.map(",
      replace: "const transfers = voters.slice(0, 2).map(",
      caughtBy: { file: RANDOM },
    },
    {
      id: "BU08",
      title: "the reservation of a lost host keeps its name",
      find: 'role === "leader" && isLost(owner)',
      replace: 'role === "leader" && isLost(own)',
      caughtBy: { file: CLUSTER, test: "whose host is lost gives up its reservation" },
    },
  ]),
  ...bugsIn(`${HOST}/backups/cluster-backup.ts`, CLUSTER, [
    {
      id: "BU09",
      title: "a backup trusts a stale list of groups",
      find: 'this.#isLocal ? "stale" : "linearizable"',
      replace: '"stale"',
      caughtBy: { file: CLUSTER, test: "has a group that its host has not heard of yet" },
    },
    {
      id: "BU10",
      title: "a backup overwrites a complete one",
      find: "earlier.missing.length === 0 ||",
      replace: "",
      caughtBy: { file: CLUSTER, test: "never overwrites a complete one" },
    },
    {
      id: "BU11",
      title: "a repeated backup deletes a group that it cannot save again",
      find: "...kept, ...this.#saved]",
      replace: "...kept.slice(kept.length), ...this.#saved]",
      caughtBy: { file: CLUSTER, test: "names the groups that it lacks" },
    },
    {
      id: "BU12",
      title: "a backup skips a group that is being replaced",
      find: "?.isFilled === true",
      replace: "?.isFilled === false",
      caughtBy: { file: CLUSTER, test: "waits until the old group has stopped" },
    },
    {
      id: "BU13",
      title: "a local backup takes a stale replica",
      find: "b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex",
      replace: "a.lastTerm - b.lastTerm || a.lastIndex - b.lastIndex",
      caughtBy: { file: "runtime/host/cluster-backup", test: "the newest replica that is left" },
    },
    {
      id: "BU14",
      title: "a local backup omits the groups that the list has not applied",
      find: "list.apply([entry])",
      replace: "list.apply([])",
      caughtBy: { file: CLUSTER, test: "with local, needs no quorum" },
    },
    {
      id: "BU25",
      title: "a local backup of a host without data passes for complete",
      find: "refuseLocal(root)?.message ?? null",
      replace: "null",
      caughtBy: { file: CLUSTER, test: "is incomplete on a host that has lost its disk" },
    },
    {
      id: "BU26",
      title: "a repeated local backup deletes the groups that its host does not list",
      find: "earlier === null || !this.#isLocal",
      replace: "earlier === null || this.#isLocal",
      caughtBy: { file: CLUSTER, test: "is incomplete on a host that has lost its disk" },
    },
    {
      id: "BU27",
      title: "a local backup trusts a list that is older than another survivor's",
      find: "if (ahead.length === 0) return refuseLocal",
      replace: "if (ahead.length >= 0) return refuseLocal",
      caughtBy: { file: CLUSTER, test: "is incomplete if another survivor lists" },
    },
    {
      id: "BU28",
      title: "a local backup of a stale replica passes for complete",
      find: "this.#isLocal ? hostsAheadOf(host, replicas) : []",
      replace: "this.#isLocal ? hostsAheadOf(host, []) : []",
      caughtBy: { file: CLUSTER, test: "saves an older replica if the newest" },
    },
  ]),
  ...bugsIn(`${HOST}/backups/backup-calls.ts`, CLUSTER, [
    {
      id: "BU29",
      title: "a group that was skipped counts as restored",
      find: "list.reservations.finishedParts.has(position)",
      replace: "list.reservations.finishedParts.size >= 0 * position",
      caughtBy: { file: CLUSTER, test: "never counts a group that force has skipped" },
    },
    {
      id: "BU30",
      title: "a repeated restore succeeds although a group of an earlier call does not serve",
      find: "this.#awaitAll(run, done, records)",
      replace: "this.#awaitAll(run, [...records.keys()], records)",
      caughtBy: { file: CLUSTER, test: "checks that the groups of earlier calls serve" },
    },
  ]),
  ...bugsIn(`${HOST}/list/group-calls.ts`, CLUSTER, [
    {
      id: "BU31",
      title: "a removal succeeds, but leaves the replacement that was waiting for the name",
      find: "successor.group > index",
      replace: "successor.group > 0 * index",
      caughtBy: { file: CLUSTER, test: "is removed by a removal of that name" },
    },
  ]),
  ...bugsIn(`${HOST}/backups/manifest.ts`, CLUSTER, [
    {
      id: "BU15",
      title: "a manifest can name a file outside its directory",
      find: "GROUP_FILE.test(file)",
      replace: 'file !== ""',
      caughtBy: { file: CLUSTER, test: "before anything changes" },
    },
    {
      id: "BU16",
      title: "the files of two groups can be swapped",
      find: "found.checksum !== checksum ||",
      replace: "found.checksum < 0 * checksum ||",
      caughtBy: { file: CLUSTER, test: "before anything changes" },
    },
  ]),
  ...bugsIn(`${HOST}/list/reservations.ts`, CLUSTER, [
    {
      id: "BU17",
      title: "a repeated restore redoes the groups that were done",
      find: "this.restore?.done ?? new Set()",
      replace: "new Set()",
      caughtBy: { file: CLUSTER, test: "never redoes a group that was done" },
    },
    {
      id: "BU18",
      title: "a finished restore is opened again",
      find: "this.finished = finished;",
      replace: "this.finished = finished.slice(0, 0);",
      caughtBy: { file: CLUSTER, test: "never redoes a group that was done" },
    },
    {
      id: "BU19",
      title: "a restore overwrites a group that was created just before it",
      find: "!(mayReplace && known.kind === record.kind)",
      replace: "!mayReplace && known.kind !== record.kind",
      caughtBy: { file: CLUSTER, test: "never overwrites a group that was created just before" },
    },
    {
      id: "BU20",
      title: "a replacement never gets its name",
      find: "if (reservation?.isFilled !== true) return;",
      replace: "if (reservation?.isFilled !== true || this.predecessors.has(reservation.record)) return;",
      caughtBy: { file: CLUSTER, test: "waits until the old group has stopped" },
    },
  ]),
  ...bugsIn(`${HOST}/list/group-list.ts`, CLUSTER, [
    {
      id: "BU21",
      title: "a client creates a group that a restore has yet to bring",
      find: "if (this.awaitsRestore(created.name))",
      replace: "if (this.reservations.find(created.name) !== undefined)",
      caughtBy: { file: RANDOM },
    },
    {
      id: "BU22",
      title: "a reserved group is published on a host that has been removed",
      find: "if (kind === MARK) this.reservations.hostsMarked();",
      replace: "",
      caughtBy: { file: CLUSTER, test: "is dropped if one of its hosts is removed" },
    },
  ]),
  ...bugsIn(`${HOST}/routing/call.ts`, CLUSTER, [
    {
      id: "BU23",
      title: "a call reports a group as missing during its restore",
      find: "list?.awaitsRestore(this.request.name) === true",
      replace: "list?.size === -1",
      caughtBy: { file: CLUSTER, test: "makes creations and calls wait" },
    },
  ]),
  ...bugsIn(`${HOST}/departures/releases.ts`, CLUSTER, [
    {
      id: "BU24",
      title: "a replacement that waits for its name releases its hosts",
      find: "namesOf([...groups.unconfirmed, ...replacements])",
      replace: "namesOf(groups.unconfirmed)",
      caughtBy: { file: CLUSTER, test: "that waits for its name releases none" },
    },
  ]),
];
