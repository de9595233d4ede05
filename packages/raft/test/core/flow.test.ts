/** Flow control and log backtracking between a leader and each follower (Raft section 5.3, dissertation section 10.2). */
import { describe, expect, test } from "vitest";
import type { AppendEntries, Output, Raft, RaftOptions } from "../../src/core/index.js";
import { becomeLeader, command, hears, noop, settle, startCore } from "./one-core.js";

const bytes = (length: number): Uint8Array => new Uint8Array(length);

/** What is sent to `b` besides heartbeats. */
const sentToB = (outputs: readonly Output[]): readonly AppendEntries[] =>
  outputs.flatMap(({ messages }) =>
    messages.flatMap(({ to, message }) => (to === "b" && message.type === "AppendEntries" ? [message] : [])),
  );

const indexesIn = (messages: readonly AppendEntries[]): readonly number[] =>
  messages.flatMap(({ entries }) => entries.map(({ index }) => index));

function acknowledge(raft: Raft, matchIndex = raft.lastLogIndex): readonly Output[] {
  const answer = { term: raft.currentTerm, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  return hears(raft, "b", { type: "AppendEntriesResponse", ...answer, matchIndex });
}

/** A leader whose whole log is replicated to `b`. */
function leader(options: Partial<RaftOptions> = {}): Raft {
  const raft = startCore({ options });
  becomeLeader(raft);
  acknowledge(raft);
  return raft;
}

/** Each in a message of its own. */
function propose(raft: Raft, count: number, length: number): readonly Output[] {
  return Array.from({ length: count }, () => {
    expect(raft.propose(0, [bytes(length)])).toHaveProperty("firstIndex");
    return settle(raft);
  }).flat();
}

describe("in-flight data to a follower", () => {
  test("is limited in bytes, and sending resumes after an acknowledgement", () => {
    const raft = leader({ maxInflightBytes: 10, maxEntriesPerMessage: 1 });
    expect(indexesIn(sentToB(propose(raft, 4, 6)))).toEqual([2, 3]);
    expect(indexesIn(sentToB(acknowledge(raft, 2)))).toEqual([4]);
  });

  test("is no longer counted after the connection is lost", () => {
    const raft = leader({ maxInflightBytes: 10, maxEntriesPerMessage: 1 });
    propose(raft, 2, 6);
    raft.peerUnreachable(0, "b");
    settle(raft);
    acknowledge(raft, 3);
    expect(indexesIn(sentToB(propose(raft, 4, 6)))).toEqual([4, 5]);
  });

  test("is presumed lost if the follower responds to heartbeats without acknowledging it", () => {
    const raft = leader();
    propose(raft, 1, 1);
    const answer = { type: "HeartbeatResponse", term: 1, readRound: 0, grantsLease: false } as const;
    // The first may have crossed an acknowledgement.
    hears(raft, "b", answer);
    expect(sentToB(hears(raft, "b", answer))).toMatchObject([{ prevLogIndex: 2, entries: [] }]);
  });
});

test("committing entries frees capacity for new commands", () => {
  const raft = leader({ maxUncommittedBytes: 10 });
  for (let count = 0; count < 10; count += 1) {
    propose(raft, 1, 8);
    expect(raft.propose(0, [bytes(8)])).toEqual({ refusal: "overloaded" });
    acknowledge(raft);
  }
});

describe("log backtracking", () => {
  test("a follower hints at its last entry that may match the leader's log", () => {
    const terms = [1, 1, 2, 2, 4, 4];
    const entries = terms.map((term, position) => command(position + 1, term));
    const raft = startCore({ hardState: { currentTerm: 4, votedFor: null, commitIndex: 0 }, entries });
    const hint = (prevLogIndex: number, prevLogTerm: number): unknown => {
      const append = { type: "AppendEntries", term: 5, prevLogIndex, prevLogTerm, entries: [], leaderCommit: 0 } as const;
      const [answer] = hears(raft, "b", { ...append, leases: false }).flatMap(({ messages }) => messages);
      return answer?.message;
    };
    expect(hint(9, 5)).toMatchObject({ success: false, hintIndex: 6, hintTerm: 4 });
    expect(hint(6, 3)).toMatchObject({ success: false, hintIndex: 4, hintTerm: 2 });
    expect(hint(4, 1)).toMatchObject({ success: false, hintIndex: 2, hintTerm: 1 });
    expect(hint(6, 5)).toMatchObject({ success: false, hintIndex: 5, hintTerm: 4 });
  });

  test("a leader jumps to the hint in one step, and ignores a duplicate rejection", () => {
    const entries = [noop(1, 1), ...Array.from({ length: 199 }, (_, position) => command(position + 2, 1))];
    const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries });
    becomeLeader(raft);
    const refusal = { type: "AppendEntriesResponse", term: 2, success: false, prevLogIndex: 200, matchIndex: 0 } as const;
    expect(sentToB(hears(raft, "b", { ...refusal, hintIndex: 3, hintTerm: 1 }))).toMatchObject([{ prevLogIndex: 3 }]);
    expect(sentToB(hears(raft, "b", { ...refusal, hintIndex: 1, hintTerm: 1 }))).toEqual([]);
    expect(raft.progress.get("b")?.nextIndex).toBe(4);
  });
});

test("a report of applied entries that goes backwards causes an event, and a repeated one does not", () => {
  const raft = leader();
  propose(raft, 2, 1);
  acknowledge(raft);
  for (const index of [3, 3, 2]) raft.applied(0, index);
  expect(raft.take().events).toEqual([{ type: "appliedOutOfOrder", index: 2, lastApplied: 3 }]);
});
