/** The other files of a data directory: snapshots and the identity. */
import { bugsIn, type Mutant } from "../mutant.js";

export const FILES: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-store.ts", "runtime/log/snapshot-store", [
    {
      id: "FI01",
      title: "a snapshot gets its name before its content is synced",
      find: "        yield* draft.sync();\n        yield* draft.close();",
      replace: "        yield* draft.close();",
      caughtBy: { file: "sim/seeds" },
    },
    {
      id: "FI02",
      title: "a snapshot's name is not synced",
      find: "yield* renameDurably(disk, draft.path, path);",
      replace: "yield* perform((moved) => disk.rename(draft.path, path, moved));",
      caughtBy: { file: "sim/seeds" },
    },
    {
      id: "FI06",
      title: "chunks of a snapshot are sent without a check of what was read",
      find: "if (isDamaged) throw new Error(",
      replace: "if (isDamaged && bytes.length === 0) throw new Error(",
      caughtBy: { file: "runtime/log/disk-faults-files" },
    },
    {
      id: "FI07",
      title: "only the newest snapshot is kept",
      find: "this.#stored.slice(0, -2)",
      replace: "this.#stored.slice(0, -1)",
      caughtBy: { file: "runtime/node" },
    },
    {
      id: "FI08",
      title: "when the newest snapshot is damaged no older one is looked at",
      find: "      stored.pop();\n",
      replace: "      stored.length = 0;\n",
      caughtBy: { file: "runtime/log/disk-faults-files" },
    },
    {
      id: "FI18",
      title: "chunks are written wherever they come, the file of a snapshot has holes",
      find: "if (offset !== draft.bodyLength)",
      replace: "if (offset < 0)",
    },
    {
      id: "FI19",
      title: "a snapshot that is in use is removed when it is old",
      find: "if (this.#inUse.has(stored.path)) continue;",
      replace: "",
    },
    {
      id: "FI25",
      title: "a snapshot that was in use when old ones began to be removed is removed with them, although it is in force by then",
      find: "!this.#inUse.has(path) && !pathsNeeded",
      replace: "!pathsNeeded",
    },
    {
      id: "FI20",
      title: "a snapshot that came from two leaders is not held against the hash of the whole",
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
      title: "the chunks of a snapshot are not checked",
      find: "if (checksum !== expected) throw",
      replace: "if (checksum === 0 && expected !== 0) throw",
    },
    {
      id: "FI04",
      title: "a snapshot that ends early counts as whole",
      find: "    this.#cutter.finish();\n    if (this.#metadata",
      replace: "    if (this.#metadata",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-file.ts", "runtime/log/disk-faults-files", [
    {
      id: "FI05",
      title: "a snapshot need not be the one that its name says",
      find: "if (lastIncludedIndex !== stored.position.index || lastIncludedTerm !== stored.position.term)",
      replace: "if (lastIncludedIndex < 0 || lastIncludedTerm < 0)",
    },
    {
      id: "FI21",
      title: "the hash of a snapshot is that of its first part only",
      find: "hexadecimal(hash128(table))",
      replace: "hexadecimal(hash128(table.subarray(0, 16)))",
      caughtBy: { file: "runtime/log/snapshot-store" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/log-freeing.ts", "runtime/node", [
    {
      id: "FI09",
      title: "the log before the newest snapshot is given free, the older snapshot is worth nothing",
      find: "if (oldestKept !== null) this.release(oldestKept.index < start.index ? oldestKept : start);",
      replace: `if (oldestKept !== null) {
        const { lastIncludedIndex, lastIncludedTerm } = raft.snapshot;
        this.release(oldestKept.index < 0 ? start : { index: lastIncludedIndex, term: lastIncludedTerm });
      }`,
    },
    {
      id: "FI10",
      title: "log that no snapshot covers is given free",
      find: "if (oldestKept !== null) this.release(oldestKept.index < start.index ? oldestKept : start);",
      replace:
        "if (oldestKept !== null) this.release({ index: raft.lastApplied, term: raft.termAt(raft.lastApplied) ?? start.term });",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/state-loader.ts", "runtime/log/disk-faults-node", [
    {
      id: "FI11",
      title: "a snapshot that is newer than the log begins the log anew in memory only",
      find: "entries: [], logReset: true };",
      replace: "entries: [], logReset: false };",
    },
    {
      id: "FI12",
      title: "a log that contradicts a newer snapshot is kept at a start",
      find: "if (termThere === snapshot.lastIncludedTerm) return",
      replace: "if (termThere !== null) return",
      caughtBy: { file: "runtime/node" },
    },
    {
      id: "FI27",
      title: "a state machine that cannot be replaced gets chunks of a snapshot that is not verified yet",
      find: "    if (machine === initial) return null;\n",
      replace: "",
      caughtBy: { file: "runtime/one-pass-restore" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/open-log.ts", "runtime/log/log-damaged", [
    {
      id: "FI13",
      title: "a start goes on with a gap between the newest snapshot and the log",
      find: "  if (reached.index >= start.index) return null;",
      replace: "  if (reached.index > 0) return null;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/replace-file.ts", "runtime/log/identity", [
    {
      id: "FI14",
      title: "the identity gets its name before its content is synced",
      find: "    yield* perform((done) => file.sync(done));\n",
      replace: "",
    },
    {
      id: "FI15",
      title: "the identity's name is not synced",
      find: `  yield* perform((done) => disk.syncDirectory(path.slice(0, Math.max(0, path.lastIndexOf("/"))), done));
`,
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/data-directory.ts", "runtime/node", [
    {
      id: "FI17",
      title: "a directory whose log is gone starts as if it had never voted",
      find: "if (found !== null && found.boot > 0 && segments === 0)",
      replace: "if (found !== null && found.boot < 0 && segments === 0)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/spare-segment.ts", "runtime/log/spare-segment", [
    {
      id: "FI22",
      title: "an old segment whose removal could not be synced is overwritten all the same",
      find: `    yield* perform((done) => this.#disk.syncDirectory(LOG_FOLDER, done));
    if (isKept) this.#hasUsed = true;`,
      replace: `    if (isKept) this.#hasUsed = true;
    yield* perform((done) => this.#disk.syncDirectory(LOG_FOLDER, done));`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/divergence/applied-checksums.ts", "runtime/apply-in-steps", [
    {
      id: "FI23",
      title: "the checksum of a command is believed after the state machine has had the command",
      find: "      entry.checksum = null;\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/static-bootstrap.ts", "runtime/members", [
    {
      id: "FI24",
      title: "a founder takes part on the word of one that does not take part itself",
      find: "agree.some(({ founded }) => founded)",
      replace: "agree.length > 0",
    },
  ]),
  ...bugsIn("packages/raft/src/platform/disk.ts", "platform/disk-shortages", [
    {
      id: "FI28",
      title: "a sync succeeds after an abandoned one has failed",
      find: "this.#syncFailure ??= error;",
      replace: "this.#syncFailure = error;",
    },
  ]),
];
