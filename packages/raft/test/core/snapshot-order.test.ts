/**
 * Races in which a slow snapshot, local or received, completes after the node has moved on. Nothing that is committed, applied or
 * covered by a newer snapshot may be rolled back (Raft section 7).
 */
import { describe, expect, test } from "vitest";
import type { InstallSnapshot, Message, Output, Raft } from "../../src/core/index.js";
import { BytesDisk } from "../runtime/log/bytes-disk.js";
import { open } from "../runtime/log/log-harness.js";
import { configurationOf } from "./golden-cluster.js";
import {
  append,
  becomeLeader,
  broken,
  command,
  hears,
  heartbeat,
  messagesOf,
  settle,
  snapshotAt,
  standing,
  startCore,
} from "./one-core.js";

/** A follower that has received a complete snapshot at index 3 from `b`, but has not installed it yet. */
function receiving(): Raft {
  const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries: [command(1, 1)] });
  const [output] = hears(raft, "b", {
    type: "InstallSnapshot",
    term: 1,
    lastIncludedIndex: 3,
    lastIncludedTerm: 1,
    content: null,
    offset: 0,
    data: new Uint8Array(10),
    done: true,
  });
  expect(output?.snapshotWrites.length).toBe(1);
  return raft;
}

test("a received snapshot is not installed if the log has overtaken it while it was written", () => {
  const raft = receiving();
  hears(raft, "b", {
    type: "AppendEntries",
    term: 1,
    prevLogIndex: 1,
    prevLogTerm: 1,
    entries: [command(2, 1), command(3, 1), command(4, 1)],
    leaderCommit: 4,
    leases: false,
  });
  expect(raft.commitIndex).toBe(4);
  expect(raft.snapshotInstalled(0, snapshotAt(3, 1))).toBe(false);
  expect(broken(settle(raft))).toEqual([]);
  expect(standing(raft)).toMatchObject({ commitIndex: 4, lastApplied: 4, last: [4, 1] });
  expect(raft.snapshot.lastIncludedIndex).toBe(0);
});

test("a node that is elected while it receives a snapshot keeps its log, because a leader only appends", () => {
  const raft = receiving();
  becomeLeader(raft);
  expect(standing(raft)).toMatchObject({ currentTerm: 2, last: [2, 2] });
  expect(raft.snapshotInstalled(0, snapshotAt(3, 1))).toBe(false);
  expect(broken(settle(raft))).toEqual([]);
  expect(standing(raft)).toMatchObject({ role: "leader", last: [2, 2] });
});

test("a local snapshot that finishes after a newer one was installed does not replace it", () => {
  const raft = receiving();
  hears(raft, "b", { type: "Heartbeat", term: 1, leaderCommit: 1, readRound: 0, leases: false });
  expect(raft.lastApplied).toBe(1);
  expect(raft.snapshotInstalled(0, snapshotAt(3, 1))).toBe(true);
  settle(raft);
  raft.snapshotTaken(0, snapshotAt(1, 1));
  expect(broken(settle(raft))).toEqual([]);
  expect(raft.snapshot.lastIncludedIndex).toBe(3);
});

const CHUNK = {
  type: "InstallSnapshot",
  term: 1,
  lastIncludedIndex: 3,
  lastIncludedTerm: 1,
  content: { length: 100, hash: "one" },
  offset: 0,
  data: new Uint8Array(10),
  done: false,
} as const;

const dropped = (outputs: readonly Output[]): readonly number[] =>
  outputs.flatMap(({ events }) => events.flatMap((event) => (event.type === "snapshotDropped" ? [event.lastIncludedIndex] : [])));

test("a node that is elected discards a partially received snapshot and its file", () => {
  const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries: [command(1, 1)] });
  hears(raft, "b", CHUNK);
  raft.advance(raft.take().deadline ?? 0);
  settle(raft);
  hears(raft, "b", { type: "RequestPreVoteResponse", term: 1, proposedTerm: 2, voteGranted: true });
  const elected = hears(raft, "b", { type: "RequestVoteResponse", term: 2, voteGranted: true });
  expect(raft.role).toBe("leader");
  expect(dropped(elected)).toEqual([3]);
});

test("a follower repeats its snapshot offset on reconnecting, because the response may have been lost", () => {
  const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries: [command(1, 1)] });
  hears(raft, "b", CHUNK);
  raft.snapshotChunkWritten(0, 3, 1);
  settle(raft);
  const reported = (member: string): readonly unknown[] => {
    raft.peerConnected(0, member);
    return settle(raft).flatMap(({ messages }) => messages);
  };
  expect(reported("c")).toEqual([]);
  expect(reported("b")).toMatchObject([
    { to: "b", message: { type: "InstallSnapshotResponse", status: "continue", offset: 10 } },
  ]);
});

