/**
 * A node that has lost acknowledged entries (docs/internals/disk-faults.md) grants no votes until its log is repaired, and
 * discards no entry that could be committed. Golden scripts cover the scenarios with several nodes.
 */
import { describe, expect, test } from "vitest";
import {
  type Entry,
  type EntryStatusResponse,
  encodeConfiguration,
  type LogItem,
  type Message,
  type Raft,
} from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import {
  append,
  becomeLeader,
  command,
  configurationEntry,
  hears,
  heartbeat,
  messagesOf,
  noop,
  settle,
  snapshotAt,
  startCore,
  startLeader,
} from "./one-core.js";

const FIRST_QUESTION = 2001;

/** `c` was in term 2 and had the entries 1/1 and 2/1, `between` and then 3/2, which is lost. */
function damaged(between: readonly LogItem[] = []): Raft {
  const lost = { index: 3 + between.length, term: 2, type: "lost" } as const;
  return startCore({
    id: "c",
    hardState: { currentTerm: 2, votedFor: "c", commitIndex: 0, recovering: true },
    entries: [noop(1, 1), command(2, 1)],
    recovering: { remaining: [...between, lost], firstRequestId: FIRST_QUESTION },
  });
}

/** Fires the node's timer, so that it asks the other members for the lost entry. */
function asks(raft: Raft): void {
  raft.advance(raft.take().deadline ?? 0);
  expect(messagesOf(settle(raft)).map(({ type }) => type)).toContain("EntryStatusRequest");
}

/** What another one says of the lost entry. */
function says(status: EntryStatusResponse["status"], term: number, more: Partial<EntryStatusResponse> = {}): Message {
  const about = { requestId: FIRST_QUESTION, index: 3, entryTerm: 2, lastLogIndex: 2 };
  return { type: "EntryStatusResponse", term, ...about, status, leading: false, entry: null, ...more };
}

describe("a node that has lost entries", () => {
  test("grants neither votes nor pre-votes, and does not campaign", () => {
    const raft = damaged();
    const question = { lastLogIndex: 9, lastLogTerm: 2 };
    const answers = [
      hears(raft, "a", { type: "RequestPreVote", term: 2, proposedTerm: 3, ...question }),
      hears(raft, "a", { type: "RequestVote", term: 3, ...question, leadershipTransfer: false }),
    ].flatMap(messagesOf);
    expect(answers).toMatchObject([
      { type: "RequestPreVoteResponse", voteGranted: false },
      { type: "RequestVoteResponse", voteGranted: false },
    ]);
    asks(raft);
    expect([raft.role, raft.currentTerm]).toEqual(["follower", 3]);
  });

  test("persists that it is recovering, so that a restart does not treat its log as complete", () => {
    const raft = damaged();
    raft.receive(0, "a", { type: "Heartbeat", term: 3, leaderCommit: 0, readRound: 0, leases: false });
    expect(raft.take().persist?.hardState).toMatchObject({ currentTerm: 3, recovering: true });
  });
});

test("a lost entry is replaced only by a copy with the same term", () => {
  const raft = damaged();
  asks(raft);
  hears(raft, "a", says("have", 3, { entry: command(3, 1) }));
  expect([raft.recovering === null, raft.lastLogIndex]).toEqual([false, 2]);
  hears(raft, "b", says("have", 3, { entry: command(3, 2) }));
  expect([raft.recovering, raft.termAt(3)]).toEqual([null, 2]);
});

describe("a lost entry is discarded", () => {
  test("when no majority can have it, even counting this node as having had it", () => {
    const raft = damaged();
    asks(raft);
    hears(raft, "a", says("dontHave", 3));
    expect(raft.recovering).not.toBeNull();
    hears(raft, "b", says("haveFaulty", 3));
    expect(raft.recovering).not.toBeNull();
    hears(raft, "b", says("dontHave", 3));
    expect([raft.recovering, raft.lastLogIndex]).toEqual([null, 2]);
  });

  test("only in a later term, because the leader of its own term may still commit it", () => {
    const raft = damaged();
    asks(raft);
    for (const from of ["a", "b"]) hears(raft, from, says("dontHave", 2));
    expect(raft.recovering).not.toBeNull();
  });

  test("by the voters of the configuration at its index, even if that configuration is not in the log yet", () => {
    const raft = damaged([configurationEntry(3, 2, ["a", "b", "c", "d", "e"])]);
    asks(raft);
    for (const from of ["a", "b"]) hears(raft, from, says("dontHave", 3, { index: 4 }));
    expect(raft.recovering).not.toBeNull();
    hears(raft, "d", says("dontHave", 3, { index: 4 }));
    expect([raft.recovering, raft.lastLogIndex]).toEqual([null, 3]);
  });
});

