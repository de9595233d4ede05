/**
 * When a node wakes and sends: the messages per command, which messages wait for the disk, and reading input before timers fire.
 */
import { expect, test } from "vitest";
import type { AppendEntries } from "../../src/core/index.js";
import { WITHOUT_COMMITS } from "../../src/runtime/api/event-stream.js";
import { BLOCK_ENTRIES } from "../../src/runtime/group/divergence/applied-checksums.js";
import { DelayedNotices, RepeatedAcks } from "../../src/runtime/group/loop/steady-writes.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { NodeHarness } from "./node-harness.js";

const INITIAL_MEMBERS = ["a", "b", "c"];

function leadingHarness(): NodeHarness {
  const harness = new NodeHarness(new BytesDisk(), INITIAL_MEMBERS);
  harness.found();
  harness.lead();
  acknowledge(harness, 1);
  harness.said("AppendEntries");
  return harness;
}

function acknowledge(harness: NodeHarness, matchIndex: number, name = "b"): void {
  const term = harness.host.status().currentTerm;
  harness.tell(name, {
    type: "AppendEntriesResponse",
    term,
    success: true,
    prevLogIndex: matchIndex - 1,
    matchIndex,
    hintIndex: 0,
    hintTerm: 0,
  });
}

const reported = (harness: NodeHarness): readonly (readonly [number, number])[] =>
  (harness.said("AppendEntries") as AppendEntries[]).map(({ entries, leaderCommit }) => [entries.length, leaderCommit] as const);

test("the commit index is piggybacked on the next command if one follows at once", () => {
  const harness = leadingHarness();
  harness.clock.run();
  harness.said("AppendEntries");
  harness.propose(1, [], () => harness.propose(2));
  harness.clock.run();
  const first = harness.host.status().commitIndex + 1;
  // The entries go to b, which has responded. c is still being probed.
  expect(reported(harness)).toEqual([[1, first - 1]]);
  acknowledge(harness, first);
  harness.clock.run();
  expect(reported(harness)).toEqual([[1, first]]);
  harness.close();
});

test("the commit index is sent separately if no command follows", () => {
  const harness = leadingHarness();
  harness.clock.run();
  harness.said("AppendEntries");
  harness.propose(1);
  harness.clock.run();
  const first = harness.host.status().commitIndex + 1;
  expect(reported(harness)).toEqual([[1, first - 1]]);
  acknowledge(harness, first);
  harness.clock.run();
  expect(reported(harness)).toEqual([[0, first]]);
  harness.close();
});

/** Commits one command, and returns what the leader sends once it is committed. */
function commitOne(harness: NodeHarness, propose = (): unknown => harness.propose(1)): ReturnType<typeof reported> {
  propose();
  harness.clock.run();
  reported(harness);
  acknowledge(harness, harness.host.status().lastLogIndex);
  harness.clock.run();
  return reported(harness);
}

function steadyHarness(): NodeHarness {
  const harness = leadingHarness();
  for (let count = 0; count < 10; count += 1) commitOne(harness);
  return harness;
}

test("in a steady stream, a commit notice waits up to four milliseconds for the next command", () => {
  const harness = steadyHarness();
  expect(commitOne(harness)).toEqual([]);
  harness.clock.advance(5);
  expect(reported(harness)).toEqual([[0, harness.host.status().commitIndex]]);
  // No command followed, so the next one may depend on the notice.
  expect(commitOne(harness)).toEqual([[0, harness.host.status().commitIndex]]);
  harness.close();
});

test("in a slower stream, a commit notice waits longer, but at most ten milliseconds", () => {
  const harness = steadyHarness();
  for (const pause of [3, 5, 9]) {
    expect(commitOne(harness)).toEqual([]);
    harness.clock.advance(pause);
    expect(reported(harness)).toEqual([]);
  }
  expect(commitOne(harness)).toEqual([]);
  harness.clock.advance(11);
  expect(reported(harness)).toEqual([[0, harness.host.status().commitIndex]]);
  harness.close();
});

test("a follower with a waiting caller learns of the commit before the leader applies the command", () => {
  const harness = leadingHarness();
  const term = harness.host.status().currentTerm;
  harness.hears("b", { type: "ProposeRequest", term, requestId: 1, entryType: "command", commands: [Uint8Array.of(1)] });
  reported(harness);
  const { runner } = harness.host.running ?? expect.unreachable();
  let toldBeforeApplying: unknown;
  runner.onResults = () => {
    toldBeforeApplying = reported(harness);
  };
  acknowledge(harness, harness.host.status().lastLogIndex);
  harness.clock.run();
  expect(toldBeforeApplying).toEqual([[0, harness.host.status().commitIndex]]);
  harness.close();
});

