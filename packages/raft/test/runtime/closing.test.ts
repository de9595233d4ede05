/** Failures and races while a node is closing. */
import { expect, test } from "vitest";
import { NO_CONFIGURATION } from "../../src/core/membership/configuration.js";
import { submitProposal, submitRead } from "../../src/runtime/group/requests.js";
import { BodyWriter } from "../../src/runtime/group/snapshots/snapshot-body.js";
import { scanDirectory } from "../../src/runtime/offline/scan-directory.js";
import type { DiskFile, DiskResult } from "../../src/runtime/ports.js";
import { runSync } from "../sim/crash-points/run-sync.js";
import { BytesDisk, HeldDisk } from "./log/bytes-disk.js";
import { entry as entryAt } from "./log/log-harness.js";
import { NodeHarness, POISON } from "./node-harness.js";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

/** Fails on entry number `broken`, but would accept later entries. */
class Breaking extends Tally {
  readonly broken: number;
  seen = 0;
  constructor(broken: number) {
    super();
    this.broken = broken;
  }
  override apply(entries: Parameters<Tally["apply"]>[0]): readonly Uint8Array[] {
    const before = this.seen;
    this.seen += entries.length;
    if (before < this.broken && this.seen >= this.broken) throw new Error("the disk is full");
    return super.apply(entries);
  }
}

test("a machine that fails during a leadership transfer gets no more entries", () => {
  const nodes = new VirtualNodes(["a", "b", "c"], {}, (name) => ({
    priority: name === "c" ? 7 : 1,
    ...(name === "a" ? { stateMachine: () => new Breaking(2) } : {}),
  }));
  expect(nodes.lead()).toBe("a");
  nodes.propose("a");
  nodes.run(300);
  // The transfer target is paused, so closing is slow.
  nodes.node("c").clock.pause();
  const reported: string[] = [];
  const propose = (): void => {
    submitProposal(nodes.node("a").host, Uint8Array.of(1), 5000, (error, result) =>
      reported.push(error === null ? `done at ${result?.index}` : `${error.code}, ${error.outcome}`),
    );
  };
  // Stagger the commands, so that they do not commit in one batch.
  for (let sent = 0; sent < 6; sent += 1) {
    propose();
    nodes.run(0.1);
  }
  const { host } = nodes.node("a");
  const machine = host.running?.runner.machine;
  let done = false;
  host.close(() => {
    done = true;
  }, true);
  expect([machine?.count, reported]).toEqual([1, []]);
  nodes.until("the node is closed", () => done);
  expect(reported).toEqual(Array.from({ length: 6 }, () => "closed, unknown"));
  expect(machine?.count).toBe(1);
  // Entries must remain unapplied, or the test proves nothing.
  expect((machine as Breaking).seen).toBeLessThan(7);
});

test("a closed node leaves no timer that would keep its process alive, whatever requests it had", () => {
  const waits = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  const follows = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  follows.found();
  follows.hears("b", { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false });
  const leads = new NodeHarness(new BytesDisk(), ["a"]);
  leads.lead();
  for (const harness of [waits, follows, leads]) {
    const reported: string[] = [];
    submitProposal(harness.host, new Uint8Array(1), 86_400_000, (error) => reported.push(error?.code ?? "done"));
    submitRead(harness.host, { atLeast: 1000 }, 86_400_000, (error) => reported.push(error?.code ?? "done"));
    harness.close();
    expect([reported.length, harness.clock.timers]).toEqual([2, 0]);
  }
});

/** Syncs of snapshots wait until they are released. */
class SlowSnapshots extends BytesDisk {
  readonly waiting: (() => void)[] = [];

  override open(path: string, mode: "read" | "write" | "create", callback: DiskResult<DiskFile>): void {
    super.open(path, mode, (error, file) => {
      if (file === null || !path.startsWith("snapshots/")) return callback(error, file);
      callback(null, { ...file, sync: (done) => this.waiting.push(() => file.sync(done)) });
    });
  }
}