describe("recovery under a leader", () => {
  const heartbeat = { type: "Heartbeat", term: 3, leaderCommit: 0, readRound: 0, leases: false } as const;
  const append = (entries: readonly Entry[]): Message => ({
    type: "AppendEntries",
    term: 3,
    prevLogIndex: 2,
    prevLogTerm: 1,
    entries,
    leaderCommit: 0,
    leases: false,
  });

  test("completes when the leader's whole log is durable on this node", () => {
    const raft = damaged();
    hears(raft, "a", heartbeat);
    hears(raft, "a", says("dontHave", 3, { leading: true, lastLogIndex: 3 }));
    raft.receive(0, "a", append([noop(3, 3)]));
    const { persist } = raft.take();
    expect([raft.lastLogIndex, raft.recovering === null]).toEqual([3, false]);
    raft.persisted(0, persist?.ticket ?? 0);
    expect(raft.recovering).toBeNull();
  });

  test("continues while this node has only a part of the leader's log", () => {
    const raft = damaged();
    hears(raft, "a", heartbeat);
    hears(raft, "a", says("dontHave", 3, { leading: true, lastLogIndex: 4 }));
    hears(raft, "a", append([noop(3, 3)]));
    expect([raft.lastLogIndex, raft.recovering === null]).toEqual([3, false]);
    hears(raft, "a", append([noop(3, 3), command(4, 3)]));
    expect(raft.recovering).toBeNull();
  });

  test("ignores the leader's responses from before a restart, because more may have been acknowledged since", () => {
    const raft = damaged();
    hears(raft, "a", heartbeat);
    hears(raft, "a", append([]));
    const leading = { leading: true, lastLogIndex: 2 };
    hears(raft, "a", says("haveFaulty", 3, { ...leading, requestId: 7 }));
    expect(raft.recovering).not.toBeNull();
    hears(raft, "a", says("haveFaulty", 3, leading));
    expect(raft.recovering).toBeNull();
  });
});

test("a node whose repaired log enables leases waits an election timeout, because it may have promised a lease", () => {
  const data = encodeConfiguration(configurationOf(["a", "b", "c"], [], [], true));
  const raft = damaged([{ index: 3, term: 2, type: "configuration", data }]);
  hears(raft, "a", { type: "Heartbeat", term: 3, leaderCommit: 0, readRound: 0, leases: false });
  raft.peerRefused(0, "a");
  hears(raft, "b", says("have", 3, { index: 4, entry: command(4, 2) }));
  expect([raft.recovering, raft.configuration.leases]).toEqual([null, true]);
  expect(raft.take().deadline).toBeGreaterThanOrEqual(1_000_000);
});

test("a node reports that it lacks an entry only if its log is intact and not compacted at that index", () => {
  const answer = (raft: Raft, index: number, entryTerm: number): string => {
    const question = { type: "EntryStatusRequest", term: 2, requestId: 1, durableIndex: 0, index, entryTerm } as const;
    const [message] = messagesOf(hears(raft, "b", question));
    return message?.type === "EntryStatusResponse" ? message.status : "nothing";
  };
  const hardState = { currentTerm: 2, votedFor: null, commitIndex: 2 };
  const whole = (): Raft => startCore({ hardState, entries: [noop(1, 1), command(2, 1)] });
  expect([answer(whole(), 2, 1), answer(whole(), 3, 2), answer(whole(), 2, 2)]).toEqual(["have", "dontHave", "dontHave"]);
  const compacted = startCore({ hardState, snapshot: snapshotAt(2, 1), logStart: { index: 2, term: 1 } });
  expect(answer(compacted, 2, 1)).toBe("haveFaulty");
  expect([answer(damaged(), 3, 2), answer(damaged(), 4, 2)]).toEqual(["haveFaulty", "haveFaulty"]);
});

