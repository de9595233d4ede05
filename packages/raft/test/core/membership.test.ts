/** Membership changes in cases that golden scripts cannot reach or would not show. */
import { describe, expect, test } from "vitest";
import type { MemberRecord, MembershipChange, Output, Raft } from "../../src/core/index.js";
import { EMPTY_BYTES } from "../../src/core/types.js";
import { configurationOf } from "./golden-cluster.js";
import {
  append,
  becomeLeader,
  command,
  configurationEntry,
  hears,
  heartbeat,
  noop,
  settle,
  snapshotAt,
  startCore,
  startFollower,
} from "./one-core.js";

const events = (outputs: readonly Output[]): readonly string[] =>
  outputs.flatMap((output) => output.events.map(({ type }) => type));

test("a member learns of its removal from a snapshot that it receives", () => {
  const raft = startCore({
    id: "c",
    hardState: { currentTerm: 1, votedFor: null, commitIndex: 1 },
    entries: [noop(1, 1), command(2, 1)],
  });
  settle(raft);
  const metadata = { ...snapshotAt(9, 1, configurationOf(["a", "b"])), configurationIndex: 8 };
  hears(raft, "a", {
    type: "InstallSnapshot",
    term: 1,
    lastIncludedIndex: 9,
    lastIncludedTerm: 1,
    content: null,
    offset: 0,
    data: EMPTY_BYTES,
    done: true,
  });
  expect(raft.snapshotInstalled(0, metadata)).toBe(true);
  expect(events(settle(raft))).toContain("memberRemoved");
});

describe("a member whose uncommitted addition is replaced by a conflicting snapshot", () => {
  const metadata = (voters: readonly string[], name: string, configurationIndex = 4) => {
    const configuration = configurationOf(voters);
    const members = configuration.members.map((member) => (member.id === "c#0" ? { ...member, name } : member));
    return { ...snapshotAt(4, 2, { ...configuration, members }), configurationIndex };
  };
  const start = (commitIndex: number) => {
    const raft = startCore({
      id: "c",
      hardState: { currentTerm: 2, votedFor: null, commitIndex },
      entries: [noop(1, 1), configurationEntry(2, 1, ["a", "b"]), configurationEntry(3, 1, ["a", "b", "c"])],
      snapshot: snapshotAt(0, 0, configurationOf(["a", "b"])),
    });
    settle(raft);
    return raft;
  };

  test("is not removed if the snapshot has a placeholder with its name", () => {
    const raft = start(2);
    expect(raft.snapshotInstalled(0, metadata(["a", "b", "c#0"], "c"))).toBe(true);
    expect(events(settle(raft))).not.toContain("memberRemoved");
  });

  test("is not removed if the snapshot has a placeholder with its address", () => {
    const raft = start(2);
    const unheard = { id: "c:1#0000000000000000", name: "c:1", address: "c:1" };
    const { configuration, ...position } = metadata(["a", "b"], "c");
    const { members } = configuration;
    const waiting = { ...configuration, learners: [unheard.id], members: [...members, unheard] };
    expect(raft.snapshotInstalled(0, { ...position, configuration: waiting })).toBe(true);
    expect(events(settle(raft))).not.toContain("memberRemoved");
  });

  test("counts as a committed member only once its addition is committed", () => {
    const raft = start(2);
    expect(raft.wasCommittedMember).toBe(false);
    hears(raft, "a", { type: "Heartbeat", term: 2, leaderCommit: 0, readRound: 0, leases: false });
    const heartbeat = { type: "AppendEntries", term: 2, prevLogIndex: 3, prevLogTerm: 1, entries: [], leases: false } as const;
    hears(raft, "a", { ...heartbeat, leaderCommit: 3 });
    expect(raft.wasCommittedMember).toBe(true);
  });

  test("is removed if the snapshot does not list its name", () => {
    const raft = start(2);
    expect(raft.snapshotInstalled(0, metadata(["a", "b"], "c"))).toBe(true);
    expect(events(settle(raft))).toContain("memberRemoved");
  });

  test("is not removed if the snapshot's configuration predates its addition", () => {
    const raft = start(2);
    expect(raft.snapshotInstalled(0, metadata(["a", "b"], "c", 2))).toBe(true);
    expect(events(settle(raft))).not.toContain("memberRemoved");
    // It is taken in now, by an entry after the snapshot.
    const entries = [configurationEntry(5, 2, ["a", "b", "c"])];
    const append = {
      type: "AppendEntries",
      term: 2,
      prevLogIndex: 4,
      prevLogTerm: 2,
      entries,
      leaderCommit: 5,
      leases: false,
    } as const;
    hears(raft, "a", append);
    expect([raft.commitIndex, raft.memberAt]).toEqual([5, 5]);
  });
});

