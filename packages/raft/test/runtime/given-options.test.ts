/** Invalid options for opening a node are rejected at once, with a remedy and without side effects. */

import { existsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { openRaftHost, openRaftNode, type RaftNodeOptions } from "../../src/index.js";
import { parseCluster } from "../../src/runtime/api/member-options.js";
import { simulate } from "../../src/sim/index.js";

class Counter {
  value = 0;
  apply(): [] {
    return [];
  }
  snapshot(): [] {
    return [];
  }
  restore(): void {}
}

/** Older compilers emit classes in this form. */
function OldCounter(): void {}
Object.assign(OldCounter.prototype, { apply: () => [] });

const directory = join(tmpdir(), `quorate-never-made-${process.pid}`);
const RIGHT = { id: "a", cluster: [{ name: "a", address: "127.0.0.1:7400" }], directory, stateMachine: () => new Counter() };

const GIVEN: readonly (readonly [string, unknown, string])[] = [
  ["no options", undefined, 'was given no options: it needs at least { id: "a", cluster: ['],
  ["a string instead of options", "a", 'was given "a": it needs at least'],
  ["no id", { id: undefined }, 'id is missing: set it to this node\'s name in cluster, such as "a"'],
  ["a number as id", { id: 1 }, "id is 1: it must be a string"],
  ["no cluster", { cluster: undefined }, "cluster is missing: list the initial members, each as { name:"],
  [
    "a cluster of addresses without names",
    { cluster: ["10.0.0.1:7400"] },
    'cluster lists "10.0.0.1:7400": write each initial member as { name: "a", ',
  ],
  ["a cluster string without names", { cluster: "127.0.0.1:7400" }, 'cluster contains "127.0.0.1:7400": write each member as'],
  ["an initial member without an address", { cluster: [{ name: "a" }] }, "cluster: address of a is missing"],
  ["no directory", { directory: undefined }, `directory is missing: set it to this node's data directory, such as "data/a"`],
  [
    "a machine instance instead of a factory",
    { stateMachine: new Counter() },
    "stateMachine is an instance of Counter: write () => new Counter()",
  ],
  [
    "a class instead of a factory",
    { stateMachine: Counter },
    "stateMachine is the class Counter: write () => new Counter(), because the node creates",
  ],
  [
    "an older class instead of a factory",
    { stateMachine: OldCounter },
    "stateMachine is the class OldCounter: write () => new OldCounter()",
  ],
  ["no machine", { stateMachine: undefined }, "stateMachine is missing: write () => new Counter()"],
  ["a number given as a string", { electionTimeoutMs: "1000" }, 'electionTimeoutMs is "1000": it must be a whole number from 10'],
  ["leases given as a string", { leases: "false" }, 'leases is "false": it must be true or false'],
  ["an option name without its unit", { electionTimeout: 500 }, "has no option electionTimeout: did you mean electionTimeoutMs?"],
  [
    "an option name with a missing word",
    { snapshotEntries: 5 },
    "has no option snapshotEntries: did you mean snapshotLogEntries?",
  ],
  [
    "an option name with the wrong capitalization",
    { clustertoken: "x" },
    "has no option clustertoken: did you mean clusterToken?",
  ],
  ["an option name with its words swapped", { tokenCluster: "x" }, "has no option tokenCluster: did you mean clusterToken?"],
  ["a typo in an option name", { prioritiy: 3 }, "has no option prioritiy: did you mean priority?"],
];

function options(wrong: unknown): RaftNodeOptions {
  return (typeof wrong === "object" ? { ...RIGHT, ...wrong } : wrong) as RaftNodeOptions;
}

test.each(GIVEN)("%s", async (_, wrong, sentence) => {
  const refusal = { code: "invalidArgument", message: expect.stringContaining(sentence) };
  await expect(openRaftNode(options(wrong))).rejects.toMatchObject(refusal);
  await expect(openRaftHost(options(wrong))).rejects.toMatchObject(refusal);
  expect(existsSync(directory)).toBe(false);
});

const MADE: readonly (readonly [string, () => unknown, string])[] = [
  ["nothing", () => undefined, "the function stateMachine returned undefined: it must return the state machine"],
  ["a promise", async () => new Counter(), "the function stateMachine returned a promise"],
  [
    "an object without a snapshot method",
    () => ({ apply() {}, restore() {} }),
    "the state machine is an object without snapshot: it needs the methods",
  ],
  ["the class", () => Counter, "the function stateMachine returned the function Counter"],
];

describe("an invalid result of the stateMachine factory is rejected", () => {
  test.each(MADE)("%s", async (_, stateMachine, message) => {
    const refusal = { code: "invalidArgument", message: expect.stringContaining(message) };
    await expect(openRaftNode(options({ stateMachine }))).rejects.toMatchObject(refusal);
    expect(existsSync(directory)).toBe(false);
  });
});

test("an error that the factory throws becomes the cause of the reported error", async () => {
  const cause = new Error("no such module");
  const stateMachine = (): never => {
    throw cause;
  };
  const refusal = { code: "failed", message: "the function stateMachine threw: no such module", cause };
  await expect(openRaftNode(options({ stateMachine }))).rejects.toMatchObject(refusal);
});

test("an unrelated key is refused without its value, unless it is undefined", async () => {
  await expect(openRaftNode(options({ databaseUrl: "postgres://password" }))).rejects.toThrow(
    /^openRaftNode has no option databaseUrl: remove it$/,
  );
  await expect(openRaftNode(options({ databaseUrl: undefined, priority: -1 }))).rejects.toThrow("priority is -1: it must be");
});

test("the simulator validates its workload in the same way", () => {
  const workload = { name: "w", stateMachine: () => new Counter(), operation: () => ({ f: "read", query: () => 0 }) };
  const run = (wrong: object) => () => simulate({ workload: { ...workload, ...wrong }, seeds: 1 });
  expect(run({ stateMachine: new Counter() })).toThrow("stateMachine is an instance of Counter");
  expect(run({ stateMachine: () => ({ apply() {} }) })).toThrow("without snapshot and restore");
  expect(run({ operation: undefined })).toThrow("the workload has no operation function");
  expect(() => simulate({ workload, seeds: 1, firstseed: 5 } as never)).toThrow("did you mean firstSeed?");
  expect(() => simulate(undefined as never)).toThrow("simulate was given no options");
});

test("a cluster string keeps a space at the end of a name, which existing cluster IDs include", () => {
  expect(parseCluster("a =h:1, b=h:2 ").map(({ name }) => name)).toEqual(["a ", "b"]);
});