describe("a leader", () => {
  /** Leads term 2 and has committed 3/2, which `b` has acknowledged. */
  const leader = (): Raft => {
    const raft = startCore({
      hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 },
      entries: [noop(1, 1), command(2, 1)],
    });
    becomeLeader(raft);
    const answer = { type: "AppendEntriesResponse", term: 2, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
    hears(raft, "b", { ...answer, matchIndex: 3 });
    expect([raft.commitIndex, raft.progress.get("b")?.matchIndex]).toEqual([3, 3]);
    return raft;
  };
  /** What the next heartbeat says to `b` is committed. */
  const toldToB = (raft: Raft): readonly number[] => {
    raft.advance(raft.take().deadline ?? 0);
    return settle(raft).flatMap(({ messages }) =>
      messages.flatMap(({ to, message }) => (to === "b" && message.type === "Heartbeat" ? [message.leaderCommit] : [])),
    );
  };

  test("keeps leading when it is asked for a lost entry in a later term", () => {
    const raft = leader();
    hears(raft, "c", { type: "EntryStatusRequest", term: 9, requestId: 1, durableIndex: 0, index: 2, entryTerm: 1 });
    expect([raft.role, raft.currentTerm]).toEqual(["leader", 2]);
  });

  test("does not count entries that a follower has lost", () => {
    const raft = leader();
    hears(raft, "b", { type: "EntryStatusRequest", term: 2, requestId: 1, durableIndex: 1, index: 2, entryTerm: 1 });
    expect(raft.progress.get("b")?.matchIndex).toBe(1);
  });

  test("tells a follower whose disk was rolled back how far it had acknowledged", () => {
    const raft = leader();
    raft.peerLog(0, "b", 1, false, 1, 1);
    settle(raft);
    expect(raft.progress.get("b")?.matchIndex).toBe(1);
    expect(toldToB(raft)).toEqual([3]);
  });

  test("does not count a follower's log of the same length whose last entry was replaced", () => {
    const raft = leader();
    raft.peerLog(0, "b", 3, false, 1, 1);
    settle(raft);
    expect(raft.progress.get("b")?.matchIndex).toBe(0);
    expect(toldToB(raft)).toEqual([0]);
  });
});

test("a follower whose commit index from the leader exceeds its log detects a disk rollback, and does not vote", () => {
  const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries: [noop(1, 1)] });
  hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 5, readRound: 0, leases: false });
  expect(raft.recovering).not.toBeNull();
  const later = 3_000_000;
  raft.receive(later, "c", { type: "RequestVote", term: 2, lastLogIndex: 9, lastLogTerm: 1, leadershipTransfer: false });
  expect(messagesOf(settle(raft))).toMatchObject([{ type: "RequestVoteResponse", voteGranted: false }]);
});