test("a member that learns in one turn of its addition and of a snapshot with its placeholder is removed, and knows that it was a member", () => {
  const raft = startCore({
    id: "c",
    hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 },
    entries: [configurationEntry(1, 1, ["a", "b"]), configurationEntry(2, 1, ["a", "b", "c"])],
    snapshot: snapshotAt(0, 0, configurationOf(["a", "b"])),
  });
  settle(raft);
  const { configuration } = snapshotAt(9, 1, configurationOf(["a", "b", "c#1"]));
  const members = configuration.members.map((member) => (member.id === "c#1" ? { ...member, name: "c" } : member));
  raft.receive(0, "a", {
    type: "AppendEntries",
    term: 1,
    prevLogIndex: 2,
    prevLogTerm: 1,
    entries: [],
    leaderCommit: 2,
    leases: false,
  });
  expect(raft.snapshotInstalled(0, { ...snapshotAt(9, 1, { ...configuration, members }), configurationIndex: 8 })).toBe(true);
  const happened = events(settle(raft));
  expect(happened).toContain("memberRemoved");
  // Asked then, to be noted on the disk: its log will never say it again.
  expect(happened).toContain("configurationCommitted");
  expect(raft.memberAt).toBe(2);
});

test("a member is not removed by a snapshot that omits it if a later log entry lists it", () => {
  const raft = startCore({
    id: "c",
    hardState: { currentTerm: 1, votedFor: null, commitIndex: 0 },
    entries: [noop(1, 1), configurationEntry(2, 1, ["a", "b"]), configurationEntry(3, 1, ["a", "b", "c"])],
  });
  settle(raft);
  const metadata = { ...snapshotAt(2, 1, configurationOf(["a", "b"])), configurationIndex: 2 };
  expect(raft.snapshotInstalled(0, metadata)).toBe(true);
  expect(events(settle(raft))).not.toContain("memberRemoved");
});

describe("a peer's claim that a committed configuration omits this node", () => {
  const start = (commitIndex: number, ...configurations: readonly (readonly string[])[]) =>
    startCore({
      hardState: { currentTerm: 1, votedFor: null, commitIndex },
      entries: configurations.map((voters, position) => configurationEntry(position + 1, 1, voters)),
      snapshot: snapshotAt(0, 0, configurationOf(["b", "c"])),
    });

  test("is believed by a deposed leader whose own later configurations are uncommitted", () => {
    const raft = start(1, ["a", "b", "c"], ["a", "b", "c", "d"], ["a", "b", "c"], ["a", "b", "c", "e"]);
    expect([raft.isLeftOutBy(2), raft.isLeftOutBy(3), raft.isLeftOutBy(4), raft.isLeftOutBy(9)]).toEqual([
      true,
      true,
      true,
      true,
    ]);
  });

  test("is ignored by a member that has been added since", () => {
    const raft = start(1, ["a", "b", "c"], ["a", "b", "c", "d"]);
    expect(raft.isLeftOutBy(0)).toBe(false);
  });

  test("is ignored by a node whose addition is not yet committed", () => {
    const raft = start(0, ["b", "c", "d"], ["a", "b", "c"], ["a", "b", "c", "d"]);
    expect([raft.isLeftOutBy(0), raft.isLeftOutBy(1), raft.isLeftOutBy(2)]).toEqual([false, false, false]);
  });
});

