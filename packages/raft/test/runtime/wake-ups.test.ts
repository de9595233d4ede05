/**
 * When a node wakes and sends: the messages per command, which messages wait for the disk, and reading input before timers fire.
 */
import { expect, test } from "vitest";
import type { AppendEntries } from "../../src/core/index.js";
import { WITHOUT_COMMITS } from "../../src/runtime/api/event-stream.js";
import { BLOCK_ENTRIES } from "../../src/runtime/group/divergence/applied-checksums.js";
import { DelayedNotices, RepeatedAcks } from "../../src/runtime/group/peers/steady-writes.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { NodeBench } from "./node-bench.js";

const INITIAL_MEMBERS = ["a", "b", "c"];

function leadingBench(): NodeBench {
  const bench = new NodeBench(new BytesDisk(), INITIAL_MEMBERS);
  bench.found();
  bench.lead();
  acknowledge(bench, 1);
  bench.said("AppendEntries");
  return bench;
}

function acknowledge(bench: NodeBench, matchIndex: number, name = "b"): void {
  const term = bench.host.status().currentTerm;
  bench.tell(name, {
    type: "AppendEntriesResponse",
    term,
    success: true,
    prevLogIndex: matchIndex - 1,
    matchIndex,
    hintIndex: 0,
    hintTerm: 0,
  });
}

const reported = (bench: NodeBench): readonly (readonly [number, number])[] =>
  (bench.said("AppendEntries") as AppendEntries[]).map(({ entries, leaderCommit }) => [entries.length, leaderCommit] as const);

test("the commit index is piggybacked on the next command if one follows at once", () => {
  const bench = leadingBench();
  bench.clock.run();
  bench.said("AppendEntries");
  bench.propose(1, [], () => bench.propose(2));
  bench.clock.run();
  const first = bench.host.status().commitIndex + 1;
  // To b, which has answered; c is still asked about its log.
  expect(reported(bench)).toEqual([[1, first - 1]]);
  acknowledge(bench, first);
  bench.clock.run();
  expect(reported(bench)).toEqual([[1, first]]);
  bench.close();
});

test("the commit index is sent separately if no command follows", () => {
  const bench = leadingBench();
  bench.clock.run();
  bench.said("AppendEntries");
  bench.propose(1);
  bench.clock.run();
  const first = bench.host.status().commitIndex + 1;
  expect(reported(bench)).toEqual([[1, first - 1]]);
  acknowledge(bench, first);
  bench.clock.run();
  expect(reported(bench)).toEqual([[0, first]]);
  bench.close();
});

/** Commits one command, and returns what the leader sends once it is committed. */
function commitOne(bench: NodeBench, propose = (): unknown => bench.propose(1)): ReturnType<typeof reported> {
  propose();
  bench.clock.run();
  reported(bench);
  acknowledge(bench, bench.host.status().lastLogIndex);
  bench.clock.run();
  return reported(bench);
}

function steadyBench(): NodeBench {
  const bench = leadingBench();
  for (let count = 0; count < 10; count += 1) commitOne(bench);
  return bench;
}

test("in a steady stream, a commit notice waits up to four milliseconds for the next command", () => {
  const bench = steadyBench();
  expect(commitOne(bench)).toEqual([]);
  bench.clock.advance(5);
  expect(reported(bench)).toEqual([[0, bench.host.status().commitIndex]]);
  // No command followed, so the next one may depend on the notice.
  expect(commitOne(bench)).toEqual([[0, bench.host.status().commitIndex]]);
  bench.close();
});

test("in a slower stream, a commit notice waits longer, but at most ten milliseconds", () => {
  const bench = steadyBench();
  for (const pause of [3, 5, 9]) {
    expect(commitOne(bench)).toEqual([]);
    bench.clock.advance(pause);
    expect(reported(bench)).toEqual([]);
  }
  expect(commitOne(bench)).toEqual([]);
  bench.clock.advance(11);
  expect(reported(bench)).toEqual([[0, bench.host.status().commitIndex]]);
  bench.close();
});

