/**
 * What may be acknowledged, committed and applied (Raft Figure 2, sections 5.3 and 5.4.2). An entry commits only once it is
 * durable on a majority.
 */
import { describe, expect, test } from "vitest";
import type { Output, Raft } from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import {
  acknowledged,
  append,
  becomeLeader,
  broken,
  command,
  hears,
  messagesOf,
  noop,
  settle,
  snapshotAt,
  standing,
  startCore,
} from "./one-core.js";

/** The index that each response in these outputs acknowledges. */
function acknowledgements(outputs: readonly Output[]): readonly number[] {
  return outputs.flatMap(({ messages }) =>
    messages.flatMap(({ message }) => (message.type === "AppendEntriesResponse" && message.success ? [message.matchIndex] : [])),
  );
}

const appliedIn = (outputs: readonly Output[]): readonly number[] =>
  outputs.flatMap(({ committed }) => committed.map(({ index }) => index));

/** A follower in term 1 with the entries 1 to `last` of that term on its disk, of which `commitIndex` are committed. */
function follower(last: number, commitIndex = 0): Raft {
  const entries = Array.from({ length: last }, (_, position) => command(position + 1, 1));
  const raft = startCore({ hardState: { currentTerm: 1, votedFor: null, commitIndex }, entries });
  settle(raft);
  return raft;
}

describe("a follower acknowledges", () => {
  test("entries only when they are durable, even in response to an empty append", () => {
    const raft = startCore();
    raft.receive(0, "b", append(1, [0, 0], [noop(1, 1)]));
    const first = raft.take();
    raft.receive(0, "b", append(1, [1, 1], [command(2, 1)]));
    const second = raft.take();
    raft.receive(0, "b", append(1, [2, 1], []));
    expect(acknowledgements([first, second, raft.take()])).toEqual([]);
    raft.persisted(0, first.persist?.ticket ?? 0);
    expect(acknowledgements([raft.take()])).toEqual([1]);
    raft.persisted(0, second.persist?.ticket ?? 0);
    expect(acknowledgements([raft.take()])).toEqual([2, 2]);
  });

  test("only the entries that the message has verified, not the rest of its log", () => {
    const raft = follower(5);
    expect(acknowledgements(hears(raft, "b", append(2, [1, 1], [command(2, 1)])))).toEqual([2]);
  });

  test("a truncated and re-appended entry when the second write is durable, not the first", () => {
    const raft = follower(1);
    raft.receive(0, "b", append(2, [1, 1], [command(2, 2)]));
    const first = raft.take().persist?.ticket ?? 0;
    raft.receive(0, "c", append(3, [1, 1], [command(2, 3)]));
    const second = raft.take().persist?.ticket ?? 0;
    raft.receive(0, "b", append(4, [1, 1], [command(2, 2)]));
    const third = raft.take().persist;
    expect(third?.entries).toEqual([command(2, 2)]);
    for (const ticket of [first, second]) {
      raft.persisted(0, ticket);
      expect([raft.durableIndex, acknowledgements([raft.take()])]).toEqual([1, []]);
    }
    raft.persisted(0, third?.ticket ?? 0);
    expect([raft.durableIndex, acknowledgements([raft.take()])]).toEqual([2, [2]]);
  });
});

describe("a follower's log", () => {
  test("keeps the entries after a matching prefix, because the message may be stale", () => {
    const raft = follower(5);
    hears(raft, "b", append(1, [1, 1], [command(2, 1)]));
    expect(raft.lastLogIndex).toBe(5);
  });

  test("is truncated at a conflict, and the new entries are persisted", () => {
    const raft = follower(5);
    raft.receive(0, "b", append(2, [2, 1], [command(3, 2)]));
    const { persist } = raft.take();
    expect(standing(raft).last).toEqual([3, 2]);
    expect(persist?.entries).toEqual([command(3, 2)]);
    expect(raft.durableIndex).toBe(2);
  });

  test("accepts an append whose previous entry is compacted, because snapshots cover only committed entries", () => {
    const raft = startCore({
      hardState: { currentTerm: 1, votedFor: null, commitIndex: 4 },
      snapshot: snapshotAt(4, 1),
      logStart: { index: 4, term: 1 },
    });
    const entries = [3, 4, 5].map((index) => command(index, 1));
    expect(acknowledgements(hears(raft, "b", append(1, [2, 1], entries)))).toEqual([5]);
    expect([raft.failed, raft.lastLogIndex]).toEqual([false, 5]);
  });

  test("rejects an append that no leader could have sent", () => {
    const raft = follower(2);
    for (const entry of [command(3, 9), command(4, 2), command(3, 0)]) hears(raft, "b", append(2, [2, 1], [entry]));
    expect([raft.failed, raft.lastLogIndex]).toEqual([false, 2]);
  });
});

