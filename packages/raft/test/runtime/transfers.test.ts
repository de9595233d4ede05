/** Leadership transfer on complete nodes: the new leader, the caller's result, and writes during the transfer. */
import { describe, expect, test } from "vitest";
import { submitTransfer } from "../../src/runtime/group/requests.js";
import type { RaftError } from "../../src/runtime/index.js";
import { VirtualNodes } from "./virtual-nodes.js";

interface Outcome {
  error: RaftError | null;
  leader: string | null;
}

/** Requests a transfer at a node, and runs the simulation until there is a response. */
function transfer(nodes: VirtualNodes, at: string, to: string | null, timeoutMs?: number): Outcome {
  const outcome: { settled: Outcome | null } = { settled: null };
  submitTransfer(nodes.node(at).host, to, timeoutMs, (error, leader) => {
    outcome.settled = { error, leader };
  });
  nodes.until("an answer", () => outcome.settled !== null);
  return outcome.settled ?? { error: null, leader: null };
}

const others = (nodes: VirtualNodes, leader: string): readonly [string, string] => {
  const [one = "", two = ""] = nodes.nodes.map(({ name }) => name).filter((name) => name !== leader);
  return [one, two];
};

/** Closes a node as SIGTERM does, and ends its process. Returns how many seconds it took. */
function closed(nodes: VirtualNodes, name: string): number {
  const begun = nodes.now;
  let done = false;
  nodes.node(name).host.close(() => {
    done = true;
    nodes.kill(name);
  }, true);
  nodes.until("the node is closed", () => done);
  return nodes.now - begun;
}

