/**
 * Sending a snapshot to a follower that needs compacted entries (Raft section 7), despite lost chunks, lost connections and full
 * disks.
 */
import { describe, expect, test } from "vitest";
import type { InstallSnapshotResponse, Message, Output, Raft, RaftOptions } from "../../src/core/index.js";
import { acknowledged, becomeLeader, command, hears, heartbeat, settle, snapshotAt, startCore, startLeader } from "./one-core.js";

const TIMEOUT = 1_000_000;
const CONTENT = { length: 100, hash: "one" };

/** The recipient and offset of each chunk that the leader wants to send now. */
const asked = (outputs: readonly Output[]): readonly (readonly [string, number])[] =>
  outputs.flatMap(({ snapshotReads }) => snapshotReads.map(({ to, offset }) => [to, offset] as const));

const messagesIn = (outputs: readonly Output[]): readonly Message[] =>
  outputs.flatMap(({ messages }) => messages.map(({ message }) => message));

function at(raft: Raft, now: number, from: string, message: Message): readonly Output[] {
  raft.receive(now, from, message);
  return settle(raft);
}

describe("a leader", () => {
  /** Leads term 2. What is up to 3 is gone from its log, and these followers have told that they have nothing. */
  const sending = (to: readonly string[], options: Partial<RaftOptions> = {}): readonly [Raft, readonly Output[]] => {
    const entries = [1, 2, 3].map((index) => command(index, 1));
    const raft = startCore({ options, hardState: { currentTerm: 1, votedFor: null, commitIndex: 3 }, entries });
    settle(raft);
    raft.snapshotTaken(0, snapshotAt(3, 1));
    raft.compact(0, 3);
    becomeLeader(raft);
    const refusal = { type: "AppendEntriesResponse", term: 2, success: false, prevLogIndex: 3, matchIndex: 0 } as const;
    return [raft, to.flatMap((from) => at(raft, TIMEOUT, from, { ...refusal, hintIndex: 0, hintTerm: 0 }))];
  };
  const read = (raft: Raft, now: number, offset: number): readonly Output[] => {
    raft.snapshotChunkRead(now, "c", 3, offset, { data: new Uint8Array(10), done: false, content: CONTENT });
    return settle(raft);
  };
  const answer = (status: InstallSnapshotResponse["status"], offset = 0): Message => ({
    type: "InstallSnapshotResponse",
    term: 2,
    lastIncludedIndex: 3,
    lastIncludedTerm: 1,
    status,
    offset,
  });
  const alive = { type: "HeartbeatResponse", term: 2, readRound: 0, grantsLease: false } as const;

  test("sends each chunk when the previous one is acknowledged, and then the entries after the snapshot", () => {
    const [raft, begun] = sending(["c"]);
    expect(asked(begun)).toEqual([["c", 0]]);
    expect(messagesIn(read(raft, TIMEOUT, 0))).toMatchObject([{ type: "InstallSnapshot", offset: 0 }]);
    expect(asked(at(raft, TIMEOUT, "c", answer("continue", 10)))).toEqual([["c", 10]]);
    const after = messagesIn(at(raft, TIMEOUT, "c", answer("installed")));
    expect(after).toMatchObject([{ type: "AppendEntries", prevLogIndex: 3, entries: [{ index: 4 }] }]);
  });

  test("resends a chunk only once a probe has shown that it was lost", () => {
    const [raft] = sending(["c"]);
    read(raft, TIMEOUT, 0);
    expect(messagesIn(at(raft, 2 * TIMEOUT - 1, "c", alive))).toEqual([]);
    const probed = at(raft, 2 * TIMEOUT, "c", alive);
    expect([asked(probed), messagesIn(probed)]).toMatchObject([[], [{ type: "InstallSnapshot", data: new Uint8Array(0) }]]);
    expect(asked(at(raft, 2 * TIMEOUT, "c", answer("continue", 0)))).toEqual([["c", 0]]);
  });

  test("ignores the response to a probe that followed a slow chunk", () => {
    const [raft] = sending(["c"]);
    read(raft, TIMEOUT, 0);
    at(raft, 2 * TIMEOUT, "c", alive);
    expect(asked(at(raft, 2 * TIMEOUT, "c", answer("continue", 10)))).toEqual([["c", 10]]);
    read(raft, 2 * TIMEOUT, 10);
    expect(asked(at(raft, 2 * TIMEOUT, "c", answer("continue", 10)))).toEqual([]);
  });

  test("resumes as soon as the follower reconnects", () => {
    const [raft] = sending(["c"]);
    read(raft, TIMEOUT, 0);
    at(raft, TIMEOUT, "c", answer("continue", 10));
    read(raft, TIMEOUT, 10);
    raft.peerUnreachable(TIMEOUT, "c");
    expect(asked(settle(raft))).toEqual([]);
    raft.peerConnected(TIMEOUT, "c");
    expect(asked(settle(raft))).toEqual([["c", 10]]);
  });

  test("finishes sending the snapshot that it started, even if there is a newer one", () => {
    const [raft] = sending(["c"]);
    const hasAll = { type: "AppendEntriesResponse", term: 2, success: true, prevLogIndex: 3, matchIndex: 4 } as const;
    at(raft, TIMEOUT, "b", { ...hasAll, hintIndex: 0, hintTerm: 0 });
    expect(raft.lastApplied).toBe(4);
    read(raft, TIMEOUT, 0);
    raft.snapshotTaken(TIMEOUT, snapshotAt(4, 2));
    expect(asked(at(raft, TIMEOUT, "c", alive))).toEqual([]);
    expect(asked(at(raft, TIMEOUT, "c", answer("continue", 10)))).toEqual([["c", 10]]);
  });

  test("backs off for an election timeout from a follower that is out of space", () => {
    const [raft] = sending(["c"]);
    read(raft, TIMEOUT, 0);
    at(raft, TIMEOUT, "c", answer("rejected"));
    expect(asked(at(raft, 2 * TIMEOUT - 1, "c", alive))).toEqual([]);
    expect(asked(at(raft, 2 * TIMEOUT, "c", alive))).toEqual([["c", 0]]);
  });

  test("applies the rate limit to all followers together", () => {
    const [raft, begun] = sending(["b", "c"], { snapshotBytesPerSecond: 100_000 });
    expect(asked(begun)).toEqual([["b", 0]]);
    raft.advance(TIMEOUT + 99_999);
    expect(asked(settle(raft))).toEqual([]);
    raft.advance(TIMEOUT + 100_000);
    expect(asked(settle(raft))).toEqual([["c", 0]]);
  });
});