test.each(["taken", "received"])(
  "the directory is released only after all writes have finished, with a snapshot that is %s",
  (how) => {
    const disk = new SlowSnapshots();
    const harness = new NodeHarness(disk, how === "taken" ? ["a"] : ["a", "b", "c"], { snapshotLogEntries: 5 });
    if (how === "taken") {
      harness.lead();
      for (let value = 0; value < 5; value += 1) harness.propose(value);
      harness.clock.run();
    } else {
      harness.found();
      const writer = new BodyWriter();
      const configuration = harness.host.running?.raft.configuration ?? NO_CONFIGURATION;
      const metadata = { lastIncludedIndex: 9, lastIncludedTerm: 1, configuration, configurationIndex: 0 };
      const data = Buffer.concat([writer.metadata(metadata), writer.end()]);
      const chunk = { type: "InstallSnapshot", term: 1, lastIncludedIndex: 9, lastIncludedTerm: 1, content: null } as const;
      harness.hears("b", { ...chunk, offset: 0, data, done: true });
    }
    expect(disk.waiting.length).toBe(1);
    let isFree = false;
    let changes = 0;
    harness.host.close(() => {
      isFree = true;
      changes = disk.operations.length;
    });
    harness.clock.run();
    for (const sync of disk.waiting.splice(0)) sync();
    harness.clock.run();
    expect([isFree, disk.operations.slice(changes)]).toEqual([true, []]);
    expect([...disk.files.keys()].filter((path) => path.endsWith(".tmp"))).toEqual([]);
  },
);

/** Tracks the open files. */
class CountedFiles extends BytesDisk {
  readonly openFiles = new Set<DiskFile>();

  override open(path: string, mode: "read" | "write" | "create", callback: DiskResult<DiskFile>): void {
    super.open(path, mode, (error, file) => {
      if (file === null) return callback(error, file);
      const counted: DiskFile = {
        ...file,
        close: (done) => {
          this.openFiles.delete(counted);
          file.close(done);
        },
      };
      this.openFiles.add(counted);
      callback(null, counted);
    });
  }
}

test("closing a node while it installs a snapshot closes the snapshot too", () => {
  for (let turns = 0; turns < 12; turns += 1) {
    const disk = new CountedFiles();
    const harness = new NodeHarness(disk, ["a", "b", "c"]);
    harness.found();
    const writer = new BodyWriter();
    const configuration = harness.host.running?.raft.configuration ?? NO_CONFIGURATION;
    const metadata = { lastIncludedIndex: 9, lastIncludedTerm: 1, configuration, configurationIndex: 0 };
    const head = writer.metadata(metadata);
    const chunks = [1, 2, 3, 4].map((value) => writer.chunk(Uint8Array.of(value)));
    const data = Buffer.concat([head, ...chunks, writer.end()]);
    const position = { lastIncludedIndex: 9, lastIncludedTerm: 1, content: null, offset: 0 } as const;
    harness.tell("b", { type: "InstallSnapshot", term: 1, ...position, data, done: true });
    harness.clock.run(turns);
    harness.close();
    expect([turns, disk.openFiles.size]).toEqual([turns, 0]);
  }
});

test("closing a node that is already closing, or has failed, completes when its resources are released", () => {
  const nodes = new VirtualNodes(["a", "b", "c"], {}, (name) =>
    name === "b" ? { stateMachine: () => new Breaking(2) } : { priority: name === "a" ? 7 : 1 },
  );
  expect(nodes.lead()).toBe("a");
  nodes.run(300);
  const reported: string[] = [];
  const { host } = nodes.node("a");
  host.close(() => reported.push("first"), true);
  host.close(() => reported.push("second"));
  expect(reported).toEqual([]);
  nodes.until("both are told", () => reported.length === 2);
  expect(reported).toEqual(["first", "second"]);
  host.close(() => reported.push("third"));
  expect(reported.length).toBe(3);

  const failing = nodes.node("b").host;
  let isFree = false;
  failing.onFailure = () => {
    isFree = true;
  };
  const writing = nodes.writing("c");
  nodes.until("a machine that fails", () => failing.state === "failed");
  writing.stop();
  let wasFree: boolean | null = null;
  failing.close(() => {
    wasFree = isFree;
  });
  nodes.until("it is closed", () => wasFree !== null);
  expect(wasFree).toBe(true);
});