describe("leadership", () => {
  test("moves to the requested member, whether the leader or a follower is asked, and writes wait instead of failing", () => {
    const nodes = new VirtualNodes(["a", "b", "c"]);
    const leader = nodes.lead();
    const [one, two] = others(nodes, leader);
    const writings = nodes.nodes.map(({ name }) => nodes.writing(name));
    nodes.run(500);
    expect(transfer(nodes, leader, one)).toEqual({ error: null, leader: one });
    nodes.run(200);
    expect(nodes.lead()).toBe(one);
    // A follower requests a transfer to another follower.
    expect(transfer(nodes, leader, two)).toEqual({ error: null, leader: two });
    nodes.run(200);
    expect(nodes.lead()).toBe(two);
    expect(transfer(nodes, two, null).leader).not.toBe(two);
    nodes.run(500);
    for (const writing of writings) {
      expect(writing.failed).toEqual([]);
      expect(writing.done()).toBeGreaterThan(50);
    }
  });

  test("is confirmed at once if the target already leads", () => {
    const nodes = new VirtualNodes(["a", "b", "c"]);
    const leader = nodes.lead();
    for (const { name } of nodes.nodes) expect(transfer(nodes, name, leader)).toEqual({ error: null, leader });
  });

  test("stays with the leader if the target does not take over, and waiting writes continue", () => {
    const nodes = new VirtualNodes(["a", "b", "c"]);
    const leader = nodes.lead();
    const [one, two] = others(nodes, leader);
    nodes.node(one).clock.pause();
    const attempt: { settled: Outcome | null } = { settled: null };
    submitTransfer(nodes.node(two).host, one, 5000, (error, to) => {
      attempt.settled = { error, leader: to };
    });
    nodes.run(50);
    const held = [nodes.propose(leader), nodes.propose(two)];
    nodes.run(500);
    expect(held.map(({ settled }) => settled)).toEqual([null, null]);
    nodes.until("the end of the attempt", () => attempt.settled !== null, 1100);
    expect(attempt.settled?.error).toMatchObject({ code: "transferFailed", outcome: "unknown" });
    nodes.run(300);
    expect(held.map(({ settled }) => settled?.error)).toEqual([null, null]);
    nodes.node(one).clock.resume();
    nodes.run(1000);
    // TimeoutNow was still queued, and may cause an election. That is why the outcome was unknown.
    expect(nodes.propose(nodes.lead()).settled).toBeNull();
    nodes.run(1000);
    expect(nodes.node(one).host.running?.runner.machine.count).toBe(3);
  });

  test("is not transferred to an invalid target, and the error gives the reason", () => {
    const nodes = new VirtualNodes(["a", "b", "c"]);
    expect(transfer(nodes, "a", "b").error).toMatchObject({ code: "notLeader", retry: "now" });
    const leader = nodes.lead();
    const [one, two] = others(nodes, leader);
    expect(transfer(nodes, leader, "z").error).toMatchObject({ code: "unknownMember", retry: "never" });
    nodes.node(one).clock.pause();
    submitTransfer(nodes.node(leader).host, one, 5000, () => undefined);
    expect(transfer(nodes, leader, two).error).toMatchObject({ code: "transferring" });
    expect(transfer(nodes, two, two).error).toMatchObject({ code: "transferring" });
    nodes.node(leader).host.close(() => undefined);
    expect(transfer(nodes, leader, two).error).toMatchObject({ code: "closed" });
  });

  test("moves automatically to the highest priority, and to priority 0 only on request", () => {
    const priorities: Readonly<Record<string, number>> = { a: 1, b: 0, c: 1, d: 7, e: 1 };
    const nodes = new VirtualNodes(["a", "b", "c", "d", "e"], {}, (name) => ({ priority: priorities[name] ?? 1 }));
    expect(nodes.lead()).toBe("a");
    nodes.run(500);
    expect(transfer(nodes, "a", null).leader).toBe("d");
    nodes.run(500);
    expect(transfer(nodes, "c", "b").leader).toBe("b");
  });

  test("is transferred when the leader closes, well within an election timeout", () => {
    const nodes = new VirtualNodes(["a", "b", "c"]);
    const leader = nodes.lead();
    nodes.run(500);
    const term = nodes.node(leader).host.status().currentTerm;
    const appended = nodes.propose(leader);
    nodes.run(0.1);
    const queued = nodes.propose(leader);
    expect(appended.settled).toBeNull();
    const seconds = closed(nodes, leader);
    expect(nodes.lead()).not.toBe(leader);
    expect(seconds).toBeLessThan(0.3);
    // The old leader commits the proposal that it has appended, and forwards the queued one to its successor.
    expect(appended.settled).toMatchObject({ error: null, result: { term } });
    expect(queued.settled).toMatchObject({ error: null, result: { term: term + 1 } });
    expect(nodes.propose(leader).settled?.error).toMatchObject({ code: "closed", outcome: "not-executed" });
    nodes.run(100);
    expect(nodes.node(nodes.lead()).host.running?.runner.machine.count).toBe(2);
  });

  test("is transferred even if the closing leader's vote is needed", () => {
    const nodes = new VirtualNodes(["a", "b", "c"]);
    const leader = nodes.lead();
    const [one, two] = others(nodes, leader);
    nodes.run(500);
    nodes.kill(one);
    nodes.run(200);
    const seconds = closed(nodes, leader);
    expect(nodes.node(two).host.running?.raft.role).toBe("leader");
    expect(seconds).toBeLessThan(0.3);
  });

  test("a leader without a successor still closes within an election timeout", () => {
    const nodes = new VirtualNodes(["a", "b", "c"]);
    const leader = nodes.lead();
    const [one, two] = others(nodes, leader);
    nodes.run(500);
    nodes.node(one).clock.pause();
    nodes.node(two).clock.pause();
    const seconds = closed(nodes, leader);
    expect(seconds).toBeGreaterThan(0.9);
    expect(seconds).toBeLessThan(1.2);
  });

  test("nodes that all close at once do not wait for each other", () => {
    const nodes = new VirtualNodes(["a", "b", "c"]);
    nodes.lead();
    nodes.run(500);
    let count = 0;
    const begun = nodes.now;
    for (const { host, name } of nodes.nodes)
      host.close(() => {
        count += 1;
        nodes.kill(name);
      }, true);
    nodes.until("all are closed", () => count === 3);
    expect(nodes.now - begun).toBeLessThan(0.5);
  });

  test("is given up on request, and the cluster elects a new leader", () => {
    const nodes = new VirtualNodes(["a", "b", "c"]);
    const leader = nodes.lead();
    const { host } = nodes.node(leader);
    host.stepDown();
    nodes.run(10);
    expect(host.running?.raft.role).toBe("follower");
    expect(nodes.node(leader).events).toContainEqual(expect.objectContaining({ reason: "this node was asked to step down" }));
    expect(nodes.lead()).not.toBe("");
  });
});