describe("a follower", () => {
  const chunk = (term: number, offset = 0): Message => {
    const about = { lastIncludedIndex: 3, lastIncludedTerm: 1, content: CONTENT, data: new Uint8Array(10), done: false };
    return { type: "InstallSnapshot", term, offset, ...about };
  };

  test("treats every chunk as a sign that its leader is alive, even one that it cannot use", () => {
    const raft = startCore();
    at(raft, 0, "b", chunk(1));
    at(raft, 500_000, "b", chunk(1, 70));
    expect(raft.take().deadline).toBe(500_000 + TIMEOUT);
  });

  test("responds with installed at once if its log already covers the snapshot", () => {
    const entries = [1, 2, 3].map((index) => command(index, 1));
    const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 3 }, entries });
    settle(raft);
    const outputs = at(raft, 0, "b", chunk(1));
    expect(messagesIn(outputs)).toMatchObject([{ type: "InstallSnapshotResponse", status: "installed" }]);
    expect(outputs.flatMap(({ snapshotWrites }) => snapshotWrites)).toEqual([]);
  });

  test("rejects a chunk from an earlier term, and as a candidate accepts one from its term's leader", () => {
    const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 } });
    raft.advance(TIMEOUT);
    settle(raft);
    hears(raft, "b", { type: "RequestPreVoteResponse", term: 1, proposedTerm: 2, voteGranted: true });
    expect(messagesIn(at(raft, TIMEOUT, "b", chunk(1)))).toMatchObject([{ type: "InstallSnapshotResponse", term: 2 }]);
    expect(raft.role).toBe("candidate");
    const outputs = at(raft, TIMEOUT, "c", chunk(2));
    expect([raft.role, outputs.flatMap(({ snapshotWrites }) => snapshotWrites).length]).toEqual(["follower", 1]);
  });
});

