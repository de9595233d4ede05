/** Flow control and log backtracking between a leader and each follower (Raft section 5.3, dissertation section 10.2). */
import { describe, expect, test } from "vitest";
import type { AppendEntries, Output, Raft, RaftOptions } from "../../src/core/index.js";
import {
  acknowledged,
  append,
  becomeLeader,
  command,
  hears,
  heartbeat,
  noop,
  settle,
  startCore,
  startFollower,
  startLeader,
} from "./one-core.js";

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

test("an entry that exceeds the limits for a message and for uncommitted bytes is still replicated on its own", () => {
  const raft = leader({ maxEntryBytes: 100, maxBytesPerMessage: 10, maxUncommittedBytes: 10 });
  expect(indexesIn(sentToB(propose(raft, 1, 100)))).toEqual([2]);
});

test("a session's header does not count toward maxEntryBytes", () => {
  expect(leader({ maxEntryBytes: 100 }).propose(0, [bytes(101)], "session")).toHaveProperty("firstIndex");
});

test("applying some entries frees exactly their bytes for further deliveries", () => {
  const entries = [6, 1, 9, 1].map((length, position) => command(position + 1, 1, "x".repeat(length)));
  const raft = startFollower({ options: { maxUnappliedBytes: 9 } });
  hears(raft, "b", append(1, [0, 0], entries, 1));
  raft.receive(0, "b", heartbeat(1, 4));
  const deliveredAfter = (applied: number): number[] => {
    raft.applied(0, applied);
    return settle(raft, false).flatMap(({ committed }) => committed.map(({ index }) => index));
  };
  expect([1, 2, 3].map(deliveredAfter)).toEqual([[2, 3], [], [4]]);
});

describe("a follower that lags by many megabytes", () => {
  const MEGABYTE = bytes(2 ** 20);

  function lagging(): Raft {
    const raft = startLeader({ options: { maxInflightBytes: 2 ** 30 } }, ["c"]);
    raft.propose(
      0,
      Array.from({ length: 60 }, () => MEGABYTE),
    );
    hears(raft, "c", acknowledged(1, raft.lastLogIndex));
    return raft;
  }

  test("is sent more at a time while it acknowledges promptly, and less again when it is late", () => {
    const raft = lagging();
    let matchIndex = 1;
    const [first = 0, second = 0, late] = [1_000_000, 1_000_001, 9_000_000].map((now) => {
      raft.receive(now, "b", acknowledged(1, matchIndex));
      const { length } = indexesIn(sentToB(settle(raft)));
      matchIndex += length;
      return length;
    });
    expect(second).toBeGreaterThan(first);
    expect(late).toBe(first);
  });

  test("is probed without a large entry, which it might refuse", () => {
    const raft = lagging();
    acknowledge(raft, 1);
    raft.peerUnreachable(0, "b");
    expect(sentToB(settle(raft)).map(({ entries }) => entries.length)).toEqual([0]);
  });
});

test("a follower is probed again as soon as it reconnects", () => {
  const raft = startLeader({}, []);
  raft.peerConnected(0, "b");
  expect(indexesIn(sentToB(settle(raft)))).toEqual([1]);
});

test("a rejection whose hint does not lead backwards is ignored", () => {
  const raft = leader();
  propose(raft, 2, 1);
  hears(raft, "b", { ...acknowledged(1, 0), success: false, prevLogIndex: 2, hintIndex: 2, hintTerm: 1 });
  expect(raft.progress.get("b")).toMatchObject({ state: "replicate", nextIndex: 4 });
});
