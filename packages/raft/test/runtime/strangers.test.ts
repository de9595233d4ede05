/**
 * Nodes that are not yet members, or no longer members: their admission, responses and removal notices (dissertation section
 * 4.1).
 */

import { beforeEach, describe, expect, test } from "vitest";
import { encodeConfiguration } from "../../src/core/index.js";
import { isPlaceholder } from "../../src/core/membership/configuration.js";
import { submitChange } from "../../src/runtime/group/requests.js";
import type { MembershipProgress, PeerHello } from "../../src/runtime/index.js";
import { memberId, memberName } from "../../src/runtime/member-id.js";
import { supports } from "../../src/runtime/wire/features.js";
import { PROTOCOL_VERSION } from "../../src/runtime/wire/handshake.js";
import { encodeMessage } from "../../src/runtime/wire/messages.js";
import { encodeNote } from "../../src/runtime/wire/payload.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { NodeHarness } from "./node-harness.js";

let harness: NodeHarness;
beforeEach(() => {
  harness = new NodeHarness(new BytesDisk());
  harness.lead();
});

function hello(name: string, incarnation: bigint): PeerHello {
  return { clusterId: harness.handler.hello().clusterId, name, incarnation, boot: 1, founders: [], version: PROTOCOL_VERSION };
}

test.each([14, undefined])("a peer is refused with the upgrade step if a custom transport reports the version %s", (version) => {
  const peer = hello("d", 4n);
  expect(harness.handler.greet(peer, "accepted")).toBeNull();
  expect(harness.handler.greet({ ...peer, version: version as number }, "accepted")).toContain(
    `version ${version} for d, but this node needs 15 or later: upgrade every member to release 0.14.0 first`,
  );
});

test("a peer supports a feature only once it is connected", () => {
  const { peers } = harness.host.hostProcess;
  const isSupported = () => supports(peers.helloOf(memberId("d", 4n)), "base");
  expect(isSupported()).toBe(false);
  dialed("d", hello("d", 4n));
  expect(isSupported()).toBe(true);
});

/** Runs a membership change as far as it can proceed without help from other nodes. */
function change(
  wanted: Parameters<typeof submitChange>[1],
  onProgress: ((progress: MembershipProgress) => void) | null = null,
): void {
  submitChange(
    harness.host,
    wanted,
    { expectedIndex: null, timeoutMs: undefined, onProgress, untilCommitted: false, force: true },
    () => {},
  );
  harness.clock.run();
}

const hearsAt = (at: NodeHarness, from: PeerHello, payload: Uint8Array): void => {
  at.handler.received(from, "main", payload);
  at.clock.run();
};
const hears = (from: PeerHello, payload: Uint8Array): void => hearsAt(harness, from, payload);
const dialed = (as: string, found: PeerHello): void => {
  harness.handler.opened(as, "main", found);
  harness.clock.run();
};
const log = (lastIndex: number, wasMember = lastIndex > 0): Uint8Array =>
  encodeNote(0, {
    kind: "peerLog",
    peerLog: { lastIndex, lastTerm: lastIndex > 0 ? 1 : 0, recovering: false, priority: 0, wasMember },
  });
const members = (): readonly string[] => harness.host.running?.raft.configuration.members.map(({ id }) => id) ?? [];

test("a sole initial member without join does not stage a promotion that a peer forwards", () => {
  const d = hello("d", 4n);
  change({ kind: "members", addLearners: [{ name: "d", address: "d:1", incarnation: "0000000000000004" }] });
  dialed("d", d);
  const promote = [memberId("d", 4n)];
  const wanted = { kind: "members", add: [], addLearners: [], promote, demote: [], remove: [] } as const;
  const term = harness.host.status().currentTerm;
  hears(d, encodeMessage(0, { type: "ChangeRequest", term, requestId: 1, expectedIndex: null, change: wanted }));
  expect(harness.host.status().configuration.staged).toBeNull();
});

