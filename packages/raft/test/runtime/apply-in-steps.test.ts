/** Commands that a machine applies in steps. The node keeps running meanwhile, and no reader sees a partly applied command. */
import { describe, expect, test } from "vitest";
import type { CommittedEntry, DurableStorage, KeptRecord } from "../../src/runtime/api/state-machine.js";
import { submitRead } from "../../src/runtime/group/requests.js";
import { FRAME_HEADER_BYTES, FrameDecoder, writeFrameHeader } from "../../src/runtime/wire/frame.js";
import { StateMachineDisk, storageOn } from "../../src/sim/ports/state-machine-disk.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { ListMachine, NodeBench } from "./node-bench.js";

const STEPS = 5;

/** Adds each value `STEPS` times, one a step. */
class SlowList extends ListMachine {
  *applyInSteps(entries: readonly CommittedEntry[]): Generator<void, readonly Uint8Array[], undefined> {
    const results: Uint8Array[] = [];
    for (const { data } of entries) {
      for (let step = 0; step < STEPS; step += 1) {
        if (step > 0) yield;
        this.values.push(data[0] ?? 0);
      }
      results.push(Uint8Array.of(this.values.length));
    }
    return results;
  }

  override apply(): readonly Uint8Array[] {
    throw new Error("apply was called");
  }

  get isWhole(): boolean {
    return this.values.length % STEPS === 0;
  }
}

/** Keeps its values on a disk, in transactions that stay open between steps. */
class SlowDurableList extends SlowList {
  readonly durable: DurableStorage;

  constructor(disk: StateMachineDisk) {
    super();
    const storage = storageOn(
      disk,
      {
        chunks: () => this.snapshot(),
        fill: (chunks) => {
          for (const chunk of chunks) this.values.push(...chunk);
        },
        beginRestore: () => undefined,
      },
      { later: (_delay, body) => body(), syncMicros: 0 },
    );
    this.durable = {
      ...storage,
      beginTransaction: () => (records: readonly KeptRecord[]) => storage.transaction(() => records),
    };
  }
}

/** The values of a node in which the second of two commands is under way. */
function inTheMiddle(bench: NodeBench): string[] {
  const reported: string[] = [];
  bench.propose(1, reported);
  bench.clock.run();
  expect(reported).toEqual(["done 2"]);
  bench.propose(2, reported);
  bench.until(() => bench.values.length >= STEPS + 2);
  expect(reported).toEqual(["done 2"]);
  return reported;
}

