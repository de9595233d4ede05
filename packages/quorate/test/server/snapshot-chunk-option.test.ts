/** Servers and stores pass `snapshotChunkBytes` to their node. */
import { expect, test } from "vitest";
import { planMemory } from "../../src/server/memory/plan.js";
import { nodeOptions } from "../../src/server/options/node-options.js";

test("a server's node gets snapshotChunkBytes", () => {
  const options = { name: "a", cluster: "a=127.0.0.1:2380", directory: "data", snapshotChunkBytes: 4096 };
  expect(nodeOptions(options, planMemory(2 ** 30), {})).toMatchObject({ snapshotChunkBytes: 4096 });
});
