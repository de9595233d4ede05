/** The offline tools: what they report about a data directory, and the directories and backups that they create. */
import { bugsIn, type Mutant } from "../mutant.js";

export const OFFLINE: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/offline/scan-log.ts", "runtime/offline/scan-log", [
    {
      id: "OF01",
      title: "a log scan trusts entries that the lost start of a damaged batch may have overwritten",
      find: `        // The lost records may precede or follow the salvaged part of the batch, so mark a gap on both sides.
        if (!isComplete) gap();
`,
      replace: "",
    },
    {
      id: "OF10",
      title: "a log scan ignores the records that mark entries as lost",
      find: "else logOf(number).append(",
      replace: 'else if (item.type !== "lost") logOf(number).append(',
      caughtBy: { file: "runtime/log/log-joint" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/recover.ts", "runtime/offline/recover", [
    {
      id: "OF02",
      title: "a recovery drops entries that are not known to be committed",
      find: "const upTo = request.dropAfter ?? logEnd;",
      replace: "const upTo = request.dropAfter ?? Math.max(snapshotIndex, Math.min(found.hardState.commitIndex, logEnd));",
      caughtBy: { file: "runtime/offline/recover-covered" },
    },
    {
      id: "OF04",
      title: "the member of a recovered cluster keeps its old incarnation",
      find: "const owner = newOwner(request, random);",
      replace: "const owner = { ...newOwner(request, random), incarnation: found.owner?.incarnation ?? 0n };",
    },
    {
      id: "OF05",
      title: "a recovered cluster may reuse the old cluster's ID",
      find: "if (newClusterId === oldClusterId)",
      replace: 'if (newClusterId === "")',
    },
    {
      id: "OF09",
      title: "a recovery does not block its source directory, so the old cluster can still be started",
      find: "createFresh(target, clock, member, state, mark)",
      replace: "createFresh(target, clock, member, state, mark.length > 9 ? mark : null)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/backup-file.ts", "runtime/offline/recover", [
    {
      id: "OF06",
      title: "a truncated backup is accepted as complete",
      find: "    this.#parser.finish();\n    if (this.#head",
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
  ...bugsIn("packages/raft/src/runtime/process/data-directory.ts", "runtime/offline/recover", [
    {
      id: "OF08",
      title: "a node starts in a directory that is blocked as incomplete or as the source of a recovery",
      find: "    yield* checkNotBlocked(disk);\n",
      replace: "    void checkNotBlocked;\n",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/scan-directory.ts", "runtime/offline/recover", [
    {
      id: "OF11",
      title: "a log scan reports no loss for a recovering member that does not know which entries it lost",
      find: "log.endIsLost || (isRecovering && lost.length === 0)",
      replace: "log.endIsLost",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/new-file.ts", "runtime/offline/backup-durability", [
    {
      id: "OF26",
      title: "the directory of a published backup is not synced",
      find: 'yield* perform((done) => disk.syncDirectory(path.slice(0, Math.max(0, path.lastIndexOf("/"))), done));',
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/backup.ts", "runtime/offline/recover", [
    {
      id: "OF12",
      title: "a backup is taken from a directory that has lost committed data",
      find: "  checkComplete(found, committed, uncommitted === true);\n",
      replace: "",
    },
    {
      id: "OF30",
      title: "a backup omits writes that may have been acknowledged, without being told to",
      find: "if (!isWhole && uncommitted === undefined) checkNoWriteAfter(found, committed);",
      replace: "",
      caughtBy: { file: "runtime/offline/backup-end" },
    },
    {
      id: "OF31",
      title: "the backup of a sole voter stops at the stored commit index",
      find: "const upTo = isWhole ?",
      replace: "const upTo = uncommitted ?",
      caughtBy: { file: "runtime/offline/backup-end" },
    },
  ]),
  ...bugsIn("packages/quorate/src/server/restored-as-is.ts", "released/data", [
    {
      id: "OF35",
      title: "a store that the library has restored reuses the lost revisions",
      find: "if (!existsSync(mark)) return;",
      replace: 'if (mark !== "") return;',
    },
  ]),
  ...bugsIn("packages/quorate/src/cli/offline/revision-bump.ts", "cli/revision-bump", [
    {
      id: "OF32",
      title: "a second restore of a backup reuses the revisions of the first",
      find: "Math.max(0, now - from)",
      replace: "0",
    },
    {
      id: "OF33",
      title: "a restore on a machine whose clock is behind reuses the lost revisions",
      find: "Math.max(from + MIN_INCREASE +",
      replace: "Math.max(from + 1 +",
    },
    {
      id: "OF34",
      title: "a restore replaces data that may be a custom machine's with an empty store",
      find: "from === 1 && machine.members.size === 0",
      replace: "from === 0",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/found-log.ts", "runtime/offline/scan-log", [
    {
      id: "OF13",
      title: "a log scan trusts entries that a lost write may have overwritten",
      find: "if (index > this.#certainUpTo) this.#uncertain.add(index);",
      replace: "if (index < 0) this.#uncertain.add(index);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/source-state.ts", "runtime/offline/recover-covered", [
    {
      id: "OF14",
      title: "a recovery silently drops the entries after a snapshot if the entry at the snapshot's index is lost",
      find: "return hardState.commitIndex > base.index ? true : null;",
      replace: "return false;",
    },
    {
      id: "OF17",
      title: "a member that is restored twice gets the same incarnation both times",
      find: "(BigInt(random.nextUint32()) << 32n) | BigInt(random.nextUint32())",
      replace: "BigInt(random.nextUint32() * 0 + 1)",
      caughtBy: { file: "runtime/offline/repeated" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/imported.ts", "runtime/offline/repeated", [
    {
      id: "OF15",
      title: "a member that is imported twice gets the same incarnation both times",
      find: "BigInt(random.nextUint32())",
      replace: "BigInt(random.nextUint32() * 0)",
    },
    {
      id: "OF16",
      title: "members that were imported from different data form a cluster",
      find: "incarnation >> 32n === other >> 32n",
      replace: "incarnation >> 64n === other >> 64n",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/membership/removal-detection.ts", "runtime/offline/repeated", [
    {
      id: "OF18",
      title: "a member stops when a node of an earlier cluster with the same ID reports it as removed",
      find: "if (hasPeers && !this.#group.mayReturn) return false;",
      replace: "if (hasPeers && this.#group.mayReturn) return false;",
    },
  ]),
  ...bugsIn("packages/quorate/src/cli/offline/leader-check.ts", "cli/leader-check", [
    {
      id: "MT04",
      title: "a recovery in place accepts a node that follows a leader",
      find: "hasLeader: leader !== null",
      replace: 'hasLeader: (await node.describe(STATUS_TIMEOUT_MS)).status.role === "leader"',
    },
    {
      id: "MT05",
      title: "a recovery in place accepts a server that follows a leader",
      find: "hasLeader: leader !== 0n",
      replace: "hasLeader: leader === header?.memberId",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/in-place-decisions.ts", "platform/in-place", [
    {
      id: "OF19",
      title: "a prepared recovery is swapped in although the log has changed",
      find: "waiting.oldEnd !== endText(waiting.last)",
      replace: 'waiting.oldEnd === ""',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/in-place-decisions.ts", "runtime/offline/in-place/operator", [
    {
      id: "OF20",
      title: "a prepared recovery is swapped in however old it is",
      find: ">= MAX_AGE_MINUTES * 60_000",
      replace: ">= MAX_AGE_MINUTES * Infinity",
    },
    {
      id: "OF21",
      title: "any marker file is treated as an interrupted swap, so a blocked directory starts as a second cluster",
      find: 'if (marker !== null && marker !== SWAP_MARKER) return { kind: "stayBlocked" };',
      replace: 'if (marker !== null && marker !== SWAP_MARKER) return { kind: "resume" };',
    },
    {
      id: "OF22",
      title: "an in-place recovery ignores a server that reports a leader, unless all servers report one",
      find: "hasLeader && hexadecimal(member.clusterId).startsWith(clusterId)",
      replace: "hasLeader && hexadecimal(member.clusterId).startsWith(clusterId) && statuses.every((each) => each.hasLeader)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/discovery/working-cluster.ts", "runtime/offline/in-place/operator", [
    {
      id: "OF23",
      title: "a replica recovers in place although the replicas that it discovers have a leader",
      find: "report !== null && report.leader !== null",
      replace: 'report !== null && report.leader === ""',
    },
    {
      id: "OF25",
      title: "a replica recovers in place while the other voters are electing a leader",
      find: ".length >= 2;",
      replace: ".length >= 9;",
      caughtBy: { file: "runtime/offline/in-place/interference", test: "have just returned" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/in-place.ts", "runtime/offline/in-place/interference", [
    {
      id: "OF24",
      title: "files left by an earlier recovery make a cancelled recovery look committed",
      find: "  yield* deleteFolder(disk, previous);\n",
      replace: "",
    },
  ]),
];