describe("a member that was added by its address alone", () => {
  beforeEach(() => {
    change({ kind: "members", addLearners: [{ address: "d:1" }] });
  });

  test("is bound to a node that responds there with an empty directory", () => {
    const d = hello("d", 4n);
    dialed("d:1", d);
    expect(members().filter(isPlaceholder)).toHaveLength(1);
    hears(d, log(0));
    expect(members()).toContain(memberId("d", 4n));
    expect(members().filter(isPlaceholder)).toHaveLength(0);
  });

  test("is bound to a node that has a log but was never in a committed configuration", () => {
    const d = hello("d", 4n);
    dialed("d:1", d);
    hears(d, log(7, false));
    expect(members()).toContain(memberId("d", 4n));
  });

  test("is not bound to a node whose directory is from an earlier membership", () => {
    const d = hello("d", 4n);
    dialed("d:1", d);
    expect(harness.transport.told).toEqual([]);
    hears(d, log(7));
    expect(members().filter(isPlaceholder)).toHaveLength(1);
    expect(members()).not.toContain(memberId("d", 4n));
    expect(harness.events.filter(({ type }) => type === "warning")).toEqual([
      {
        type: "warning",
        message: expect.stringMatching(/^d at d:1 cannot join: its directory holds the log of a former member/),
      },
    ]);
  });
});

test("a removed member is not readmitted on its report from before it joined, even after log compaction", () => {
  harness = new NodeHarness(new BytesDisk(), ["a"], { snapshotLogEntries: 4, trailingEntries: 0 });
  harness.lead();
  const d = hello("d", 4n);
  const id = memberId("d", 4n);
  change({ kind: "members", addLearners: [{ address: "d:1" }] });
  dialed("d:1", d);
  hears(d, log(0));
  expect(members()).toContain(id);
  change({ kind: "members", remove: ["d"] });
  const { configurationIndex = 0 } = harness.host.running?.raft ?? {};
  harness.until(
    () => (harness.host.running?.raft.logStart.index ?? 0) > configurationIndex,
    () => {
      harness.propose(1);
      harness.clock.advance(100);
    },
  );
  change({ kind: "members", addLearners: [{ address: "d:1" }] });
  dialed("d:1", d);
  expect(members()).not.toContain(id);
  hears(d, log(1));
  expect(members()).not.toContain(id);
  expect(harness.events.at(-1)).toMatchObject({ message: expect.stringMatching(/^d at d:1 cannot join: /) });
});

test("the progress of adding a voter explains why it cannot join, and omits unrelated learners", () => {
  change({ kind: "members", addLearners: [{ address: "e:1" }] });
  const reported: MembershipProgress[] = [];
  change({ kind: "members", add: [{ address: "d:1" }] }, (progress) => reported.push(progress));
  expect(reported.at(-1)).toMatchObject({ waitingFor: ["d:1"], obstacles: [] });
  const d = hello("d", 4n);
  dialed("d:1", d);
  hears(d, log(7));
  expect(reported.at(-1)?.obstacles).toEqual([
    expect.stringMatching(/^d at d:1 cannot join: .* move the directory aside, and restart the node with the join option$/),
  ]);
});

test("a node that announces its address is dialed back, so that it can get responses", () => {
  const d = hello("d", 4n);
  expect(harness.handler.greet(d, "accepted")).toBeNull();
  hears(d, encodeNote(0, { kind: "address", address: "d:1" }));
  expect(harness.transport.peers).toContainEqual({ name: "d", address: "d:1" });
});

test("an initial member that has moved is dialed back, even if it connected before bootstrap completed", () => {
  const bootstrapping = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  const [b, c] = ["b", "c"].map(
    (name): PeerHello => ({
      ...bootstrapping.handler.hello(),
      name,
      incarnation: BigInt(name.charCodeAt(0)),
      founders: [],
      version: PROTOCOL_VERSION,
    }),
  ) as [PeerHello, PeerHello];
  hearsAt(bootstrapping, c, encodeNote(0, { kind: "address", address: "c:2" }));
  // Each peer's first notice records it, and its second confirms the records.
  for (const from of [b, c, b, c])
    hearsAt(
      bootstrapping,
      from,
      encodeNote(0, { kind: "founding", notice: { records: bootstrapping.handler.hello().founders, founded: true } }),
    );
  expect(bootstrapping.host.state).toBe("running");
  expect(bootstrapping.transport.peers).toContainEqual({ name: "c:2", address: "c:2" });
});

