/** Versioned machines: the leader runs each command once, and the log carries its changes. */
import type { Mutant } from "../mutant.js";

const EXECUTION = "runtime/group/execution.ts";
const BATCH = "machine/versioned/command-batch.ts";
const DELIVERY = "machine/versioned/event-delivery.ts";
const LEADER = "machine/versioned/leader.ts";
const MACHINE = "machine/versioned/machine.ts";

const BUGS: readonly Omit<Mutant, "kind" | "fromRuleAlone">[] = [
  // Changes apply only to the state that they were computed from.
  {
    id: "VM01",
    title: "a leader runs commands before it has applied its whole log",
    file: EXECUTION,
    find: "if (!this.#isCaughtUp) return NEVER;",
    replace:
      "if (!this.#isCaughtUp && !(hasLocal && this.#executor.status().stateVersion === this.#executor.code.version)) return NEVER;",
    difficulty: "easy",
  },
  {
    id: "VM02",
    title: "an entry is applied although its base is another state",
    file: MACHINE,
    find: "if (base !== this.header.stamp) return false;",
    replace: "void base;",
    difficulty: "hard",
  },
  // Nothing uncommitted is visible.
  {
    id: "VM03",
    title: "a command's changes reach the leader's state before they are committed",
    file: BATCH,
    find: "    this.#staged.record(steps, this.#link.stamp);\n",
    replace:
      "    this.#staged.record(steps, this.#link.stamp);\n    for (const change of logged) this.#applied.tree.apply(change);\n",
    difficulty: "easy",
  },
  {
    id: "VM04",
    title: "a rejected command's changes are logged",
    file: BATCH,
    find: "encodeRejection(definition.codec, error), [], before)",
    replace: "encodeRejection(definition.codec, error), outcome.drafts.changes(), before)",
    difficulty: "easy",
  },
  // Sessions deduplicate before execution.
  {
    id: "VM05",
    title: "a leader runs a session's retried command again",
    file: EXECUTION,
    find: "const isNew = willExecute(request);",
    replace: "const isNew = willExecute(request) || true;",
    difficulty: "medium",
  },
  // The commands of a batch run in order over the committed state.
  {
    id: "VM06",
    title: "a command does not see the changes of the earlier commands in its batch",
    file: BATCH,
    find: "for (const change of changes) addToOverlays(this.#overlays, change.container, change);",
    replace: "void addToOverlays;",
    difficulty: "easy",
  },
  // A version is the state's shape.
  {
    id: "VM07",
    title: "a migration starts before every member has announced its version",
    file: LEADER,
    find: " && this.waitingFor().length === 0",
    replace: " && (header.version > 0 || this.waitingFor().length === 0)",
    difficulty: "easy",
  },
  {
    id: "VM08",
    title: "a leader migrates although another member holds the migration back",
    file: LEADER,
    find: "isReady(code?.allowed)",
    replace: "isReady(code?.version)",
    difficulty: "medium",
  },
  {
    id: "VM09",
    title: "code that is older than the state runs commands and serves reads",
    file: MACHINE,
    find: "if (this.header.version <= version) return null;",
    replace: "if (this.header.version <= version + 1) return null;",
    difficulty: "medium",
  },
  // The initial state is logged once.
  {
    id: "VM10",
    title: "a member keeps its own initial state instead of the logged one",
    file: MACHINE,
    find: "    this.tree = tree;\n",
    replace: '    if (purpose !== "initial state") this.tree = tree;\n',
    difficulty: "medium",
  },
  // Timers and undelivered events are state.
  {
    id: "VM11",
    title: "a timer stays pending after it has fired",
    file: BATCH,
    find: 'this.#run(message, [{ kind: "remove", backlog: "timers", id }])',
    replace: "this.#run(message, [])",
    difficulty: "easy",
  },
  {
    id: "VM12",
    title: "restoring a snapshot loses the timers",
    file: MACHINE,
    find: "    this.timers = reader.timers;\n",
    replace: "",
    difficulty: "medium",
  },
  {
    id: "VM13",
    title: "restoring a snapshot loses the undelivered events",
    file: MACHINE,
    find: "    this.events = reader.events;\n",
    replace: "",
    difficulty: "medium",
  },
  // User code cannot stall the cluster.
  {
    id: "VL01",
    title: "commands and timers have no time limit",
    file: BATCH,
    find: "slices.run(this.timeLimitMs, step)",
    replace: "slices.run(Number.POSITIVE_INFINITY, step)",
    difficulty: "easy",
  },
  {
    id: "VL02",
    title: "a batch continues although it was stopped while recording a command's effects",
    file: BATCH,
    find: "    this.#running = null;\n    for (",
    replace: "    for (",
    difficulty: "hard",
  },
  {
    id: "VL03",
    title: "a command that was stopped can still use `this`",
    file: BATCH,
    find: "this.#applied.definition.within(null, () => slices.run(this.timeLimitMs, step))",
    replace: "slices.run(this.timeLimitMs, step)",
    difficulty: "medium",
  },
  {
    id: "VL04",
    title: "slow work runs back to back, without a pause for heartbeats",
    file: "runtime/group/time-slices.ts",
    find: "this.#used += time;",
    replace: "void time;",
    difficulty: "medium",
  },
  {
    id: "VL05",
    title: "one event name takes every handler slot",
    file: "machine/versioned/event-queue.ts",
    find: "handlerCount > 1",
    replace: "handlerCount < 0",
    difficulty: "medium",
  },
  {
    id: "VL06",
    title: "an event name that keeps failing stays ahead of the others",
    file: "machine/versioned/event-queue.ts",
    find: "if (hasFailed) lane.failedAt = this.#tickets++;",
    replace: "void hasFailed;",
    difficulty: "medium",
  },
  {
    id: "VL07",
    title: "a backlog of failing events is tried in one turn",
    file: DELIVERY,
    find: "      await nextTurn();\n      const term",
    replace: "      await Promise.resolve();\n      const term",
    difficulty: "medium",
  },
  // Timers and events are neither lost nor duplicated silently.
  {
    id: "VL08",
    title: "an event's key changes on a retry",
    file: DELIVERY,
    find: "const key = keyOf(event);",
    replace: "const key = keyOf({ ...event, stamp: event.stamp + attempt - 1 });",
    difficulty: "medium",
  },
  {
    id: "VL09",
    title: "close aborts the handlers that are running",
    file: DELIVERY,
    find: 'this.#leave("closing");',
    replace: "this.#stop();",
    difficulty: "easy",
  },
  {
    id: "VL10",
    title: "a check of this.version discards a timer during a rollout",
    file: BATCH,
    find: "before.length > 0 && scope.hasReadVersion",
    replace: "before.length < 0 && scope.hasReadVersion",
    difficulty: "medium",
  },
  {
    id: "VL11",
    title: "a large migration loses its changes to timers and events",
    file: MACHINE,
    find: "this.#applySteps(this.#incoming?.steps ?? [], this.header.stamp);",
    replace: "",
    difficulty: "medium",
  },
];

export const VERSIONED: readonly Mutant[] = BUGS.map((bug) => ({ ...bug, kind: "safety", fromRuleAlone: false }));
