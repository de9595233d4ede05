/** Versioned machines: the leader runs each command once, and the log carries its changes. */
import { bugsIn, type Mutant } from "../mutant.js";

export const VERSIONED: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/machine/execution.ts", "sim/versioned/seeds", [
    {
      id: "VM01",
      title: "a batch starts from the applied state although earlier entries are unapplied",
      find: "begin(!this.#isCaughtUp)",
      replace: "begin(false)",
    },
    {
      id: "VP05",
      title: "a batch is refused because it ran ahead",
      find: "raft.lastApplied >= previousEnd",
      replace: "previousEnd >= 0",
      caughtBy: { file: "machine/pipeline" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/machine.ts", "sim/versioned/seeds", [
    {
      id: "VM02",
      title: "an entry's changes are applied to a state other than the one they were computed from",
      find: "base === this.header.stamp",
      replace: "base >= 0",
      caughtBy: { file: "machine/versioned" },
    },
    {
      id: "VM09",
      title: "code that is older than the state runs commands and serves reads",
      find: "if (this.header.version <= version) return null;",
      replace: "if (this.header.version <= version + 1) return null;",
      caughtBy: { file: "machine/versioned", test: "code that is one version older than the state" },
    },
    {
      id: "VM10",
      title: "a member keeps its own initial state instead of the logged one",
      find: "    this.tree = tree;\n",
      replace: '    if (purpose !== "initial state") this.tree = tree;\n',
    },
    {
      id: "VM12",
      title: "restoring a snapshot loses the timers",
      find: "    this.timers = reader.timers;\n",
      replace: "",
    },
    {
      id: "VM13",
      title: "restoring a snapshot loses the undelivered events",
      find: "    this.events = reader.events;\n",
      replace: "",
    },
    {
      id: "VL11",
      title: "a large migration loses its changes to timers and events",
      find: "this.#applySteps(this.#incoming?.steps ?? [], this.header.stamp);",
      replace: "",
      caughtBy: { file: "machine/repair" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/command-run.ts", "sim/versioned/seeds", [
    {
      id: "VM04",
      title: "a rejected command's changes are logged",
      find: "result, changes: [], steps: before",
      replace: "result, changes: outcome.drafts.changes(), steps: before",
    },
    {
      id: "VM06",
      title: "a command does not see the changes of the earlier commands in its batch",
      find: "pending: pending.changes,",
      replace: "pending: pending.applied < 0 ? pending.changes : null,",
    },
    {
      id: "VL10",
      title: "a timer that is rejected by a check of this.version is discarded during a rolling upgrade",
      find: "before.length > 0 && scope.hasReadVersion",
      replace: "before.length < 0 && scope.hasReadVersion",
      caughtBy: { file: "machine/repair" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/command-batch.ts", "sim/versioned/seeds", [
    {
      id: "VM11",
      title: "a timer stays pending after it has fired",
      find: '[{ kind: "remove", backlog: "timers", id }], PLAIN_SLOT)',
      replace: "[], PLAIN_SLOT)",
    },
    {
      id: "VL01",
      title: "commands and timers have no time limit",
      find: "slices.run(this.#applied.definition.versioning.timeLimit, step)",
      replace: "slices.run({ ms: Number.POSITIVE_INFINITY }, step)",
      caughtBy: { file: "machine/time-limit" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/pipeline.ts", "sim/versioned/seeds", [
    {
      id: "VP06",
      title: "the changes of an entry expire before it is applied",
      find: "this.pending.applied += count;",
      replace: "this.pending.applied += count + 1;",
    },
    {
      id: "VP07",
      title: "changes expire with the first entry of their pipeline",
      find: "this.pending.tick += 1;",
      replace: "this.pending.tick = 1;",
    },
    {
      id: "VP08",
      title: "timers and events stay staged after they are applied",
      find: "this.staged.expire();",
      replace: "",
      caughtBy: { file: "machine/pipeline" },
    },
    {
      id: "VP09",
      title: "a pipeline keeps growing after an entry was discarded",
      find: "this.#applied.discarded === this.#discardedBefore",
      replace: "this.#discardedBefore >= 0",
      caughtBy: { file: "machine/pipeline" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/leader.ts", "sim/versioned/seeds", [
    {
      id: "VP11",
      title: "a version changes while commands are unapplied",
      find: "!== true || this.#mayChangeVersion()) return false;",
      replace: "!== true) return false;",
      caughtBy: { file: "machine/pipeline" },
    },
    {
      id: "VP12",
      title: "a timer whose entry was discarded never fires",
      find: "if (this.#pipeline?.isApplied === false) this.#timers = new TimerQueue(this.#applied.timers);",
      replace: "",
      caughtBy: { file: "machine/pipeline" },
    },
    {
      id: "VP13",
      title: "a timer overtakes an earlier one that is not applied yet",
      find: "Math.min(now, this.#firstUnappliedDeadline())",
      replace: "now",
      caughtBy: { file: "machine/pipeline" },
    },
    {
      id: "VM07",
      title: "a version without a migration leaves members behind",
      find: "(header.version > 0 && pendingMigration(this.#applied) !== null)",
      replace: "header.version > 0",
      caughtBy: { file: "machine/versioned", test: "a version without a migration waits for every member" },
    },
    {
      id: "VM08",
      title: "a version changes although another member holds it back",
      find: "isReady(code?.allowed)",
      replace: "isReady(code?.version)",
      caughtBy: { file: "machine/versioned" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/shared/stopwatch.ts", "machine/slow-work", [
    {
      id: "VL21",
      title: "a pause of the process counts toward a command's time limit",
      find: "now - this.#start - this.#longestGap",
      replace: "now - this.#start",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/migration-attempts.ts", "machine/long-migration", [
    {
      id: "VL27",
      title: "a migration that elections keep interrupting is attempted forever",
      find: "const MAX_INTERRUPTIONS = 2;",
      replace: "const MAX_INTERRUPTIONS = -1;",
    },
    {
      id: "VL28",
      title: "planned leadership transfers make a process give up a migration",
      find: "!attempt.isTransferring && ",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/shared/time-slices.ts", "machine/time-limit", [
    {
      id: "VL04",
      title: "slow work runs back to back, without a pause for heartbeats",
      find: "this.#used += time;",
      replace: "void time;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/event-queue.ts", "machine/events", [
    {
      id: "VL05",
      title: "one event name takes every handler slot",
      find: "handlerCount > 1",
      replace: "handlerCount < 0",
    },
    {
      id: "VL06",
      title: "an event name that keeps failing stays ahead of the others",
      find: "if (hasFailed) lane.failedAt = this.#tickets++;",
      replace: "void hasFailed;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/event-delivery.ts", "machine/events", [
    {
      id: "VL07",
      title: "a backlog of failing events is dispatched without yielding to the event loop",
      find: "      await this.#timing.nextTurn();\n      if (this.#hasUsedSlice)",
      replace: "      await Promise.resolve();\n      if (this.#hasUsedSlice)",
    },
    {
      id: "VL08",
      title: "an event's key changes on a retry",
      find: "const key = keyOf(event);",
      replace: "const key = keyOf({ ...event, stamp: event.stamp + attempt - 1 });",
    },
    {
      id: "VL09",
      title: "close aborts the handlers that are running",
      find: 'this.#leave("closing");',
      replace: "this.#stop();",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/event-delivery.ts", "machine/event-acknowledgements", [
    {
      id: "VP01",
      title: "with concurrency 1, an event starts before the previous one is acknowledged",
      find: "concurrency === 1 ? 0 : MAX_UNACKNOWLEDGED",
      replace: "MAX_UNACKNOWLEDGED",
    },
    {
      id: "VP02",
      title: "close does not wait for acknowledgements",
      find: "Promise.all(this.#acknowledgements)",
      replace: "null",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/command-run.ts", "machine/slow-work", [
    {
      id: "VL22",
      title: "a command that catches the error of its time limit is committed",
      find: "if (stopwatch.overrun !== null) return",
      replace: "if (stopwatch.overrun !== null && !outcome.ok) return",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/pending-tree.ts", "machine/pending-tree", [
    {
      id: "PT01",
      title: "a command does not see the array moves of an earlier one",
      find: "rearrange(elements, change);",
      replace: "void rearrange;",
    },
    {
      id: "PT02",
      title: "a replaced container keeps the changes inside its predecessor",
      find: "member.setAt = this.tick;\nmember.inside = null;",
      replace: "member.setAt = this.tick;",
    },
    {
      id: "PT03",
      title: "a shift counts twice once it is applied",
      find: "return this.offset - (shifts[0]?.offset ?? this.offset);",
      replace: "return this.offset;",
    },
    {
      id: "PT04",
      title: "an element is staged without the offset of its array",
      find: "Number(member[0]) + pending.offset",
      replace: "Number(member[0])",
    },
    {
      id: "PT05",
      title: "an element that moves twice is looked up before its first move is applied",
      find: "member.setAt = moved.tick;",
      replace: "",
    },
    {
      id: "PT06",
      title: "an array forgets all shifts but the last",
      find: "this.offset += count;",
      replace: "this.offset = count;",
    },
    {
      id: "PT07",
      title: "a deleted key stays visible",
      find: "this.#set(member, ABSENT);",
      replace: "",
    },
    {
      id: "PT08",
      title: "a change's path is followed through the applied state instead of the earlier changes",
      find: "if (holder.setAt > this.applied) container = holder.value;",
      replace: "if (holder.setAt < 0) container = holder.value;",
    },
    {
      id: "PT09",
      title: "an element that moves loses the changes inside it",
      find: "elements[key - offset] = member;",
      replace: "",
    },
    {
      id: "PT10",
      title: "a key that is deleted and set again keeps its position",
      find: "member = pending.add(new PendingMember(key));\nmember.movedAt",
      replace: "member ??= pending.add(new PendingMember(key));\nmember.movedAt",
    },
    {
      id: "PT11",
      title: "a sweep frees changes that are not applied",
      find: "return member.setAt > applied || member.inside !== null ||",
      replace: "return member.setAt > applied ||",
    },
    {
      id: "PT12",
      title: "an element that has moved is read at its new position in the applied array",
      find: "position += origin - key;",
      replace: "",
    },
    {
      id: "PT13",
      title: "the size of a map ignores deletions",
      find: "let growth = -deleted.length;",
      replace: "let growth = 0;",
    },
    {
      id: "PT14",
      title: "a value outlives its entry, and hides later changes inside it",
      find: "if (member !== undefined && member.setAt > pending.clock.applied) return member.value;\n}\nreturn lookUp",
      replace: "if (member !== undefined && member.setAt > 0) return member.value;\n}\nreturn lookUp",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/stored-tree.ts", "machine/refusals", [
    {
      id: "PT15",
      title: "a new object is stored twice",
      find: "this.#hasDoubt || hasRepeats ||",
      replace: "this.#hasDoubt || (hasRepeats && false) ||",
    },
    {
      id: "PT16",
      title: "a container of the state is stored in a second place",
      find: "this.#moved?.some(isStillStored) === true",
      replace: "this.#moved?.length === 0",
    },
    {
      id: "PT17",
      title: "a getter is stored as its current value",
      find: "this.#hasDoubt ||= !hasOnlyFields(container);",
      replace: "void hasOnlyFields;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/binary-changes.ts", "machine/binary-changes", [
    {
      id: "PT18",
      title: "a malformed change leaves a hole in an array",
      find: "(key as number) <= this.#elements()",
      replace: "(key as number) >= 0",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/fit.ts", "machine/binary-changes", [
    {
      id: "PT19",
      title: "a malformed move puts an element in two places",
      find: "sources !== null && !repeatsObject(array, sources)",
      replace: "sources !== null || !repeatsObject(array, [])",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/state-tree.ts", "machine/binary-changes", [
    {
      id: "PT20",
      title: "a malformed path leads to a built-in prototype",
      find: "lookUp(kind, target, key);",
      replace: 'kind === "object" ? (Reflect.get(target, key as string) as unknown) : lookUp(kind, target, key);',
    },
  ]),
];