test("an initial member that lost its disk causes a warning, but a node that joins in its place does not", () => {
  const bootstrapping = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  const warnings = (): number => bootstrapping.events.filter(({ type }) => type === "warning").length;
  const b = (incarnation: bigint, isInitialMember: boolean): PeerHello => ({
    ...bootstrapping.handler.hello(),
    name: "b",
    incarnation,
    founders: isInitialMember ? [{ name: "b", incarnation }] : [],
    version: PROTOCOL_VERSION,
  });
  hearsAt(bootstrapping, b(1n, true), encodeNote(0, { kind: "founding", notice: { records: [], founded: false } }));
  hearsAt(bootstrapping, b(2n, false), encodeNote(0, { kind: "founding", notice: { records: [], founded: false } }));
  expect(warnings()).toBe(0);
  hearsAt(bootstrapping, b(3n, true), encodeNote(0, { kind: "founding", notice: { records: [], founded: false } }));
  expect(warnings()).toBe(1);
});

test("a member that has moved is dialed at its new address indefinitely, because a learner never connects first", () => {
  const three = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  three.found();
  const life = (boot: number): PeerHello => ({
    ...three.handler.hello(),
    name: "c",
    incarnation: 99n,
    boot,
    founders: [],
    version: PROTOCOL_VERSION,
  });
  const dialTargets = (name: string): readonly string[] =>
    three.transport.peers.filter((peer) => peer.name.startsWith(name)).map(({ address }) => address);
  three.handler.closed("c", "main", "it is not there any more", true);
  hearsAt(three, life(1), encodeNote(0, { kind: "address", address: "c:2" }));
  hearsAt(three, { ...life(1), name: "d" }, encodeNote(0, { kind: "address", address: "d:1" }));
  expect([dialTargets("c"), dialTargets("d")]).toEqual([["c:1", "c:2"], ["d:1"]]);
  three.clock.advance(60_000);
  expect([dialTargets("c"), dialTargets("d")]).toEqual([["c:1", "c:2"], []]);
  // No number of non-members can evict the member's address.
  for (let stranger = 0; stranger < 40; stranger += 1)
    hearsAt(three, { ...life(1), name: `s${stranger}` }, encodeNote(0, { kind: "address", address: `s${stranger}:1` }));
  expect([dialTargets("c").length, dialTargets("s").length]).toEqual([2, 16]);
  hearsAt(three, life(2), encodeNote(0, { kind: "address", address: "c:1" }));
  expect(dialTargets("c")).toEqual(["c:1"]);
});

test("a non-member that connects is told which configuration excludes it", () => {
  dialed("d", hello("d", 4n));
  expect(harness.transport.told).toEqual([{ peer: "d", configurationIndex: 0 }]);
  harness.handler.closed("d", "main", "nobody dials it any more", false);
  change({ kind: "members", addLearners: [{ name: "e", address: "e:1", incarnation: "0000000000000005" }] });
  const { configurationIndex } = harness.host.running?.raft ?? {};
  dialed("e", hello("e", 5n));
  expect(harness.transport.told).toHaveLength(1);
  // Another incarnation with the same name is not a member.
  dialed("e", hello("e", 6n));
  expect(harness.transport.told.at(-1)).toEqual({ peer: "e", configurationIndex });
});

test("a connected member is told at once when its removal commits, because the leader may have left too", () => {
  change({ kind: "members", addLearners: [{ name: "e", address: "e:1", incarnation: "0000000000000005" }] });
  dialed("e", hello("e", 5n));
  expect(harness.transport.told).toEqual([]);
  change({ kind: "members", remove: ["e"] });
  const { configurationIndex } = harness.host.running?.raft ?? {};
  expect(harness.transport.told).toEqual([{ peer: "e", configurationIndex }]);
});

