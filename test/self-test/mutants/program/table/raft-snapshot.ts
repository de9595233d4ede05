/** Snapshots and compaction (Raft section 7, dissertation chapter 5), and configurations in the log. */
import { bugsIn, type Mutant } from "../mutant.js";

export const SNAPSHOT: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/snapshot/snapshot.ts", "core/snapshot-order", [
    {
      id: "SN04",
      title: "entries after an installed snapshot are kept although the log conflicts with the snapshot",
      find: "const keepSuffix = log.matches(lastIncludedIndex, lastIncludedTerm);",
      replace: "const keepSuffix = log.lastIndex > lastIncludedIndex;",
    },
    {
      id: "SN05",
      title: "entries after an installed snapshot are dropped although the log matches the snapshot",
      find: "const keepSuffix = log.matches(lastIncludedIndex, lastIncludedTerm);",
      replace: "const keepSuffix = log.lastIndex < 0;",
      caughtBy: { file: "core/membership" },
    },
    {
      id: "SN06",
      title: "a follower ignores the configuration of an installed snapshot",
      find: "[{ index: metadata.configurationIndex, configuration: metadata.configuration }, ...above]",
      replace: "[before, ...above]",
      caughtBy: { file: "core/membership" },
    },
    {
      id: "SN07",
      title: "installing a snapshot resets currentTerm to the snapshot's term",
      find: "  state.snapshot = metadata;\n  state.commitIndex = lastIncludedIndex;",
      replace: `  state.snapshot = metadata;
  state.currentTerm = lastIncludedTerm;
  state.commitIndex = lastIncludedIndex;`,
    },
    {
      id: "SN14",
      title: "a snapshot can carry a configuration from after its last included index",
      find: "state.configurations.findLast((each) => each.index <= index);",
      replace: "state.configurations.findLast((each) => each.index <= Math.max(index, state.log.lastIndex));",
      caughtBy: { file: "core/configuration" },
    },
    {
      id: "SN16",
      title: "compaction drops the configuration that a log truncation would fall back to",
      find: "if (base > 0) state.configurations.splice(0, base);",
      replace: "if (base > 0 || state.configurations.length > 1) state.configurations.splice(0, base + 1);",
      caughtBy: { file: "core/configuration" },
    },
    {
      id: "SN19",
      title: "installing a snapshot resets the log in memory but not on disk",
      find: "  state.persistence.logStart = { position, keepSuffix: isThereOnDisk };\n",
      replace: "",
    },
    {
      id: "SN20",
      title: "entries that an installed snapshot covers are applied after it",
      find: "  state.deliveredIndex = lastIncludedIndex;\n",
      replace: "",
      caughtBy: { file: "core/membership" },
    },
    {
      id: "SN26",
      title: "the log is compacted up to the applied index, even if no snapshot covers that index",
      find: "const upTo = Math.min(index, state.snapshot.lastIncludedIndex);",
      replace: "const upTo = Math.min(index, state.lastApplied);",
    },
    {
      id: "SN30",
      title: "a follower resumes a partial snapshot under a new leader without a content hash to compare",
      find: "    if (content !== null) {\n",
      replace: "    if (known.offset >= 0) {\n",
    },
    {
      id: "SN42",
      title: "a follower resumes a partial snapshot at the new leader's offset instead of its own",
      find: "      known.inherited = known.offset > 0;\n",
      replace: "      known.inherited = known.offset > 0;\n      known.offset = message.offset;\n",
    },
    {
      id: "SN52",
      title: "installing a snapshot keeps the log suffix on disk although the matching entries are not yet written",
      find: "keepSuffix && state.persistence.unsavedFrom > lastIncludedIndex",
      replace: "keepSuffix && state.persistence.unsavedFrom > 0",
    },
    {
      id: "SN53",
      title: "a node forgets that it was a member if its addition commits in the same turn as a snapshot without it",
      find: "wasListed.findLast(({ index }) => index <= committedHere)",
      replace: "wasListed.findLast(({ index }) => index <= state.committedConfigurationIndex)",
      caughtBy: { file: "core/membership" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-work.ts", "runtime/offline/disaster", [
    {
      id: "SN15",
      title: "a snapshot captures the state one turn later than its last included index",
      find: "      return runner.freeze();",
      replace: `      let frozen: ReturnType<typeof runner.freeze> | null = null;
      const frozenLate = (): ReturnType<typeof runner.freeze> => {
        frozen ??= runner.freeze();
        return frozen;
      };
      return { next: () => frozenLate().next() };`,
    },
    {
      id: "SN73",
      title: "a snapshot captures a partially applied command",
      find: "if (runner.isBusy) return this.whenIdle(",
      replace: "if (runner.isBusy && this.isStopped) return this.whenIdle(",
      caughtBy: { file: "runtime/apply-in-steps" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/log-compaction.ts", "runtime/durable", [
    {
      id: "SN49",
      title: "the log on disk is compacted up to a received snapshot before its conflicting entries are removed",
      find: "if (!raft.isLogStartDurable) return;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/core/state.ts", "core/membership", [
    {
      id: "SN18",
      title: "a restarted node ignores configurations that it does not know to be committed",
      find: "this.configurations = configurationsIn(start);",
      replace: "this.configurations = configurationsIn(start).filter(({ index }) => index <= this.commitIndex);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-takeover.ts", "runtime/node", [
    {
      id: "SN21",
      title: "a node has an empty state machine after it installs a snapshot",
      find: "lastChunk(); runner.replace(machine, sessions);",
      replace: "lastChunk(); runner.replace(group.newMachine(), sessions);",
    },
    {
      id: "SN22",
      title: "the state machine is replaced from a stale snapshot that the core has rejected",
      find: 'core.snapshotInstalled(now, metadata) ? "installed" : "overtaken"',
      replace: 'core.snapshotInstalled(now, metadata) || now > -1 ? "installed" : "overtaken"',
    },
    {
      id: "SN43",
      title: "an on-disk state machine is restored from two snapshots at once",
      find: "if (!restoring) return putInPlace(received);",
      replace: "if (!restoring || follows === null) return putInPlace(received);",
      caughtBy: { file: "runtime/durable" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/message.ts", "core/snapshot-order", [
    {
      id: "SN29",
      title: "a partial snapshot is resumed from another snapshot with the same length but a different hash",
      find: "one.length === other.length && one.hash === other.hash",
      replace: "one.length === other.length",
    },
  ]),
  ...bugsIn("packages/raft/src/core/snapshot/sending.ts", "core/snapshot-order", [
    {
      id: "SN31",
      title: "a leader continues a snapshot transfer at its old offset after the file was rewritten",
      find: "if (offset > 0 && !isSameContent(transfer.content, content)) {",
      replace: "if (offset < 0 && !isSameContent(transfer.content, content)) {",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/membership/membership.ts", "runtime/members-away", [
    {
      id: "SN50",
      title: "a membership change is reported as committed when a snapshot covers the entry that replaced it",
      find: "if (index > 0 && termAtIndex !== null) pending.isCommitted = true;",
      replace: "if (index > 0) pending.isCommitted = true;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/online-backup.ts", "runtime/online-backup", [
    {
      id: "SN51",
      title: "a backup continues at its old offset after the snapshot file was rewritten",
      find: "chunk === null || (offset > 0 && !isSameContent(chunk.content, content))",
      replace: "chunk === null || (offset < 0 && !isSameContent(chunk.content, content))",
    },
  ]),
];
