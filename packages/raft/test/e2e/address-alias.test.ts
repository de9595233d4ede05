/** The warning about a member's own address must spare a cluster whose lists only spell the addresses differently. */
import { defineMachine, openRaftNode } from "@quorate/raft";
import { freePorts, Processes } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";

const counter = defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state) => ++state.count } });

test("members that list each other under an alias have no warnings", async () => {
  const processes = new Processes();
  const ports = await freePorts(2);
  const names = ["a", "b"];
  const nodes = await Promise.all(
    names.map((id) => {
      const cluster = names.map((name, at) => ({ name, address: `${name === id ? "127.0.0.1" : "localhost"}:${ports[at]}` }));
      return openRaftNode({ id, cluster, directory: processes.folder(), stateMachine: counter });
    }),
  );
  onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.close({ handOver: false })));
    await processes.endAll();
  });
  for (const node of nodes) await counter.client(node, { timeoutMs: 30_000 }).add();
  expect(nodes.flatMap((node) => node.status().warnings)).toEqual([]);
});