describe("during a transfer of the snapshot at index 5", () => {
  const CHUNK = { data: new Uint8Array(10), done: false, content: CONTENT };
  const ALIVE = { type: "HeartbeatResponse", term: 2, readRound: 0, grantsLease: false } as const;
  const REFUSAL = { ...acknowledged(2, 0), success: false, prevLogIndex: 5 };
  const INSTALLED = {
    type: "InstallSnapshotResponse",
    term: 2,
    lastIncludedIndex: 5,
    lastIncludedTerm: 1,
    status: "installed",
    offset: 0,
  } as const;
  const CONTINUE = { ...INSTALLED, status: "continue", offset: 10 } as const;

  /** The leader's log ends at 6, and it is reading the first chunk for `b`. */
  function reading(options: Partial<RaftOptions> = {}): Raft {
    const hardState = { currentTerm: 1, votedFor: null, commitIndex: 5 };
    const raft = startLeader({ options, hardState, snapshot: snapshotAt(5, 1), logStart: { index: 5, term: 1 } }, ["c"]);
    raft.receive(0, "b", REFUSAL);
    expect([raft.hasWork, asked(settle(raft))]).toEqual([true, [["b", 0]]]);
    return raft;
  }

  function completeRead(raft: Raft, index = 5, offset = 0): number {
    raft.snapshotChunkRead(0, "b", index, offset, CHUNK);
    return messagesIn(settle(raft)).length;
  }

  test("only the chunk that was requested is sent, and only once", () => {
    const raft = reading();
    expect([completeRead(raft, 4), completeRead(raft, 5, 10), completeRead(raft), completeRead(raft)]).toEqual([0, 0, 1, 0]);
  });

  test("a late read of the previous chunk is not sent", () => {
    const raft = reading();
    completeRead(raft);
    hears(raft, "b", CONTINUE);
    expect([completeRead(raft), completeRead(raft, 5, 10)]).toEqual([0, 1]);
  });

  test("a deposed leader does not send the chunk that it was reading", () => {
    const raft = reading();
    hears(raft, "c", heartbeat(3));
    expect(completeRead(raft)).toBe(0);
  });

  test("a failed read starts the transfer again", () => {
    const raft = reading();
    raft.snapshotChunkRead(0, "b", 5, 0, null);
    expect(completeRead(raft)).toBe(0);
    expect(asked(hears(raft, "b", ALIVE))).toEqual([["b", 0]]);
  });

  test("a read that never completes is repeated", () => {
    expect(asked(at(reading(), 10 * TIMEOUT, "b", ALIVE))).toEqual([["b", 0]]);
  });

  test.each([
    ["is sent again when the follower responds", ALIVE, 0],
    ["is not sent again if it has arrived after all", CONTINUE, 10],
  ])("a chunk that was reported lost %s", (_what, response, offset) => {
    const raft = reading();
    completeRead(raft);
    raft.snapshotChunkLost(0, "b");
    expect(asked(hears(raft, "b", response))).toEqual([["b", offset]]);
  });

  test("the leader switches to a newer snapshot if no chunk has arrived", () => {
    const raft = reading();
    completeRead(raft);
    raft.snapshotTaken(0, snapshotAt(6, 2));
    raft.snapshotChunkLost(0, "b");
    expect(hears(raft, "b", ALIVE)[0]?.snapshotReads).toMatchObject([{ lastIncludedIndex: 6 }]);
  });

  test("the leader's deadline includes the next chunk that the rate limit allows", () => {
    const raft = reading({ snapshotBytesPerSecond: 100_000, snapshotChunkBytes: 10 });
    completeRead(raft);
    expect(hears(raft, "b", CONTINUE).at(-1)?.deadline).toBe(TIMEOUT + 100);
  });

  test.each([
    ["a repeated rejection", REFUSAL],
    ["a late acknowledgement of compacted entries", acknowledged(2, 4)],
    ["a response about another term's snapshot", { ...CONTINUE, lastIncludedTerm: 2 }],
    ["a claim to have a snapshot beyond the log", { ...INSTALLED, lastIncludedIndex: 7 }],
  ])("%s does not disturb it", (_what, message) => {
    const raft = reading();
    completeRead(raft);
    expect(asked(hears(raft, "b", message))).toEqual([]);
    expect(asked(hears(raft, "b", CONTINUE))).toEqual([["b", 10]]);
  });

  test("an acknowledgement that reaches the log ends it", () => {
    expect(messagesIn(hears(reading(), "b", acknowledged(2, 5)))).toMatchObject([{ type: "AppendEntries", prevLogIndex: 5 }]);
  });

  test("a repeated report of the installation neither resends entries nor lowers matchIndex", () => {
    const raft = reading();
    hears(raft, "b", INSTALLED);
    expect(messagesIn(hears(raft, "b", INSTALLED))).toEqual([]);
    hears(raft, "b", acknowledged(2, 6));
    hears(raft, "b", INSTALLED);
    expect(raft.progress.get("b")?.matchIndex).toBe(6);
  });

  test("a further compaction leads to a second transfer", () => {
    const raft = reading();
    raft.snapshotTaken(0, snapshotAt(6, 2));
    raft.compact(0, 6);
    hears(raft, "b", INSTALLED);
    expect(hears(raft, "b", ALIVE)[0]?.snapshotReads).toMatchObject([{ lastIncludedIndex: 6 }]);
  });
});

test("a follower that is being replicated to gets a snapshot if its next entry is compacted", () => {
  const raft = startLeader({ options: { maxInflightMessages: 1 } });
  for (const index of [2, 3]) {
    raft.propose(0, [Uint8Array.of(1)]);
    hears(raft, "c", acknowledged(1, index));
  }
  raft.snapshotTaken(0, snapshotAt(3, 1));
  raft.compact(0, 3);
  expect(asked(hears(raft, "b", acknowledged(1, 2)))).toEqual([["b", 0]]);
});