test("a follower stops requesting chunks while eight are unwritten", () => {
  const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries: [command(1, 1)] });
  const requested = (outputs: ReturnType<typeof settle>): number[] =>
    outputs
      .flatMap(({ messages }) => messages)
      .flatMap(({ message }) => (message.type === "InstallSnapshotResponse" ? [message.offset] : []));
  const outputs = Array.from({ length: 9 }, (_, position) => hears(raft, "b", { ...CHUNK, offset: 10 * position })).flat();
  expect(outputs.flatMap(({ snapshotWrites }) => snapshotWrites)).toHaveLength(8);
  expect(requested(outputs)).toEqual([10, 20, 30, 40, 50, 60, 70]);
  raft.snapshotChunkWritten(0, 3, 1);
  expect(requested(settle(raft))).toEqual([80]);
});

test("a partial snapshot is discarded when another snapshot at the same index is installed", () => {
  const raft = receiving();
  hears(raft, "c", { ...CHUNK, term: 2 });
  expect(raft.snapshotInstalled(0, snapshotAt(3, 1))).toBe(true);
  const installed = settle(raft);
  expect(dropped(installed)).toEqual([3]);
  // The sender of the partial snapshot can stop.
  const reported = installed.flatMap(({ messages }) => messages);
  expect(reported).toMatchObject([{ to: "c", message: { type: "InstallSnapshotResponse", status: "installed" } }]);
});

test("a snapshot file that is rewritten during a transfer is sent again from the start", () => {
  const raft = startCore({
    hardState: { currentTerm: 1, votedFor: null, commitIndex: 3 },
    entries: [command(1, 1), command(2, 1), command(3, 1)],
  });
  settle(raft);
  raft.snapshotTaken(0, snapshotAt(3, 1));
  raft.compact(0, 3);
  becomeLeader(raft);
  const { currentTerm: term } = raft;
  const readOffsets = (outputs: readonly Output[]): readonly number[] =>
    outputs.flatMap(({ snapshotReads }) => snapshotReads.map(({ offset }) => offset));
  const sent = (outputs: readonly Output[]): readonly Message[] =>
    outputs.flatMap(({ messages }) => messages.flatMap(({ message }) => (message.type === "InstallSnapshot" ? [message] : [])));
  const refusal = { type: "AppendEntriesResponse", term, success: false, matchIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
  expect(readOffsets(hears(raft, "c", { ...refusal, prevLogIndex: 3 }))).toEqual([0]);
  const read = (offset: number, hash: string): readonly Output[] => {
    raft.snapshotChunkRead(0, "c", 3, offset, { data: new Uint8Array(10), done: false, content: { length: 100, hash } });
    return settle(raft);
  };
  expect(sent(read(0, "one"))).toMatchObject([{ offset: 0, content: { hash: "one" } }]);
  const on = { type: "InstallSnapshotResponse", term, lastIncludedIndex: 3, lastIncludedTerm: 1, status: "continue" } as const;
  expect(readOffsets(hears(raft, "c", { ...on, offset: 10 }))).toEqual([10]);
  const changed = read(10, "other");
  expect(sent(changed)).toEqual([]);
  expect(readOffsets(changed)).toEqual([0]);
  expect(sent(read(0, "other"))).toMatchObject([{ offset: 0, content: { hash: "other" } }]);
});

test("the log is never compacted beyond the snapshot", () => {
  const raft = startCore({
    hardState: { currentTerm: 1, votedFor: null, commitIndex: 3 },
    entries: [command(1, 1), command(2, 1), command(3, 1)],
  });
  settle(raft);
  expect(raft.lastApplied).toBe(3);
  expect(raft.compact(0, 3)).toEqual({ index: 0, term: 0 });
  raft.snapshotTaken(0, snapshotAt(2, 1));
  expect(raft.compact(0, 3)).toEqual({ index: 2, term: 1 });
  expect(broken(settle(raft))).toEqual([]);
});

test("entries that conflict with a snapshot are removed from disk, even if they were replaced in the same turn", () => {
  const old = [1, 2, 3, 4, 5].map((index) => command(index, 1));
  const disk = new BytesDisk();
  const log = open(disk);
  log.append({ currentTerm: 2, votedFor: null, commitIndex: 1 }, old);
  const raft = startCore({ hardState: { currentTerm: 2, votedFor: null, commitIndex: 1 }, entries: old });
  settle(raft);
  raft.receive(0, "b", {
    type: "AppendEntries",
    term: 2,
    prevLogIndex: 1,
    prevLogTerm: 1,
    entries: [command(2, 2), command(3, 2)],
    leaderCommit: 1,
    leases: false,
  });
  expect(raft.snapshotInstalled(0, snapshotAt(3, 2))).toBe(true);
  for (const { persist } of settle(raft)) if (persist !== null) log.append(persist.hardState, persist.entries, persist.logStart);
  expect(standing(raft).last).toEqual([3, 2]);
  expect(open(disk).found).toMatchObject({ start: { index: 3, term: 2 }, entries: [] });
});

test("a pending log rewrite is dropped if the log has since been compacted past the older snapshot", () => {
  const entries = [command(1, 1), command(2, 1), command(3, 1), command(4, 1)];
  const rewritten = (compactTo: number): unknown => {
    const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 4 }, entries });
    settle(raft);
    raft.snapshotTaken(0, snapshotAt(4, 1));
    raft.rewriteLog(0, 2);
    raft.compact(0, compactTo);
    return settle(raft).find(({ persist }) => persist !== null)?.persist?.logStart ?? null;
  };
  expect(rewritten(2)).toEqual({ position: { index: 2, term: 1 }, keepSuffix: false });
  expect(rewritten(3)).toBeNull();
});

