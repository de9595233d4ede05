/**
 * Leadership handover after user code is terminated, and watches after a pause. Clocks are virtual, but terminations are real.
 */
import { expect, test } from "vitest";
import { defineMachine, RaftError } from "../../src/index.js";
import { runWithin } from "../../src/platform/process/termination.js";
import { submitProposal } from "../../src/runtime/group/requests.js";
import { VirtualNodes } from "../runtime/virtual-nodes.js";

const machineOf = (member: string) =>
  defineMachine({
    version: 1,
    initial: {},
    commands: {
      whoRuns: () => member,
      hang: () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20_000),
    },
  });

function start() {
  const cluster = new VirtualNodes(["a", "b", "c"], {}, (name) => ({ stateMachine: machineOf(name) as never }));
  for (const { clock } of cluster.nodes) Object.assign(clock, { runWithin });
  const call = (member: string, name: "whoRuns" | "hang") => {
    const { command, decode } = machineOf(member).prepare(name);
    const call: { outcome?: unknown } = {};
    submitProposal(cluster.node(member).host, command, 10_000, (error, proposed) => {
      try {
        call.outcome = error ?? decode(proposed?.result as Uint8Array);
      } catch (failure) {
        call.outcome = failure;
      }
    });
    return call;
  };
  const outcomes = (...calls: { outcome?: unknown }[]) => {
    cluster.until("the calls have ended", () => calls.every((each) => "outcome" in each));
    return calls.map(({ outcome }) => outcome);
  };
  const leader = cluster.lead();
  outcomes(call(leader, "whoRuns"));
  return { cluster, leader, call, outcomes };
}

test("a leader that a termination may have damaged commits the failure, and leaves the rest of its batch to its successor", () => {
  const { cluster, leader, call, outcomes } = start();
  const { clock } = cluster.node(leader);
  // The calls share a batch, because both arrive while the leader is paused.
  clock.pause();
  const calls = cluster.nodes
    .filter(({ name }) => name !== leader)
    .map(({ name }, index) => {
      const forwarded = call(name, index === 0 ? "hang" : "whoRuns");
      cluster.run(25);
      return forwarded;
    });
  clock.resume();
  const [hung, after] = outcomes(...calls);
  expect(String(hung)).toContain("the command hang failed and changed nothing");
  expect(after).toBe(cluster.lead());
  expect(after).not.toBe(leader);
});

test("a member that a termination may have damaged transfers leadership only once", () => {
  const { cluster, leader, call, outcomes } = start();
  const damaged = new Set<string>();
  for (let current = leader; !damaged.has(current); current = cluster.lead()) {
    damaged.add(current);
    outcomes(call(current, "hang"));
    cluster.run(3000);
  }
  const last = cluster.lead();
  const term = cluster.node(last).host.running?.raft.currentTerm;
  cluster.run(10_000);
  expect(damaged.size).toBeGreaterThan(1);
  expect([outcomes(call(last, "whoRuns")), cluster.node(last).host.running?.raft.currentTerm]).toEqual([[last], term]);
});

test("a watch repeats a query that a pause has interrupted", async () => {
  const interrupted = new RaftError("timeout", "the query was interrupted", { outcome: "not-executed", retry: "now" });
  const responses = [() => 1, () => Promise.reject(interrupted), () => 2];
  const node = {
    status: () => ({ lastApplied: 0 }),
    // A read with `atLeast` waits for the next change.
    read: async (query: () => unknown, { consistency }: { consistency?: unknown }) =>
      typeof consistency === "object" ? query() : responses.shift()?.(),
  };
  const watched = machineOf("a").watch(node as never, () => 0);
  expect([(await watched.next()).value, (await watched.next()).value]).toEqual([1, 2]);
  await watched.return();
});
