/** Objects (docs/guides/objects.md). */
import { bugsIn, type Mutant } from "../mutant.js";

const RUNTIME = "packages/raft/src/runtime";
const SIMULATION = "sim/groups/random-objects";
const named = (test: string) => ({ file: "runtime/host/objects/objects", test });

export const OBJECTS: readonly Mutant[] = [
  ...bugsIn(`${RUNTIME}/host/objects/object-finder.ts`, SIMULATION, [
    {
      id: "OB01",
      title: "a command that throws on the initial state is refused, although the object may exist",
      find: "return read({ result, index: 0, term: 0 });",
      replace: "return settle(null, { result, index: 0, term: 0 }), null;",
    },
    {
      id: "OB02",
      title: "an object counts as missing because a stale list lacks it",
      find: 'submitRead(root, "linearizable",',
      replace: 'submitRead(root, "stale",',
    },
    {
      id: "OB90",
      title: "a command with a key gets a rejection that is not stored",
      find: "if (rejection !== null) return",
      replace: 'if (rejection?.name === "") return',
      caughtBy: named("with a key reports a missing object"),
    },
    {
      id: "OB03",
      title: "a command that throws creates its object",
      find: "if (!kind.isSuccess(result))",
      replace: "if (result.length === 0)",
      caughtBy: named("creates nothing if it throws"),
    },
    {
      id: "OB04",
      title: "an object counts as missing while it may still acknowledge writes",
      find: "list.findRemoving(object.name)",
      replace: 'list.findRemoving("")',
      caughtBy: named("makes calls wait"),
    },
    {
      id: "OB05",
      title: "a command that was never sent has the outcome of its creation",
      find: 'else if (error.code === "timeout" || error.code === "aborted") fail(error);',
      replace: 'else if (error.code === "timeout" || error.code === "aborted") settle(error, null);',
      caughtBy: named("is not executed if its creation times out"),
    },
  ]),
  ...bugsIn(`${RUNTIME}/facade/objects-api.ts`, SIMULATION, [
    {
      id: "OB06",
      title: "list reads a stale list of groups",
      find: 'readOnceRestored(root, "", deadline(root, timeoutMs), (error, groups) => {',
      replace: "((run) => (run(null, root.running?.runner.machine ?? null), null))((error, groups) => {",
    },
    {
      id: "OB07",
      title: "remove deletes a group that is not an object",
      find: "else if (record.kind === kind) settle(null, record.name);",
      replace: 'else if (record.name !== "") settle(null, record.name);',
      caughtBy: named("belong either to an object or to stateMachine"),
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/routing/call.ts`, SIMULATION, [
    {
      id: "OB08",
      title: "an object's command is sent to a group without a kind",
      find: "if (found.kind !== object.kind)",
      replace: "if (found.name !== object.name)",
      caughtBy: named("belong either to an object or to stateMachine"),
    },
    {
      id: "OB09",
      title: "a command that meets a removal fails instead of creating the object again",
      find: "if (kind !== undefined) return this.#findObject({ name, kind });",
      replace: 'if (kind === "") return this.#findObject({ name, kind });',
      caughtBy: named("has yet to hear of it"),
    },
  ]),
  ...bugsIn(`${RUNTIME}/host/lifecycle/group-files.ts`, named("are refused until every host is upgraded"), [
    {
      id: "OB10",
      title: "an object is created while a host would skip that",
      find: "return kind !== undefined || (encodeUtf8",
      replace: 'return kind === "" || (encodeUtf8',
    },
    { id: "OB11", title: "a long name is used while a host would skip it", find: "?? 0) > 64;", replace: "?? 0) > 65;" },
  ]),
  ...bugsIn(`${RUNTIME}/host/lifecycle/reconciler.ts`, named("stays ready, routes around its replicas"), [
    {
      id: "OB12",
      title: "the stored replicas of a missing kind count as failed",
      find: "this.#starter.dropIfKindIsMissing(hosted);",
      replace: "void hosted;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/object-kind.ts", SIMULATION, [
    {
      id: "OB13",
      title: "a message has another key in each attempt",
      find: "Object.assign(context, { name })",
      replace: "Object.assign(context, { name, key: context.key + Math.random() })",
    },
    {
      id: "OB14",
      title: "a call to an object loses its key",
      find: "definition.at(port.route(name), options)",
      replace: "definition.at(port.route(name), { ...options, key: undefined })",
    },
  ]),
];
