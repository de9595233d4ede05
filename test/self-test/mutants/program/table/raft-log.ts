/** The write-ahead log: writes, segments, and recovery at startup. */
import { bugsIn, type Mutant } from "../mutant.js";

export const LOG: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/log/write-ahead-log.ts", "runtime/log/disk-faults-log", [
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
      id: "WL05",
      title: "a write error other than ENOSPC is ignored",
      find: "if (writeError !== null) return",
      replace: 'if (writeError?.code === "ENOSPC") return',
      caughtBy: { file: "runtime/log/log" },
    },
    {
      id: "WL06",
      title: "the directory is not synced after a new segment is renamed",
      find: "      yield* renameDurably(this.#disk, SPARE_PATH, written.segment.path);",
      replace: `      const { path } = written.segment;
      yield* perform((done) => this.#disk.rename(SPARE_PATH, path, done));`,
      caughtBy: { file: "sim/seeds" },
    },
    {
      id: "WL21",
      title: "segments are deleted before the new log start that makes them obsolete is recorded",
      find: "(segment.highest.get(group) ?? 0) > state.recordedStart &&",
      replace: "(segment.highest.get(group) ?? 0) > state.last.index &&",
      caughtBy: { file: "runtime/log/log-groups" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/joint-segments.ts", "runtime/log/log-joint", [
    {
      id: "WL07",
      title: "a new segment is renamed into place before its content is synced",
      find: "  yield* perform((done) => file.sync(done));\n  const segment =",
      replace: "  const segment =",
      caughtBy: { file: "sim/seeds" },
    },
    {
      id: "WL20",
      title: "a segment header records the term without the vote",
      find: "return { hardState, start: start.index > last.index ? last : start, last };",
      replace: "return { hardState: { ...hardState, votedFor: null }, start: start.index > last.index ? last : start, last };",
    },
    {
      id: "WL22",
      title: "the log keeps its old last index after a reset",
      find: "if (!keepSuffix || last.index < position.index) last = position;",
      replace: "if (!keepSuffix && last.index < position.index) last = position;",
      caughtBy: { file: "runtime/log/log-history" },
    },
    {
      id: "WL35",
      title: "a log rewrite skips its commit point, so a crash can leave half of it in effect",
      find: "    yield* commitSegments(disk);\n    yield* nameSegments(",
      replace: "    yield* nameSegments(",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/open-log.ts", "runtime/log/log-history", [
    {
      id: "WL08",
      title: "recovery drops the records after the last position that is known to be synced",
      find: "synced.unsynced.map(toWrites)",
      replace: "synced.unsynced.slice(0, 0).map(toWrites)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/recovery.ts", "runtime/log/log-history", [
    {
      id: "WL09",
      title: "recovery assumes that every record it read was synced, and does not rewrite the unsynced tail",
      find: "const last = durableThrough < sequence - 1 ? this.#last : null;",
      replace: "const last = durableThrough < 0 ? this.#last : null;",
    },
    {
      id: "WL18",
      title: "recovery does not truncate the entries that follow an overwritten entry",
      find: "    group.entries.length = index - group.first;\n",
      replace: "    group.entries.splice(index - group.first, 1);\n",
      caughtBy: { file: "runtime/log/log" },
    },
    {
      id: "WL19",
      title: "recovery keeps the entries that a log reset discarded",
      find: "if (keepSuffix && group.last.index >= position.index) {",
      replace: "if ((keepSuffix || group.entries.length > 0) && group.last.index >= position.index) {",
      caughtBy: { file: "core/snapshot-order" },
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
  ...bugsIn("packages/raft/src/runtime/log/batch.ts", "runtime/log/log-history", [
    {
      id: "WL14",
      title: "a record is accepted although it does not chain to the previous record's checksum",
      find: "if (checksum !== null && header.prevChecksum !== checksum)",
      replace: "if (checksum !== null && header.prevChecksum < 0)",
    },
    {
      id: "WL17",
      title: "a record that belongs to another segment is accepted",
      find: "    if (header.segment !== expected.segment) return wrong(`it belongs to segment ${header.segment}`);\n",
      replace: "",
    },
    {
      id: "WL23",
      title: "batches that are written together store the hard state of the first instead of the last",
      find: "const newest = new Map(writes.map(({ group, batch }) => [group, batch.hardState]));",
      replace: "const newest = new Map([...writes].reverse().map(({ group, batch }) => [group, batch.hardState]));",
    },
    {
      id: "WL28",
      title: "a batch is accepted as complete without its final record",
      find: '  if (last === null) return refuse("");',
      replace: `  if (last === null)
    return { ok: true, batch: { durableThrough, hardStates, steps, length, nextSequence: sequence, checksum: checksum ?? 0 } };`,
      caughtBy: { file: "runtime/log/disk-faults-log" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/record.ts", "runtime/log/log-history", [
    {
      id: "WL15",
      title: "the checksum of a record's payload is not verified",
      find: "if (end > bytes.length || crc32c(bytes, start, end) !== header.payloadCrc) return null;",
      replace: "if (end > bytes.length) return null;",
    },
    {
      id: "WL16",
      title: "the checksum of a record's header is not verified",
      find: "  if (crc32cOfView(view, at + 8, at + RECORD_HEADER_BYTES) >>> 0 !== checksum) return null;\n",
      replace: "",
    },
    {
      id: "WL26",
      title: "a payload with an all-zero sector is written unmasked, so corruption in it looks like a torn write",
      find: "const mask = maskZeroSectors(bytes, start, end);",
      replace: "const mask = start > end ? maskZeroSectors(bytes, start, end) : 0;",
    },
    {
      id: "WL33",
      title: "a command with a sector full of each byte value leaves an all-zero sector in the log despite masking",
      find: "for (let mask = 1; mask < 65_535; mask += 1) if (!taken.has(mask)) return mask;",
      replace: "",
      caughtBy: { file: "runtime/log/log" },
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
  ...bugsIn("packages/raft/src/runtime/log/owner-block.ts", "runtime/log/log", [
    {
      id: "WL25",
      title: "files from another incarnation of the node are accepted",
      find: "if (found.incarnation !== owner.incarnation)",
      replace: "if (found.incarnation !== owner.incarnation && found.name !== owner.name)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/joint-commit.ts", "runtime/log/log-joint", [
    {
      id: "WL34",
      title: "the commit file can become durable before the directory entries of the segments that it lists",
      find: `  yield* perform((done) => disk.syncDirectory(LOG_FOLDER, done));
}

/** The commit point, after which the segments are part of the log. */`,
      replace: "}\n\n/** The commit point, after which the segments are part of the log. */",
    },
  ]),
];
