/** Compiles and runs the examples in the guides to operating a Raft node. */
import { freePorts } from "@quorate/test-support";
import { expect, test } from "vitest";
import { examplesIn, promised, runProgram } from "./page-program.js";

test.each(["membership.md", "disaster.md"])("the program in %s prints what it promises", async (page) => {
  const ports = await freePorts(2);
  const program = examplesIn(`docs/guides/${page}`)
    .join("\n")
    .replaceAll(/:740(\d)/g, (_port, position) => `:${ports[Number(position)]}`);
  expect(await runProgram(program)).toEqual(promised(program));
});

test("the monitoring guide's wrapper prints a node's RPCs", async () => {
  const cluster = (await freePorts(2)).map((port, position) => ({ name: "ab"[position], address: `127.0.0.1:${port}` }));
  const lines = await runProgram(`
    import { defineMachine, openRaftNode } from "@quorate/raft";
    const stateMachine = defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state) => ++state.count } });
    const [id, directory, cluster] = ["a", "a", ${JSON.stringify(cluster)}];
    ${examplesIn("docs/guides/monitoring.md").find((example) => example.includes("wrapPorts"))}
    const other = await openRaftNode({ id: "b", cluster, directory: "b", stateMachine });
    await stateMachine.client(node, { timeoutMs: 60_000 }).add();
    await Promise.all([node, other].map((each) => each.close({ handOver: false })));`);
  expect(lines.join("\n")).toMatch(/a -> b \{\s+type: 'RequestVote.*a -> b \{\s+type: 'AppendEntries/s);
});
