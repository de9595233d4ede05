/** The order in which a leader chooses its successor. */
import { expect, test } from "vitest";
import { acknowledged, hears, settle, startLeader } from "./one-core.js";

/** `b` has the whole log. The last entry is in flight to `c`, which has the higher rank. */
function leading(last = "") {
  const raft = startLeader({
    options: { maxInflightMessages: 1 },
    preference: { priority: () => undefined, leadsLast: (id) => id === last, rank: (id) => Number(id === "c") },
  });
  const commit = (): void => {
    raft.propose(0, [Uint8Array.of(1)]);
    settle(raft);
    hears(raft, "b", acknowledged(raft.currentTerm, raft.lastLogIndex));
  };
  commit();
  return { raft, commit };
}

test("entries in flight do not count against a voter", () => {
  expect(leading().raft.transferLeadership(0, null)).toEqual({ target: "c" });
});

test("priority counts before rank", () => {
  const { raft } = leading();
  raft.peerLog(0, "b", raft.lastLogIndex, false, 2);
  expect(raft.transferLeadership(0, null)).toEqual({ target: "b" });
});

test("a voter that should lead last comes after one with a lower priority", () => {
  const { raft } = leading("c");
  raft.peerLog(0, "c", 0, false, 2);
  expect(raft.transferLeadership(0, null)).toEqual({ target: "b" });
});

test("a voter that lags by more than the entries in flight comes last, whatever its priority", () => {
  const { raft, commit } = leading();
  raft.peerLog(0, "c", 1, false, 10);
  commit();
  expect(raft.transferLeadership(0, null)).toEqual({ target: "b" });
});

test("a leader that steps down at once chooses a voter that has its whole log", () => {
  const { raft } = leading();
  raft.stepDown(0, "the disk has stalled", true);
  expect(raft.take().messages).toMatchObject([{ to: "b", message: { type: "TimeoutNow" } }]);
});
