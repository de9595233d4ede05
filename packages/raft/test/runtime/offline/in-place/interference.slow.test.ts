/** At every step of a swap, the operator does something else: after the start has crashed there, or while it is still running. */
import { expect, test } from "vitest";
import { Refusal } from "../../../../src/runtime/api/refusal.js";
import { ifThere } from "../../../../src/runtime/log/read.js";
import { backUpDirectory } from "../../../../src/runtime/offline/backup.js";
import { finishRecovery, prepareRecovery } from "../../../../src/runtime/offline/in-place.js";
import { recoverDirectory } from "../../../../src/runtime/offline/recover.js";
import { perform, runTask, type Task } from "../../../../src/runtime/task.js";
import { SeededRandom } from "../../../../src/sim/ports/random.js";
import { runSync, STOPPED_CLOCK } from "../../../sim/crash-points/run-sync.js";
import { afterStart, clusterOf, type Host, Hosts, PREVIOUS, resultOf, scan } from "./hosts.js";
import { type MemoryTree, Process } from "./memory-tree.js";

const ports = { clock: STOPPED_CLOCK, random: new SeededRandom(1) };
const requestOf = (token: string) => ({ name: "a", address: "a:7000", token, dropAfter: null });

/** A directory with a prepared recovery, and with the old files of an earlier one. */
function preparedTwice(): { readonly hosts: Hosts; readonly prepared: MemoryTree } {
  const hosts = new Hosts(1);
  const host = hosts.all[0] as Host;
  expect(hosts.write(host)).not.toBeNull();
  for (const each of hosts.all) hosts.kill(each);
  runSync(() => prepareRecovery(host.tree.mount(), ports, requestOf("first")));
  afterStart(host.tree);
  runSync(() => prepareRecovery(host.tree.mount(), ports, requestOf("second")));
  return { hosts, prepared: host.tree };
}

/** Starts on a copy of the directory for each step, and calls `act` before that step. Returns the results of `act`. */
function atEveryStep<T>(prepared: MemoryTree, crashes: boolean, act: (tree: MemoryTree) => T): (readonly [MemoryTree, T])[] {
  const results: (readonly [MemoryTree, T])[] = [];
  for (let step = 0; results.length === step; step += 1) {
    const [tree, process] = [prepared.image(), new Process()];
    let count = 0;
    process.beforeStep = () => {
      if (count === step) {
        process.isAlive = !crashes;
        results.push([tree, act(tree)]);
      }
      count += 1;
    };
    runTask(
      () => finishRecovery(tree.mount(process), PREVIOUS, () => resultOf(null)),
      (error) => expect(error).toBeNull(),
    );
  }
  return results;
}

function succeeds(command: () => Task<unknown>): boolean {
  try {
    return runSync(command) !== null;
  } catch (error) {
    if (error instanceof Refusal) return false;
    throw error;
  }
}

test.for([true, false])("a cancellation works exactly as long as its file exists (crash: %s)", (crashes) => {
  const { prepared } = preparedTwice();
  const old = clusterOf(scan(prepared));
  const results = atEveryStep(prepared, crashes, (tree) =>
    succeeds(() => ifThere(perform((done) => tree.mount().remove("new-cluster/old-end", done)))),
  );
  expect(new Set(results.map(([, isCancelled]) => isCancelled)).size).toBe(2);
  for (const [tree, isCancelled] of results) {
    const found = afterStart(tree);
    expect([found.blocked, clusterOf(found) === old]).toEqual([null, isCancelled]);
  }
});

test("a swap that crashed before its commit expires", () => {
  const { hosts, prepared } = preparedTwice();
  const old = clusterOf(scan(prepared));
  const results = atEveryStep(prepared, true, (tree) => tree.has("new-cluster/old-end"));
  hosts.wallMs += 16 * 60_000;
  for (const [tree, isWaiting] of results) {
    const found = afterStart(tree);
    expect([found.blocked, clusterOf(found) === old]).toEqual([null, isWaiting]);
  }
});

test.for([true, false])("another preparation is refused, or leaves a whole member (crash: %s)", (crashes) => {
  const { prepared } = preparedTwice();
  const { last } = scan(prepared);
  const results = atEveryStep(prepared, crashes, (tree) =>
    succeeds(() => prepareRecovery(tree.mount(), ports, requestOf("third"))),
  );
  expect(new Set(results.map(([, isPrepared]) => isPrepared)).size).toBe(2);
  for (const [tree] of results) {
    const found = afterStart(tree);
    expect([found.blocked, found.last.index > last.index]).toEqual([null, true]);
  }
});

test("a half-swapped directory is neither backed up nor recovered elsewhere, and a whole one stays blocked afterward", () => {
  const { hosts, prepared } = preparedTwice();
  const results = atEveryStep(prepared, true, (tree) => ({
    wasWhole: !tree.has("do-not-start"),
    isBackedUp: succeeds(() =>
      backUpDirectory(tree.mount(), hosts.emptyTree().mount(), "file", { takenAt: "", uncommitted: true }),
    ),
    isRecovered: succeeds(() => recoverDirectory(tree.mount(), hosts.emptyTree().mount(), ports, requestOf("elsewhere"))),
  }));
  for (const [tree, { wasWhole, isBackedUp, isRecovered }] of results)
    expect([isBackedUp, isRecovered, afterStart(tree).blocked !== null]).toEqual([wasWhole, wasWhole, wasWhole]);
});

test.for([
  { returning: 2, delay: 0, outcome: { discarded: expect.stringContaining("has a leader") } },
  { returning: 2, delay: 6, outcome: { discarded: expect.stringContaining("has a leader") } },
  { returning: 1, delay: 0, outcome: "recovered" },
])(
  "a start waits for an election among $returning other voters that have just returned, if a probe takes $delay s",
  ({ returning, delay, outcome }) => {
    const hosts = new Hosts(1);
    const [survivor, ...others] = hosts.all as [Host, ...Host[]];
    for (const host of hosts.all) hosts.kill(host);
    runSync(() => prepareRecovery(survivor.tree.mount(), ports, requestOf("new")));
    for (const host of others.slice(0, returning)) hosts.open(host);
    hosts.settle(0.01);
    expect(others.map((host) => hosts.viewOf(host)?.hasLeader)).not.toContain(true);
    expect(hosts.finish(survivor, new Process(), delay)).toEqual(outcome);
  },
);