test("listeners that follow only the cluster's state are not woken by a command", () => {
  const harness = steadyHarness();
  harness.events.length = 0;
  commitOne(harness);
  expect(new Set(harness.events.map(({ type }) => type))).toEqual(new Set(WITHOUT_COMMITS.except));
  harness.close();
});

test("a follower that has forwarded a command or a read does not wait for a delayed commit notice", () => {
  const harness = steadyHarness();
  const term = harness.host.status().currentTerm;
  const forward = (): unknown =>
    harness.hears("b", { type: "ProposeRequest", term, requestId: 1, entryType: "command", commands: [Uint8Array.of(1)] });
  expect(commitOne(harness, forward)).toEqual([[0, harness.host.status().commitIndex]]);
  expect(commitOne(harness)).toEqual([]);
  harness.close();

  const notices = new DelayedNotices();
  const notice = (index: number): AppendEntries => ({
    type: "AppendEntries",
    term,
    prevLogIndex: index,
    prevLogTerm: term,
    entries: [],
    leaderCommit: index,
    leases: false,
  });
  for (let index = 1; index <= 10; index += 1) notices.delays("b", notice(index), true, index);
  expect(notices.expedite("b", 10)).toEqual({ to: "b", message: notice(10) });
});

test("a follower suppresses one immediate duplicate of an acknowledgement, and no other response", () => {
  const acks = new RepeatedAcks();
  const isOmitted = (prevLogIndex: number, matchIndex: number, now: number, term = 1, isQuiescent = false): boolean =>
    acks.isRepeated(
      { type: "AppendEntriesResponse", term, success: true, prevLogIndex, matchIndex, hintIndex: 0, hintTerm: 0 },
      now,
      isQuiescent,
    );
  expect([isOmitted(0, 1, 0), isOmitted(1, 1, 1), isOmitted(1, 1, 2)]).toEqual([false, true, false]);
  // Entries that are sent again, a late repetition, and a repetition in another term.
  expect([isOmitted(1, 2, 3), isOmitted(1, 2, 4)]).toEqual([false, false]);
  expect([isOmitted(2, 3, 5), isOmitted(3, 3, 20_000)]).toEqual([false, false]);
  expect([isOmitted(3, 4, 20_001), isOmitted(4, 4, 20_002, 2)]).toEqual([false, false]);
  // A leader that has quiesced waits for no response, however late its notice arrives.
  expect([isOmitted(4, 5, 30_000), isOmitted(5, 5, 90_000, 1, true)]).toEqual([false, true]);
});

/** Both followers store an entry, so that it commits before it is durable on the leader. */
function committedElsewhere(propose: (harness: NodeHarness) => void): { readonly harness: NodeHarness; readonly first: number } {
  const harness = leadingHarness();
  acknowledge(harness, 1, "c");
  harness.clock.run();
  harness.said("AppendEntries");
  harness.syncs.holds = true;
  propose(harness);
  harness.clock.run();
  const first = harness.host.status().commitIndex + 1;
  expect(reported(harness)).toEqual([
    [1, first - 1],
    [1, first - 1],
  ]);
  for (const name of ["b", "c"]) acknowledge(harness, first, name);
  harness.clock.run();
  expect(harness.host.status().commitIndex).toBe(first);
  return { harness, first };
}

test("the commit index is also piggybacked on a command that follows the leader's own sync", () => {
  const { harness, first } = committedElsewhere((leader) => leader.propose(1, [], () => leader.propose(2)));
  expect(reported(harness)).toEqual([]);
  harness.syncs.release();
  harness.clock.run();
  expect(reported(harness)).toEqual([
    [1, first],
    [1, first],
  ]);
  harness.close();
});

test("if the leader's sync is slow, followers get the commit index after two milliseconds", () => {
  const { harness, first } = committedElsewhere((leader) => leader.propose(1));
  expect(reported(harness)).toEqual([]);
  harness.clock.advance(3);
  expect(reported(harness)).toEqual([
    [0, first],
    [0, first],
  ]);
  harness.syncs.release();
  harness.close();
});

test("a leader that has stepped down sends no delayed commit notice", () => {
  const { harness } = committedElsewhere((leader) => leader.propose(1));
  const term = harness.host.status().currentTerm + 1;
  harness.hears("b", { type: "RequestVoteResponse", term, voteGranted: false });
  expect(harness.role).toBe("follower");
  harness.clock.advance(3);
  harness.syncs.release();
  harness.clock.run();
  expect(reported(harness)).toEqual([]);
  harness.close();
});