test("a follower with a waiting caller learns of the commit before the leader applies the command", () => {
  const bench = leadingBench();
  const term = bench.host.status().currentTerm;
  bench.hears("b", { type: "ProposeRequest", term, requestId: 1, entryType: "command", commands: [Uint8Array.of(1)] });
  reported(bench);
  const { runner } = bench.host.running ?? expect.unreachable();
  let toldBeforeApplying: unknown;
  runner.onResults = () => {
    toldBeforeApplying = reported(bench);
  };
  acknowledge(bench, bench.host.status().lastLogIndex);
  bench.clock.run();
  expect(toldBeforeApplying).toEqual([[0, bench.host.status().commitIndex]]);
  bench.close();
});

test("listeners that follow only the cluster's state are not woken by a command", () => {
  const bench = steadyBench();
  bench.events.length = 0;
  commitOne(bench);
  expect(new Set(bench.events.map(({ type }) => type))).toEqual(new Set(WITHOUT_COMMITS.except));
  bench.close();
});

test("a follower that has forwarded a command or a read does not wait for a delayed commit notice", () => {
  const bench = steadyBench();
  const term = bench.host.status().currentTerm;
  const forward = (): unknown =>
    bench.hears("b", { type: "ProposeRequest", term, requestId: 1, entryType: "command", commands: [Uint8Array.of(1)] });
  expect(commitOne(bench, forward)).toEqual([[0, bench.host.status().commitIndex]]);
  expect(commitOne(bench)).toEqual([]);
  bench.close();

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
  const isOmitted = (prevLogIndex: number, matchIndex: number, now: number, term = 1): boolean =>
    acks.isRepeated(
      { type: "AppendEntriesResponse", term, success: true, prevLogIndex, matchIndex, hintIndex: 0, hintTerm: 0 },
      now,
    );
  expect([isOmitted(0, 1, 0), isOmitted(1, 1, 1), isOmitted(1, 1, 2)]).toEqual([false, true, false]);
  // Entries that are sent again, a late repetition, and a repetition in another term.
  expect([isOmitted(1, 2, 3), isOmitted(1, 2, 4)]).toEqual([false, false]);
  expect([isOmitted(2, 3, 5), isOmitted(3, 3, 20_000)]).toEqual([false, false]);
  expect([isOmitted(3, 4, 20_001), isOmitted(4, 4, 20_002, 2)]).toEqual([false, false]);
});

/** Both followers store an entry, so that it commits before it is durable on the leader. */
function committedElsewhere(propose: (bench: NodeBench) => void): { readonly bench: NodeBench; readonly first: number } {
  const bench = leadingBench();
  acknowledge(bench, 1, "c");
  bench.clock.run();
  bench.said("AppendEntries");
  bench.syncs.holds = true;
  propose(bench);
  bench.clock.run();
  const first = bench.host.status().commitIndex + 1;
  expect(reported(bench)).toEqual([
    [1, first - 1],
    [1, first - 1],
  ]);
  for (const name of ["b", "c"]) acknowledge(bench, first, name);
  bench.clock.run();
  expect(bench.host.status().commitIndex).toBe(first);
  return { bench, first };
}

test("the commit index is also piggybacked on a command that follows the leader's own sync", () => {
  const { bench, first } = committedElsewhere((leader) => leader.propose(1, [], () => leader.propose(2)));
  expect(reported(bench)).toEqual([]);
  bench.syncs.release();
  bench.clock.run();
  expect(reported(bench)).toEqual([
    [1, first],
    [1, first],
  ]);
  bench.close();
});

test("if the leader's sync is slow, followers get the commit index after two milliseconds", () => {
  const { bench, first } = committedElsewhere((leader) => leader.propose(1));
  expect(reported(bench)).toEqual([]);
  bench.clock.advance(3);
  expect(reported(bench)).toEqual([
    [0, first],
    [0, first],
  ]);
  bench.syncs.release();
  bench.close();
});

test("a leader that has stepped down sends no delayed commit notice", () => {
  const { bench } = committedElsewhere((leader) => leader.propose(1));
  const term = bench.host.status().currentTerm + 1;
  bench.hears("b", { type: "RequestVoteResponse", term, voteGranted: false });
  expect(bench.role).toBe("follower");
  bench.clock.advance(3);
  bench.syncs.release();
  bench.clock.run();
  expect(reported(bench)).toEqual([]);
  bench.close();
});

test("the commit notice for a forwarded command does not wait for the leader's disk", () => {
  const { bench, first } = committedElsewhere((leader) => {
    const term = leader.host.status().currentTerm;
    leader.hears("b", { type: "ProposeRequest", term, requestId: 1, entryType: "command", commands: [Uint8Array.of(1)] });
  });
  expect(reported(bench)).toEqual([
    [0, first],
    [0, first],
  ]);
  bench.syncs.release();
  bench.close();
});