test("a member accepts a removal notice only for a configuration at least as new as its own", () => {
  change({ kind: "members", addLearners: [{ name: "e", address: "e:1", incarnation: "0000000000000005" }] });
  const { configurationIndex = 0 } = harness.host.running?.raft ?? {};
  hears(hello("e", 5n), encodeNote(0, { kind: "notAMember", configurationIndex: configurationIndex - 1 }));
  expect(harness.host.state).toBe("running");
  harness.clock.advance(1000);
  expect(harness.host.state).toBe("running");
  hears(hello("e", 5n), encodeNote(0, { kind: "notAMember", configurationIndex }));
  // The peers must read its final messages before the connections close.
  harness.clock.advance(2 * harness.options.heartbeatIntervalMs);
  expect([harness.host.state, harness.transport.closed]).toEqual(["running", false]);
  harness.clock.advance(2 * harness.options.heartbeatIntervalMs);
  expect([harness.host.state, harness.transport.closed]).toEqual(["removed", true]);
});

test("a sole voter that bootstrapped a duplicate of an existing cluster stops acknowledging once a peer says so", () => {
  const reported: string[] = [];
  harness.propose(1, reported);
  harness.clock.run();
  expect(reported).toHaveLength(1);
  hears(hello("e", 5n), encodeNote(0, { kind: "notAMember", configurationIndex: 9 }));
  harness.propose(2, reported);
  harness.clock.advance(2 * harness.options.heartbeatIntervalMs);
  expect([harness.host.state, harness.role]).toEqual(["running", "follower"]);
  expect(reported).toHaveLength(1);
  harness.clock.advance(2 * harness.options.heartbeatIntervalMs);
  expect(reported.at(-1)).toBe("removed, not-executed");
});

describe("restarting a node that joined", () => {
  const of = (...names: readonly string[]): Uint8Array => {
    const members = names.map((id) => ({ id, name: memberName(id), address: `${memberName(id)}:1` }));
    return encodeConfiguration({ voters: [...names], votersOutgoing: [], learners: [], leases: false, staged: null, members });
  };
  const join = { join: true, address: "a:1" };
  const append = (at: NodeHarness, index: number, data: Uint8Array): void => {
    const entries = [{ index, term: 3, type: "configuration" as const, data }];
    const prevLogTerm = index > 1 ? 3 : 0;
    at.hears("b", {
      type: "AppendEntries",
      term: 3,
      prevLogIndex: index - 1,
      prevLogTerm,
      entries,
      leaderCommit: index,
      leases: false,
    });
  };

  test("a removed member remembers its removal, although its log does not record it", () => {
    const disk = new BytesDisk();
    const first = new NodeHarness(disk, ["b"], join);
    const own = memberId("a", first.handler.hello().incarnation);
    append(first, 1, of(own, "b#0000000000000062"));
    first.close();
    const second = new NodeHarness(disk, ["b"], { ...join, snapshotLogEntries: 4, trailingEntries: 0 });
    append(second, 2, of("b#0000000000000062"));
    const entries = [3, 4, 5, 6, 7, 8].map((index) => ({ index, term: 3, type: "command" as const, data: Uint8Array.of(index) }));
    second.hears("b", {
      type: "AppendEntries",
      term: 3,
      prevLogIndex: 2,
      prevLogTerm: 3,
      entries,
      leaderCommit: 8,
      leases: false,
    });
    expect(second.host.status().firstLogIndex).toBeGreaterThan(2);
    second.close();
    const third = new NodeHarness(disk, ["b"], join);
    expect([third.host.state, third.host.running?.raft.wasCommittedMember]).toEqual(["joining", false]);
    hearsAt(third, hello("b", 98n), encodeNote(0, { kind: "notAMember", configurationIndex: 2 }));
    third.clock.advance(1000);
    expect(third.host.state).toBe("removed");
  });

  test("a member whose log lost its own addition ignores a removal notice from a lagging peer", () => {
    const disk = new BytesDisk();
    const first = new NodeHarness(disk, ["b"], join);
    const own = memberId("a", first.handler.hello().incarnation);
    append(first, 1, of("b#0000000000000062"));
    // Power is lost when the admission is on disk, but its entry is not. A damaged log has the same effect.
    const survivor = disk.copy();
    append(first, 2, of(own, "b#0000000000000062"));
    survivor.files.set("identity", disk.copy().files.get("identity") ?? new Uint8Array());
    const second = new NodeHarness(survivor, ["b"], join);
    expect(second.host.state).toBe("joining");
    // b has also restarted, and knows only that its first entry is committed.
    hearsAt(second, hello("b", 98n), encodeNote(0, { kind: "notAMember", configurationIndex: 1 }));
    second.clock.advance(1000);
    expect(second.host.state).toBe("joining");
    hearsAt(second, hello("b", 98n), encodeNote(0, { kind: "notAMember", configurationIndex: 3 }));
    second.clock.advance(1000);
    expect(second.host.state).toBe("removed");
  });

  test("a node that was never a member keeps waiting", () => {
    const waits = new NodeHarness(new BytesDisk(), ["b"], join);
    append(waits, 1, of("b#0000000000000062"));
    hearsAt(waits, hello("b", 98n), encodeNote(0, { kind: "notAMember", configurationIndex: 1 }));
    waits.clock.advance(1000);
    expect(waits.host.state).toBe("joining");
  });
});

