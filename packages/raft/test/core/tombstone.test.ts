/** A returning member gives no opinion until its durable log has reached its tombstone. */
import { describe, expect, test } from "vitest";
import { type Entry, type Message, NO_CONFIGURATION, type Raft } from "../../src/core/index.js";
import { command, configurationEntry, hears, noop, settle, snapshotAt, startCore } from "./one-core.js";

const LATE = 60_000_000;

/** Member a has deleted its log, and has since received entries that list it as a voter. */
function returning(voters: readonly string[], rest: readonly Entry[]): Raft {
  return startCore({
    hardState: { currentTerm: 3, votedFor: null, commitIndex: 2 },
    snapshot: snapshotAt(0, 0, NO_CONFIGURATION),
    entries: [noop(1, 1), configurationEntry(2, 1, voters), ...rest],
    tombstone: { index: 4, term: 2 },
  });
}

function responseTo(raft: Raft, message: Message): Message | undefined {
  return hears(raft, "b", message).flatMap(({ messages }) => messages)[0]?.message;
}

describe.each([
  ["a shorter log", [noop(3, 2)], false],
  ["a longer log of an earlier term", [command(3, 1), command(4, 1), command(5, 1)], false],
  ["the log of its tombstone", [noop(3, 2), command(4, 2)], true],
  ["a shorter log of a later term", [noop(3, 3)], true],
])("with %s", (_log, rest, isCaughtUp) => {
  const last = { lastLogIndex: 9, lastLogTerm: 3 };

  test(`it votes: ${isCaughtUp}`, () => {
    const raft = returning(["a", "b"], rest);
    const granted = { voteGranted: isCaughtUp };
    expect(responseTo(raft, { type: "RequestPreVote", term: 3, proposedTerm: 4, ...last })).toMatchObject(granted);
    expect(responseTo(raft, { type: "RequestVote", term: 4, leadershipTransfer: false, ...last })).toMatchObject(granted);
  });

  test(`it elects itself as the only voter: ${isCaughtUp}`, () => {
    const raft = returning(["a"], rest);
    raft.advance(LATE);
    settle(raft);
    expect(raft.role).toBe(isCaughtUp ? "leader" : "follower");
  });

  test(`it accepts a leadership transfer: ${isCaughtUp}`, () => {
    const raft = returning(["a", "b"], rest);
    hears(raft, "b", { type: "Heartbeat", term: 3, leaderCommit: 0, readRound: 0, leases: false });
    hears(raft, "b", { type: "TimeoutNow", term: 3 });
    expect(raft.role).toBe(isCaughtUp ? "candidate" : "follower");
  });

  test(`it reports that it lacks an entry: ${isCaughtUp}`, () => {
    const request = { type: "EntryStatusRequest", term: 3, requestId: 1, durableIndex: 5, index: 6, entryTerm: 2 } as const;
    expect(responseTo(returning(["a", "b"], rest), request)).toMatchObject({ status: isCaughtUp ? "dontHave" : "haveFaulty" });
  });
});

test("entries count only once they are durable", () => {
  const raft = returning(["a", "b"], []);
  const entries = [noop(3, 2), command(4, 2)];
  raft.receive(0, "b", {
    type: "AppendEntries",
    term: 3,
    prevLogIndex: 2,
    prevLogTerm: 1,
    entries,
    leaderCommit: 4,
    leases: false,
  });
  expect([raft.lastLogIndex, raft.isBehindTombstone]).toEqual([4, true]);
  settle(raft);
  expect(raft.isBehindTombstone).toBe(false);
});
