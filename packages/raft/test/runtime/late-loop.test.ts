/** A paused follower reads its pending messages before its timers fire, so the term does not change. The clocks are virtual. */
import { expect, test } from "vitest";
import { VirtualNodes } from "./virtual-nodes.js";

test("a follower that is paused for three election timeouts does not raise the term, twenty times in a row", () => {
  const nodes = new VirtualNodes(["a", "b", "c"], { electionTimeoutMs: 1000, heartbeatIntervalMs: 100 });
  const leader = nodes.lead();
  const term = nodes.node(leader).host.status().currentTerm;
  const followers = nodes.nodes.filter(({ name }) => name !== leader);
  for (let round = 0; round < 20; round += 1) {
    const follower = followers[round % 2];
    if (follower === undefined) throw new Error("there are two followers");
    follower.clock.pause();
    const written = nodes.propose(leader);
    nodes.run(3000);
    expect(written.settled).toMatchObject({ error: null });
    follower.clock.resume();
    nodes.run(1500);
    expect([nodes.leader, nodes.node(leader).host.status().currentTerm]).toEqual([leader, term]);
    expect(follower.events.some((event) => event.type === "loopLate")).toBe(true);
  }
});
