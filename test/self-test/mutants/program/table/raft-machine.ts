/** Machines from `defineMachine`: commands are atomic, and every member ends up with the same state. */
import { bugsIn, type Mutant } from "../mutant.js";

export const MACHINE: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/machine/values/round-trip.ts", "machine/define-machine", [
    {
      id: "TM03",
      title: "a value that the codec would corrupt is accepted",
      find: "if (found !== null) throw new InvalidValue(found(path));",
      replace: "void found;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/draft.ts", "machine/define-machine", [
    {
      id: "TM04",
      title: "a rejected command changes a Date in the state",
      find: "key, copy, undefined);\nreturn copy;",
      replace: "key, copy, undefined);\nreturn value;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/inherited.ts", "machine/define-machine", [
    {
      id: "TM05",
      title: "a caller-supplied key exposes a built-in method to modification",
      find: "return readOnlyMethods.get(value);",
      replace: "return value;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/views.ts", "machine/differential", [
    {
      id: "PD01",
      title: "a proxy of a Set is compared as if it were empty",
      find: "Object.hasOwn(prototype, key)",
      replace: "key !== Symbol.toStringTag && Object.hasOwn(prototype, key)",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/scope.ts", "machine/differential", [
    {
      id: "PD02",
      title: "changes to a plain copy that stands in for a proxy are lost",
      find: "if (this.#copies !== null) for (const draft of this.#copies.values()) writeBack(draft);",
      replace: "void writeBack;",
    },
    {
      id: "PD08",
      title: "a caller-supplied key modifies a built-in through a plain copy that stands in for a proxy",
      find: "this.exposeBuiltIns();\n    const copy",
      replace: "const copy",
      caughtBy: { file: "machine/plain-data" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/realms.ts", "machine/realms", [
    {
      id: "PD15",
      title: "a replayed classic command stores data from another realm, which an earlier release refused",
      find: "isRefused = true;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/copier.ts", "machine/one-pass", [
    {
      id: "PD16",
      title: "an object is accepted as the key of a Map, without a round trip",
      find: "if (isObject(key)) this.#isUnusual = true;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/json-writer.ts", "machine/one-pass", [
    {
      id: "PD17",
      title: "an object with the key $ is logged as if it were a tagged value",
      find: '!Object.hasOwn(value, "$")',
      replace: "true",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/array-draft.ts", "machine/plain-data", [
    {
      id: "PD03",
      title: "an object that appears twice in an array is not copied, so both indexes share it",
      find: " || (kept[from] === KEPT && isObject(original.at(from)))",
      replace: "",
      caughtBy: { file: "machine/model", test: "random batches of a versioned machine match plain" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/draft.ts", "machine/copies", [
    {
      id: "PD18",
      title: "a copy is compared with the applied state instead of the result of earlier commands",
      find: "const original = this.original(key);",
      replace: "const original = memberAfter(this.kind, this.base, null, key);",
    },
    {
      id: "PD19",
      title: "a change inside a container that a copy has kept is lost",
      find: "kept.add(value);",
      replace: "",
    },
    {
      id: "PD20",
      title: "a key that has moved in a copy is deleted, but not set again",
      find: "displaced?.has(key) === true || ",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/array-draft.ts", "machine/copies", [
    {
      id: "PD21",
      title: "a change to an element reaches the copy that has replaced it",
      find: "patch === null ? KEPT : PATCHED;",
      replace: "KEPT;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/arrays.ts", "machine/differential", [
    {
      id: "PD04",
      title: "an array move reads an element that an earlier move has overwritten",
      find: "const before = array.slice();",
      replace: "const before = array;",
    },
    {
      id: "PD10",
      title: "array elements that should keep their indexes are shifted with the others",
      find: ".length === length - count ? from : 0;",
      replace: ".length <= length - count ? from : 0;",
      caughtBy: { file: "machine/versioned-format" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/command-run.ts", "machine/plain-data", [
    {
      id: "PD09",
      title: "a draft of the state still accepts writes after its command has returned",
      find: "outcome.drafts.close(AFTER_ITS_CALL);",
      replace: "void AFTER_ITS_CALL;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/state-tree.ts", "machine/plain-data", [
    {
      id: "PD11",
      title: "a long query gets a mutable value that was stored in a map of frozen records",
      find: "READ_ONLY && place.isInMap) noteMutable(place);",
      replace: "READ_ONLY && place.isInMap) void place;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/migration.ts", "machine/differential", [
    {
      id: "PD07",
      title: "a large migration drops the properties of a Map",
      find: "  yield* checkState(migrated);\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/classic/replay.ts", "machine/define-machine", [
    {
      id: "TM02",
      title: "a stack overflow becomes the command's result on this member only",
      find: "if (isStackOverflow(error)) throw error;",
      replace: "void isStackOverflow;",
    },
    {
      id: "TM01",
      title: "a command whose result cannot be encoded keeps its changes",
      find: "const bytes = encodeResult(codec, result);",
      replace: "for (const change of changes.splice(0)) tree.apply(change);\n  const bytes = encodeResult(codec, result);",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/draft.ts", "machine/slow-work", [
    {
      id: "PD14",
      title: "the time limit does not stop a scan of keys",
      find: "this.scope.checkScan();\nif (!this.hasDeleted(key))",
      replace: "if (!this.hasDeleted(key))",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/leader.ts", "machine/time-limit", [
    {
      id: "OM01",
      title: "a migration that has exceeded the time limit is committed",
      find: "stopwatch.checkTotal();",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/machine.ts", "machine/versioned", [
    {
      id: "OM02",
      title: "a classic command is replayed with code that expects a migrated state",
      find: "version <= versioning.allowed",
      replace: "version < 0",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/snapshot.ts", "machine/versioned", [
    {
      id: "OM03",
      title: "a classic member takes the snapshot of an unconverted state for an empty one",
      find: " || (header.version === 0 && state !== null)",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/command-run.ts", "machine/refusals", [
    {
      id: "OM15",
      title: "many large primitive changes are encoded before their size is checked",
      find: "    addUncopied(this.#newMeter(), changes);\n",
      replace: "    void addUncopied;\n",
    },
    {
      id: "OM04",
      title: "a command stores one object in two places",
      find: "drafts.checkPlaced();",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/stored-tree.ts", "machine/refusals", [
    {
      id: "OM05",
      title: "a mutable object inside a frozen one is stored twice",
      find: "return !isThird;",
      replace: "return isThird && false;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/define-machine.ts", "machine/refusals", [
    {
      id: "OM06",
      title: "initial has one object in two places",
      find: "finished(checkState(state as object, option))",
      replace: "[finished, checkState]",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/call.ts", "machine/refusals", [
    {
      id: "OM08",
      title: "a query's write to a real copy vanishes",
      find: "      drafts.checkCopies();\n",
      replace: "",
    },
    {
      id: "OM07",
      title: "a call succeeds although it has caught the refusal of a write",
      find: "drafts.failure === null ?",
      replace: "drafts.failure !== undefined ?",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/record-copies.ts", "machine/refusals", [
    {
      id: "OM18",
      title: "a long query's write to a record vanishes",
      find: "this.#pairs.push(copy as object, record);",
      replace: "this.#pairs.push(record, record);",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/views.ts", "machine/refusals", [
    {
      id: "OM10",
      title: "an assignment to an object that inherits from the state changes the state",
      find: "receiver !== this.view &&",
      replace: "receiver === this.view &&",
    },
    {
      id: "OM19",
      title: "a function catches the error of a method that the proxy of a Set lacks",
      find: "Object.hasOwn(prototype, key)",
      replace: "key === Symbol.toStringTag",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/query-table.ts", "machine/refusals", [
    {
      id: "OM20",
      title: "the rejection of a discarded call turns a query's result into a rejection",
      find: "isRejected = false;\ntry {",
      replace: "try {",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/values.ts", "machine/refusals", [
    {
      id: "OM11",
      title: "a getter is stored as its current value",
      find: 'if (kind === "object") checkProperties(',
      replace: "if (kind === null) checkProperties(",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/inherited-keys.ts", "machine/inherited-keys", [
    {
      id: "OM13",
      title: "an inherited key that is stored in a copy is committed",
      find: 'kindOf(successor) === "object"',
      replace: 'kindOf(successor) === "set"',
    },
    {
      id: "OM12",
      title: 'a count for the word "constructor" is committed as the source of a function',
      find: "draft.has(key) || ",
      replace: "",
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
  ...bugsIn("packages/raft/src/runtime/group/snapshots/replay-check.ts", "released/classic", [
    {
      id: "OM16",
      title: "a classic log is replayed with edited commands",
      find: " || executor.hasStateOf(replayed)) return;",
      replace: " || end > 0) return;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/classic/draft.ts", "machine/define-machine", [
    {
      id: "OM17",
      title: "a classic command that fails leaves a sparse array",
      find: "if (hasGap) throw",
      replace: "if (hasGap && this.length < 0) throw",
    },
  ]),
];
