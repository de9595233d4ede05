/** `StateMachine.logBarrier`: the log up to it is replaced by a snapshot, and stays replaced after a restart. */
import { expect, test } from "vitest";
import type { CommittedEntry } from "../../src/runtime/index.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { ListMachine, NodeHarness } from "./node-harness.js";

const BARRIER = 7;

class BarrierMachine extends ListMachine {
  logBarrier = 0;

  override apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    for (const { data, index } of entries) if (data[0] === BARRIER) this.logBarrier = index;
    return super.apply(entries);
  }

  override restore(chunk: Uint8Array): void {
    super.restore(chunk);
    if (this.values.includes(BARRIER)) this.logBarrier = 1;
  }
}

test("a barrier causes one snapshot, and the log before it is never sent again", () => {
  const disk = new BytesDisk();
  const start = (): NodeHarness => {
    const harness = new NodeHarness(disk, ["a"], { stateMachine: () => new BarrierMachine() });
    harness.clock.run();
    return harness;
  };
  const harness = start();
  const commit = (value: number): number => {
    const reported: string[] = [];
    harness.propose(value, reported);
    harness.until(() => reported.length > 0);
    harness.clock.run();
    return harness.host.status().lastApplied;
  };
  commit(1);
  expect(harness.host.status()).toMatchObject({ snapshotIndex: 0, firstLogIndex: 1 });
  const index = commit(BARRIER);
  commit(2);
  expect(harness.host.status()).toMatchObject({ snapshotIndex: index, firstLogIndex: index + 1 });
  expect(harness.events.filter(({ type }) => type === "snapshotTaken")).toHaveLength(1);
  harness.close();

  expect(start().host.status().firstLogIndex).toBeGreaterThan(1);
});
