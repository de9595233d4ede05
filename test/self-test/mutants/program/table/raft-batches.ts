/** Batch entries of versioned machines: slots, sessions in them, their upgrade, and keys. */
import { bugsIn, type Mutant } from "../mutant.js";

export const BATCHES: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/proposals/proposals.ts", "sim/versioned/seeds", [
    {
      id: "BT01",
      title: "a caller gets the result of the first slot",
      find: "batch?.slots.resultAt(slot)",
      replace: "batch?.slots.resultAt(0)",
    },
    {
      id: "BT02",
      title: "a session's caller gets the reply of the first slot",
      find: "batch.replies?.[slot]",
      replace: "batch.replies?.[0]",
    },
    {
      id: "BT03",
      title: "commands that share an entry are placed at consecutive indexes",
      find: "if (slot < (counts?.[index - firstIndex] ?? 1)) continue;",
      replace: "if (slot < Math.min(1, counts?.[0] ?? 1)) continue;",
    },
    {
      id: "BT04",
      title: "a session's request in a discarded entry is not retried",
      find: ' || (proposal.entryType === "session" && own === undefined)',
      replace: "",
      caughtBy: { file: "machine/slots" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/loop/proposal-dispatcher.ts", "machine/slots", [
    {
      id: "BT05",
      title: "two callers see the same index",
      find: "if (revealsIndex) positions.push(position);",
      replace: "if (revealsIndex && position < 0) positions.push(position);",
    },
    {
      id: "BT06",
      title: "a follower's window waits for indexes that its commands do not fill",
      find: "outcome.firstIndex, outcome.counts?.length);",
      replace: "outcome.firstIndex);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/job-list.ts", "sim/versioned/seeds", [
    {
      id: "BT07",
      title: "a leader runs a session's retried command again",
      find: '&& decision === "run" ? commandIn(request)',
      replace: '&& decision !== "expired" ? commandIn(request)',
    },
    {
      id: "BT08",
      title: "two sessions get the same ID",
      find: 'revealsIndex || request?.kind === "open"',
      replace: "revealsIndex",
      caughtBy: { file: "machine/slots" },
    },
    {
      id: "BT34",
      title: "before batches begin, a session stores no result for a typed call on the leader",
      find: "batch.add(bytesOf(command),",
      replace: "batch.add(command,",
      caughtBy: { file: "machine/slots" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/execution.ts", "sim/versioned/seeds", [
    {
      id: "BT09",
      title: "the session forecast forgets the unapplied requests",
      find: "this.#forecast ??= runner",
      replace: "this.#forecast = runner",
    },
    {
      id: "BT10",
      title: "a leader takes a session for expired that it has not opened yet",
      find: "list.hasSessionIn(raft.lastApplied + 1, raft.lastLogIndex)",
      replace: "list.hasSessionIn(1, 0)",
      caughtBy: { file: "machine/slots" },
    },
    {
      id: "BT11",
      title: "a leader runs the commands of a member that cannot apply batches",
      find: "if (hasSlots && request.apart === undefined)",
      replace: "if (hasSlots && request.apart === null)",
      caughtBy: { file: "machine/slots" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/session-table/table.ts", "runtime/group/sessions/table", [
    {
      id: "BT12",
      title: "the session forecast forgets that a session is closed",
      find: "closed.add(id);",
      replace: "closed.delete(id);",
    },
    {
      id: "BT13",
      title: "a slot that has expired does not advance the time",
      find: 'this.#advanceTime(entry.term, ledFor);\n// A session can have been opened since, under an ID that no client could know.\nif (decision === "expired") return { type: "expired" };',
      replace: 'if (decision === "expired") return { type: "expired" };\nthis.#advanceTime(entry.term, ledFor);',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/machine-runner.ts", "machine/slots", [
    {
      id: "BT14",
      title: "a session entry overtakes the slots before it",
      find: "if (split > 0) {",
      replace: "if (split > entries.length) {",
    },
    {
      id: "BT15",
      title: "snapshotLogEntries counts entries instead of commands",
      find: "this.entriesSinceSnapshot += this.commandsIn(entry);",
      replace: "this.entriesSinceSnapshot += 1;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/entry-writer.ts", "sim/versioned/seeds", [
    {
      id: "BT16",
      title: "a command's changes reach the leader's state before they are committed",
      find: "pipeline.stage(command.changes, command.steps);",
      replace: "for (const change of command.changes) applied.tree.apply(change);\npipeline.stage([], command.steps);",
    },
    {
      id: "BT17",
      title: "a batch entry exceeds maxEntryBytes",
      find: "this.#open?.add(command, encoded, slot, maxEntryBytes)",
      replace: "this.#open?.add(command, encoded, slot, 9 * maxEntryBytes)",
      caughtBy: { file: "machine/slots" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/batch-entry.ts", "machine/slots", [
    {
      id: "BT18",
      title: "a command that starts the next entry also stays in the previous one",
      find: "writer.rewind();\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/leader.ts", "machine/slots", [
    {
      id: "BT19",
      title: "a format is used while a member runs a release that cannot read it",
      find: "Math.min(...formats,",
      replace: "Math.min(Math.max(...formats),",
    },
    {
      id: "BT20",
      title: "a format is used while a member holds back a migration",
      find: "code !== null && code.allowed >= code.version",
      replace: "code !== null",
    },
    {
      id: "BT21",
      title: "a host logs batches before all hosts are upgraded",
      find: "isHostReady === undefined && version > 0",
      replace: "version > 0",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/snapshot.ts", "machine/slots", [
    {
      id: "BT22",
      title: "a snapshot forgets that batches are allowed",
      find: "fields.u8(header.entryFormat - 1);",
      replace: "fields.u8(Math.min(1, header.entryFormat - 1));",
    },
    {
      id: "BT23",
      title: "a snapshot lacks the keys",
      find: "keys.all(), writeKey",
      replace: "keys.all().slice(1e9), writeKey",
      caughtBy: { file: "machine/keys" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/typed-call.ts", "machine/slots", [
    {
      id: "BT24",
      title: "a forwarded call returns the result of a run that was never appended",
      find: "this.result = undefined;",
      replace: "void this.result;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/command-batch.ts", "machine/slots", [
    {
      id: "BT33",
      title: "a session stores no result for a typed call on the leader",
      find: "before, slot.session !== null)",
      replace: "before, false)",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/leader-keys.ts", "machine/keys", [
    {
      id: "BT25",
      title: "a repetition runs while the first call is not applied yet",
      find: "this.#staged.get(id) ?? keys.get(id)",
      replace: "keys.get(id)",
    },
    {
      id: "BT26",
      title: "the key of a lost entry counts as stored",
      find: "if (this.#staged.oldest !== undefined) this.#staged = new KeyTable();",
      replace: "void KeyTable;",
    },
    {
      id: "BT27",
      title: "a key returns the result of other arguments",
      find: "if (stored.digest === digest) return",
      replace: "if (stored.digest >= 0) return",
    },
    {
      id: "BT28",
      title: "a key is shared by all commands",
      find: "const stored = this.#staged.get(id) ?? keys.get(id);",
      replace: "const stored = this.#staged.get(id) ?? keys.all().findLast((each) => each.id.endsWith(key));",
    },
    {
      id: "BT29",
      title: "the time without a leader counts for keys",
      find: "this.#offset ??= this.#applied.keys.time - now;",
      replace: "this.#offset ??= 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/key-table.ts", "machine/keys", [
    {
      id: "BT30",
      title: "sweeping an expired key drops its successor",
      find: "if (this.#byId?.get(key.id) === key) this.#byId.delete(key.id);",
      replace: "this.#byId?.delete(key.id);",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/keyed-call.ts", "machine/keys", [
    {
      id: "BT31",
      title: "a call with a key is reported as not executed after an unknown outcome",
      find: 'inDoubt && error.reason !== "keyReused" ? asUnknown(error)',
      replace: 'inDoubt && error.reason === "keyReused" ? asUnknown(error)',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/wire/fields.ts", "runtime/wire/golden", [
    {
      id: "BT32",
      title: "the length of a long list is cut to one byte",
      find: "max <= 0xff ? u8 : u32",
      replace: "u8",
    },
  ]),
];
