/** No acknowledged write is lost to a crash, a damaged disk or a restore (docs/internals/rules.md). */
import { bugsIn, type Mutant } from "../mutant.js";

export const DURABILITY: readonly Mutant[] = [
  // A write is acknowledged only after a successful sync, and a failed sync is final.
  ...bugsIn("packages/raft/src/runtime/log/log-writer.ts", "runtime/log/disk-faults-log", [
    {
      id: "WL01",
      title: "a batch is reported as durable without a sync",
      find: "      active.file.sync((syncError) => {",
      replace: `      const withoutSync = (then: (error: DiskError | null) => void): void => then(null);
      withoutSync((syncError) => {`,
      caughtBy: { file: "runtime/log/log-groups" },
    },
    {
      id: "WL02",
      title: "a failed sync is ignored",
      find: "if (syncError !== null) return this.#fail(syncError);",
      replace: 'if (syncError !== null && syncError.code === "ENOENT") return this.#fail(syncError);',
    },
    {
      id: "WL03",
      title: "a failed sync is retried, and a successful retry is trusted",
      find: "if (syncError !== null) return this.#fail(syncError);",
      replace: "if (syncError !== null) return this.#writeAndSync(active, bytes, taken);",
    },
    {
      id: "WL04",
      title: "a write that fails with ENOSPC is reported as durable",
      find: "if (writeError !== null) return",
      replace: 'if (writeError !== null && writeError.code !== "ENOSPC") return',
    },
    {
      id: "DS30",
      title: "a write to a deleted directory is acknowledged",
      find: "if (lost !== null) return this.#fail(lost);",
      replace: "if (lost !== null && syncError !== null) return this.#fail(lost);",
      caughtBy: { file: "sim/deployment/deployment" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/recovery.ts", "runtime/log/log-history", [
    {
      id: "WL09",
      title: "recovery assumes that every record it read was synced, and does not rewrite the unsynced tail",
      find: "const last = durableThrough < sequence - 1 ? this.#last : null;",
      replace: "const last = durableThrough < 0 ? this.#last : null;",
    },
  ]),
  ...bugsIn("packages/raft/src/platform/disk/disk.ts", "platform/disk-shortages", [
    {
      id: "FI28",
      title: "a sync reports success after an abandoned sync of the same file has failed",
      find: "this.#syncFailure ??= error;",
      replace: "this.#syncFailure = error;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/machine-runner.ts", "runtime/durable", [
    {
      id: "DM01",
      title: "callers receive their results before the state machine's transaction commits",
      find: "      reportResults(batch, this.#applySync(batch), (...outcome) => outcomes.push(outcome));",
      replace: "      reportResults(batch, this.#applySync(batch), applied);",
    },
  ]),

  // Whole or not at all: a file is used only after its content and its directory are synced.
  ...bugsIn("packages/raft/src/runtime/log/segment-chain.ts", "sim/seeds", [
    {
      id: "WL06",
      title: "the directory is not synced after a new segment is renamed",
      find: "      yield* renameDurably(disk, SPARE_PATH, written.segment.path);",
      replace: `      const { path } = written.segment;
      yield* perform((done) => disk.rename(SPARE_PATH, path, done));`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/write-segments.ts", "sim/seeds", [
    {
      id: "WL07",
      title: "a new segment is renamed into place before its content is synced",
      find: `  yield* perform((done) => file.sync(done));
  const segment =`,
      replace: "  const segment =",
    },
    {
      id: "WL35",
      title: "a log rewrite skips its commit point, so a crash can leave half of it in effect",
      find: `    yield* commitSegments(disk);
    yield* nameSegments(`,
      replace: "    yield* nameSegments(",
      caughtBy: { file: "runtime/log/log-multi-segment" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/commit-file.ts", "runtime/log/log-multi-segment", [
    {
      id: "WL34",
      title: "the commit file can become durable before the directory entries of the segments that it lists",
      find: `  yield* perform((done) => disk.syncDirectory(LOG_FOLDER, done));
}

/** The commit point, after which the segments are part of the log. */`,
      replace: `}

/** The commit point, after which the segments are part of the log. */`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-store.ts", "sim/seeds", [
    {
      id: "FI01",
      title: "a snapshot file is renamed into place before its content is synced",
      find: `        yield* draft.sync();
        yield* draft.close();`,
      replace: "        yield* draft.close();",
    },
    {
      id: "FI02",
      title: "the directory is not synced after a snapshot file is renamed",
      find: "yield* renameDurably(disk, draft.path, path);",
      replace: "yield* perform((moved) => disk.rename(draft.path, path, moved));",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/replace-file.ts", "runtime/log/identity", [
    {
      id: "FI14",
      title: "the identity file is renamed into place before its content is synced",
      find: `    yield* perform((done) => file.sync(done));
`,
      replace: "",
    },
  ]),

  // Only an unsynced tail is cut, and recovery rebuilds exactly the log that was written.
  ...bugsIn("packages/raft/src/runtime/log/open-log.ts", "runtime/log/log-history", [
    {
      id: "WL08",
      title: "recovery drops the records after the last position that is known to be synced",
      find: "synced.unsynced.map(toWrites)",
      replace: "synced.unsynced.slice(0, 0).map(toWrites)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/log-reader.ts", "runtime/log/log-history", [
    {
      id: "WL11",
      title: "corruption before a valid record is truncated like a torn tail",
      find: "if (header !== null && header.sequence - header.ordinal > this.nextSequence) return",
      replace: "if (header !== null && header.sequence - header.ordinal < 0) return",
      caughtBy: { file: "runtime/offline/scan-log" },
    },
    {
      id: "WL12",
      title: "a corrupt last record is always treated as a torn write",
      find: "if (sign === null && looksUnwritten(bytes, bad)) {",
      replace: "if (sign === null && (bytes.length > 0 || looksUnwritten(bytes, bad))) {",
    },
    {
      id: "WL13",
      title: "a missing record is treated as the end of the log, although the log shows that it was synced",
      find: "(!this.#isLast || this.nextSequence > this.durableThrough);",
      replace: "(!this.#isLast || this.nextSequence > 0);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/recovery.ts", "runtime/log/log", [
    {
      id: "WL18",
      title: "recovery does not truncate the entries that follow an overwritten entry",
      find: `    group.entries.length = index - group.first;
`,
      replace: `    group.entries.splice(index - group.first, 1);
`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/read.ts", "runtime/log/disk-faults-files", [
    {
      id: "WL24",
      title: "a short read is treated as the end of the file",
      find: "if (bytes.length !== length)",
      replace: "if (bytes.length > length)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/record.ts", "runtime/log/log-history", [
    {
      id: "WL26",
      title: "a payload with an all-zero sector is written unmasked, so corruption in it looks like a torn write",
      find: "const mask = maskZeroSectors(bytes, start, end);",
      replace: "const mask = start > end ? maskZeroSectors(bytes, start, end) : 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/read-back.ts", "runtime/log/log-groups", [
    {
      id: "WB01",
      title: "the first record of an index wins when entries are read back",
      find: "through = run.first - 1;",
      replace: "",
    },
  ]),

  // Corrupt data, and the files of another node, are detected before they are used or sent.
  ...bugsIn("packages/raft/src/runtime/log/batch.ts", "runtime/log/log-history", [
    {
      id: "WL14",
      title: "a record is accepted although it does not chain to the previous record's checksum",
      find: "if (checksum !== null && header.prevChecksum !== checksum)",
      replace: "if (checksum !== null && header.prevChecksum < 0)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/record.ts", "runtime/log/log-history", [
    {
      id: "WL15",
      title: "the checksum of a record's payload is not verified",
      find: "if (end > bytes.length || crc32c(bytes, start, end) !== header.payloadCrc) return null;",
      replace: "if (end > bytes.length) return null;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/owner-block.ts", "runtime/log/log", [
    {
      id: "WL25",
      title: "files from another incarnation of the node are accepted",
      find: "if (found.incarnation !== owner.incarnation)",
      replace: "if (found.incarnation !== owner.incarnation && found.name !== owner.name)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-body.ts", "runtime/log/disk-faults-files", [
    {
      id: "FI03",
      title: "the checksums of snapshot chunks are not verified",
      find: "if (checksum !== expected) throw",
      replace: "if (checksum === 0 && expected !== 0) throw",
    },
    {
      id: "FI04",
      title: "a truncated snapshot is accepted as complete",
      find: `    this.#parser.finish();
    if (this.#metadata`,
      replace: "    if (this.#metadata",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-store.ts", "runtime/log/disk-faults-files", [
    {
      id: "FI06",
      title: "snapshot chunks that are corrupt on disk are sent to a follower",
      find: "if (isDamaged) throw new Error(",
      replace: "if (isDamaged && bytes.length === 0) throw new Error(",
    },
    {
      id: "FI20",
      title: "a snapshot assembled from the chunks of two leaders is not verified against the hash of its whole content",
      find: "if (promised !== null && !isSameContent(",
      replace: "if (promised !== null && promised.length === 0 && !isSameContent(",
      caughtBy: { file: "runtime/log/snapshot-store" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/durable-machine.ts", "runtime/durable", [
    {
      id: "DM07",
      title: "a node accepts state machine storage that belongs to another incarnation",
      find: "if (reader.big64() !== owner.incarnation)",
      replace: "if (reader.big64() === 0n)",
    },
  ]),

  // The log drops only entries that a durable snapshot covers, and one corrupt snapshot is survivable.
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-store.ts", "runtime/node", [
    {
      id: "FI07",
      title: "only the newest snapshot is kept",
      find: "at < this.#stored.length - 2",
      replace: "at < this.#stored.length - 1",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/log-compaction.ts", "runtime/node", [
    {
      id: "FI09",
      title: "the log is compacted up to the newest snapshot, which makes the older snapshot useless as a fallback",
      find: "if (oldestKept !== null) this.release(oldestKept.index < start.index ? oldestKept : start);",
      replace: `if (oldestKept !== null) {
        const { lastIncludedIndex, lastIncludedTerm } = raft.snapshot;
        this.release(oldestKept.index < 0 ? start : { index: lastIncludedIndex, term: lastIncludedTerm });
      }`,
    },
    {
      id: "FI10",
      title: "log entries that no snapshot covers are released for deletion",
      find: "if (oldestKept !== null) this.release(oldestKept.index < start.index ? oldestKept : start);",
      replace:
        "if (oldestKept !== null) this.release({ index: raft.lastApplied, term: raft.termAt(raft.lastApplied) ?? start.term });",
    },
    {
      id: "LB12",
      title: "a trim releases the log without a second copy of the snapshot",
      find: "this.#ensureTwoSnapshots(raft.snapshot.lastIncludedIndex, release, copyThrottle);",
      replace: "void copyThrottle; release(raft.snapshot.lastIncludedIndex);",
      caughtBy: { file: "runtime/log-trimming", test: "survives a damaged snapshot" },
    },
    {
      id: "PU01",
      title: "a purge drops the log when only one snapshot covers it",
      find: "const older = files.positions.at(-2)?.index ?? 0;",
      replace: "const older = files.positions.at(-1)?.index ?? 0; if (older < position.index) return work.take(() => drop(0));",
      caughtBy: { file: "runtime/host/purge", test: "leaves two snapshots" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/open-log.ts", "runtime/log/log-damaged", [
    {
      id: "FI13",
      title: "startup continues despite a gap between the newest snapshot and the log",
      find: "  if (reached.index >= start.index) return null;",
      replace: "  if (reached.index > 0) return null;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/group-table.ts", "runtime/log/log-groups", [
    {
      id: "WL21",
      title: "segments are deleted before the new log start that makes them obsolete is recorded",
      find: "(segment.highest.get(group) ?? 0) > state.recordedStart &&",
      replace: "(segment.highest.get(group) ?? 0) > state.last.index &&",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/log-writer.ts", "runtime/log/log-groups", [
    {
      id: "GR16",
      title: "old segments are deleted before the rewritten log that replaces them is durable",
      find: "    for (const { group, batch } of taken) this.#updateBounds(group, batch, active.highest);",
      replace: `    for (const { group, batch } of taken) {
      this.#updateBounds(group, batch, active.highest);
      if (batch.logStart?.keepSuffix === false) this.#groups.ensure(group).beginsIn = active.id;
    }`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-work.ts", "runtime/durable", [
    {
      id: "DM03",
      title: "the log is compacted before the state machine's storage is synced",
      find: `    runner.durable?.sync((error) => {
      if (this.isStopped) return;`,
      replace: `    const atOnce = (done: (error: Error | null) => void): void => {
      runner.durable?.sync(() => undefined);
      done(null);
    };
    atOnce((error) => {
      if (this.isStopped) return;`,
    },
  ]),
  ...bugsIn("packages/raft/src/core/snapshot/snapshot.ts", "core/snapshot-order", [
    {
      id: "SN26",
      title: "the log is compacted up to the applied index, even if no snapshot covers that index",
      find: "const upTo = Math.min(index, state.snapshot.lastIncludedIndex);",
      replace: "const upTo = Math.min(index, state.lastApplied);",
    },
  ]),

  // Repair: a member that has lost entries does not vote, and discards only entries that cannot be committed.
  ...bugsIn("packages/raft/src/core/election/vote.ts", "core/recovery", [
    {
      id: "CR01",
      title: "a member that has lost entries grants a vote",
      find: '  if (state.repair !== null) return "recovering";',
      replace: '  if (state.repair !== null && kind === "preVote") return "recovering";',
    },
  ]),
  ...bugsIn("packages/raft/src/core/damaged-log/repair.ts", "core/recovery", [
    {
      id: "CR04",
      title: "a repair counts a haveFaulty response as dontHave",
      find: 'return !(response?.status === "dontHave" && response.term > aboveTerm);',
      replace: "return !(response !== undefined && response.term > aboveTerm);",
    },
    {
      id: "CR07",
      title: "a member counts itself as dontHave for its lost entry, so a minority can discard the entry",
      find: `    const response = repair.answers.get(id);
`,
      replace: `    if (id === state.id) return false;
    const response = repair.answers.get(id);
`,
    },
    {
      id: "CR08",
      title: "a lost entry is discarded on responses from a term in which its leader can still commit it",
      find: "isAbsent(state, repair, lost, repair.promisedTerm)) return;",
      replace: "isAbsent(state, repair, lost, 0)) return;",
    },
    {
      id: "CR10",
      title: "a repair ends before the entries from the leader are durable",
      find: 'if (Math.min(repair.agreed.index, log.durableIndex) >= goal.index) end(state, "led");',
      replace: 'if (repair.agreed.index >= goal.index && log.durableIndex >= 0) end(state, "led");',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/recovery.ts", "runtime/log/log-history", [
    {
      id: "CR17",
      title: "the log is silently truncated at its first lost entry, and no repair starts",
      find: "if (firstLost === -1 && !broken && hardState.recovering !== true) return",
      replace: "if (!broken && hardState.recovering !== true) return",
    },
    {
      id: "CR19",
      title: "a node starts although the lost log records may have held its latest vote",
      find: "    if (this.#unseen.size > 0)",
      replace: "    if (this.#unseen.size < 0)",
      caughtBy: { file: "runtime/log/log" },
    },
    {
      id: "CR20",
      title: "the stored commit index still covers lost entries, so their replacements count as committed",
      find: "const commitIndex = Math.min(hardState.commitIndex, start.index + whole.length);",
      replace: "const commitIndex = Math.max(hardState.commitIndex, start.index);",
      caughtBy: { file: "runtime/log/disk-faults-log" },
    },
  ]),

  // A backup, a restore or an import keeps every acknowledged write, or reports that it cannot.
  ...bugsIn("packages/raft/src/runtime/offline/recover.ts", "runtime/offline/recover-covered", [
    {
      id: "OF02",
      title: "a recovery drops entries that are not known to be committed",
      find: "const upTo = request.dropAfter ?? logEnd;",
      replace: "const upTo = request.dropAfter ?? Math.max(snapshotIndex, Math.min(found.hardState.commitIndex, logEnd));",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/backup-file.ts", "runtime/offline/recover", [
    {
      id: "OF06",
      title: "a truncated backup is accepted as complete",
      find: `    this.#parser.finish();
    if (this.#head`,
      replace: "    if (this.#head",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/fresh-directory.ts", "runtime/offline/recover", [
    {
      id: "OF07",
      title: "a new data directory is created over one that is not empty",
      find: "if (names.length === 0) return;",
      replace: "if (names.length >= 0) return;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/backup.ts", "runtime/offline/recover", [
    {
      id: "OF12",
      title: "a backup is taken from a directory that has lost committed data",
      find: `  checkComplete(found, committed, uncommitted === true);
`,
      replace: "",
    },
    {
      id: "OF30",
      title: "a backup omits writes that may have been acknowledged, without being told to",
      find: "if (!isWhole && uncommitted === undefined) checkNoWriteAfter(found, committed);",
      replace: "",
      caughtBy: { file: "runtime/offline/backup-end" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/online-backup.ts", "runtime/host/restore-group", [
    {
      id: "DR01",
      title: "a local backup omits the log's tail",
      find: "isLocal ? entriesAfter(raft, snapshot.index) : []",
      replace: "isLocal ? entriesAfter(raft, raft.lastLogIndex) : []",
    },
    {
      id: "BK04",
      title: "an ordinary backup includes uncommitted entries",
      find: "isLocal ? entriesAfter(raft, snapshot.index) : []",
      replace: "entriesAfter(raft, snapshot.index)",
      caughtBy: { file: "runtime/online-backup" },
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/host/backups/jobs.ts",
    { file: "runtime/host/cluster-backup", test: "that its state machine cannot load" },
    [
      {
        id: "BU04",
        title: "a group is replaced by a backup that cannot be loaded",
        find: "loads && !node.loader.isOnDisk",
        replace: "loads && node.loader.isOnDisk",
      },
    ],
  ),
  ...bugsIn("packages/raft/src/runtime/host/backups/group-restorer.ts", "sim/groups/random-restores", [
    {
      id: "BU07",
      title: "a group is published although a voter lacks the backup",
      find: "const transfers = voters.map(",
      replace: "const transfers = voters.slice(0, 2).map(",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/host/backups/quorum-backup.ts",
    { file: "runtime/host/cluster-backup", test: "has a group that its host has not heard of yet" },
    [
      {
        id: "BU09",
        title: "a backup trusts a stale list of groups",
        find: "const list = yield* readList(run, host.root);",
        replace:
          "const list = yield* run.wait<GroupList>((done) => host.root.running?.catchUp && done(null, listOf(started(host.root))));",
      },
    ],
  ),
  ...bugsIn(
    "packages/raft/src/runtime/host/list/reservations.ts",
    { file: "runtime/host/cluster-backup", test: "never overwrites a group that was created just before" },
    [
      {
        id: "BU19",
        title: "a restore overwrites a group that was created just before it",
        find: "!(mayReplace && known.kind === record.kind)",
        replace: "!mayReplace && known.kind !== record.kind",
      },
    ],
  ),
  ...bugsIn("packages/quorate/src/store/etcd-snapshot/bolt-reader.ts", "store/etcd-snapshot/bolt", [
    {
      id: "MG01",
      title: "the older of the two bbolt meta pages is used",
      find: "second.transaction > first.transaction",
      replace: "second.transaction < first.transaction",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/etcd-snapshot/export.ts", "store/etcd-snapshot/convert", [
    {
      id: "MG07",
      title: "an export omits revisions that are compacted while it runs",
      find: "keyEntries(view, currentRevision, compactedRevision)",
      replace: "keyEntries(view, currentRevision, machine.compactedRevision)",
    },
  ]),
  ...bugsIn("packages/quorate/src/cli/offline/backup-series.ts", { file: "cli/backup-series", test: "own older backups" }, [
    {
      id: "OC04",
      title: "backups of a store that restarted empty rotate out the backups of the lost data",
      find: "incarnations.get(old.name) === old.incarnation",
      replace: "true",
    },
  ]),
];
