/** Many groups in one process, and the quiescence of idle groups (docs/guides/many-groups.md). */
import { bugsIn, type Mutant } from "../mutant.js";

export const GROUPS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/peers/message-sender.ts", "runtime/process/shared-network", [
    {
      id: "GR09",
      title: "entries of a group are sent as if they were the first one's",
      find: "const bytes = encodeMessage(this.#group, message);",
      replace: "const bytes = encodeMessage(0, message);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/group-host.ts", "runtime/process/group-files", [
    {
      id: "GR10",
      title: "a list of before takes a newer group away, with its votes and its log",
      find: "if (group <= list.knownThrough && list.find(name)",
      replace: "if (list.find(name)",
      caughtBy: { file: "runtime/process/shared-log" },
    },
    {
      id: "GR11",
      title: "the log of a group is forgotten at a start because its file is not there",
      find: "if (group <= list.knownThrough && !list.has(group))",
      replace: "if (group >= 0)",
      caughtBy: { file: "runtime/raft-host" },
    },
    {
      id: "GR25",
      title: "a start begins a removed group anew, because its list is one of before",
      find: "    if (this.#marks.some((mark) => mark > list.knownThrough)) return;",
      replace: "",
    },
    {
      id: "GR42",
      title: "a removal by an old list forgets how far the list was followed in an earlier life",
      find: "this.#marks.filter((mark) => mark >= through)",
      replace: "this.#marks.filter((mark) => mark === through)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/group-list.ts", "runtime/raft-host", [
    {
      id: "GR12",
      title: "a group that is made anew gets the number, and the log, of the one before it",
      find: '    this.#byName.set(made.name, made);\n    return encodeOutcome("made", index);',
      replace:
        '    this.#byName.set(made.name, { ...made, group: this.#byName.size + 1 });\n    return encodeOutcome("made", this.#byName.size);',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/write-ahead-log.ts", "runtime/log/log-groups", [
    {
      id: "GR14",
      title: "a group that was removed is named in the next segment as if it had begun anew",
      find: `      const state = this.#groups.get(group);
      // A group that was removed in the meantime must not be added back.
      if (state !== undefined) state.recordedStart = recordedBounds(bounds).start.index;`,
      replace: "      this.#group(group).recordedStart = recordedBounds(bounds).start.index;",
    },
    {
      id: "GR15",
      title: "entries of a group that was removed are written into a segment that does not know it",
      find: "waiting.filter(({ group }) => this.#groups.has(group))",
      replace: "waiting.filter(({ group }) => group >= 0)",
    },
    {
      id: "GR16",
      title: "old segments go before what is written in their place is durable",
      find: "    for (const { group, batch } of taken) this.#note(group, batch, active.highest);",
      replace: `    for (const { group, batch } of taken) {
      this.#note(group, batch, active.highest);
      if (batch.logStart?.keepSuffix === false) this.#group(group).beginsIn = active.id;
    }`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/recovery.ts", "runtime/log/log-groups", [
    {
      id: "GR22",
      title: "groups that the next segment leaves out are still there after a restart",
      find: "    for (const group of this.groups.keys()) if (!header.groups.has(group)) this.#forget(group);",
      replace: "    for (const group of this.groups.keys()) if (group < 0 && !header.groups.has(group)) this.#forget(group);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/group-files.ts", "runtime/process/group-files", [
    {
      id: "GR26",
      title: "a group goes on although its name is in the cache only, where a killed process left it",
      find: `  // A killed process may have left these names only in the cache, and groups are about to write beneath them.
  yield* perform((done) => disk.syncDirectory(FOLDER, done));`,
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/segment.ts", "runtime/log/log", [
    {
      id: "GR30",
      title: "the header of a log with many groups is longer than what is read of it",
      find: "MAX_HEADER_BYTES = 8 * 1024 * 1024",
      replace: "MAX_HEADER_BYTES = 1024 * 1024",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-store.ts", "runtime/log/snapshot-store", [
    {
      id: "GR43",
      title: "a group that frees the log of others is left with one snapshot that is of use",
      find: "if (newest === undefined || start <= older) {",
      replace: "if (newest === undefined || start <= newest.position.index) {",
    },
  ]),
  ...bugsIn("packages/raft/src/core/turn.ts", "core/snapshot-order", [
    {
      id: "GR44",
      title: "a log that was cut meanwhile is written anew, from after the older snapshot",
      find: "if (rewriteUpTo !== null && log.start.index <= rewriteUpTo) {",
      replace: "if (rewriteUpTo !== null) {",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/open-log.ts", "runtime/process/shared-log", [
    {
      id: "GR46",
      title: "what the log has of a group that is damaged beyond repair goes with old segments",
      find: "if (givenUp.size > 0) yield* log.quarantine(",
      replace: "if (givenUp.size < 0) yield* log.quarantine(",
    },
    {
      id: "GR47",
      title: "a start that ended before it had put all old segments aside leaves the rest to be removed",
      find: "isAnew ? segments.length : stale.length",
      replace: "isAnew ? segments.length : 0",
    },
  ]),
];
