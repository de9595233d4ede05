/** Commands are atomic and deterministic, even during a deploy. */
import { bugsIn, type Mutant } from "../mutant.js";

export const STATE_MACHINES: readonly Mutant[] = [
  // A command takes effect completely or not at all, and nothing else changes the state.
  ...bugsIn("packages/raft/src/machine/versioned/command-run.ts", "sim/versioned/seeds", [
    {
      id: "VM04",
      title: "a rejected command's changes are logged",
      find: "result, changes: [], steps: before",
      replace: "result, changes: outcome.drafts.changes(), steps: before",
    },
    {
      id: "PD09",
      title: "a draft of the state still accepts writes after its command has returned",
      find: "finally { outcome.drafts.close(AFTER_ITS_CALL);",
      replace: "finally { void AFTER_ITS_CALL;",
      caughtBy: { file: "machine/plain-data" },
    },
    {
      id: "VL22",
      title: "a command that catches the error of its time limit is committed",
      find: "if (stopwatch.overrun !== null) return",
      replace: "if (stopwatch.overrun !== null && !outcome.ok) return",
      caughtBy: { file: "machine/slow-work" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/draft.ts", "machine/define-machine", [
    {
      id: "TM04",
      title: "a rejected command changes a Date in the state",
      find: `key, copy, undefined);
return copy;`,
      replace: `key, copy, undefined);
return value;`,
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/call.ts", "machine/refusals", [
    {
      id: "OM08",
      title: "a query's write to a real copy vanishes",
      find: `      drafts.checkCopies();
`,
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-work.ts", "runtime/apply-in-steps", [
    {
      id: "SN73",
      title: "a snapshot captures a partially applied command",
      find: "if (runner.isBusy) return this.whenIdle(",
      replace: "if (runner.isBusy && this.isStopped) return this.whenIdle(",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/driver.ts", "runtime/closing", [
    {
      id: "ND19",
      title: "an exception from the state machine causes only a warning instead of stopping the node",
      find: "this.#parts.group.fail(asError(error).message, causeOf(error));",
      replace: 'this.#parts.group.publish({ type: "warning", message: asError(error).message });',
    },
  ]),

  // Apply order: every member reaches the same state, whether it applies the log or restores a snapshot.
  ...bugsIn("packages/raft/src/machine/classic/replay.ts", "machine/define-machine", [
    {
      id: "TM02",
      title: "a stack overflow becomes the command's result on this member only",
      find: "if (isStackOverflow(error)) throw error;",
      replace: "void isStackOverflow;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/round-trip.ts", "machine/define-machine", [
    {
      id: "TM03",
      title: "a value that the codec would corrupt is accepted",
      find: "if (found !== null) throw new InvalidValue(found(path));",
      replace: "void found;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/command-run.ts", "machine/refusals", [
    {
      id: "OM04",
      title: "a command stores one object in two places",
      find: "drafts.checkPlaced();",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/draft.ts", "machine/plain-data", [
    {
      id: "OU23",
      title: "a nested change is lost unless its parent was written too",
      find: `parent.#noteChange();
`,
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/json-writer.ts", "machine/pipeline", [
    {
      id: "OU47",
      title: "a change is logged without its moves",
      find: "if (moves.length > 0) writeAscii",
      replace: "if (moves.length > 1) writeAscii",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/machine.ts", "sim/versioned/seeds", [
    {
      id: "VM10",
      title: "a member keeps its own initial state instead of the logged one",
      find: "    this.cell.tree = tree;\n",
      replace: '    if (purpose !== "initial state") this.cell.tree = tree;\n',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/session-table/table.ts", "runtime/group/sessions/table-golden", [
    {
      id: "SE21",
      title: "which results a session caches depends on the boundaries of apply batches",
      find: "    const freed = forget(session, lowestWaiting);",
      replace: `    const freed = forget(session, lowestWaiting);
    release(session, freed.splice(0));`,
    },
  ]),
  ...bugsIn("packages/quorate/src/store/leases/commands.ts", "store/leases", [
    {
      id: "SX02",
      title: "members delete the keys of a lease in different orders",
      find: "yield* sorting(keys, compareKeys)",
      replace: "keys",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/machine-runner.ts", "runtime/heap", [
    {
      id: "HP01",
      title: "a dropped state is read and applied to",
      find: "return this.#work !== null || this.droppedAt !== null;",
      replace: "return this.#work !== null;",
    },
  ]),

  // Fresh base and true view: a command sees exactly the changes of the commands before it.
  ...bugsIn("packages/raft/src/runtime/group/machine/execution.ts", "sim/versioned/seeds", [
    {
      id: "VM01",
      title: "a batch starts from the applied state although earlier entries are unapplied",
      find: "begin(!this.#isCaughtUp)",
      replace: "begin(false)",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/base-machine.ts", "machine/versioned", [
    {
      id: "VM02",
      title: "an entry's changes are applied to a state other than the one they were computed from",
      find: "base === this.header.stamp",
      replace: "base >= 0",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/command-run.ts", "sim/versioned/seeds", [
    {
      id: "VM06",
      title: "a command does not see the changes of the earlier commands in its batch",
      find: "pending: staged.changes,",
      replace: "pending: staged.lastTick < 0 ? staged.changes : null,",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/pipeline.ts", "sim/versioned/seeds", [
    {
      id: "VP06",
      title: "the changes of an entry expire before it is applied",
      find: "this.#appliedTick += count;",
      replace: "this.#appliedTick += count + 1;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/entry-writer.ts", "sim/versioned/seeds", [
    {
      id: "BT16",
      title: "a command's changes reach the leader's state before they are committed",
      find: "}\npipeline.stage(command);",
      replace:
        "}\nfor (const change of command.changes) this.#parts.applied.cellOf(undefined)?.tree.apply(change);\npipeline.stage({ ...command, changes: [] });",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/pending-tree.ts", "machine/pending-tree", [
    {
      id: "PT01",
      title: "a command does not see the array moves of an earlier one",
      find: "rearrange(elements, change);",
      replace: "void rearrange;",
    },
  ]),

  // Current code and agreed migration: code runs only on the version of the state that it was written for.
  ...bugsIn("packages/raft/src/machine/versioned/leader.ts", "machine/versioned", [
    {
      id: "VM08",
      title: "a version changes although another member holds it back",
      find: "(code?.allowed ?? 0) > header.version",
      replace: "(code?.version ?? 0) > header.version",
    },
    {
      id: "VD14",
      title: "commands run on the old state after the migration has failed",
      find: 'return responding(encodeRefusal("migrationFailed", failure));',
      replace: "return running([]);",
      caughtBy: { file: "machine/deploys" },
    },
    {
      id: "VP11",
      title: "a version changes while commands are unapplied",
      find: "return this.isChangingVersion() || this.#dueRecord()",
      replace: "return this.#dueRecord()",
      caughtBy: { file: "machine/pipeline" },
    },
  ]),
  ...bugsIn(
    "packages/raft/src/machine/versioned/base-machine.ts",
    { file: "machine/versioned", test: "code that is one version older than the state" },
    [
      {
        id: "VM09",
        title: "code that is older than the state runs commands and serves reads",
        find: "if (this.header.version <= version) return this.#unfitness;",
        replace: "if (this.header.version <= version + 1) return this.#unfitness;",
      },
    ],
  ),
  ...bugsIn("packages/raft/src/machine/versioned/fitness.ts", "machine/fitness", [
    {
      id: "VF01",
      title: "code with a new key in initial runs on a state without it",
      find: "added.length + removed.length === 0",
      replace: "removed.length === 0",
    },
    {
      id: "VF02",
      title: "a state skips a migration that has been deleted",
      find: "from >= versioning.oldest",
      replace: "from + 1 >= versioning.oldest",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/api/executor.ts", "sim/versioned/seeds", [
    {
      id: "VD01",
      title: "new code runs on the state before its migration",
      find: "nextMigration <= code.allowed ? nextMigration : null",
      replace: "nextMigration < 0 ? code.allowed : null",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/succession.ts", "machine/deploys", [
    {
      id: "VD02",
      title: "a single canary migrates a group",
      find: 'isQuorumAhead && !expectsSuccessor ? "migrate"',
      replace: '!expectsSuccessor ? "migrate"',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/succession.ts", "sim/groups/random-deploys", [
    {
      id: "OB20",
      title: "a canary starts a group at a version that its peers lack",
      find: "hasFailed ? null : executor.startVersion",
      replace: "executor.startVersion !== 0 ? null : executor.startVersion",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/objects/kind-guard.ts", "runtime/host/objects/deploys", [
    {
      id: "OB21",
      title: "a host without a replica of a kind accepts its rename",
      find: "yield* list.groups;",
      replace: "yield* [...list.groups].slice(0, 0);",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/migration.ts", "machine/plain-data", [
    {
      id: "OM14",
      title: "a migration loses a key of the state",
      find: "lost !== undefined &&",
      replace: 'lost === "" &&',
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/host/placement/mover.ts",
    { file: "runtime/host/placement/moves", test: "older than its state" },
    [
      {
        id: "PM08",
        title: "a group moves to code that is older than its state",
        find: "staged.promote.every(isFit) &&",
        replace: "(staged.promote.every(isFit) || true) &&",
      },
    ],
  ),

  // A timer fires once unless it is canceled, and an event is delivered at least once under the same key.
  ...bugsIn("packages/raft/src/machine/versioned/command-batch.ts", "sim/versioned/seeds", [
    {
      id: "VM11",
      title: "a timer stays pending after it has fired",
      find: 'staged, [{ kind: "remove", backlog: "timers", id }]);',
      replace: "staged, []);",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/machine.ts", "sim/versioned/seeds", [
    {
      id: "VM12",
      title: "restoring a snapshot loses the timers",
      find: "this.restoreFrom(reader);",
      replace: "this.restoreFrom(reader);\nthis.cell.timers.clear();",
    },
    {
      id: "VM13",
      title: "restoring a snapshot loses the undelivered events",
      find: "this.restoreFrom(reader);",
      replace: "this.restoreFrom(reader);\nthis.cell.events.clear();",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/machine/versioned/staged-backlog.ts",
    { file: "machine/versioned", test: "a canceled timer does not fire, even if it is set or due" },
    [
      {
        id: "OU25",
        title: "a timer that an unapplied entry has canceled still fires",
        find: " || ended.has(id)) return undefined;",
        replace: ") return undefined;",
      },
    ],
  ),
  ...bugsIn("packages/raft/src/machine/api/event-delivery.ts", "machine/event-acknowledgements", [
    {
      id: "OU36",
      title: "an event whose handler failed is acknowledged",
      find: "if (hasSucceeded) this.#acknowledge(",
      replace: "this.#acknowledge(",
    },
    {
      id: "VL08",
      title: "an event's key changes on a retry",
      find: "[nameOf(event), keyOf(event)];",
      replace: "[nameOf(event), keyOf(event).repeat(attempt)];",
      caughtBy: { file: "machine/events" },
    },
  ]),
];