test("the commit notice for a forwarded command does not wait for the leader's disk", () => {
  const { harness, first } = committedElsewhere((leader) => {
    const term = leader.host.status().currentTerm;
    leader.hears("b", { type: "ProposeRequest", term, requestId: 1, entryType: "command", commands: [Uint8Array.of(1)] });
  });
  expect(reported(harness)).toEqual([
    [0, first],
    [0, first],
  ]);
  harness.syncs.release();
  harness.close();
});

test("the commit notice for a removed member does not wait for the leader's disk", () => {
  const names = ["a", "b", "c", "d", "e"];
  const harness = new NodeHarness(new BytesDisk(), names);
  harness.found();
  harness.lead();
  for (const name of names.slice(1)) acknowledge(harness, 1, name);
  harness.clock.run();
  harness.syncs.holds = true;
  harness.host.running?.driver.feed((raft, now) => {
    const remove = raft.configuration.members.flatMap(({ id, name }) => (name === "e" ? [id] : []));
    raft.changeMembership(now, { kind: "members", add: [], addLearners: [], promote: [], demote: [], remove });
  });
  harness.propose(1);
  harness.clock.run();
  // The joint configuration and the command, and then the new configuration.
  const last = harness.host.status().commitIndex + 3;
  for (const index of [last - 1, last]) {
    reported(harness);
    for (const name of names.slice(1)) acknowledge(harness, index, name);
    harness.clock.run();
    expect(harness.host.status().commitIndex).toBe(index);
  }
  expect(reported(harness)).toContainEqual([0, last]);
  harness.syncs.release();
  // Its next response shows that it has been told, even if it is only the response to a heartbeat.
  harness.clock.advance(1);
  const { currentTerm: term } = harness.host.status();
  expect(harness.events.map(({ type }) => type)).not.toContain("farewellEnded");
  harness.hears("e", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: true });
  expect(harness.events.map(({ type }) => type)).toContain("farewellEnded");
  harness.close();
});

test("a follower reports its applied index with its next response, not in a separate message", () => {
  const harness = new NodeHarness(new BytesDisk(), INITIAL_MEMBERS);
  harness.found();
  const entries = Array.from({ length: BLOCK_ENTRIES }, (_, position) => {
    return { index: position + 1, term: 1, type: "command", data: Uint8Array.of(1) } as const;
  });
  harness.transport.kinds.length = 0;
  const append = { type: "AppendEntries", term: 1, leases: false } as const;
  harness.hears("b", { ...append, prevLogIndex: 0, prevLogTerm: 0, leaderCommit: BLOCK_ENTRIES, entries });
  expect(harness.values).toHaveLength(BLOCK_ENTRIES);
  expect(harness.transport.kinds).toEqual(["AppendEntriesResponse"]);
  harness.hears("b", { type: "Heartbeat", term: 1, leaderCommit: BLOCK_ENTRIES, readRound: 0, leases: false });
  expect(harness.transport.kinds).toEqual(["AppendEntriesResponse", "results", "appliedBlock", "HeartbeatResponse"]);
  harness.close();
});

test("a follower whose election timer fires on time reads pending messages before it campaigns", () => {
  const harness = new NodeHarness(new BytesDisk(), INITIAL_MEMBERS);
  harness.found();
  const heartbeat = { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false } as const;
  harness.hears("b", heartbeat);
  const timeouts = (): number => harness.events.filter(({ type }) => type === "electionTimeout").length;
  const before = timeouts();
  for (let millis = 0; millis < 10_000; millis += 1) {
    // It is in the socket when the timer fires, and is read in the poll phase after that.
    if (millis % 900 === 0) harness.clock.setImmediate(() => harness.tell("b", heartbeat));
    harness.clock.advance(1);
  }
  expect(timeouts()).toBe(before);
  harness.close();
});

test("neither a follower nor a leader lets a sync block the application", () => {
  const harness = new NodeHarness(new BytesDisk(), INITIAL_MEMBERS);
  harness.found();
  const entry = { index: 1, term: 1, type: "noop", data: new Uint8Array(0) } as const;
  const append = { prevLogIndex: 0, prevLogTerm: 0, leaderCommit: 0, leases: false, entries: [entry] } as const;
  harness.hears("b", { type: "AppendEntries", term: 1, ...append });
  expect(harness.syncs.mayBlock).toBe(false);
  harness.lead();
  expect(harness.syncs.mayBlock).toBe(false);
  harness.propose(1);
  harness.clock.run();
  expect(harness.syncs.mayBlock).toBe(false);
  harness.close();
});