describe("a follower commits", () => {
  test("only entries that the message has verified, because the rest of its log may be another leader's", () => {
    const raft = follower(5);
    hears(raft, "b", append(2, [2, 1], [], 5));
    expect(raft.commitIndex).toBe(2);
  });

  test("nothing on a heartbeat from a leader whose entries it lacks", () => {
    const raft = follower(5);
    hears(raft, "b", { type: "Heartbeat", term: 2, leaderCommit: 5, readRound: 0, leases: false });
    expect(raft.commitIndex).toBe(0);
  });

  test("monotonically: a late message does not lower the commit index", () => {
    const raft = follower(5);
    hears(raft, "b", append(1, [5, 1], [], 4));
    hears(raft, "b", append(1, [5, 1], [], 2));
    expect(raft.commitIndex).toBe(4);
  });
});

describe("a leader commits", () => {
  /** Leads term 2 of `voters` with two entries of term 1 before its no-op at 3, which is on its own disk. */
  const leader = (
    voters: readonly string[] = ["a", "b", "c"],
    outgoing: readonly string[] = [],
    learners: readonly string[] = [],
  ): Raft => {
    const raft = startCore({
      hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 },
      entries: [noop(1, 1), command(2, 1)],
      snapshot: snapshotAt(0, 0, configurationOf(voters, learners, outgoing)),
    });
    becomeLeader(raft, [...voters, ...outgoing]);
    return raft;
  };

  test("entries of its own term by counting replicas, and earlier entries only indirectly (Figure 8)", () => {
    const raft = leader();
    hears(raft, "b", acknowledged(2, 2));
    expect(raft.commitIndex).toBe(0);
    hears(raft, "b", acknowledged(2, 3));
    expect(raft.commitIndex).toBe(3);
  });

  test("with its own copy counted only once that copy is durable", () => {
    const raft = leader();
    hears(raft, "b", acknowledged(2, 3));
    raft.propose(0, [Uint8Array.of(1)]);
    const { persist } = raft.take();
    raft.receive(0, "b", acknowledged(2, 4));
    expect(raft.commitIndex).toBe(3);
    raft.persisted(0, persist?.ticket ?? 0);
    expect(raft.commitIndex).toBe(4);
  });

  test("entries on a majority of the voters, but not on only half of them", () => {
    const raft = leader(["a", "b", "c", "d"]);
    hears(raft, "b", acknowledged(2, 3));
    expect(raft.commitIndex).toBe(0);
    hears(raft, "c", acknowledged(2, 3));
    expect(raft.commitIndex).toBe(3);
  });

  test("without counting learners", () => {
    const raft = leader(["a", "b", "c"], [], ["l", "m"]);
    for (const from of ["l", "m"]) hears(raft, from, acknowledged(2, 3));
    expect(raft.commitIndex).toBe(0);
  });

  test("in a joint configuration only with both majorities", () => {
    const raft = leader(["a", "d", "e"], ["a", "b", "c"]);
    for (const from of ["d", "e"]) hears(raft, from, acknowledged(2, 3));
    expect(raft.commitIndex).toBe(0);
    hears(raft, "b", acknowledged(2, 3));
    expect(raft.commitIndex).toBe(3);
    const old = leader(["a", "d", "e"], ["a", "b", "c"]);
    for (const from of ["b", "c"]) hears(old, from, acknowledged(2, 3));
    expect(old.commitIndex).toBe(0);
  });

  test("by numeric order of match indexes, so that 10 is above 9", () => {
    const raft = leader(["a", "b", "c", "d", "e"]);
    for (let count = 0; count < 8; count += 1) raft.propose(0, [Uint8Array.of(1)]);
    settle(raft);
    for (const [from, matchIndex] of [
      ["b", 9],
      ["c", 10],
      ["d", 0],
    ] as const)
      hears(raft, from, acknowledged(2, matchIndex));
    expect(raft.commitIndex).toBe(9);
  });

  test("nothing on responses from an earlier term, or for entries that it does not have", () => {
    const raft = leader();
    hears(raft, "b", acknowledged(1, 3));
    hears(raft, "c", acknowledged(2, 99));
    expect([raft.commitIndex, raft.failed]).toEqual([0, false]);
  });

  test("nothing on the hint in a rejection, and a late acknowledgement does not undo progress", () => {
    const raft = leader();
    const refusal = { type: "AppendEntriesResponse", term: 2, success: false, matchIndex: 0, hintIndex: 1, hintTerm: 1 } as const;
    hears(raft, "b", { ...refusal, prevLogIndex: 2 });
    expect(raft.progress.get("b")).toMatchObject({ matchIndex: 0, nextIndex: 2 });
    hears(raft, "b", acknowledged(2, 3));
    hears(raft, "b", acknowledged(2, 1));
    expect(raft.progress.get("b")?.matchIndex).toBe(3);
  });

  test("and caps the commit index in each heartbeat at the follower's match index", () => {
    const raft = leader();
    hears(raft, "b", acknowledged(2, 3));
    hears(raft, "c", acknowledged(2, 1));
    raft.advance(raft.take().deadline ?? 0);
    const reported = settle(raft).flatMap(({ messages }) =>
      messages.flatMap(({ to, message }) => (message.type === "Heartbeat" ? [[to, message.leaderCommit]] : [])),
    );
    expect(reported).toEqual([
      ["b", 3],
      ["c", 1],
    ]);
  });
});