test("the commit notice for a removed member does not wait for the leader's disk", () => {
  const names = ["a", "b", "c", "d", "e"];
  const bench = new NodeBench(new BytesDisk(), names);
  bench.found();
  bench.lead();
  for (const name of names.slice(1)) acknowledge(bench, 1, name);
  bench.clock.run();
  bench.syncs.holds = true;
  bench.host.running?.driver.feed((raft, now) => {
    const remove = raft.configuration.members.flatMap(({ id, name }) => (name === "e" ? [id] : []));
    raft.changeMembership(now, { kind: "members", add: [], addLearners: [], promote: [], demote: [], remove });
  });
  bench.propose(1);
  bench.clock.run();
  // The joint configuration and the command, and then the new configuration.
  const last = bench.host.status().commitIndex + 3;
  for (const index of [last - 1, last]) {
    reported(bench);
    for (const name of names.slice(1)) acknowledge(bench, index, name);
    bench.clock.run();
    expect(bench.host.status().commitIndex).toBe(index);
  }
  expect(reported(bench)).toContainEqual([0, last]);
  bench.syncs.release();
  // Its next response shows that it has been told, even if it is only the response to a heartbeat.
  bench.clock.advance(1);
  const { currentTerm: term } = bench.host.status();
  expect(bench.events.map(({ type }) => type)).not.toContain("farewellEnded");
  bench.hears("e", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: true });
  expect(bench.events.map(({ type }) => type)).toContain("farewellEnded");
  bench.close();
});

test("a follower reports its applied index with its next response, not in a separate message", () => {
  const bench = new NodeBench(new BytesDisk(), INITIAL_MEMBERS);
  bench.found();
  const entries = Array.from({ length: BLOCK_ENTRIES }, (_, position) => {
    return { index: position + 1, term: 1, type: "command", data: Uint8Array.of(1) } as const;
  });
  bench.transport.kinds.length = 0;
  const append = { type: "AppendEntries", term: 1, leases: false } as const;
  bench.hears("b", { ...append, prevLogIndex: 0, prevLogTerm: 0, leaderCommit: BLOCK_ENTRIES, entries });
  expect(bench.values).toHaveLength(BLOCK_ENTRIES);
  expect(bench.transport.kinds).toEqual(["AppendEntriesResponse"]);
  bench.hears("b", { type: "Heartbeat", term: 1, leaderCommit: BLOCK_ENTRIES, readRound: 0, leases: false });
  expect(bench.transport.kinds).toEqual(["AppendEntriesResponse", "appliedBlock", "HeartbeatResponse"]);
  bench.close();
});

test("a follower whose election timer fires on time reads pending messages before it campaigns", () => {
  const bench = new NodeBench(new BytesDisk(), INITIAL_MEMBERS);
  bench.found();
  const heartbeat = { type: "Heartbeat", term: 1, leaderCommit: 0, readRound: 0, leases: false } as const;
  bench.hears("b", heartbeat);
  const timeouts = (): number => bench.events.filter(({ type }) => type === "electionTimeout").length;
  const before = timeouts();
  for (let millis = 0; millis < 10_000; millis += 1) {
    // It is in the socket when the timer fires, and is read in the poll phase after that.
    if (millis % 900 === 0) bench.clock.setImmediate(() => bench.tell("b", heartbeat));
    bench.clock.advance(1);
  }
  expect(timeouts()).toBe(before);
  bench.close();
});

test("neither a follower nor a leader lets a sync block the application", () => {
  const bench = new NodeBench(new BytesDisk(), INITIAL_MEMBERS);
  bench.found();
  const entry = { index: 1, term: 1, type: "noop", data: new Uint8Array(0) } as const;
  const append = { prevLogIndex: 0, prevLogTerm: 0, leaderCommit: 0, leases: false, entries: [entry] } as const;
  bench.hears("b", { type: "AppendEntries", term: 1, ...append });
  expect(bench.syncs.mayBlock).toBe(false);
  bench.lead();
  expect(bench.syncs.mayBlock).toBe(false);
  bench.propose(1);
  bench.clock.run();
  expect(bench.syncs.mayBlock).toBe(false);
  bench.close();
});
