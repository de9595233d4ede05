import { expect, onTestFinished, test, vi } from "vitest";
import { Raft } from "../../../src/core/index.js";
import { Reference, TracedRaft, type TraceRecord } from "../../../src/sim/index.js";
import { configurationOf } from "../../core/golden-cluster.js";
import { noop, settle, snapshotAt } from "../../core/one-core.js";

test.each([
  ["votedFor", null, "its vote for a was durable"],
  ["currentTerm", 0, "restarts in term 0"],
  ["lastLogIndex", 0, "1/1 was durable"],
] as const)("the model rejects a core that loses its %s at a restart, although the disk has kept it", (field, lost, reason) => {
  const reference = new Reference();
  const refusals: string[] = [];
  const record = (each: TraceRecord): void => {
    const refusal = reference.accept(each);
    if (refusal !== null) refusals.push(refusal);
  };
  const start = {
    id: "a",
    now: 0,
    random: () => 0,
    snapshot: snapshotAt(0, 0, configurationOf(["a"])),
    logStart: { index: 0, term: 0 },
  };
  const raft = new TracedRaft({ ...start, hardState: { currentTerm: 0, votedFor: null, commitIndex: 0 }, entries: [] }, record);
  raft.advance(raft.take().deadline ?? 0);
  settle(raft);
  const restart = (): Raft => {
    record({ type: "stop", node: "a" });
    return new TracedRaft(
      { ...start, hardState: { currentTerm: 1, votedFor: "a", commitIndex: 0 }, entries: [noop(1, 1)] },
      record,
    );
  };
  restart();
  expect(refusals).toEqual([]);

  const getter = vi.spyOn(Raft.prototype, field, "get").mockReturnValue(lost);
  onTestFinished(() => getter.mockRestore());
  restart();
  expect(refusals).toEqual([expect.stringContaining(reason)]);
});
