/**
 * Membership changes on complete nodes while members are down, or while a deposed leader still believes that it leads
 * (dissertation section 4.2).
 */
import { describe, expect, test } from "vitest";
import { submitChange } from "../../src/runtime/group/requests.js";
import { VirtualNodes } from "./virtual-nodes.js";

function change(nodes: VirtualNodes, at: string, wanted: Parameters<typeof submitChange>[1], untilCommitted = false) {
  const outcome: { code: string | null; outcome: string | null } = { code: null, outcome: null };
  submitChange(
    nodes.node(at).host,
    wanted,
    { expectedIndex: null, timeoutMs: 60_000, onProgress: null, untilCommitted },
    (error) => {
      outcome.code = error?.code ?? "done";
      outcome.outcome = error?.outcome ?? null;
    },
  );
  return outcome;
}

/** Isolates the node in both directions until the returned function is called. */
function cutOff(nodes: VirtualNodes, name: string): () => void {
  const own = nodes.node(name).address;
  const others = nodes.nodes.filter((each) => each.name !== name);
  const mends = others.flatMap(({ address }) => [nodes.network.cut(own, address), nodes.network.cut(address, own)]);
  return () => {
    for (const mend of mends) mend();
  };
}

test("a partitioned leader learns of its removal, even with a later change of its own in its log", () => {
  const nodes = new VirtualNodes(["a", "b", "c"]);
  const old = nodes.lead();
  const first = nodes.propose(old);
  nodes.until("a command", () => first.settled !== null);
  const others = nodes.nodes.filter(({ name }) => name !== old);
  const mend = cutOff(nodes, old);
  for (let count = 0; count < 50; count += 1) nodes.propose(old);
  nodes.run(50);
  change(nodes, old, { kind: "members", addLearners: [{ name: "x", address: "x:7000" }] });
  const leads = (name: string): boolean => nodes.node(name).host.running?.raft.role === "leader";
  nodes.until("another leader", () => others.some(({ name }) => leads(name)));
  const leader = others.find(({ name }) => leads(name))?.name ?? "";
  nodes.run(200);
  const removed = change(nodes, leader, { kind: "members", remove: [old] });
  nodes.until("the removal", () => removed.code === "done");
  // Longer than a leader keeps notifying a removed member.
  nodes.run(15_000);
  expect(nodes.node(old).host.running?.raft.configurationIndex).toBeGreaterThan(
    nodes.node(leader).host.running?.raft.configurationIndex ?? 0,
  );
  mend();
  nodes.until("it knows", () => nodes.node(old).host.state === "removed");
});

describe("an uncommitted change of a deposed leader that is covered by the next leader's snapshot", () => {
  test.each([
    ["is not reported as committed", true],
    ["is not reported as reverted", false],
  ])("%s", (_what, untilCommitted) => {
    const nodes = new VirtualNodes(["a", "b", "c"], { snapshotLogEntries: 5, trailingEntries: 0 });
    const old = nodes.lead();
    const first = nodes.propose(old);
    nodes.until("a command", () => first.settled !== null);
    const others = nodes.nodes.filter(({ name }) => name !== old);
    const mend = cutOff(nodes, old);
    const added = change(nodes, old, { kind: "members", addLearners: [{ name: "x", address: "x:7000" }] }, untilCommitted);
    const leads = (name: string): boolean => nodes.node(name).host.running?.raft.role === "leader";
    nodes.until("another leader", () => others.some(({ name }) => leads(name)));
    const leader = others.find(({ name }) => leads(name))?.name ?? "";
    for (let count = 0; count < 20; count += 1) {
      nodes.propose(leader);
      nodes.run(20);
    }
    expect(added.code).toBeNull();
    mend();
    nodes.until("the answer", () => added.code !== null);
    expect(nodes.node(old).events.map(({ type }) => type)).toContain("snapshotRestored");
    expect(nodes.node(old).host.status().learners).toEqual([]);
    expect([added.code, added.outcome]).toEqual(["resultUnavailable", "unknown"]);
  });
});

test("a change that is canceled after its entry was compacted is reported as canceled", () => {
  const nodes = new VirtualNodes(["a", "b", "c"], { snapshotLogEntries: 5, trailingEntries: 0 });
  const leader = nodes.lead();
  const first = nodes.propose(leader);
  nodes.until("a command", () => first.settled !== null);
  const added = change(nodes, leader, { kind: "members", add: [{ name: "x", address: "x:7000" }] });
  const raft = nodes.node(leader).host.running?.raft;
  const at = raft?.configurationIndex ?? 0;
  for (let count = 0; count < 20; count += 1) {
    nodes.propose(leader);
    nodes.run(20);
  }
  expect(raft?.termAt(at)).toBeNull();
  change(nodes, leader, { kind: "cancel" });
  nodes.until("the answer", () => added.code !== null);
  expect([added.code, added.outcome]).toEqual(["changeCancelled", "not-executed"]);
});