test("a node whose machine fails flushes its pending messages, and then sends nothing more", () => {
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  harness.found();
  const calls: string[] = [];
  const { transport } = harness;
  const close = transport.close.bind(transport);
  Object.assign(transport, {
    flush: () => calls.push(`flush, ${harness.host.state}`),
    close: (done: () => void) => {
      calls.push(`close, ${harness.host.state}`);
      close(done);
    },
  });
  const last = harness.host.running?.raft.lastLogIndex ?? 0;
  const entry = (value: number) => ({ term: 5, type: "command", data: Uint8Array.of(value) });
  const append = { type: "AppendEntries", term: 5, prevLogIndex: last, prevLogTerm: 0, leases: false, leaderCommit: 0 };
  harness.tell("b", { ...append, entries: [entry(1), entry(POISON)] } as never);
  harness.clock.run();
  calls.length = 0;
  harness.tell("b", { ...append, prevLogIndex: last + 2, prevLogTerm: 5, entries: [], leaderCommit: last + 2 } as never);
  harness.clock.run();
  expect([harness.host.state, calls]).toEqual(["failed", ["flush, running", "close, failed"]]);
});

test.each(["entries", "a snapshot"])("closing does not mark old entries as committed while %s should replace them", (what) => {
  const disk = new HeldDisk();
  const harness = new NodeHarness(disk, ["a", "b", "c"]);
  harness.found();
  const append = { type: "AppendEntries", term: 1, prevLogIndex: 0, prevLogTerm: 0, leaderCommit: 0, leases: false } as const;
  harness.hears("b", { ...append, entries: [entryAt(1, 1), entryAt(2, 1), entryAt(3, 1)] });
  // The next write stays in flight, so the one after it never reaches the disk.
  disk.holds = (path) => path.startsWith("log/");
  harness.hears("b", { ...append, prevLogIndex: 3, prevLogTerm: 1, entries: [entryAt(4, 1)] });
  if (what === "entries") {
    harness.hears("c", { ...append, term: 2, entries: [entryAt(1, 2), entryAt(2, 2)], leaderCommit: 2 });
  } else {
    const writer = new BodyWriter();
    const configuration = harness.host.running?.raft.configuration ?? NO_CONFIGURATION;
    const position = { lastIncludedIndex: 2, lastIncludedTerm: 2 };
    const data = Buffer.concat([writer.metadata({ ...position, configuration, configurationIndex: 0 }), writer.end()]);
    harness.hears("c", { type: "InstallSnapshot", term: 2, ...position, content: null, offset: 0, data, done: true });
  }
  expect(harness.host.status().commitIndex).toBe(2);
  harness.host.close(() => undefined);
  disk.letGo();
  harness.clock.run();
  const { entries, hardState } = runSync(() => scanDirectory(disk));
  expect([entries.map(({ term }) => term), hardState.commitIndex]).toEqual([[1, 1, 1, 1], 0]);
});

test("a node that closes between a message and its turn stores only the commit index that its events have shown", () => {
  const disk = new BytesDisk();
  const harness = new NodeHarness(disk, ["a", "b", "c"]);
  harness.found();
  const append = { type: "AppendEntries", term: 1, prevLogIndex: 0, prevLogTerm: 0, leases: false } as const;
  harness.hears("b", { ...append, entries: [entryAt(1, 1), entryAt(2, 1), entryAt(3, 1)], leaderCommit: 0 });
  const heartbeat = { type: "Heartbeat", term: 1, readRound: 0, leases: false } as const;
  harness.hears("b", { ...heartbeat, leaderCommit: 1 });
  harness.tell("b", { ...heartbeat, leaderCommit: 3 });
  expect(harness.host.running?.raft.commitIndex).toBe(3);
  harness.close();
  expect(runSync(() => scanDirectory(disk)).hardState.commitIndex).toBe(1);
});