describe("a recovering node", () => {
  const lost = (index: number): LogItem => ({ index, term: 2, type: "lost" });
  const question = (index: number): Message => ({
    type: "EntryStatusRequest",
    term: 2,
    requestId: 1,
    durableIndex: 0,
    index,
    entryTerm: 2,
  });

  /** Has the entries 1/1 and 2/1, followed by `remaining`, and has asked its peers. */
  function asking(remaining: readonly LogItem[] | null = [lost(3)]): Raft {
    const raft = startCore({
      id: "c",
      hardState: { currentTerm: 2, votedFor: "c", commitIndex: 0, recovering: true },
      entries: [noop(1, 1), command(2, 1)],
      recovering: { remaining, firstRequestId: FIRST_QUESTION },
    });
    asks(raft);
    return raft;
  }

  test.each([
    ["another index", says("dontHave", 2, { index: 4 })],
    ["another term's entry", says("dontHave", 2, { entryTerm: 1 })],
    ["an earlier term", says("dontHave", 1)],
    ["a request that it has not sent", says("dontHave", 2, { requestId: FIRST_QUESTION + 2 })],
    ["a copy that is missing", says("have", 2)],
    ["a copy of another entry", says("have", 2, { entry: command(4, 2) })],
    ["an unreadable configuration", says("have", 2, { entry: { ...command(3, 2), type: "configuration" } })],
  ])("disregards a response about %s", (_what, response) => {
    const raft = asking();
    expect(messagesOf(hears(raft, "a", response))).toEqual([]);
    expect(raft.recovering).toEqual({ lost: { index: 3, term: 2 }, answers: [] });
  });

  test("discards the intact entries after a lost entry together with it", () => {
    const raft = asking([lost(3), command(4, 2)]);
    for (const from of ["a", "b"]) hears(raft, from, says("dontHave", 3));
    expect([raft.recovering, raft.lastLogIndex, raft.failed]).toEqual([null, 2, false]);
  });

  test("keeps recovering if the leader sends only the first of two lost entries", () => {
    const raft = asking([lost(3), lost(4)]);
    hears(raft, "a", append(2, [2, 1], [command(3, 2)]));
    expect([raft.recovering, raft.lastLogIndex]).toEqual([{ lost: null, answers: [] }, 3]);
  });

  test("accepts a copy after an empty append, but not after the leader has replaced the entry", () => {
    const [kept, replaced] = [asking(), asking()];
    hears(kept, "a", append(3, [2, 1], []));
    hears(replaced, "a", append(3, [2, 1], [command(3, 3)]));
    for (const raft of [kept, replaced]) hears(raft, "b", says("have", 3, { entry: command(3, 2) }));
    expect([kept.termAt(3), replaced.termAt(3), replaced.failed]).toEqual([2, 3, false]);
  });

  test("gives a peer an intact entry that follows its own lost entry", () => {
    expect(messagesOf(hears(asking([lost(3), command(4, 2)]), "a", question(4)))).toMatchObject([
      { status: "have", entry: command(4, 2) },
    ]);
    expect(messagesOf(hears(asking(null), "a", question(4)))).toMatchObject([{ status: "haveFaulty" }]);
  });

  const matches = (term: number): Message => append(term, [2, 1], []);
  const leads = (term: number, lastLogIndex = 2): Message => says("dontHave", term, { leading: true, lastLogIndex });
  test.each([
    ["a follower's log", [matches(3), says("dontHave", 3)]],
    ["the log of an earlier leader, whose response is late", [matches(3), leads(2)]],
    ["the end that an earlier leader reported", [leads(2), matches(3)]],
    ["the leader's end, but only an earlier leader has compared the logs", [matches(2), leads(3)]],
  ])("is not repaired if it has caught up with %s", (_what, messages) => {
    const raft = asking(null);
    for (const message of messages) hears(raft, "a", message);
    expect(raft.recovering).not.toBeNull();
    for (const message of [leads(3), matches(3)]) hears(raft, "a", message);
    expect(raft.recovering).toBeNull();
  });

  test("needs only the entries that the leader had when it first responded", () => {
    const raft = asking(null);
    for (const message of [leads(3), leads(3, 9), leads(2, 9), matches(3)]) hears(raft, "a", message);
    expect(raft.recovering).toBeNull();
  });

  test("is not set back by a delayed append", () => {
    const raft = asking(null);
    for (const message of [matches(3), append(3, [1, 1], []), leads(3)]) hears(raft, "a", message);
    expect(raft.recovering).toBeNull();
  });

  test("starts only one new term in order to discard an entry", () => {
    const raft = asking();
    for (const from of ["a", "b"]) hears(raft, from, says("dontHave", 2));
    asks(raft);
    asks(raft);
    expect(raft.currentTerm).toBe(3);
  });

  test("does not take its quorum from a command that looks like a configuration", () => {
    const raft = asking([{ ...configurationEntry(3, 2, ["a"]), type: "command" }, lost(4)]);
    hears(raft, "a", says("dontHave", 3, { index: 4 }));
    expect(raft.recovering?.answers).toHaveLength(1);
  });

  test("discards nothing while it knows no voters", () => {
    const raft = startCore({
      hardState: { currentTerm: 2, votedFor: null, commitIndex: 0, recovering: true },
      snapshot: snapshotAt(0, 0, configurationOf([])),
      recovering: { remaining: [lost(1)], firstRequestId: FIRST_QUESTION },
    });
    for (const message of [heartbeat(3), says("dontHave", 3, { index: 1 })]) hears(raft, "b", message);
    expect(raft.recovering?.answers).toHaveLength(1);
  });

  test("does not campaign when the leader transfers leadership to it", () => {
    const raft = asking();
    hears(raft, "a", heartbeat(2));
    hears(raft, "a", { type: "TimeoutNow", term: 2 });
    expect([raft.role, raft.currentTerm]).toEqual(["follower", 2]);
  });

  test("does not rewrite its log, which would erase the record of the lost entries", () => {
    const raft = asking();
    raft.rewriteLog(0, 9);
    expect(raft.take().persist).toBeNull();
  });

  test("is not told that an entry is absent by a peer that has promised a lease", () => {
    const peer = startCore();
    hears(peer, "b", heartbeat(2, 0, true));
    expect(messagesOf(hears(peer, "c", question(3)))).toEqual([]);
  });
});

test("a log that a later leader has truncated is not mistaken for a disk rollback", () => {
  const raft = startLeader({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries: [noop(1, 1)] });
  raft.peerLog(0, "b", 1, false, 1, 3);
  expect([raft.take().events, raft.progress.get("b")?.matchIndex]).toEqual([[], 2]);
});

test("a follower that has acknowledged nothing of this term may have a log of an earlier term", () => {
  const raft = startLeader({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries: [noop(1, 1)] }, []);
  raft.peerLog(0, "b", 1, false, 1, 1);
  expect(raft.take().events).toEqual([]);
});
