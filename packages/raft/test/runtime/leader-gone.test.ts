/**
 * Followers detect a leader's exit from its broken connections, but one follower that cannot dial a live leader does not depose
 * it.
 */

import { describe, expect, test } from "vitest";
import { type Entry, encodeConfiguration, NO_CONFIGURATION } from "../../src/core/index.js";
import { memberId } from "../../src/runtime/member-id.js";
import { PROTOCOL_VERSION } from "../../src/runtime/wire/handshake.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { NodeHarness } from "./node-harness.js";
import { VirtualNodes } from "./virtual-nodes.js";

/** The leader and the followers of a cluster that has been idle for a while. */
function settled(
  leases: boolean,
  names: readonly string[] = ["a", "b", "c"],
): { nodes: VirtualNodes; leader: string; rest: string[] } {
  const nodes = new VirtualNodes(names, { leases });
  const leader = nodes.lead();
  nodes.run(1030);
  return { nodes, leader, rest: names.filter((name) => name !== leader) };
}

/** How many seconds until the others follow another leader. */
function replaced(nodes: VirtualNodes, old: string, rest: readonly string[]): number {
  const begun = nodes.now;
  nodes.until("another leader", () => {
    const followed = new Set(rest.map((name) => nodes.node(name).host.leader()?.name ?? null));
    const [only] = [...followed];
    return followed.size === 1 && only !== null && only !== old;
  });
  return nodes.now - begun;
}

describe("a leader whose process was killed", () => {
  test.each([[["a", "b", "c"]], [["a", "b", "c", "d", "e"]]])("is replaced well within an election timeout, with %j", (names) => {
    const { nodes, leader, rest } = settled(false, names);
    nodes.kill(leader);
    expect(replaced(nodes, leader, rest)).toBeLessThan(0.5);
    for (const name of rest)
      expect(nodes.node(name).events).toContainEqual(expect.objectContaining({ type: "leaderRefused", held: false }));
  });

  test("is replaced when its lease has expired, if it used leases", () => {
    const { nodes, leader, rest } = settled(true);
    nodes.kill(leader);
    const seconds = replaced(nodes, leader, rest);
    expect(seconds).toBeGreaterThan(0.85);
    expect(seconds).toBeLessThan(1.5);
    for (const name of rest)
      expect(nodes.node(name).events).toContainEqual(expect.objectContaining({ type: "leaderRefused", held: true }));
  });

  test("is replaced at once if it restarts, which proves that the old process has exited", () => {
    const { nodes, leader, rest } = settled(true);
    nodes.kill(leader);
    nodes.run(100);
    nodes.start(leader);
    expect(replaced(nodes, leader, rest)).toBeLessThan(0.6);
    for (const name of rest)
      expect(nodes.node(name).events).toContainEqual(expect.objectContaining({ type: "leaderRestarted", hadPromise: true }));
  });
});

test("a reconnect is not treated as a restart, so lease promises still hold", () => {
  const { nodes, leader, rest } = settled(true);
  for (const name of rest) nodes.network.reset(nodes.node(name).address, nodes.node(leader).address);
  nodes.run(1000);
  expect(nodes.leader).toBe(leader);
  for (const { events } of nodes.nodes) expect(events.map(({ type }) => type)).not.toContain("leaderRestarted");
});

describe("a live leader that cannot be dialed", () => {
  test("keeps leading if only one follower is affected", () => {
    const { nodes, leader, rest } = settled(false);
    const [one = ""] = rest;
    nodes.network.refuse(nodes.node(one).address, nodes.node(leader).address);
    nodes.run(5000);
    expect(nodes.leader).toBe(leader);
    expect(nodes.node(one).events).toContainEqual(expect.objectContaining({ type: "leaderRefused", held: false }));
    // The lost connection is reported once, and not on every retry.
    expect(nodes.node(one).events.filter(({ type }) => type === "leaderRefused")).toHaveLength(1);
  });

  test("is not deposed while its lease may be valid, even if every follower's connection is refused", () => {
    const { nodes, leader, rest } = settled(true);
    for (const name of rest) nodes.network.refuse(nodes.node(name).address, nodes.node(leader).address);
    const term = nodes.node(leader).host.running?.raft.currentTerm;
    nodes.run(700);
    expect(nodes.node(leader).host.running?.raft.role).toBe("leader");
    expect(nodes.node(leader).host.running?.raft.currentTerm).toBe(term);
  });
});

test("a leader that restarted while it was not a member is not treated as having restarted since its election", () => {
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"], { leases: true });
  harness.found();
  const { clusterId, incarnation } = harness.handler.hello();
  const incarnationOf = (name: string): bigint => (name === "a" ? incarnation : BigInt(name.charCodeAt(0)));
  const shakesHands = (boot: number): unknown =>
    harness.handler.greet(
      { clusterId, name: "c", incarnation: incarnationOf("c"), boot, founders: [], version: PROTOCOL_VERSION },
      "accepted",
    );
  const appends = (from: string, term: number, index: number, prevLogTerm: number, names: readonly string[]): void => {
    const members = names.map((name) => ({ id: memberId(name, incarnationOf(name)), name, address: `${name}:1` }));
    const voters = members.map(({ id }) => id);
    const configuration = { ...NO_CONFIGURATION, voters, members, leases: true };
    const entry: Entry = { index, term, type: "configuration", data: encodeConfiguration(configuration) };
    harness.hears(from, {
      type: "AppendEntries",
      term,
      prevLogIndex: index - 1,
      prevLogTerm,
      entries: [entry],
      leaderCommit: index,
      leases: true,
    });
  };
  shakesHands(1);
  appends("b", 1, 1, 0, ["a", "b"]);
  shakesHands(2);
  appends("b", 1, 2, 1, ["a", "b", "c"]);
  appends("c", 2, 3, 1, ["a", "b", "c"]);
  expect(harness.host.leader()?.name).toBe("c");
  // Its connection broke, and is reestablished.
  shakesHands(2);
  harness.clock.run();
  expect(harness.events.map(({ type }) => type)).not.toContain("leaderRestarted");
  shakesHands(3);
  harness.clock.run();
  expect(harness.events).toContainEqual(expect.objectContaining({ type: "leaderRestarted", hadPromise: true }));
});