describe("a sole initial member that lost its disk and is rejoining", () => {
  /** The node has heard from a leader, but has not received a configuration yet. */
  const begun = (): BytesDisk => {
    const disk = new BytesDisk();
    const joins = new NodeHarness(disk, ["a"], { join: true, address: "a:1" });
    const entries = [{ index: 1, term: 3, type: "noop" as const, data: new Uint8Array() }];
    const append = { prevLogIndex: 0, prevLogTerm: 0, entries, leaderCommit: 0, leases: false };
    joins.hears("b", { type: "AppendEntries", term: 3, ...append });
    expect(joins.host.status()).toMatchObject({ state: "joining", lastLogIndex: 1, currentTerm: 3 });
    joins.close();
    return disk;
  };

  test("does not bootstrap a new cluster when it is restarted without join", () => {
    const again = new NodeHarness(begun());
    again.clock.advance(10_000);
    expect(again.host.status()).toMatchObject({ state: "joining", role: "follower", currentTerm: 3, voters: [] });
  });

  test("does not bootstrap even if a power loss left only its identity file's record of the membership", () => {
    const disk = new BytesDisk();
    const joins = new NodeHarness(disk, ["a"], { join: true, address: "a:1" });
    const survivor = disk.copy();
    const id = memberId("a", joins.handler.hello().incarnation);
    const members = [{ id, name: "a", address: "a:1" }];
    const data = encodeConfiguration({ voters: [id], votersOutgoing: [], learners: [], leases: false, staged: null, members });
    const entries = [{ index: 1, term: 3, type: "configuration" as const, data }];
    joins.hears("b", {
      type: "AppendEntries",
      term: 3,
      prevLogIndex: 0,
      prevLogTerm: 0,
      entries,
      leaderCommit: 1,
      leases: false,
    });
    survivor.files.set("identity", disk.copy().files.get("identity") ?? new Uint8Array());
    const again = new NodeHarness(survivor);
    again.clock.advance(10_000);
    expect(again.host.status()).toMatchObject({ state: "joining", role: "follower", voters: [] });
  });

  test("may still bootstrap if it has never heard from a peer, because join was a mistake", () => {
    const disk = new BytesDisk();
    new NodeHarness(disk, ["a"], { join: true, address: "a:1" }).close();
    const again = new NodeHarness(disk);
    again.lead();
    again.close();
    // From then on, the directory belongs to an initial member.
    const third = new NodeHarness(disk);
    third.lead();
    expect(third.host.status().voters).toEqual(["a"]);
  });
});

test("a member ignores a non-member that has a different committed configuration at the same index", () => {
  const configurationIndex = harness.host.running?.raft.memberAt ?? -1;
  hears(hello("imported-elsewhere", 4n), encodeNote(0, { kind: "notAMember", configurationIndex }));
  harness.clock.advance(1000);
  expect(harness.host.state).toBe("running");
  hears(hello("newer", 5n), encodeNote(0, { kind: "notAMember", configurationIndex: configurationIndex + 100 }));
  harness.clock.advance(1000);
  expect(harness.host.state).toBe("removed");
});