describe("the state machine is given", () => {
  test("committed entries once they are durable locally, exactly once and in order", () => {
    const raft = startCore();
    raft.receive(0, "b", append(1, [0, 0], [noop(1, 1), command(2, 1)], 2));
    const output = raft.take();
    expect([raft.commitIndex, appliedIn([output])]).toEqual([2, []]);
    raft.persisted(0, output.persist?.ticket ?? 0);
    expect(appliedIn(settle(raft))).toEqual([1, 2]);
  });

  test("every entry after the snapshot again after a restart", () => {
    const entries = [3, 4, 5].map((index) => command(index, 1));
    const raft = startCore({
      hardState: { currentTerm: 1, votedFor: null, commitIndex: 4 },
      snapshot: snapshotAt(2, 1),
      logStart: { index: 2, term: 1 },
      entries,
    });
    expect(appliedIn(settle(raft))).toEqual([3, 4]);
  });

  test("no entry that the snapshot covers, even if the hard state is older", () => {
    const entries = [1, 2, 3].map((index) => command(index, 1));
    const raft = startCore({
      hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 },
      snapshot: snapshotAt(2, 1),
      entries,
    });
    expect([raft.commitIndex, appliedIn(settle(raft))]).toEqual([2, []]);
  });
});

test("an append that follows an entry of a future term is ignored", () => {
  const raft = follower(1, 1);
  expect([messagesOf(hears(raft, "b", append(1, [1, 2], []))), raft.failed]).toEqual([[], false]);
});

test("a leader that disagrees with the last entry of the snapshot stops the follower", () => {
  const hardState = { currentTerm: 2, votedFor: null, commitIndex: 3 };
  const raft = startCore({ hardState, snapshot: snapshotAt(3, 1), logStart: { index: 3, term: 1 } });
  expect(broken(hears(raft, "b", append(2, [3, 2], [command(4, 2)])))).toEqual(["leader completeness"]);
});

test("entries that replace those of several pending batches are durable only with their own batch", () => {
  const raft = follower(1);
  const appends = [2, 3, 4].map((index) => append(1, [index - 1, 1], [command(index, 1)]));
  const tickets = [...appends, append(2, [2, 1], [command(3, 2)])].map((message) => {
    raft.receive(0, "b", message);
    return raft.take().persist?.ticket ?? 0;
  });
  const durable = tickets.map((ticket) => {
    raft.persisted(0, ticket);
    return raft.durableIndex;
  });
  expect(durable).toEqual([2, 2, 2, 3]);
});

test("a pending batch that is replaced in part makes only its remaining entries durable", () => {
  const raft = follower(1);
  for (const message of [
    append(1, [1, 1], [command(2, 1), command(3, 1)]),
    append(1, [3, 1], [command(4, 1)]),
    append(2, [2, 1], [command(3, 2)]),
  ]) {
    raft.receive(0, "b", message);
    raft.take();
  }
  raft.persisted(0, 1);
  expect(raft.durableIndex).toBe(2);
});
