/**
 * On-disk state machines store their data and applied index in one transaction, so that no entry is applied twice or skipped
 * after a crash or a power loss at any point.
 */
import { describe, expect, test } from "vitest";
import type { Message } from "../../src/core/message.js";
import type { Entry } from "../../src/core/types.js";
import type { CommittedEntry, DurableStorage, KeptRecord } from "../../src/runtime/api/state-machine.js";
import { encodeSessionRequest } from "../../src/runtime/group/session-table/request.js";
import { type ClientSession, openClientSession } from "../../src/runtime/group/sessions/client-session.js";
import { createNodeApi } from "../../src/runtime/index.js";
import { StateMachineDisk, storageOn } from "../../src/sim/ports/state-machine-disk.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { ListMachine, NodeHarness } from "./node-harness.js";

/** Syncs of a machine's storage wait while `holds` is set. */
class Syncs {
  holds = false;
  readonly #waiting: (() => void)[] = [];

  readonly later = (_delay: number, body: () => void): void => {
    if (this.holds) this.#waiting.push(body);
    else body();
  };

  release(): void {
    this.holds = false;
    for (const each of this.#waiting.splice(0)) each();
  }
}

class DurableList extends ListMachine {
  readonly durable: DurableStorage;
  #aside: ListMachine | null = null;
  /** The indexes applied since the last start. */
  readonly applied: number[] = [];

  constructor(disk: StateMachineDisk, later: Syncs["later"] = (_delay, body) => body()) {
    super();
    const state = {
      chunks: () => this.snapshot(),
      fill: (chunks: readonly Uint8Array[]): void => {
        for (const chunk of chunks) this.values.push(...chunk);
      },
      beginRestore: (): void => {
        this.#aside = new ListMachine();
      },
    };
    this.durable = storageOn(disk, state, { later, syncMicros: 0 });
  }

  override apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    this.applied.push(...entries.map(({ index }) => index));
    return super.apply(entries);
  }

