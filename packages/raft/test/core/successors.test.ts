/** The order in which a leader chooses its successor. */
import { expect, test } from "vitest";
import { acknowledged, hears, settle, startFollower, startLeader } from "./one-core.js";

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

test("a leader lists its successors best first, and prefers only those that come before itself", () => {
  const preferred = (last: string) =>
    leading(last)
      .raft.successors(0)
      .map(({ id, isPreferred }) => `${id} ${isPreferred}`);
  expect(preferred("")).toEqual(["c true", "b false"]);
  expect(preferred("a")).toEqual(["c true", "b true"]);
  expect(startFollower().successors(0)).toEqual([]);
});

test("a voter that should lead last campaigns after the others, whatever their random waits", () => {
  const deadlines = (last: string, chance: number): readonly number[] => {
    const preference = { priority: () => undefined, leadsLast: (id: string) => id === last, rank: () => 0 };
    const raft = startFollower({ preference, random: () => chance });
    const usual = raft.electionDeadline ?? 0;
    raft.peerRefused(0, "b");
    return [usual, raft.electionDeadline ?? 0];
  };
  const others = deadlines("c", 0.99);
  expect(deadlines("a", 0).map((deadline, index) => deadline > (others[index] ?? 0))).toEqual([true, true]);
});