test("entries after an installed snapshot are kept if they match it, and discarded if they conflict", () => {
  const entries = [1, 2, 3, 4, 5].map((index) => command(index, 1));
  const lastAfter = (lastIncludedTerm: number): readonly [number, number] => {
    const raft = startCore({ hardState: { currentTerm: 2, votedFor: null, commitIndex: 0 }, entries });
    expect(raft.snapshotInstalled(0, snapshotAt(3, lastIncludedTerm))).toBe(true);
    expect(broken(settle(raft))).toEqual([]);
    return standing(raft).last;
  };
  expect(lastAfter(1)).toEqual([5, 1]);
  expect(lastAfter(2)).toEqual([3, 2]);
});

test("a new leader resumes a partial snapshot transfer only if its snapshot has the same bytes", () => {
  const afterLeaderChange = (content: typeof CHUNK.content | null, offset: number): readonly (readonly [string, number])[] => {
    const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 }, entries: [command(1, 1)] });
    hears(raft, "b", { ...CHUNK, content });
    raft.snapshotChunkWritten(0, 3, 1);
    settle(raft);
    return hears(raft, "c", { ...CHUNK, term: 2, content, offset }).flatMap(({ snapshotWrites, messages }) => [
      ...snapshotWrites.map((write) => ["writes", write.offset] as const),
      ...messages.flatMap(({ message }) =>
        message.type === "InstallSnapshotResponse" ? [["wants", message.offset] as const] : [],
      ),
    ]);
  };
  expect(afterLeaderChange(CHUNK.content, 10)).toEqual([
    ["writes", 10],
    ["wants", 20],
  ]);
  expect(afterLeaderChange(CHUNK.content, 20)).toEqual([["wants", 10]]);
  expect(afterLeaderChange(null, 0)).toEqual([
    ["writes", 0],
    ["wants", 10],
  ]);
});

test.each([
  ["is kept if the snapshot's last entry is in an earlier batch", 3, true],
  ["is discarded if the snapshot's last entry is the first one that no batch contains", 2, false],
])("the log on disk %s", (_what, savedUpTo, keepSuffix) => {
  const raft = receiving();
  const entries = [2, 3, 4].map((index) => command(index, 1));
  hears(raft, "b", append(1, [1, 1], entries.slice(0, savedUpTo - 1)));
  raft.receive(0, "b", append(1, [1, 1], entries));
  raft.snapshotInstalled(0, snapshotAt(3, 1));
  expect(raft.take().persist).toMatchObject({ logStart: { keepSuffix }, entries: [command(4, 1)] });
});

test("batches that are pending when a snapshot is installed make only the entries after it durable", () => {
  const raft = receiving();
  const tickets = [2, 3, 4].map((index) => {
    raft.receive(0, "b", append(1, [index - 1, 1], [command(index, 1)]));
    return raft.take().persist?.ticket ?? 0;
  });
  raft.snapshotInstalled(0, snapshotAt(3, 1));
  const durable = tickets.map((ticket) => {
    raft.persisted(0, ticket);
    return raft.durableIndex;
  });
  expect(durable).toEqual([3, 3, 4]);
});

test("a snapshot is not installed if exactly its entries have been committed meanwhile", () => {
  const raft = receiving();
  hears(raft, "b", append(1, [1, 1], [command(2, 1), command(3, 1)], 3));
  expect(raft.snapshotInstalled(0, snapshotAt(3, 1))).toBe(false);
});

