/** Commands that a machine applies in steps. The node keeps running meanwhile, and no reader sees a partly applied command. */
import { describe, expect, test } from "vitest";
import type { CommittedEntry, DurableStorage, KeptRecord } from "../../src/runtime/api/state-machine.js";
import { submitRead } from "../../src/runtime/group/requests.js";
import { FRAME_HEADER_BYTES, FrameDecoder, writeFrameHeader } from "../../src/runtime/wire/frame.js";
import { StateMachineDisk, storageOn } from "../../src/sim/ports/state-machine-disk.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { ListMachine, NodeHarness } from "./node-harness.js";

const STEPS = 5;

/** Adds each value `STEPS` times, once per step. */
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

/** The values of a node that is still applying the second of two commands. */
function inTheMiddle(harness: NodeHarness): string[] {
  const reported: string[] = [];
  harness.propose(1, reported);
  harness.clock.run();
  expect(reported).toEqual(["done 2"]);
  harness.propose(2, reported);
  harness.until(() => harness.values.length >= STEPS + 2);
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
  const open = (disk: BytesDisk, stateMachine: () => SlowList, snapshotLogEntries = 1000): NodeHarness => {
    const harness = new NodeHarness(disk, ["a"], { stateMachine, snapshotLogEntries, trailingEntries: 0 });
    harness.lead();
    return harness;
  };

  test.each(["linearizable", "stale", { atLeast: 1 }] as const)("is not read between two steps (%o)", (consistency) => {
    const harness = open(new BytesDisk(), kind());
    inTheMiddle(harness);
    const seen: number[] = [];
    submitRead(harness.host, consistency, undefined, (_error, machine) => seen.push(machine?.values.length ?? -1));
    expect(seen).toEqual([]);
    harness.clock.run();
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
    const harness = open(new BytesDisk(), stateMachine, 3);
    inTheMiddle(harness);
    const reported: string[] = [];
    harness.host.openBackup("2030-01-01T00:00:00Z", (error) => reported.push(error?.message ?? "open"));
    harness.clock.run();
    expect(reported).toEqual(["open"]);
    expect(harness.host.status()).toMatchObject({ state: "running", failure: null });
    expect(harness.host.status().snapshotIndex).toBeGreaterThanOrEqual(3);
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
    const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"], { stateMachine: kind() });
    harness.found();
    harness.lead();
    const { currentTerm: term } = harness.host.status();
    const answer = { type: "AppendEntriesResponse", term, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
    harness.propose(1);
    harness.clock.run();
    harness.tell("b", { ...answer, matchIndex: harness.host.status().lastLogIndex });
    harness.until(() => harness.values.length > 0);
    harness.said("AppendEntries");
    harness.propose(2);
    harness.clock.run(2);
    expect(harness.values.length).toBeLessThan(STEPS);
    expect(harness.said("AppendEntries")).not.toEqual([]);
    harness.clock.run();
    expect(harness.values).toHaveLength(STEPS);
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
  const harness = new NodeHarness(new BytesDisk(), ["a"], options);
  harness.lead();
  harness.propose(9);
  harness.until(() => harness.host.running?.runner.isBusy === true);
  for (const value of [1, 2]) harness.propose(value);
  harness.clock.run();
  expect(harness.host.status()).toMatchObject({ lastApplied: 4, snapshotIndex: 4 });
});

test("a machine that wrongly mutates a command between two steps does not corrupt the frames that carry it", () => {
  class Scribbler extends SlowList {
    override applyInSteps(entries: readonly CommittedEntry[]): Generator<void, readonly Uint8Array[], undefined> {
      for (const { data } of entries) data.fill(9);
      return super.applyInSteps(entries);
    }
  }
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"], { stateMachine: () => new Scribbler() });
  const failures: (string | null)[] = [];
  const { transport } = harness;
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
  harness.found();
  harness.lead();
  const { currentTerm: term, lastLogIndex: first } = harness.host.status();
  const answer = { type: "AppendEntriesResponse", term, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  for (const name of ["b", "c"]) harness.hears(name, { ...answer, matchIndex: first });
  harness.propose(1, [], undefined, 10_000);
  harness.clock.run();
  harness.tell("b", { ...answer, matchIndex: first + 1 });
  harness.until(() => harness.host.running?.runner.isBusy === true);
  // c has not received the command, so the leader resends it.
  harness.said("AppendEntries");
  harness.tell("c", { ...answer, success: false, matchIndex: 0, prevLogIndex: first + 1, hintIndex: first, hintTerm: term });
  harness.clock.run(2);
  expect(harness.host.running?.runner.isBusy).toBe(true);
  expect(harness.said("AppendEntries")).toContainEqual(expect.objectContaining({ entries: [expect.anything()] }));
  expect(failures.filter((failure) => failure !== null)).toEqual([]);
});