describe.each([
  ["in memory", () => () => new SlowList()],
  [
    "on disk",
    () => {
      const disk = new StateMachineDisk();
      return () => new SlowDurableList(disk);
    },
  ],
])("a machine %s that applies in steps", (_where, kind) => {
  const open = (disk: BytesDisk, stateMachine: () => SlowList, snapshotLogEntries = 1000): NodeBench => {
    const bench = new NodeBench(disk, ["a"], { stateMachine, snapshotLogEntries, trailingEntries: 0 });
    bench.lead();
    return bench;
  };

  test.each(["linearizable", "stale", { atLeast: 1 }] as const)("is not read between two steps (%o)", (consistency) => {
    const bench = open(new BytesDisk(), kind());
    inTheMiddle(bench);
    const seen: number[] = [];
    submitRead(bench.host, consistency, undefined, (_error, machine) => seen.push(machine?.values.length ?? -1));
    expect(seen).toEqual([]);
    bench.clock.run();
    expect(seen).toEqual([2 * STEPS]);
  });

  test("is not frozen for a snapshot or a backup between two steps", () => {
    const machines: SlowList[] = [];
    const make = kind();
    const stateMachine = (): SlowList => {
      const machine = make();
      const { snapshot } = machine;
      machine.snapshot = () => {
        if (!machine.isWhole) throw new Error("frozen in the middle");
        return snapshot.call(machine);
      };
      machines.push(machine);
      return machine;
    };
    const bench = open(new BytesDisk(), stateMachine, 3);
    inTheMiddle(bench);
    const reported: string[] = [];
    bench.host.openBackup("2030-01-01T00:00:00Z", (error) => reported.push(error?.message ?? "open"));
    bench.clock.run();
    expect(reported).toEqual(["open"]);
    expect(bench.host.status()).toMatchObject({ state: "running", failure: null });
    expect(bench.host.status().snapshotIndex).toBeGreaterThanOrEqual(3);
  });

  test("recovers its full state after its node stops between two steps", () => {
    const disk = new BytesDisk();
    const make = kind();
    const first = open(disk, make);
    const reported = inTheMiddle(first);
    first.close();
    expect(first.values).toHaveLength(STEPS + 2);
    expect(reported.at(-1)).toBe("closed, unknown");
    const second = open(disk, make);
    second.clock.run();
    expect(second.values).toEqual([1, 1, 1, 1, 1, 2, 2, 2, 2, 2]);
  });

  test("does not prevent its node from leading", () => {
    const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"], { stateMachine: kind() });
    bench.found();
    bench.lead();
    const { currentTerm: term } = bench.host.status();
    const answer = { type: "AppendEntriesResponse", term, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
    bench.propose(1);
    bench.clock.run();
    bench.tell("b", { ...answer, matchIndex: bench.host.status().lastLogIndex });
    bench.until(() => bench.values.length > 0);
    bench.said("AppendEntries");
    bench.propose(2);
    bench.clock.run(2);
    expect(bench.values.length).toBeLessThan(STEPS);
    expect(bench.said("AppendEntries")).not.toEqual([]);
    bench.clock.run();
    expect(bench.values).toHaveLength(STEPS);
  });
});

test("a snapshot that becomes due during a long command is taken at the same index as on other members", () => {
  class SeldomSlow extends SlowList {
    override *applyInSteps(entries: readonly CommittedEntry[]): Generator<void, readonly Uint8Array[], undefined> {
      for (const { data } of entries) {
        for (let step = 0; data[0] === 9 && step < 50; step += 1) yield;
        this.values.push(data[0] ?? 0);
      }
      return entries.map(() => new Uint8Array(0));
    }
  }
  const options = { stateMachine: () => new SeldomSlow(), snapshotLogEntries: 4, trailingEntries: 0 };
  const bench = new NodeBench(new BytesDisk(), ["a"], options);
  bench.lead();
  bench.propose(9);
  bench.until(() => bench.host.running?.runner.isBusy === true);
  for (const value of [1, 2]) bench.propose(value);
  bench.clock.run();
  expect(bench.host.status()).toMatchObject({ lastApplied: 4, snapshotIndex: 4 });
});

test("a machine that wrongly mutates a command between two steps does not corrupt the frames that carry it", () => {
  class Scribbler extends SlowList {
    override applyInSteps(entries: readonly CommittedEntry[]): Generator<void, readonly Uint8Array[], undefined> {
      for (const { data } of entries) data.fill(9);
      return super.applyInSteps(entries);
    }
  }
  const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"], { stateMachine: () => new Scribbler() });
  const failures: (string | null)[] = [];
  const { transport } = bench;
  const send = transport.send.bind(transport);
  transport.send = (peer, channel, payload) => {
    const frame = new Uint8Array(FRAME_HEADER_BYTES + payload.length);
    writeFrameHeader(payload, new DataView(frame.buffer), 0);
    frame.set(payload, FRAME_HEADER_BYTES);
    const decoder = new FrameDecoder();
    decoder.push(frame);
    failures.push(decoder.failure);
    return send(peer, channel, payload);
  };
  bench.found();
  bench.lead();
  const { currentTerm: term, lastLogIndex: first } = bench.host.status();
  const answer = { type: "AppendEntriesResponse", term, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  for (const name of ["b", "c"]) bench.hears(name, { ...answer, matchIndex: first });
  bench.propose(1, [], undefined, 10_000);
  bench.clock.run();
  bench.tell("b", { ...answer, matchIndex: first + 1 });
  bench.until(() => bench.host.running?.runner.isBusy === true);
  // c has not got the command, and is sent it once more.
  bench.said("AppendEntries");
  bench.tell("c", { ...answer, success: false, matchIndex: 0, prevLogIndex: first + 1, hintIndex: first, hintTerm: term });
  bench.clock.run(2);
  expect(bench.host.running?.runner.isBusy).toBe(true);
  expect(bench.said("AppendEntries")).toContainEqual(expect.objectContaining({ entries: [expect.anything()] }));
  expect(failures.filter((failure) => failure !== null)).toEqual([]);
});