  override restore(chunk: Uint8Array, last = false): void {
    this.#aside?.restore(chunk);
    if (last) this.values.splice(0, this.values.length, ...(this.#aside?.values ?? []));
  }
}

const OPTIONS = { snapshotLogEntries: 5, trailingEntries: 0 };
const sequence = (count: number): readonly number[] => Array.from({ length: count }, (_, index) => index + 1);

function start(log: BytesDisk, machine: DurableList): NodeHarness {
  const harness = new NodeHarness(log, ["a"], { ...OPTIONS, stateMachine: () => machine });
  harness.lead();
  return harness;
}

function write(harness: NodeHarness, values: readonly number[]): void {
  for (const value of values) {
    harness.propose(value);
    harness.clock.run();
  }
}

const snapshotFiles = (disk: BytesDisk): readonly string[] =>
  [...disk.files.keys()].filter((path) => path.includes("snapshots/") && path !== "snapshots/on-disk");

describe("a durable state machine", () => {
  test("restarts without reapplying entries, and without a snapshot file", () => {
    const [log, disk] = [new BytesDisk(), new StateMachineDisk()];
    const first = start(log, new DurableList(disk));
    write(first, sequence(23));
    const { firstLogIndex, lastApplied } = first.host.status();
    expect(firstLogIndex).toBeGreaterThan(15);
    expect(snapshotFiles(log)).toEqual([]);
    expect(log.files.has("snapshots/on-disk")).toBe(true);
    const machine = new DurableList(disk);
    // Killed: nothing was closed.
    const second = start(log.copy(), machine);
    expect(machine.values).toEqual(sequence(23));
    expect(machine.applied).toEqual([]);
    write(second, [24]);
    expect(machine.applied).toEqual([second.host.status().lastApplied]);
    expect(second.host.status().lastApplied).toBe(lastApplied + 2);
    expect(machine.values).toEqual(sequence(24));
  });

  test("recovers lost transactions and sessions from the log after a power loss at any step", async () => {
    const [log, disk] = [new BytesDisk(), new StateMachineDisk()];
    const syncs = new Syncs();
    const harness = start(log, new DurableList(disk, syncs.later));
    const run = async <T>(on: NodeHarness, promise: Promise<T>): Promise<T> => {
      for (let turn = 0; turn < 20; turn += 1) {
        on.clock.run();
        await Promise.resolve();
      }
      return promise;
    };
    const session = await run(harness, createNodeApi(harness.host).openSession({ keepAlive: false }));
    let starts = 0;
    for (const value of sequence(17)) {
      syncs.holds = value % 3 !== 0;
      if (!syncs.holds) syncs.release();
      const { index } = await run(harness, session.propose(Uint8Array.of(value)));
      for (let lost = 0; lost <= disk.unsynced; lost += 1) {
        const survivor = disk.copy();
        survivor.lose(lost);
        const machine = new DurableList(survivor);
        const again = start(log.copy(), machine);
        expect(machine.values, `${lost} lost after ${value}`).toEqual(sequence(value));
        const resume = { id: session.id, nextSequence: value };
        const resumed = await run(again, createNodeApi(again.host).openSession({ resume, keepAlive: false }));
        const repeated = await run(again, resumed.propose(Uint8Array.of(value)));
        expect([repeated.index, repeated.result[0]]).toEqual([index, value]);
        expect(machine.values).toEqual(sequence(value));
        again.close();
        starts += 1;
      }
    }
    expect(starts).toBeGreaterThan(40);
  });

  test("stores each applied batch completely", () => {
    const [log, disk] = [new BytesDisk(), new StateMachineDisk()];
    const harness = start(log, new DurableList(disk));
    for (const value of sequence(6)) harness.propose(value);
    harness.clock.run();
    const machine = new DurableList(disk.copy());
    start(log.copy(), machine);
    expect([machine.values, machine.applied]).toEqual([sequence(6), []]);
  });

  test("keeps the log until its own storage is durable", () => {
    const [log, disk] = [new BytesDisk(), new StateMachineDisk()];
    const syncs = new Syncs();
    syncs.holds = true;
    const harness = start(log, new DurableList(disk, syncs.later));
    write(harness, sequence(23));
    expect(harness.host.status()).toMatchObject({ firstLogIndex: 1, snapshotIndex: 0 });
    syncs.release();
    harness.clock.run();
    const { firstLogIndex, snapshotIndex } = harness.host.status();
    expect(snapshotIndex).toBeGreaterThan(4);
    expect(firstLogIndex).toBe(snapshotIndex + 1);
    // Everything applied after the sync began may be lost, but is still in the log.
    const survivor = disk.copy();
    survivor.lose(survivor.unsynced);
    const machine = new DurableList(survivor);
    start(log.copy(), machine);
    expect(machine.values).toEqual(sequence(23));
  });

  test("is synced at startup before the log relies on it, because a killed process may have left it unsynced", () => {
    const [log, disk] = [new BytesDisk(), new StateMachineDisk()];
    const syncs = new Syncs();
    syncs.holds = true;
    write(start(log, new DurableList(disk, syncs.later)), sequence(23));
    expect(disk.unsynced).toBeGreaterThan(1);
    // A kill and a restart, followed by a power loss.
    const second = new NodeHarness(log.copy(), ["a"], { ...OPTIONS, stateMachine: () => new DurableList(disk) });
    // Only the no-op of the new term, which the sole voter applies at once, is not synced.
    expect(disk.unsynced).toBe(1);
    disk.lose(1);
    const survivor = new DurableList(disk.copy());
    survivor.durable.open();
    expect(survivor.values).toEqual(sequence(23));
    second.close();
  });

  test("whose storage cannot be synced fails its node, and the log is kept", () => {
    const disk = new StateMachineDisk();
    const machine = new DurableList(disk);
    machine.durable.sync = (done): void => done(new Error("EIO"));
    const harness = start(new BytesDisk(), machine);
    write(harness, sequence(7));
    expect(harness.host.status()).toMatchObject({ state: "failed", failure: expect.stringContaining("EIO"), firstLogIndex: 1 });
  });

  test.each<[string, (storage: DurableStorage) => DurableStorage["transaction"], string]>([
    ["runs no transaction", () => () => undefined, "0 times"],
    [
      "runs a transaction twice",
      (storage) => (body) => {
        storage.transaction(body);
        storage.transaction(() => []);
        body();
      },
      "2 times",
    ],
    [
      "can't commit",
      () => () => {
        throw new Error("no space");
      },
      "no space",
    ],
  ])("that %s fails its node, and no command is reported as executed", (_what, transaction, failure) => {
    const machine = new DurableList(new StateMachineDisk());
    const harness = start(new BytesDisk(), machine);
    const reported: string[] = [];
    const { transaction: right } = machine.durable;
    machine.durable.transaction = transaction({ ...machine.durable, transaction: right });
    harness.propose(1, reported);
    harness.clock.run();
    expect(harness.host.status()).toMatchObject({ state: "failed", failure: expect.stringContaining(failure) });
    expect(reported).toEqual(["failed, unknown"]);
  });

  test("can be backed up when it has no snapshot file", () => {
    const log = new BytesDisk();
    const harness = start(log, new DurableList(new StateMachineDisk()));
    for (let value = 1; value < 5 || harness.host.status().snapshotIndex < harness.host.status().lastApplied; value += 1)
      write(harness, [value]);
    expect(snapshotFiles(log)).toEqual([]);
    const reported: (string | null)[] = [];
    harness.host.openBackup("2030-01-01T00:00:00Z", (error, source) => {
      reported.push(error?.message ?? null);
      const next = (): void =>
        source?.next((failure, bytes) => {
          reported.push(failure?.message ?? null);
          if (bytes !== null) next();
        });
      next();
    });
    harness.clock.run();
    expect(reported.length).toBeGreaterThan(2);
    expect(reported.filter((each) => each !== null)).toEqual([]);
  });

  test("is closed with its node", () => {
    const machine = new DurableList(new StateMachineDisk());
    let closed = 0;
    machine.durable.close = (): void => {
      closed += 1;
    };
    const harness = start(new BytesDisk(), machine);
    harness.close();
    expect(closed).toBe(1);
  });
});

describe("storage that does not match this node is rejected and left unchanged", () => {
  function written(count: number): { readonly log: BytesDisk; readonly disk: StateMachineDisk } {
    const [log, disk] = [new BytesDisk(), new StateMachineDisk()];
    const harness = start(log, new DurableList(disk));
    write(harness, sequence(count));
    harness.close();
    return { log, disk };
  }

  function refused(log: BytesDisk, disk: StateMachineDisk, message: string): void {
    const before = [...log.files].map(([path, bytes]) => [path, bytes.slice()]);
    expect(() => start(log, new DurableList(disk))).toThrow(
      expect.objectContaining({ code: "dataDirectory", message: expect.stringContaining(message) }),
    );
    expect([...log.files].map(([path, bytes]) => [path, bytes])).toEqual(before);
  }

  test("the storage of another node's machine", () => {
    refused(written(3).log, writtenElsewhere(), "belongs to another");
  });

  /** The same initial members, and another data directory. */
  function writtenElsewhere(): StateMachineDisk {
    const { disk } = written(3);
    const { newest } = disk;
    const checkpoint = newest?.records.get("checkpoint")?.slice();
    if (newest === null || checkpoint === undefined) throw new Error("nothing was written");
    checkpoint[17] = (checkpoint[17] ?? 0) ^ 1;
    const other = new StateMachineDisk();
    other.add({ ...newest, records: new Map([...newest.records, ["checkpoint", checkpoint]]) });
    return other;
  }

  test("a machine that has applied more entries than the log has", () => {
    const log = new BytesDisk();
    const disk = new StateMachineDisk();
    const harness = start(log, new DurableList(disk));
    write(harness, [1]);
    const early = log.copy();
    write(harness, [2, 3]);
    refused(early, disk, "the end of the log is lost");
  });

  test("a missing machine with a compacted log", () => {
    const { log } = written(23);
    refused(log, new StateMachineDisk(), "there is no intact snapshot");
  });

  test.each<[string, KeptRecord[], string]>([
    ["an unknown record", [{ key: "other", value: new Uint8Array(1) }], "no node wrote"],
    ["sessions but no checkpoint", [{ key: "session/5", value: new Uint8Array(48) }], "no checkpoint"],
    ["a checkpoint of another version", [{ key: "checkpoint", value: new Uint8Array(80) }], "version 0"],
    ["a truncated checkpoint", [{ key: "checkpoint", value: Uint8Array.of(1, 2) }], "is truncated"],
  ])("%s", (_what, records, message) => {
    const disk = new StateMachineDisk();
    disk.add({ records: new Map(records.map(({ key, value }) => [key, value ?? new Uint8Array(0)])), chunks: [] });
    refused(written(3).log, disk, message);
  });
});

describe("a durable machine that installs snapshots", () => {
  /** A member of a three-node cluster. */
  function memberWith(log: BytesDisk, machine: DurableList): NodeHarness {
    return new NodeHarness(log, ["a", "b", "c"], { ...OPTIONS, stateMachine: () => machine });
  }

  /** A snapshot's body as a leader would send it. */
  function bodyOf(values: readonly number[]): { readonly data: Uint8Array; readonly index: number } {
    const log = new BytesDisk();
    const harness = new NodeHarness(log, ["a"], OPTIONS);
    harness.lead();
    write(harness, values);
    return bodyIn(log, harness);
  }

  /** Delivers the whole snapshot in one message, from a leader of this term. */
  function installing({ data, index }: ReturnType<typeof bodyOf>, term = 1, lastIncludedTerm = 1): Message {
    const position = { lastIncludedIndex: index, lastIncludedTerm };
    return { type: "InstallSnapshot", term, ...position, content: null, offset: 0, data, done: true };
  }

  /** The log's first entry, committed. */
  function bringing(entry: Entry): Message {
    const before = { prevLogIndex: 0, prevLogTerm: 0 };
    return { type: "AppendEntries", term: 1, ...before, entries: [entry], leaderCommit: 1, leases: false };
  }

  /** The newest snapshot of a node. */
  function bodyIn(log: BytesDisk, harness: NodeHarness): { readonly data: Uint8Array; readonly index: number } {
    const path = snapshotFiles(log).findLast((each) => each.endsWith(".snapshot"));
    if (path === undefined) throw new Error("no snapshot was taken");
    return { data: log.bytesOf(path).slice(4096), index: harness.host.status().snapshotIndex };
  }

  test.each(["in memory", "on disk"])("gains the snapshot's sessions, and drops ended ones (machine %s)", (where) => {
    const leaderLog = new BytesDisk();
    const leader = new NodeHarness(leaderLog, ["a"], OPTIONS);
    leader.lead();
    let session: ClientSession<ListMachine> | null = null;
    openClientSession(leader.host, { keepAlive: false }, (_error, opened) => {
      session = opened;
    });
    leader.clock.run();
    const opened = session as ClientSession<ListMachine> | null;
    for (const value of [7, 8]) {
      opened?.propose(Uint8Array.of(value), undefined, (error) => expect(error).toBeNull());
      leader.clock.run();
    }
    write(leader, sequence(6));
    const { data, index } = bodyIn(leaderLog, leader);

    const [log, disk] = [new BytesDisk(), new StateMachineDisk()];
    const machine = (): DurableList | ListMachine => (where === "on disk" ? new DurableList(disk) : new ListMachine());
    const harness = new NodeHarness(log, ["a", "b", "c"], { ...OPTIONS, stateMachine: machine });
    harness.found();
    // A local session, at an index where the leader's snapshot has none.
    const request = encodeSessionRequest({ kind: "open", expireAfter: 1000, maxSessions: 9, maxRequests: 9, maxResultBytes: 9 });
    const stamped = new Uint8Array(8 + request.length);
    stamped.set(request, 8);
    const entry = { index: 1, term: 1, type: "session", data: stamped } as const;
    harness.hears("b", bringing(entry));
    const tableOf = (of: NodeHarness): readonly (readonly number[])[] =>
      [...(of.host.running?.runner.sessions.sessions.values() ?? [])].map(({ id, executed }) => [id, ...executed.keys()]);
    expect(tableOf(harness)).toEqual([[1]]);
    harness.hears("b", installing({ data, index }));
    const expected = [[opened?.id, 2]];
    expect(tableOf(leader)).toEqual(expected);
    expect(tableOf(harness)).toEqual(expected);
    const again = new NodeHarness(log.copy(), ["a", "b", "c"], { ...OPTIONS, stateMachine: machine });
    expect(tableOf(again)).toEqual(expected);
    again.close();
  });

  test("is replaced in one transaction, and is unchanged by a crash partway through", () => {
    const { data, index } = bodyOf(sequence(9));
    const held = index - 1;
    const [log, disk] = [new BytesDisk(), new StateMachineDisk()];
    const machine = new DurableList(disk);
    const harness = memberWith(log, machine);
    harness.found();
    const entry = { index: 1, term: 1, type: "command", data: Uint8Array.of(77) } as const;
    harness.hears("b", bringing(entry));
    expect(machine.values).toEqual([77]);
    harness.tell("b", installing({ data, index }));
    // A crash in any turn: the old state, or the snapshot's if its file was finished; never a mixture.
    const seen = new Set<string>();
    for (let turn = 0; turn < 12; turn += 1) {
      const early = new DurableList(disk.copy());
      const again = memberWith(log.copy(), early);
      seen.add(`${machine.values.length} ${early.values.join()}`);
      again.close();
      harness.clock.run(1);
    }
    const [old, whole] = ["77", sequence(held).join()];
    expect([...seen].sort()).toEqual([`1 ${whole}`, `1 ${old}`, `${held} ${whole}`].sort());
    harness.clock.run();
    expect(machine.values).toEqual(sequence(held));
    expect(harness.host.status().lastApplied).toBe(index);
    // A crash after the installation.
    const late = new DurableList(disk.copy());
    const after = memberWith(log.copy(), late);
    expect(late.values).toEqual(sequence(held));
    // The snapshot makes this node the sole voter, so it has applied a no-op of its own.
    expect(after.host.status().lastApplied).toBe(index + 1);
    after.close();
  });

  test("restores them one at a time, even if the leader sends another meanwhile", () => {
    const [older, newer] = [bodyOf(sequence(49)), bodyOf(sequence(57))];
    for (let turns = 0; turns < 40; turns += 1) {
      const machine = new DurableList(new StateMachineDisk());
      const harness = memberWith(new BytesDisk(), machine);
      harness.found();
      harness.tell("b", installing(older, 1));
      harness.clock.run(turns);
      harness.tell("c", installing(newer, 2));
      harness.clock.run();
      expect(machine.values, `after ${turns} turns`).toEqual(sequence(newer.index - 1));
      expect(harness.host.status()).toMatchObject({ state: "running", lastApplied: newer.index });
      harness.close();
    }
  });

  test("keeps its log readable if a snapshot replaces uncommitted entries while its own sync completes", () => {
    const leaderLog = new BytesDisk();
    new NodeHarness(leaderLog, ["a"], OPTIONS).lead();
    const secondLog = leaderLog.copy();
    const leader = new NodeHarness(secondLog, ["a"], OPTIONS);
    leader.lead();
    write(leader, sequence(49));
    const { currentTerm: term, snapshotIndex } = leader.host.status();
    const body = bodyIn(secondLog, leader);
    // With some of these sizes, the batch that restarts the log does not fit into the segment, and a new segment is started first.
    for (let size = 20_000; size < 65_000; size += 1000) {
      const [log, disk, syncs] = [new BytesDisk(), new StateMachineDisk(), new Syncs()];
      const harness = memberWith(log, new DurableList(disk, syncs.later));
      harness.found();
      syncs.holds = true;
      const entries = Array.from({ length: 80 }, (_, position): Entry => {
        const data = new Uint8Array(position === 0 ? size : 1);
        return { index: position + 1, term: 1, type: "command", data };
      });
      const first = { prevLogIndex: 0, prevLogTerm: 0 };
      harness.hears("b", { type: "AppendEntries", term: 1, ...first, entries, leaderCommit: 6, leases: false });
      harness.tell("b", installing(body, term, term));
      harness.until(() => harness.host.status().firstLogIndex > snapshotIndex);
      const crashes: (readonly [BytesDisk, StateMachineDisk])[] = [];
      log.before = () => {
        crashes.push([log.copy(), disk.copy()]);
        return null;
      };
      syncs.release();
      harness.clock.run();
      expect(harness.host.status()).toMatchObject({ state: "running", lastApplied: snapshotIndex });
      for (const [logThen, diskThen] of crashes) memberWith(logThen, new DurableList(diskThen)).close();
    }
  });

  test("writes a snapshot file without throttling, and sends it, when a follower needs compacted entries", () => {
    const log = new BytesDisk();
    class SlowToTell extends DurableList {
      override *snapshot(): Iterable<Uint8Array> {
        for (const chunk of super.snapshot()) {
          harness.clock.work(10);
          yield chunk;
        }
      }
    }
    const harness: NodeHarness = memberWith(log, new SlowToTell(new StateMachineDisk()));
    harness.found();
    harness.lead();
    const { currentTerm: term } = harness.host.status();
    const agree = (): void => {
      const { lastLogIndex: matchIndex } = harness.host.status();
      const answer = {
        type: "AppendEntriesResponse",
        term,
        success: true,
        prevLogIndex: 0,
        matchIndex,
        hintIndex: 0,
        hintTerm: 0,
      } as const;
      harness.hears("b", answer);
    };
    agree();
    for (const value of sequence(9)) {
      harness.propose(value);
      harness.clock.run();
      agree();
    }
    expect(harness.host.status().firstLogIndex).toBeGreaterThan(5);
    expect(snapshotFiles(log)).toEqual([]);
    // c returns with an empty log. The snapshot file that it needs is written on demand.
    harness.connect("c");
    expect(snapshotFiles(log).length).toBe(1);
    expect(harness.said("InstallSnapshot")).toEqual([]);
    harness.hears("c", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: false });
    const [chunk] = harness.said("InstallSnapshot");
    expect(chunk).toMatchObject({ lastIncludedIndex: harness.host.status().snapshotIndex, offset: 0, done: true });
  });

  test("is restored from the snapshot file if a power loss left its own storage behind", () => {
    const { data, index } = bodyOf(sequence(9));
    const [log, disk] = [new BytesDisk(), new StateMachineDisk()];
    const harness = memberWith(log, new DurableList(disk));
    harness.found();
    harness.hears("b", installing({ data, index }));
    // The power loss discarded all of its transactions.
    const lost = new DurableList(new StateMachineDisk());
    const again = memberWith(log.copy(), lost);
    expect(lost.values).toEqual(sequence(index - 1));
    // The snapshot makes this node the sole voter, so it has applied a no-op of its own.
    expect(again.host.status().lastApplied).toBe(index + 1);
  });
});