test("a change that is committed and then reverted before its caller is notified is reported as successful", () => {
  const nodes = new VirtualNodes(["a", "b", "c"]);
  const leader = nodes.lead();
  const asker = leader === "a" ? "b" : "a";
  const first = nodes.propose(leader);
  nodes.until("a command", () => first.settled !== null);
  const added = change(nodes, asker, { kind: "members", addLearners: [{ name: "x", address: "x:7000" }] });
  nodes.until("it has it", () => (nodes.node(asker).host.running?.raft.configurationIndex ?? 0) > 0);
  const mend = cutOff(nodes, asker);
  nodes.run(200);
  const removed = change(nodes, leader, { kind: "members", remove: ["x"] });
  nodes.until("the other change", () => removed.code !== null);
  expect([added.code, removed.code]).toEqual([null, "done"]);
  mend();
  nodes.until("the answer", () => added.code !== null);
  expect(added.code).toBe("done");
});

describe("the next leader admits a member whose admission only the deposed leader knew about", () => {
  const initialMembers = ["a", "b", "c"].map((name) => ({ name, address: `${name}:7000` }));
  test.each([
    ["without a restart or snapshot", false, 100_000, { name: "d" }, 0],
    ["after a restart", true, 100_000, { name: "d" }, 0],
    ["with a snapshot of the old leader", false, 5, { name: "d" }, 0],
    ["after a restart with that snapshot", true, 5, { name: "d" }, 0],
    ["with a snapshot of the next leader that has a placeholder with its name", false, 5, { name: "d" }, 20],
    ["with a snapshot of the next leader that has a placeholder with its address", false, 5, {}, 20],
  ])("%s", (_how, restarts, snapshotLogEntries, known, written) => {
    const options = { cluster: initialMembers, snapshotLogEntries, trailingEntries: 0 };
    const nodes = new VirtualNodes(["a", "b", "c", "d"], options, (name) =>
      name === "d" ? { join: true, address: "d:7000" } : {},
    );
    nodes.kill("d");
    const leads = (name: string): boolean => nodes.node(name).host.running?.raft.role === "leader";
    const leader = (): string => initialMembers.find(({ name }) => leads(name))?.name ?? "";
    nodes.until("a leader", () => leader() !== "");
    const old = leader();
    for (let count = 0; count < 30; count += 1) {
      const { settled } = nodes.propose(old);
      nodes.run(20);
      expect(settled?.error ?? null).toBeNull();
    }
    const added = change(nodes, old, { kind: "members", add: [{ ...known, address: "d:7000" }] }, true);
    nodes.until("it is listed", () => added.code === "done");
    nodes.run(200);
    const others = initialMembers.filter(({ name }) => name !== old);
    const mends = others.flatMap(({ address }) => [
      nodes.network.cut(`${old}:7000`, address),
      nodes.network.cut(address, `${old}:7000`),
      nodes.network.cut("d:7000", address),
      nodes.network.cut(address, "d:7000"),
    ]);
    nodes.start("d");
    const raftOf = (name: string) => nodes.node(name).host.running?.raft;
    nodes.until(
      "the old leader lists it",
      () => raftOf("d")?.configuration.members.some(({ id }) => id === raftOf("d")?.id) === true,
    );
    nodes.until("another leader", () => others.some(({ name }) => leads(name)));
    for (let count = 0; count < written; count += 1) {
      nodes.propose(others.find(({ name }) => leads(name))?.name ?? "");
      nodes.run(20);
    }
    if (restarts) {
      nodes.kill("d");
      nodes.start("d");
    }
    nodes.run(1000);
    for (const mend of mends) mend();
    nodes.until("it votes", () => others.every(({ name }) => nodes.node(name).host.status().voters.includes("d")), 60_000);
    nodes.run(1000);
    expect(nodes.node("d").host.state).toBe("running");
  });
});

test("a new node replaces a dead member at the same address in one change", () => {
  const cluster = ["a", "b", "c"].map((name) => ({ name, address: `${name}:7000` }));
  const dead = "b:7000";
  const nodes = new VirtualNodes(["a", "b", "c", "d"], { cluster }, (name) =>
    name === "d" ? { join: true, address: dead } : {},
  );
  nodes.kill("d");
  nodes.until("a leader", () => nodes.nodes.some(({ host }) => host.running?.raft.role === "leader"));
  nodes.run(1000);
  nodes.kill("b");
  Object.assign(nodes.node("d"), { address: dead });
  nodes.start("d");
  nodes.run(3000);
  const leader = nodes.nodes.find(({ name, host }) => name !== "b" && host.running?.raft.role === "leader")?.name ?? "";
  const replaced = change(nodes, leader, { kind: "members", remove: ["b"], add: [{ name: "d", address: dead }] });
  nodes.until("the change", () => replaced.code !== null, 60_000);
  expect(replaced.code).toBe("done");
  // The other two are a quorum, so d may learn of the change a moment later.
  nodes.until("d to know the new voters", () => nodes.node("d").host.status().voters.join() === "a,c,d");
});
