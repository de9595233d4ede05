/** Snapshots and compaction (Raft section 7, dissertation chapter 5), and configurations in the log. */
import { bugsIn, type Mutant } from "../mutant.js";

export const SNAPSHOT: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/snapshot/snapshot.ts", "core/snapshot-order", [
    {
      id: "SN01",
      title: "a snapshot older than what is committed is installed",
      find: 'if (lastIncludedIndex <= state.commitIndex || state.role === "leader") return false;',
      replace: 'if (state.role === "leader") return false;',
    },
    {
      id: "SN02",
      title: "a leader installs a snapshot that it received before it was elected",
      find: 'if (lastIncludedIndex <= state.commitIndex || state.role === "leader") return false;',
      replace: "if (lastIncludedIndex <= state.commitIndex) return false;",
    },
    {
      id: "SN04",
      title: "entries after an installed snapshot are kept also where they contradict it",
      find: "const keepSuffix = log.matches(lastIncludedIndex, lastIncludedTerm);",
      replace: "const keepSuffix = log.lastIndex > lastIncludedIndex;",
    },
    {
      id: "SN05",
      title: "entries after an installed snapshot are dropped also where they follow it",
      find: "const keepSuffix = log.matches(lastIncludedIndex, lastIncludedTerm);",
      replace: "const keepSuffix = log.lastIndex < 0;",
      caughtBy: { file: "core/membership" },
    },
    {
      id: "SN06",
      title: "the configuration of an installed snapshot is not taken",
      find: "[{ index: metadata.configurationIndex, configuration: metadata.configuration }, ...above]",
      replace: "[before, ...above]",
      caughtBy: { file: "core/membership" },
    },
    {
      id: "SN07",
      title: "an installed snapshot sets the term back to its own",
      find: "  state.snapshot = metadata;\n  state.commitIndex = lastIncludedIndex;",
      replace: `  state.snapshot = metadata;
  state.currentTerm = lastIncludedTerm;
  state.commitIndex = lastIncludedIndex;`,
    },
    {
      id: "SN14",
      title: "a snapshot may carry a configuration that is newer than it",
      find: "state.configurations.findLast((each) => each.index <= index);",
      replace: "state.configurations.findLast((each) => each.index <= Math.max(index, state.log.lastIndex));",
      caughtBy: { file: "core/configuration" },
    },
    {
      id: "SN16",
      title: "the configuration to fall back to is forgotten with the entries below it",
      find: "if (base > 0) state.configurations.splice(0, base);",
      replace: "if (base > 0 || state.configurations.length > 1) state.configurations.splice(0, base + 1);",
      caughtBy: { file: "core/configuration" },
    },
    {
      id: "SN19",
      title: "an installed snapshot begins the log anew in memory only",
      find: "  state.persistence.logStart = { position, keepSuffix: isThereOnDisk };\n",
      replace: "",
    },
    {
      id: "SN20",
      title: "entries below an installed snapshot are applied after it",
      find: "  state.deliveredIndex = lastIncludedIndex;\n",
      replace: "",
      caughtBy: { file: "core/membership" },
    },
    {
      id: "SN25",
      title: "an own snapshot that is finished late takes the place of a newer one that was installed",
      find: "if (metadata.lastIncludedIndex > state.snapshot.lastIncludedIndex) state.snapshot = metadata;",
      replace: "state.snapshot = metadata;",
    },
    {
      id: "SN26",
      title: "the log is compacted up to what is applied, whether a snapshot covers it or not",
      find: "const upTo = Math.min(index, state.snapshot.lastIncludedIndex);",
      replace: "const upTo = Math.min(index, state.lastApplied);",
    },
    {
      id: "SN30",
      title: "under a new leader a part of a snapshot is carried on although nobody said which bytes it is of",
      find: "    if (content !== null) {\n",
      replace: "    if (known.offset >= 0) {\n",
    },
    {
      id: "SN42",
      title: "what a new leader sends of a snapshot is taken without a look at where the last one came to",
      find: "      known.inherited = known.offset > 0;\n",
      replace: "      known.inherited = known.offset > 0;\n      known.offset = message.offset;\n",
    },
    {
      id: "SN52",
      title: "what follows an installed snapshot on the disk is kept because of entries that are not there yet",
      find: "keepSuffix && state.persistence.unsavedFrom > lastIncludedIndex",
      replace: "keepSuffix && state.persistence.unsavedFrom > 0",
    },
    {
      id: "SN53",
      title: "a member forgets that it was one if it hears of that and of a snapshot without it in one turn",
      find: "wasListed.findLast(({ index }) => index <= committedHere)",
      replace: "wasListed.findLast(({ index }) => index <= state.committedConfigurationIndex)",
      caughtBy: { file: "core/membership" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-work.ts", "runtime/offline/disaster", [
    {
      id: "SN15",
      title: "the state is frozen a turn after the index that its snapshot carries was noted",
      find: "      return host.freeze();",
      replace: `      let frozen: ReturnType<typeof host.freeze> | null = null;
      const frozenLate = (): ReturnType<typeof host.freeze> => {
        frozen ??= host.freeze();
        return frozen;
      };
      return { next: () => frozenLate().next() };`,
    },
    {
      id: "SN73",
      title: "a snapshot is taken of a command that is applied in part",
      find: "if (host.isBusy) return this.whenIdle(",
      replace: "if (host.isBusy && this.isStopped) return this.whenIdle(",
      caughtBy: { file: "runtime/apply-in-steps" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/log-freeing.ts", "runtime/durable", [
    {
      id: "SN49",
      title: "the log on the disk is said to begin after a snapshot before the entries that contradict it are gone",
      find: "if (raft.isLogStartDurable) log.release(position);",
      replace: "log.release(position);",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log-append.ts", "core/changes", [
    {
      id: "SN17",
      title: "a configuration that is cut from the log stays in force",
      find: "while (latestConfiguration(state).index >= from) {",
      replace: "while (latestConfiguration(state).index > from) {",
    },
  ]),
  ...bugsIn("packages/raft/src/core/state.ts", "core/membership", [
    {
      id: "SN18",
      title: "a restart takes no configuration that it does not know to be committed",
      find: "this.configurations = configurationsIn(start);",
      replace: "this.configurations = configurationsIn(start).filter(({ index }) => index <= this.commitIndex);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-takeover.ts", "runtime/node", [
    {
      id: "SN21",
      title: "the state machine is not changed for the one that the snapshot made",
      find: "if (host.durable === null) host.replace(machine, sessions);",
      replace: "if (host.durable === null && position.index === 0) host.replace(machine, sessions);",
    },
    {
      id: "SN22",
      title: "the state machine is changed for an older one that the core did not want",
      find: "if (!core.snapshotInstalled(now, metadata)) return;",
      replace: "core.snapshotInstalled(now, metadata);",
    },
    {
      id: "SN43",
      title: "a machine on disk is filled from two snapshots at once",
      find: "if (!restoring) return putInPlace(received);",
      replace: "if (!restoring || follows === null) return putInPlace(received);",
      caughtBy: { file: "runtime/durable" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/message.ts", "core/snapshot-order", [
    {
      id: "SN29",
      title: "a part of a snapshot is carried on with the bytes of another, if only they are as many",
      find: "one.length === other.length && one.hash === other.hash",
      replace: "one.length === other.length",
    },
  ]),
  ...bugsIn("packages/raft/src/core/snapshot/sending.ts", "core/snapshot-order", [
    {
      id: "SN31",
      title: "a leader goes on in the middle of a snapshot's file that was written anew",
      find: "if (offset > 0 && !isSameContent(transfer.content, content)) {",
      replace: "if (offset < 0 && !isSameContent(transfer.content, content)) {",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/membership/membership.ts", "runtime/members-away", [
    {
      id: "SN50",
      title: "a change of the members is said to be made because a snapshot stands for what took its place",
      find: "if (index > 0 && there !== null) pending.isCommitted = true;",
      replace: "if (index > 0) pending.isCommitted = true;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/online-backup.ts", "runtime/online-backup", [
    {
      id: "SN51",
      title: "a backup goes on in the middle of a snapshot's file that was written anew",
      find: "chunk === null || (offset > 0 && !isSameContent(chunk.content, content))",
      replace: "chunk === null || (offset < 0 && !isSameContent(chunk.content, content))",
    },
  ]),
];
