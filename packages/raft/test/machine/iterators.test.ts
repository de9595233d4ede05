/** On every public iterator, `return`, `throw` and disposal end a pending wait, and release what the iterator holds. */
import { getEventListeners } from "node:events";
import { join } from "node:path";
import { Readable } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import { freePorts, GENEROUS_MS, Processes } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import {
  type DefinedMachine,
  defineMachine,
  openRaftHost,
  type RaftHost,
  type RaftNode,
  writeBackupFile,
} from "../../src/index.js";
import { SnapshotStore } from "../../src/runtime/group/snapshots/snapshot-store.js";
import { createTestCluster, createTestMachine, type TestCluster } from "../../src/testing.js";

type Machine = DefinedMachine<{ count: number }>;
type Items = AsyncIterableIterator<unknown> & AsyncDisposable;

let runs = 0;
/** Its result never changes, so a watch that is left open keeps waiting. */
const constant = (): number => Math.min(++runs, 1);
const counter = defineMachine({
  version: 1,
  initial: { count: 0 },
  commands: { add: (state) => ++state.count },
  queries: { constant },
});

const processes = new Processes();
let host: RaftHost<Machine>;
let node: RaftNode<Machine>;
let cluster: TestCluster<Machine>;
const machine = createTestMachine(counter);
beforeAll(async () => {
  const members = `a=127.0.0.1:${(await freePorts(1))[0]}`;
  host = await openRaftHost({ id: "a", cluster: members, directory: processes.folder(), stateMachine: counter });
  node = await host.createGroup("group");
  cluster = await createTestCluster(counter);
  await addEverywhere();
});
afterAll(async () => {
  await cluster[Symbol.asyncDispose]();
  await host.close();
  await processes.endAll();
});

async function addEverywhere(): Promise<void> {
  for (const target of [node, cluster.node("a"), machine]) await counter.at(target).add();
  await cluster.settle();
}

/** Records whether each snapshot that a backup has opened is still held. */
function trackSnapshots(): readonly boolean[] {
  const holds: boolean[] = [];
  const hold = Reflect.get(SnapshotStore.prototype, "hold");
  const spy = vi.spyOn(SnapshotStore.prototype, "hold").mockImplementation(function (this: SnapshotStore, position) {
    const [release, index] = [hold.call(this, position), holds.push(true) - 1];
    return () => {
      holds[index] = false;
      release();
    };
  });
  onTestFinished(() => spy.mockRestore());
  return holds;
}

const ENDS: Record<string, (items: Items) => unknown> = {
  return: async (items) => expect(await items.return?.()).toEqual({ done: true }),
  throw: (items) => expect(items.throw?.(new Error("gone"))).rejects.toThrow("gone"),
  disposal: (items) => items[Symbol.asyncDispose](),
};

const ITERATORS: readonly [name: string, kind: "watch" | "events" | "backup", open: (signal: AbortSignal) => Items][] = [
  ["watch", "watch", (signal) => counter.watch(node, constant, { signal })],
  ["watch of a test node", "watch", (signal) => counter.watch(cluster.node("a"), constant, { signal })],
  ["watchQuery of a node", "watch", (signal) => counter.watchQuery(node, "constant", { signal })],
  ["watchQuery of a route", "watch", (signal) => counter.watchQuery(host.route("group"), "constant", { signal })],
  ["watchQuery of a test node", "watch", (signal) => counter.watchQuery(cluster.node("a"), "constant", { signal })],
  ["watchQuery of a test machine", "watch", (signal) => counter.watchQuery(machine, "constant", { signal })],
  ["events of a node", "events", () => node.events()],
  ["events of a host", "events", () => host.events()],
  ["events of a test node", "events", () => cluster.node("a").events()],
  ["backup of a node", "backup", () => node.backup()],
  ["backup of a test node", "backup", () => cluster.node("a").backup()],
];

describe.each(ITERATORS)("%s", (_name, kind, open) => {
  test.each(Object.entries(ENDS))("%s ends a pending next, and releases everything", async (_end, end) => {
    const holds = trackSnapshots();
    const { signal } = new AbortController();
    const items = open(signal);
    if (kind === "watch") await items.next();
    const pending = [items.next(), items.next()];
    // A watch reaches its wait within a few turns.
    if (kind === "watch") await addEverywhere();
    await end(items);
    expect(await Promise.all([...pending, items.next()])).toEqual([{ done: true }, { done: true }, { done: true }]);
    await nextTurn();
    const before = runs;
    await addEverywhere();
    expect([runs - before, node.status().pendingReads, getEventListeners(signal, "abort")]).toEqual([0, 0, []]);
    await expect.poll(() => holds, { timeout: GENEROUS_MS }).toEqual(kind === "backup" ? [false] : []);
  });
});

test("destroying a stream ends the watch that it reads", async () => {
  const stream = Readable.from(counter.watch(node, constant));
  await new Promise((resolve) => stream.on("data", resolve));
  await addEverywhere();
  await new Promise((resolve) => stream.destroy().on("close", resolve));
  await expect.poll(() => node.status().pendingReads, { timeout: GENEROUS_MS }).toBe(0);
});

test("writeBackupFile releases its stream if it fails", async () => {
  const holds = trackSnapshots();
  const parts = node.backup();
  await parts.next();
  await expect(writeBackupFile(join(processes.folder(), "missing", "folder", "file"), parts)).rejects.toThrow("missing");
  expect(holds).toEqual([false]);
});
