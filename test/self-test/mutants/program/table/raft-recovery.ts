/** Local and offline backups, restored groups, the removal of hosts, and restores in a full heap. */
import { bugsIn, type Mutant } from "../mutant.js";

export const RECOVERY: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/online-backup.ts", "runtime/online-backup", [
    {
      id: "BK01",
      title: "a host outside a group takes a local backup of it",
      find: "raft?.reachable.some(({ id }) => id === raft.id) !== true",
      replace: "raft === undefined",
      caughtBy: { file: "runtime/host/restore-group", test: "has stored only the snapshot" },
    },
    {
      id: "BK02",
      title: "a member without data takes a local backup",
      find: "raft.lastLogIndex === 0 ?",
      replace: "raft.lastLogIndex < 0 ?",
    },
    {
      id: "BK03",
      title: "a local backup's end omits its entries",
      find: "tail.at(-1) ?? position",
      replace: "position",
      caughtBy: { file: "runtime/host/restore-group", test: "a survivor's backup has all" },
    },
    {
      id: "BK04",
      title: "an ordinary backup includes uncommitted entries",
      find: "isLocal ? entriesAfter(raft, snapshot.index) : []",
      replace: "entriesAfter(raft, snapshot.index)",
    },
    {
      id: "BK05",
      title: "a stopped member takes a local backup",
      find: "if (stopped !== null) return stopped;",
      replace: "",
    },
    {
      id: "BK06",
      title: "a local backup omits the first entry after its snapshot",
      find: "entriesAfter(raft, snapshot.index)",
      replace: "entriesAfter(raft, Math.min(raft.lastLogIndex, snapshot.index + 1))",
      caughtBy: { file: "runtime/host/restore-group", test: "a survivor's backup has all" },
    },
    {
      id: "BK07",
      title: "a survivor that has applied nothing cannot take a local backup",
      find: "if (isLocal && !hasState)",
      replace: "if (isLocal && raft.lastApplied < 0)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-store.ts", "runtime/log/snapshot-store", [
    {
      id: "BK21",
      title: "the marker of an on-disk state machine outlives a change to an in-memory one",
      find: "isOnDisk === this.#wasOnDisk ||",
      replace: "!isOnDisk || this.#wasOnDisk ||",
    },
    {
      id: "BK22",
      title: "a deleted snapshot is never replaced",
      find: "done(null, this.#stored.includes(stored))",
      replace: "done(null, false)",
      caughtBy: { file: "runtime/host/healing", test: "from its snapshot file" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-draft.ts", "runtime/log/snapshot-store", [
    {
      id: "BK23",
      title: "a snapshot recreates a data directory that was deleted",
      find: "if (lost !== null) throw lost;",
      replace: "",
    },
    {
      id: "BK24",
      title: "a recreated snapshot folder is not durable",
      find: 'while (folders.pop() !== undefined) yield* perform((done) => disk.syncDirectory(folders.join("/"), done));',
      replace: "",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/offline/scan-directory.ts",
    { file: "runtime/offline/recover", test: "a trimmed log without a snapshot is damage unless the state" },
    [
      {
        id: "BK25",
        title: "a missing snapshot is no damage, as if every state machine were on disk",
        find: "reached < start.index && !onDisk",
        replace: "reached < start.index && onDisk",
      },
      {
        id: "BK26",
        title: "a backup by name takes a removed group instead of its successor",
        find: "[...names.keys()].findLast(",
        replace: "[...names.keys()].find(",
        caughtBy: { file: "runtime/host/restore-group", test: "takes the newest group of a name, while the files" },
      },
      {
        id: "BK27",
        title: "damage in a host's group is missing from the directory's findings",
        find: "for (const finding of own) findings.push(",
        replace: "for (const finding of own.slice(own.length)) findings.push(",
        caughtBy: { file: "runtime/host/restore-group", test: "a member that has lost its snapshots is reported by group" },
      },
    ],
  ),
  ...bugsIn(
    "packages/raft/src/runtime/offline/scan-log.ts",
    { file: "runtime/offline/scan-log", test: "a group that has no readable record may have lost its first" },
    [
      {
        id: "BK28",
        title: "a group whose first entries were in unreadable records passes for intact",
        find: "if (isAfterGap && !logs.has(number)) log.gap();",
        replace: "",
      },
      {
        id: "BK29",
        title: "an offline backup of a group lacks the data of its entries",
        find: "number === group && keeps",
        replace: "number === 0 && keeps",
        caughtBy: { file: "runtime/host/restore-group", test: "takes the newest group of a name, while the files" },
      },
    ],
  ),
  ...bugsIn(
    "packages/raft/src/runtime/offline/source-state.ts",
    { file: "runtime/host/restore-group", test: "is refused on a host" },
    [
      {
        id: "BK30",
        title: "a host's directory is recovered without the groups that have no entries yet",
        find: "group === GROUP && isHost",
        replace: "group === GROUP && isHost && found.otherGroups.length > 0",
      },
      {
        id: "BK31",
        title: "a host without a group's data backs it up",
        find: "endOf(found) > 0 && ",
        replace: "",
        caughtBy: { file: "runtime/host/restore-group", test: "that has no entry yet" },
      },
      {
        id: "BK32",
        title: "a partly restored group is backed up",
        find: "(latest === undefined || !hasStandIn(latest))",
        replace: "latest !== null",
        caughtBy: { file: "runtime/host/restore-group", test: "has stored only the snapshot" },
      },
      {
        id: "BK33",
        title: "a restored cluster with leases gets the ID of one without",
        find: "clusterIdOf([name], token, leaseMs)",
        replace: "clusterIdOf([name], token)",
        caughtBy: { file: "runtime/offline/recover", test: "recovered with leases" },
      },
    ],
  ),
  ...bugsIn(
    "packages/raft/src/runtime/offline/fresh-directory.ts",
    { file: "runtime/offline/recover", test: "recovered with leases" },
    [
      {
        id: "BK34",
        title: "a restored cluster's configuration lacks the option leases",
        find: "leases: leases === true",
        replace: "leases: false",
      },
    ],
  ),
  ...bugsIn("packages/raft/src/runtime/group/requests.ts", "runtime/lease", [
    {
      id: "BK35",
      title: "a replica without the option leases reads by lease",
      find: "mayLease = node.options.leases || node.options.discovered === undefined",
      replace: "mayLease = true",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/locating/group-surveys.ts", "runtime/host/surveys", [
    {
      id: "BK40",
      title: "a survey checks only the first page of another host's groups",
      find: "if (response.remaining > 0) return;",
      replace: "",
    },
    {
      id: "BK41",
      title: "a survey accepts the response to an earlier one",
      find: "this.#runs.get(response.requestId)",
      replace: "[...this.#runs.values()][0]",
    },
    {
      id: "BK43",
      title: "a survey covers only the local groups",
      find: "if (peers.send(connection, encodeNote(0, requestFor(groups, requestId, maxIndex)))) partial.set(id, []);",
      replace: "if (requestFor(groups, requestId, maxIndex)) complete.set(id, []);",
    },
    {
      id: "BK44",
      title: "a survey ends before the connections are open",
      find: "if (isComplete(run) || clock.now() >= deadline) return this.#end(run);",
      replace: "if (partial.size === 0 || clock.now() >= deadline) return this.#end(run);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/departures/host-removal.ts", "runtime/host/host-removal", [
    {
      id: "BK39",
      title: "an aborted removal of a host is settled twice",
      find: "const { mark, isAborted } = current;",
      replace: "const { mark } = current, isAborted = false;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/health/host-warnings.ts", "runtime/host/host-removal", [
    {
      id: "BK46",
      title: "a removed host advises deleting a group that it could not open",
      find: "=== running.raft.id) ?? true",
      replace: "=== running.raft.id) ?? false",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/shutdown.ts", "runtime/host/host-removal", [
    {
      id: "BK47",
      title: "a removed host advises deleting the only copy of a group",
      find: "this.#host?.reasonToKeepData ?? ",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/opening.ts", "runtime/host/host-removal", [
    {
      id: "BK48",
      title: "an on-disk state machine leaves no marker",
      find: "recordKind(loaded.machine.durable !== undefined)",
      replace: "recordKind(false)",
      caughtBy: { file: "runtime/durable", test: "restarts without reapplying entries, and without a snapshot" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/group.ts", "runtime/host/host-removal", [
    {
      id: "BK49",
      title: "a failed node still names itself as the leader",
      find: " || (this.hasStopped && leaderId === this.#started?.raft.id)",
      replace: "",
      caughtBy: { file: "runtime/host/healing", test: "a failed group no longer leads, does not keep the log from" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-takeover.ts", "runtime/heap", [
    {
      id: "BK50",
      title: "a snapshot that the log has overtaken fails the node",
      find: 'if (outcome === "overtaken") return ended();',
      replace: "",
    },
    {
      id: "BK51",
      title: "a machine with keepDuringRestore is dropped",
      find: " && machine.keepDuringRestore !== true",
      replace: "",
    },
    {
      id: "BK52",
      title: "a state is dropped for a snapshot that the log has overtaken",
      find: 'if (outcome === "overtaken") return;',
      replace: "",
      caughtBy: { file: "runtime/node" },
    },
    {
      id: "BK53",
      title: "a follower campaigns after it has dropped its state",
      find: "suspendCampaigns(true);",
      replace: "",
    },
    {
      id: "BK54",
      title: "commands that an installed snapshot skips are never settled",
      find: "proposals.skippedTo(position.index);",
      replace: "",
      caughtBy: { file: "runtime/node" },
    },
    {
      id: "BK55",
      title: "a state machine gets the last chunk of a snapshot that the log has overtaken",
      find: 'if (outcome !== "installed") return;',
      replace: 'if (outcome !== "installed") return void (runner.durable === null && lastChunk());',
      caughtBy: { file: "runtime/node" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/raft.ts", "runtime/heap", [
    {
      id: "BK56",
      title: "a candidate whose state is dropped can still win",
      find: "if (isSuspended) resign",
      replace: 'if (isSuspended && state.role === "leader") resign',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/restore.ts", "runtime/heap", [
    {
      id: "BK57",
      title: "an early restore skips the chunks that it cannot afford",
      find: "!this.#isAffordable()) this.discard();",
      replace: "!this.#isAffordable()) return;",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/group/snapshots/snapshot-writer.ts",
    { file: "runtime/host/healing", test: "a snapshot that cannot be written is released" },
    [
      {
        id: "BK58",
        title: "an abandoned snapshot keeps the state machine's read transaction open",
        find: "chunks?.return?.();",
        replace: "",
      },
    ],
  ),
  ...bugsIn(
    "packages/raft/src/runtime/host/lifecycle/reconcile-rules.ts",
    { file: "runtime/host/removal", test: "keeps the folder of a listed" },
    [
      {
        id: "BK59",
        title: "a host deletes a group that its list has not reached yet",
        find: "group > list.knownThrough || ",
        replace: "",
      },
    ],
  ),
  ...bugsIn("packages/raft/src/runtime/offline/backup.ts", { file: "runtime/host/restore-group", test: "is refused on a host" }, [
    {
      id: "BK60",
      title: "an offline backup ignores the name of the group",
      find: "() => true, options.group)",
      replace: "() => true)",
    },
    {
      id: "BK61",
      title: "a restored directory ignores the option leases",
      find: "leases: cluster.leases === true",
      replace: "leases: false",
      caughtBy: { file: "runtime/offline/recover", test: "a cluster that is restored or recovered with leases has them" },
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/offline/recover.ts",
    { file: "runtime/offline/recover", test: "a cluster that is restored or recovered with leases has them" },
    [
      {
        id: "BK62",
        title: "a recovery with leases may reuse the ID of the old cluster",
        find: "hexadecimal(idOfNewCluster(request))",
        replace: "hexadecimal(idOfNewCluster({ ...request, leases: false }))",
      },
    ],
  ),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-work.ts", "runtime/heap", [
    {
      id: "BK63",
      title: "a backup fails because the state was dropped during its snapshot",
      find: "error instanceof StateDropped ?",
      replace: "error === undefined ?",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/host/list/stand-in.ts",
    { file: "runtime/host/restore-group", test: "counts as unfinished only if the group is untouched: it" },
    [
      {
        id: "BK08",
        title: "a repeated restore removes a group whose restore has finished",
        find: "recovering === null && isUntouched && (lastLogIndex === 0 || hasStandIn(configuration))",
        replace: "recovering === null",
      },
      {
        id: "BK09",
        title: "a restored group that has lost its log passes for unfinished",
        find: "recovering === null && isUntouched && ",
        replace: "",
      },
      {
        id: "BK10",
        title: "a compacted group passes for an unfinished restore",
        find: " && (lastLogIndex === 0 || hasStandIn(configuration))",
        replace: "",
      },
    ],
  ),
  ...bugsIn("packages/raft/src/runtime/host/locating/group-reports.ts", "runtime/host/surveys", [
    {
      id: "BK37",
      title: "the longest log counts as the latest, whatever its term",
      find: "report.lastTerm - known.lastTerm || ",
      replace: "",
    },
    {
      id: "BK42",
      title: "a failed group is reported as running",
      find: "isRunning: !hasStopped",
      replace: "isRunning: true",
    },
    {
      id: "BK45",
      title: "the shortest log of a term counts as the latest",
      find: "report.lastIndex - known.lastIndex",
      replace: "known.lastIndex - report.lastIndex",
    },
  ]),
];