const MEMBERS = { kind: "members", add: [], addLearners: [], promote: [], demote: [], remove: [] } as const;
const record = (id: string): MemberRecord => ({ id, name: id, address: `${id}:1` });

function acknowledge(raft: Raft, from: string, now: number, matchIndex = raft.lastLogIndex): void {
  raft.receive(now, from, {
    type: "AppendEntriesResponse",
    term: 1,
    success: true,
    prevLogIndex: 0,
    matchIndex,
    hintIndex: 0,
    hintTerm: 0,
  });
  settle(raft);
}

test("a voter is not removed while the remaining voters lag far behind, even if they respond", () => {
  const raft = startCore({ options: { maxInflightMessages: 2, maxEntriesPerMessage: 1 } });
  becomeLeader(raft);
  acknowledge(raft, "b", 0);
  acknowledge(raft, "c", 0);
  raft.propose(
    0,
    Array.from({ length: 10 }, () => EMPTY_BYTES),
  );
  settle(raft);
  acknowledge(raft, "b", 0);
  // c has the first of eleven, and two more are on their way.
  expect([raft.commitIndex, raft.progress.get("c")?.nextIndex]).toEqual([11, 4]);
  expect(raft.changeMembership(0, { ...MEMBERS, remove: ["b"] })).toEqual({ refusal: "votersNotReady" });
  acknowledge(raft, "c", 0, 9);
  // The rest is on its way.
  expect(raft.changeMembership(0, { ...MEMBERS, remove: ["b"] })).toHaveProperty("index");
});

test("a member that cannot be encoded in a configuration is rejected before it reaches the log", () => {
  const raft = startCore();
  becomeLeader(raft);
  for (const from of ["b", "c"]) acknowledge(raft, from, 0);
  const last = raft.lastLogIndex;
  const impossible: readonly MembershipChange[] = [
    { kind: "readdress", id: "b", address: "x".repeat(257) },
    { ...MEMBERS, add: [{ ...record("d"), name: "" }] },
    { ...MEMBERS, addLearners: [record("\ud800")] },
    { kind: "identify", from: "b", to: "d".repeat(82), name: "d" },
  ];
  for (const [requestId, change] of impossible.entries()) {
    expect(() => raft.changeMembership(0, change)).toThrow(RangeError);
    expect(() => raft.forwardChange(0, requestId, change, null)).toThrow(RangeError);
    hears(raft, "b", { type: "ChangeRequest", term: 1, requestId: requestId + 1, change, expectedIndex: null });
  }
  expect([raft.failed, raft.role, raft.lastLogIndex]).toEqual([false, "leader", last]);
});

test("a member that was added and removed before it ever connected can be added again", () => {
  const raft = startCore();
  becomeLeader(raft);
  const unheard = record("d#0000000000000000");
  const done = (): void => {
    for (const from of ["b", "c"]) acknowledge(raft, from, 0);
  };
  done();
  for (const change of [{ addLearners: [unheard] }, { remove: [unheard.id] }, { addLearners: [unheard] }]) {
    expect(raft.changeMembership(0, { ...MEMBERS, ...change })).toHaveProperty("index");
    settle(raft);
    done();
  }
});

describe("an address", () => {
  const lead = (): Raft => {
    const raft = startCore();
    becomeLeader(raft);
    acknowledge(raft, "b", 0);
    acknowledge(raft, "c", 0);
    return raft;
  };

  test("belongs to only one member", () => {
    const raft = lead();
    expect(raft.changeMembership(0, { ...MEMBERS, add: [{ ...record("d"), address: "c:1" }] })).toEqual({
      refusal: "addressTaken",
    });
    const twice = [record("d"), { ...record("e"), address: "d:1" }];
    expect(raft.changeMembership(0, { ...MEMBERS, addLearners: twice })).toEqual({ refusal: "addressTaken" });
  });

  test("may be taken over from a member that is removed in the same change", () => {
    const raft = lead();
    const add = [{ ...record("d"), address: "c:1" }];
    expect(raft.changeMembership(0, { ...MEMBERS, add, remove: ["c"] })).toHaveProperty("index");
  });
});

