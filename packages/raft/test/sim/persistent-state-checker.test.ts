/** Which restarts the persistent state checker accepts, and which it rejects. */
import { expect, test } from "vitest";
import { PersistentStateChecker } from "../../src/sim/checks/persistent-state-checker.js";
import { command, snapshotAt, startCore } from "../core/one-core.js";

const acknowledgement = (term: number, matchIndex: number) =>
  ({ type: "AppendEntriesResponse", term, success: true, prevLogIndex: 0, matchIndex, hintIndex: 0, hintTerm: 0 }) as const;

function newChecker(): PersistentStateChecker {
  return new PersistentStateChecker((text) => {
    throw new Error(text);
  });
}

/** Three entries, in term 6. */
const raft = startCore({
  hardState: { currentTerm: 6, votedFor: null, commitIndex: 0 },
  entries: [command(1, 5), command(2, 5), command(3, 6)],
});

test("acknowledged entries are durable", () => {
  expect(() => newChecker().sent("a", "b", acknowledgement(6, 4), raft)).toThrow(
    "a acknowledges index 4, but its log is durable only up to 3",
  );
  expect(() => newChecker().sent("a", "b", acknowledgement(6, 3), raft)).not.toThrow();
});

test("a response from an earlier term may refer to entries that were truncated in the same turn", () => {
  expect(() => newChecker().sent("a", "b", acknowledgement(5, 4), raft)).not.toThrow();
});

test("acknowledged entries survive a restart", () => {
  const checker = newChecker();
  checker.sent("a", "b", acknowledgement(6, 3), raft);
  const shorter = startCore({ hardState: { currentTerm: 6, votedFor: null, commitIndex: 0 }, entries: [command(1, 5)] });
  expect(() => checker.opened("a", shorter)).toThrow("a acknowledged index 3, but restarts with a log that ends at 1");
});

test.each([
  [7, "was replaced by what a later leader had committed before it"],
  [5, "must be there, because the snapshot is not newer"],
])("an entry acknowledged in term 6, behind a snapshot of term %i, %s", (snapshotTerm) => {
  const checker = newChecker();
  checker.sent("a", "b", acknowledgement(6, 3), raft);
  const restarted = startCore({
    hardState: { currentTerm: 7, votedFor: null, commitIndex: 2 },
    snapshot: snapshotAt(2, snapshotTerm),
    logStart: { index: 2, term: snapshotTerm },
  });
  const open = (): void => checker.opened("a", restarted);
  if (snapshotTerm > 6) expect(open).not.toThrow();
  else expect(open).toThrow("a acknowledged index 3, but restarts with a log that ends at 2");
});
