/** Many groups in one process, and the quiescence of idle groups (docs/guides/many-groups.md). */
import { bugsIn, type Mutant } from "../mutant.js";

export const GROUPS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/requests.ts", "runtime/host/tenants", [
    {
      id: "QU04",
      title: "a host without a replica serves its empty or frozen state",
      find: "if (needsNoEntry && node.isNonMember)",
      replace: "if (needsNoEntry && !isStale && node.isNonMember)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/driver.ts", "sim/groups/healthy-hosts", [
    {
      id: "QU15",
      title: "timers give a host's leaders more of the thread than its followers",
      find: "!this.#isScheduled || !this.#parts.isOnHost",
      replace: "true",
      caughtBy: { file: "sim/slow/overload", test: "five groups" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/loop/paced-group.ts", "runtime/host/calming", [
    {
      id: "QU18",
      title: "the loss of a host costs a turn in groups that it is not a member of",
      find: "raft.configuration.members.every(({ id }) => id !== peer)",
      replace: "false",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/admission/byte-window.ts", { file: "runtime/admission", test: "on a long path" }, [
    {
      id: "QU17",
      title: "each group of a host claims all the spare capacity of a shared link",
      find: "isOnHost ? MAX_SHARED_GROWTH : MAX_GROWTH",
      replace: "isOnHost ? 2 * MAX_SHARED_GROWTH : MAX_GROWTH",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/log-append.ts", { file: "sim/slow/choked", test: "uplink drops" }, [
    {
      id: "QU16",
      title: "large commands resume no heartbeats, so a choked leader stays in office",
      find: "bytes > MAX_QUIET_BYTES",
      replace: "bytes > MAX_QUIET_BYTES * 1000",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/quiescence.ts", "sim/groups/healthy-hosts", [
    {
      id: "QU07",
      title: "entries replace heartbeats for ten intervals",
      find: "Math.min(since + options.heartbeatIntervalMicros, idleRoundAt",
      replace: "Math.min(since + 10 * options.heartbeatIntervalMicros, idleRoundAt",
    },
    {
      id: "QU08",
      title: "work postpones the idle round",
      find: "  leadership.workedAt = now;\n",
      replace: "  leadership.workedAt = now;\n  leadership.roundAt = now;\n",
    },
    {
      id: "QU09",
      title: "a leader quiesces before every follower has acknowledged its work",
      find: "if (!isIdle(state, leadership) || !hasRespondedToWork(leadership)) return false;",
      replace: "if (state.commitIndex !== state.log.lastIndex) return false;",
      caughtBy: { file: "core/quiescence" },
    },
    {
      id: "QU19",
      title: "a leader quiesces, which tells its followers to commit, before its log is committed",
      find: "if (commitIndex !== log.lastIndex || log.durableIndex !== log.lastIndex) return false;",
      replace: "",
      caughtBy: { file: "sim/groups/random-hosts" },
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/quiescence.ts", "core/quiescence", [
    {
      id: "QU11",
      title: "a group with steady work quiesces after every command",
      find: 'isSteady ? "steadyWork" : "work"',
      replace: '"work"',
    },
    {
      id: "QU12",
      title: "a follower that missed the commit notice quiesces without its last entry applied",
      find: "  followCommit(state, log.lastIndex, log.lastIndex);\n",
      replace: "",
    },
    {
      id: "QU13",
      title: "a late commit notice wakes a follower under a quiescent leader",
      find: "  if (!isQuiescentUnder(state, from)) return false;\n  const last",
      replace: "  if (from !== null) return false;\n  const last",
    },
    {
      id: "QU01",
      title: "a leader without a quorum quiesces, and stays in office",
      find: "return hasQuorum(configuration, isPresent);",
      replace: "return hasQuorum(configuration, isPresent) || true;",
    },
    {
      id: "QU02",
      title: "responses from before a quiescent period let a leader quiesce again",
      find: "Math.min(leadership.idleRounds, needed - 1)",
      replace: "Math.max(leadership.idleRounds, needed)",
    },
  ]),
  ...bugsIn("packages/raft/src/core/handlers.ts", "core/quiescence", [
    {
      id: "QU03",
      title: "a quiescent leader counts on a dead member whose last response arrived late",
      find: "if (isAbsent(progress) && state.hosts?.heardAt(from) == null) resetIdle(state);",
      replace: "isAbsent(progress);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/peers/message-sender.ts", "runtime/host/shared-network", [
    {
      id: "GR09",
      title: "the messages of every group are sent as messages of group 0",
      find: "const bytes = encodeMessage(this.#group, message);",
      replace: "const bytes = encodeMessage(0, message);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/reconcile-rules.ts", "runtime/host/group-files", [
    {
      id: "GR10",
      title: "a stale group list removes a newer group, along with its votes and its log",
      find: "group > list.knownThrough",
      replace: "group < 0",
      caughtBy: { file: "runtime/host/shared-log" },
    },
    {
      id: "GR25",
      title: "a restart recreates a removed group while it replays a stale group list",
      find: "marker > list.knownThrough",
      replace: "marker < 0",
    },
    {
      id: "FG01",
      title: "a former member whose file is lost does not open the group, and its log pins the shared one",
      find: 'presence === "none" && !isNeeded',
      replace: 'presence !== "hosted" && !isNeeded && list.has(group)',
      caughtBy: { file: "runtime/host/foreign-groups" },
    },
    {
      id: "FG02",
      title: "a stale message revives a removed group whose vote is forgotten",
      find: 'marker > list.knownThrough ? "wait"',
      replace: 'marker > list.knownThrough && !isNeeded ? "wait"',
      caughtBy: { file: "runtime/host/foreign-groups" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/reconciler.ts", "runtime/host/removal", [
    {
      id: "GR11",
      title: "startup discards the log of a group that is still listed, because its group file is missing",
      find: "?.unclaimed() ?? []) this.#noteLeftovers(group);",
      replace: "?.unclaimed() ?? []) this.#parts.directory()?.forgetGroup(group);",
      caughtBy: { file: "runtime/raft-host" },
    },
    {
      id: "RM01",
      title: "a host that installs a snapshot of the group list keeps serving the groups that it lacks",
      find: "isSameList ? [] :",
      replace: "previous !== null ? [] :",
    },
    {
      id: "RM02",
      title: "the folders that a crash has left are never deleted",
      find: "for (const group of found.folders) this.#noteLeftovers(group);",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/group-remover.ts", "runtime/host/removal", [
    {
      id: "RM04",
      title: "a host confirms a removal although the group's file remains",
      find: "if (failure !== undefined) throw failure;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/local-groups.ts", "runtime/host/removal", [
    {
      id: "RM05",
      title: "a removed group serves until its files are removed",
      find: "hosted.node.discard(groupRemoved(hosted.record.name));",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/list/removal-verdict.ts", "runtime/host/removal-verdict", [
    {
      id: "RS01",
      title: "a removal ignores the old voters of a joint configuration",
      find: "isBlocked(voters) && isBlocked(votersOutgoing)",
      replace: "isBlocked(voters)",
    },
    {
      id: "RS12",
      title: "a name is freed although a majority of the group's voters has not stopped",
      find: ".length < majority(half.length);",
      replace: ".length <= majority(half.length);",
      caughtBy: { file: "sim/groups/random-hosts" },
    },
    {
      id: "RS02",
      title: "a removal ignores the new voters of a joint configuration",
      find: "isBlocked(voters) && isBlocked(votersOutgoing)",
      replace: "isBlocked(votersOutgoing.length > 0 ? votersOutgoing : voters)",
    },
    {
      id: "RS03",
      title: "a removal trusts the last report instead of the newest",
      find: "newest = laterOf(newest, report.log);",
      replace: "newest = report.log;",
    },
    {
      id: "RS04",
      title: "a removal trusts the report of a damaged log",
      find: "report.isComplete || silent.length === 0",
      replace: "true",
    },
    {
      id: "RS05",
      title: "a report without voters counts as blocked",
      find: "newest.voters.length > 0 ? newest : reportOfUnstarted(record)",
      replace: "newest",
    },
    {
      id: "RS06",
      title: "a voter that was removed from the cluster counts as stopped",
      find: 'if (silent.length === 0) return { is: "lost",',
      replace: 'if (silent.length === 0) return { is: "stopped",',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/list/removals.ts", "runtime/host/removal-stop", [
    {
      id: "RS07",
      title: "a name is freed while a partitioned leader holds a lease",
      find: 'if (is === "stopped") stopped.push(group);',
      replace: 'if (is === "stopped" || is === "leased") stopped.push(group);',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/list/group-calls.ts", "runtime/host/removal-stop", [
    {
      id: "RS08",
      title: "a host that is still starting frees a group without stopping it",
      find: 'yield* call((done) => submitRead(root, "linearizable", timeoutMs, done));',
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/group-stopper.ts", "runtime/host/removal-stop", [
    {
      id: "RS09",
      title: "a host reports a stop before it is durable",
      find: "{ report, number: null, remains, freedAt: null }",
      replace: "{ report, number: ++this.count, remains, freedAt: null }",
    },
    {
      id: "RS10",
      title: "a group's data is deleted before its name is free",
      find: "!list.hasFreed(group)) continue;",
      replace: "!list.hasRemoved(group)) continue;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/reconciler.ts", "runtime/host/removal-stop", [
    {
      id: "RS11",
      title: "a restart forgets which groups a host has stopped",
      find: "    yield* this.#stopper.load();\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/list/removal-confirmations.ts", "runtime/host/removal", [
    {
      id: "RM06",
      title: "a removal counts as confirmed by a host that has announced nothing",
      find: "(this.#confirmedThrough.get(id) ?? 0) >= index",
      replace: "(this.#confirmedThrough.get(id) ?? index) >= index",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/offline/scan-directory.ts", "runtime/host/restore-group", [
    {
      id: "FG03",
      title: "the offline tools take a host that runs no group for a single node",
      find: 'otherGroups.length > 0 || (yield* listFolder(disk, "")).includes(GROUPS_FOLDER)',
      replace: "otherGroups.length + groups.length > 0",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/resign.ts", "runtime/host/health", [
    {
      id: "QU05",
      title: "an idle leader steps down without waking its followers",
      find: "    broadcastHeartbeat(state);\n",
      replace: "",
      caughtBy: { file: "core/quiescence", test: "that the leader has resigned" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/list/group-list.ts", "runtime/raft-host", [
    {
      id: "GR12",
      title: "a recreated group reuses the number, and so the log, of a removed group",
      find: '    this.#add(created);\n    return encodeOutcome("made", index);',
      replace:
        '    this.#add({ ...created, group: this.#byName.size + 1 });\n    return encodeOutcome("made", this.#byName.size);',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/write-ahead-log.ts", "runtime/log/log-groups", [
    {
      id: "GR14",
      title: "a removed group reappears in the header of the next segment",
      find: `      const state = this.#groups.get(group);
      // A group that was removed in the meantime must not be added back.
      if (state !== undefined) state.recordedStart = recordedBounds(bounds).start.index;`,
      replace: "      this.#group(group).recordedStart = recordedBounds(bounds).start.index;",
    },
    {
      id: "GR15",
      title: "entries of a removed group are written to a segment whose header does not list the group",
      find: "waiting.filter(({ group }) => this.#groups.has(group))",
      replace: "waiting.filter(({ group }) => group >= 0)",
    },
    {
      id: "GR16",
      title: "old segments are deleted before the rewritten log that replaces them is durable",
      find: "    for (const { group, batch } of taken) this.#updateBounds(group, batch, active.highest);",
      replace: `    for (const { group, batch } of taken) {
      this.#updateBounds(group, batch, active.highest);
      if (batch.logStart?.keepSuffix === false) this.#group(group).beginsIn = active.id;
    }`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/recovery.ts", "runtime/log/log-groups", [
    {
      id: "GR22",
      title: "a group that a later segment header omits still exists after a restart",
      find: "    for (const group of this.groups.keys()) if (!header.groups.has(group)) this.#forget(group);",
      replace: "    for (const group of this.groups.keys()) if (group < 0 && !header.groups.has(group)) this.#forget(group);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/group-files.ts", "runtime/host/group-files", [
    {
      id: "GR26",
      title: "a group resumes without syncing the directory entry of a group file that a killed process left behind",
      find: `  // A killed process may have left these names only in the cache, and groups are about to write beneath them.
  yield* perform((done) => disk.syncDirectory(GROUPS_FOLDER, done));`,
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/segment.ts", "runtime/log/log", [
    {
      id: "GR30",
      title: "recovery reads too few bytes for the segment header of a log with many groups",
      find: "MAX_HEADER_BYTES = 32 * 1024 * 1024",
      replace: "MAX_HEADER_BYTES = 1024 * 1024",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-store.ts", "runtime/log/snapshot-store", [
    {
      id: "GR43",
      title: "a group that compacts its log to free shared segments is left with only one usable snapshot",
      find: "if (newest === undefined || start <= older) {",
      replace: "if (newest === undefined || start <= newest.position.index) {",
    },
    {
      id: "GR62",
      title: "a throttled copy counts its wait for other groups as work",
      find: "throttle?.begin();",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/throttle.ts", "runtime/throttle", [
    {
      id: "GR63",
      title: "urgent work lengthens the next pause",
      find: "if (this.#isUrgent()) this.#workedMicros = 0;",
      replace: "if (this.#isUrgent()) return next();",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/open-log.ts", "runtime/host/shared-log", [
    {
      id: "GR46",
      title: "old segments that hold the log of an irreparably corrupt group are deleted instead of quarantined",
      find: "if (abandoned.size > 0) yield* log.quarantine(",
      replace: "if (abandoned.size < 0) yield* log.quarantine(",
    },
    {
      id: "GR47",
      title: "old segments that an interrupted startup had not yet quarantined are deleted after the next startup",
      find: "mustRewrite ? segments.length : stale.length",
      replace: "mustRewrite ? segments.length : 0",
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
      id: "DR02",
      title: "a recovering member takes a local backup",
      find: "raft?.recovering != null",
      replace: "raft?.failed === true",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/backups/fill-group.ts", "runtime/host/restore-group", [
    {
      id: "DR03",
      title: "a restored group keeps the backup's configurations",
      find: 'entry.type === "configuration" ?',
      replace: 'entry.type === "noop" ?',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/locating/group-reports.ts", "runtime/host/surveys", [
    {
      id: "DR05",
      title: "a quorum of reports ignores the old half of a joint configuration",
      find: "{ ...NO_CONFIGURATION, voters, votersOutgoing }",
      replace: "{ ...NO_CONFIGURATION, voters }",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/read-back.ts", "runtime/host/healing", [
    {
      id: "DR07",
      title: "a failed group's last entry is not carried forward",
      find: "length: last.index - start.index",
      replace: "length: last.index - start.index - 1",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/data-directory.ts", "runtime/host/restore-group", [
    {
      id: "DR08",
      title: "a group that a host opens adopts a database that is ahead of its log",
      find: "if (aheadOfLog(found, log) !== null) throw",
      replace: "if (aheadOfLog(found, log) !== null && number < 0) throw",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/removal-markers.ts", "runtime/host/removal", [
    {
      id: "GR42",
      title: "a removal replayed from a stale group list forgets a higher removal marker from before the restart",
      find: "Math.max(through, this.highest)",
      replace: "through",
      caughtBy: { file: "runtime/host/group-files" },
    },
    {
      id: "RM03",
      title: "a host without a file of the group confirms its removal without a marker, and starts the group after a crash",
      find: "groups.length === 0 && through <= this.#durable",
      replace: "groups.length === 0",
      caughtBy: { file: "runtime/host/foreign-groups" },
    },
    {
      id: "RM07",
      title: "a removal is confirmed before its marker is durable",
      find: "  yield* perform((done) => disk.syncDirectory(GROUPS_FOLDER, done));\n  return failures;",
      replace: "  return failures;",
      caughtBy: { file: "runtime/host/foreign-groups" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/list/stand-in.ts", "runtime/host/restore-group", [
    {
      id: "DR04",
      title: "any host without the data takes a restored group for unfinished, and removes it",
      find: "founding?.voters[0] !== standInId(storage.incarnation)",
      replace: "founding?.voters[0] === standInId(0n)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/leadership/leader-search.ts", "runtime/host/former-members", [
    {
      id: "GR60",
      title: "a host stops looking for a leader before its removal is committed",
      find: "!raft.reachable.some(",
      replace: "!raft.configuration.members.some(",
    },
    {
      id: "GR61",
      title: "a host that has missed its removal keeps looking for a leader after it is told",
      find: "raft.isDismissed || ",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/health/host-warnings.ts", "runtime/host/descriptors", [
    {
      id: "FD03",
      title: "a removed host advises deleting a group that waits for descriptors",
      find: ", ...Array.from(this.#host.unstarted, ({ name }) => name)",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/lifecycle/group-starter.ts", "runtime/host/descriptors", [
    {
      id: "FD01",
      title: "a group that startup has refused is started again once there are enough descriptors",
      find: "directory()?.refuses(group) === true",
      replace: "directory() === null",
    },
    {
      id: "FD02",
      title: "after a restart, a group that has never run takes the descriptors of one that has",
      find: 'if (start.hadOnDisk !== "file")',
      replace: "if (start.record.group < 0)",
    },
  ]),
];