describe("learner catch-up", () => {
  /** Leads alone, with learners b and c that are to vote: b has caught up, c was never heard. */
  const waitsForC = (): Raft => {
    const raft = startCore({ snapshot: snapshotAt(0, 0, configurationOf(["a"])) });
    raft.advance(raft.take().deadline ?? 0);
    settle(raft);
    raft.changeMembership(0, { ...MEMBERS, add: [record("b"), record("c")] });
    settle(raft);
    acknowledge(raft, "b", 0);
    return raft;
  };
  /** The member lives, and its disk takes nothing in. */
  const livesOn = (raft: Raft, from: string, now: number): void => {
    for (let at = 0; at < now; at += 100_000) {
      raft.advance(at);
      settle(raft);
      raft.receive(at, from, { type: "HeartbeatResponse", term: 1, readRound: 0, grantsLease: false });
      settle(raft);
    }
  };
  const writeMuch = (raft: Raft): void => {
    raft.propose(
      0,
      Array.from({ length: 1000 }, () => EMPTY_BYTES),
    );
    settle(raft);
  };

  test("starts again for each change, because earlier progress may be outdated", () => {
    const raft = waitsForC();
    raft.changeMembership(0, { kind: "cancel" });
    settle(raft);
    writeMuch(raft);
    expect(raft.changeMembership(0, { ...MEMBERS, promote: ["b"] })).not.toHaveProperty("refusal");
    settle(raft);
    expect(raft.configuration.votersOutgoing).toEqual([]);
    expect(raft.configuration.staged?.promote).toEqual(["b"]);
    acknowledge(raft, "b", 0);
    expect(raft.configuration.voters).toEqual(["a", "b"]);
  });

  test("resumes if a learner falls behind while the change waits for another learner", () => {
    const raft = waitsForC();
    writeMuch(raft);
    livesOn(raft, "b", 5_000_000);
    acknowledge(raft, "c", 5_000_000);
    acknowledge(raft, "c", 5_000_000);
    expect(raft.configuration.votersOutgoing).toEqual([]);
    acknowledge(raft, "b", 5_000_000);
    acknowledge(raft, "b", 5_000_000);
    acknowledge(raft, "c", 5_000_000);
    expect(raft.configuration.voters).toEqual(["a", "b", "c"]);
  });

  test("does not complete a change until a quorum of the new voters responds", () => {
    const raft = startCore();
    becomeLeader(raft);
    acknowledge(raft, "b", 0);
    raft.changeMembership(0, { ...MEMBERS, add: [record("d")], remove: ["a", "b"] });
    settle(raft);
    acknowledge(raft, "b", 0);
    // c says nothing: of c and d, who would vote, only one is there.
    livesOn(raft, "b", 2_000_000);
    for (const from of ["b", "d"]) acknowledge(raft, from, 2_000_000);
    for (const from of ["b", "d"]) acknowledge(raft, from, 2_000_000);
    expect([raft.role, raft.configuration.votersOutgoing]).toEqual(["leader", []]);
    acknowledge(raft, "c", 2_000_000);
    expect(raft.configuration.votersOutgoing).toEqual(["a", "b", "c"]);
  });
});

test.each([
  ["removes a member of an earlier committed configuration", ["a", "b"], true],
  ["does not remove a node that only the replaced entry listed", ["b"], false],
])("a snapshot that replaces an uncommitted configuration %s", (_what, voters, isRemoved) => {
  const raft = startFollower({ snapshot: snapshotAt(0, 0, configurationOf(voters)) });
  hears(raft, "b", append(1, [0, 0], [noop(1, 1), configurationEntry(2, 1, ["a", "b", "c"])]));
  hears(raft, "b", heartbeat(2));
  raft.snapshotInstalled(0, { ...snapshotAt(3, 2, configurationOf(["b"])), configurationIndex: 2 });
  expect(events(settle(raft)).includes("memberRemoved")).toBe(isRemoved);
});
