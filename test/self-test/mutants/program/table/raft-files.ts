/** The files of a data directory other than the log: snapshots and the identity file. */
import { bugsIn, type Mutant } from "../mutant.js";

export const FILES: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-store.ts", "runtime/log/snapshot-store", [
    {
      id: "FI01",
      title: "a snapshot file is renamed into place before its content is synced",
      find: "        yield* draft.sync();\n        yield* draft.close();",
      replace: "        yield* draft.close();",
      caughtBy: { file: "sim/seeds" },
    },
    {
      id: "FI02",
      title: "the directory is not synced after a snapshot file is renamed",
      find: "yield* renameDurably(disk, draft.path, path);",
      replace: "yield* perform((moved) => disk.rename(draft.path, path, moved));",
      caughtBy: { file: "sim/seeds" },
    },
    {
      id: "FI06",
      title: "snapshot chunks that are corrupt on disk are sent to a follower",
      find: "if (isDamaged) throw new Error(",
      replace: "if (isDamaged && bytes.length === 0) throw new Error(",
      caughtBy: { file: "runtime/log/disk-faults-files" },
    },
    {
      id: "FI07",
      title: "only the newest snapshot is kept",
      find: "at < this.#stored.length - 2",
      replace: "at < this.#stored.length - 1",
      caughtBy: { file: "runtime/node" },
    },
    {
      id: "FI08",
      title: "startup does not fall back to an older snapshot when the newest is corrupt",
      find: "      stored.pop();\n",
      replace: "      stored.length = 0;\n",
      caughtBy: { file: "runtime/log/disk-faults-files" },
    },
    {
      id: "FI18",
      title: "a snapshot chunk is accepted at an unexpected offset",
      find: "if (offset !== draft.bodyLength)",
      replace: "if (offset < 0)",
    },
    {
      id: "FI19",
      title: "an old snapshot is removed while it is in use",
      find: "if (this.#inUse.has(stored.path)) continue;",
      replace: "",
    },
    {
      id: "FI25",
      title: "pruning removes a snapshot that was in use when pruning began and has since become the current snapshot",
      find: "!this.#inUse.has(path) && !pathsNeeded",
      replace: "!pathsNeeded",
    },
    {
      id: "FI20",
      title: "a snapshot assembled from the chunks of two leaders is not verified against the hash of its whole content",
      find: "if (promised !== null && !isSameContent(",
      replace: "if (promised !== null && promised.length === 0 && !isSameContent(",
    },
    {
      id: "FI26",
      title: "the state machine that was restored from a corrupt snapshot is used after startup",
      find: "      restore?.discard();\n",
      replace: "",
      caughtBy: { file: "runtime/one-pass-restore" },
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
      find: "    this.#parser.finish();\n    if (this.#metadata",
      replace: "    if (this.#metadata",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-file.ts", "runtime/log/disk-faults-files", [
    {
      id: "FI05",
      title: "a snapshot is accepted although its index and term differ from those in its file name",
      find: "if (lastIncludedIndex !== stored.position.index || lastIncludedTerm !== stored.position.term)",
      replace: "if (lastIncludedIndex < 0 || lastIncludedTerm < 0)",
    },
    {
      id: "FI21",
      title: "the hash of a snapshot covers only its first chunk",
      find: "hexadecimal(hash128(table))",
      replace: "hexadecimal(hash128(table.subarray(0, 16)))",
      caughtBy: { file: "runtime/log/snapshot-store" },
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
  ]),
  ...bugsIn("packages/raft/src/runtime/group/state-loader.ts", "runtime/log/disk-faults-node", [
    {
      id: "FI11",
      title: "startup with a snapshot that is newer than the log resets the log in memory but not on disk",
      find: "entries: [], logReset: true };",
      replace: "entries: [], logReset: false };",
    },
    {
      id: "FI12",
      title: "startup keeps a log that conflicts with a newer snapshot",
      find: "if (termInLog === snapshot.lastIncludedTerm) return",
      replace: "if (termInLog !== null) return",
      caughtBy: { file: "runtime/node" },
    },
    {
      id: "FI27",
      title: "a state machine instance that cannot be replaced is restored from a snapshot that is not yet verified",
      find: "    if (machine === initial) return null;\n",
      replace: "",
      caughtBy: { file: "runtime/one-pass-restore" },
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
  ...bugsIn("packages/raft/src/runtime/log/replace-file.ts", "runtime/log/identity", [
    {
      id: "FI14",
      title: "the identity file is renamed into place before its content is synced",
      find: "    yield* perform((done) => file.sync(done));\n",
      replace: "",
    },
    {
      id: "FI15",
      title: "the directory is not synced after the identity file is renamed",
      find: `  yield* perform((done) => disk.syncDirectory(path.slice(0, Math.max(0, path.lastIndexOf("/"))), done));
`,
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/data-directory.ts", "runtime/node", [
    {
      id: "FI17",
      title: "a node whose log is missing starts as if it had never voted",
      find: "if (found !== null && found.boot > 0 && segments === 0)",
      replace: "if (found !== null && found.boot < 0 && segments === 0)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/spare-segment.ts", "runtime/log/spare-segment", [
    {
      id: "FI22",
      title: "a recycled segment is overwritten although the directory sync after its rename failed",
      find: `    yield* perform((done) => this.#disk.syncDirectory(LOG_FOLDER, done));
    if (isKept) this.#hasRecycled = true;`,
      replace: `    if (isKept) this.#hasRecycled = true;
    yield* perform((done) => this.#disk.syncDirectory(LOG_FOLDER, done));`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/divergence/applied-checksums.ts", "runtime/apply-in-steps", [
    {
      id: "FI23",
      title: "an entry keeps its cached checksum although the state machine may have modified its data",
      find: "      entry.checksum = null;\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/static-bootstrap.ts", "runtime/members", [
    {
      id: "FI24",
      title: "an initial member completes bootstrap on the report of a single peer that has not completed it",
      find: "agree.some(({ founded }) => founded)",
      replace: "agree.length > 0",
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
];