test("an installed snapshot overtakes a late report of applied entries, and a late compaction", () => {
  const raft = receiving();
  raft.snapshotInstalled(0, snapshotAt(3, 1));
  settle(raft);
  raft.applied(0, 1);
  expect(raft.compact(0, 1).index).toBe(3);
  expect(raft.lastApplied).toBe(3);
  expect(raft.take().events).toEqual([]);
});

test("a snapshot's configuration replaces those of the entries that it covers", () => {
  const raft = receiving();
  hears(raft, "b", append(1, [1, 1], [command(2, 1), command(3, 1)]));
  raft.snapshotInstalled(0, snapshotAt(3, 1, configurationOf(["a", "b"])));
  expect(raft.configuration.voters).toEqual(["a", "b"]);
});

describe("a follower that has the first chunk of a snapshot", () => {
  const FIRST: InstallSnapshot = {
    type: "InstallSnapshot",
    term: 2,
    lastIncludedIndex: 3,
    lastIncludedTerm: 1,
    content: { length: 20, hash: "one" },
    offset: 0,
    data: new Uint8Array(10),
    done: false,
  };
  const LAST = { ...FIRST, offset: 10, done: true };
  const writesIn = (outputs: readonly Output[]): number => outputs.flatMap(({ snapshotWrites }) => snapshotWrites).length;

  function withFirstChunk(): Raft {
    const raft = startCore();
    hears(raft, "b", FIRST);
    return raft;
  }

  test.each([
    ["another index", { lastIncludedIndex: 4 }],
    ["another term", { lastIncludedTerm: 2 }],
    ["another length", { content: { length: 30, hash: "one" } }],
    ["no hash", { content: null }],
    ["a future term", { offset: 0, lastIncludedTerm: 3 }],
    ["no entries", { offset: 0, lastIncludedIndex: 0 }],
  ])("does not write a chunk of a snapshot with %s", (_what, other) => {
    const raft = withFirstChunk();
    expect(writesIn(hears(raft, "b", { ...LAST, ...other }))).toBe(0);
    expect(writesIn(hears(raft, "b", LAST))).toBe(1);
  });

  test("continues when an earlier snapshot is rejected or installed", () => {
    const raft = withFirstChunk();
    raft.snapshotRejected(0, 2, 1);
    raft.snapshotInstalled(0, snapshotAt(2, 1));
    expect(messagesOf(settle(raft))).toEqual([]);
    expect(writesIn(hears(raft, "b", LAST))).toBe(1);
  });

  test("reports the installation to a leader that was reelected during the transfer", () => {
    const raft = withFirstChunk();
    hears(raft, "b", { ...LAST, term: 3 });
    raft.snapshotInstalled(0, snapshotAt(3, 1));
    expect(messagesOf(settle(raft))).toMatchObject([{ term: 3, status: "installed" }]);
  });

  test("does not respond in a new term to a chunk of the previous one", () => {
    const raft = withFirstChunk();
    hears(raft, "b", LAST);
    hears(raft, "c", heartbeat(3));
    raft.snapshotInstalled(0, snapshotAt(3, 1));
    expect(messagesOf(settle(raft))).toEqual([]);
  });

  test("forgets the finished transfer once the snapshot is installed", () => {
    const raft = withFirstChunk();
    hears(raft, "b", LAST);
    expect(raft.snapshotInstalled(0, snapshotAt(3, 1))).toBe(true);
    expect(messagesOf(settle(raft))).toMatchObject([{ status: "installed" }]);
    // The leader would be sent this rejection if the transfer were still in progress.
    raft.snapshotRejected(0, 3, 1);
    expect(messagesOf(settle(raft))).toEqual([]);
  });

  test("forgets the finished transfer if the snapshot is not installed, and can receive it again", () => {
    const raft = withFirstChunk();
    hears(raft, "b", LAST);
    becomeLeader(raft);
    expect(raft.snapshotInstalled(0, snapshotAt(3, 1))).toBe(false);
    const outputs = hears(raft, "c", { ...FIRST, term: raft.currentTerm + 1 });
    expect(writesIn(outputs)).toBe(1);
    expect(messagesOf(outputs)).toMatchObject([{ status: "continue", offset: 10 }]);
  });

  test("asks for nothing more while it installs the last chunk", () => {
    const raft = withFirstChunk();
    raft.receive(0, "b", LAST);
    expect(raft.hasWork).toBe(true);
    expect(messagesOf(hears(raft, "b", FIRST))).toEqual([]);
  });
});
