/** Servers and stores pass `snapshotChunkBytes` to their node. */
import { expect, test } from "vitest";
import { readOptions } from "../../src/embedded/given-options.js";
import { planMemory } from "../../src/server/memory/plan.js";
import { nodeOptions } from "../../src/server/options/node-options.js";

test("a server's node gets snapshotChunkBytes", () => {
  const options = { name: "a", cluster: "a=127.0.0.1:2380", directory: "data", snapshotChunkBytes: 4096 };
  expect(nodeOptions(options, planMemory(2 ** 30), {})).toMatchObject({ snapshotChunkBytes: 4096 });
});

test("a store accepts snapshotChunkBytes, and warns about an invalid value", () => {
  const options = { directory: "data", snapshotChunkBytes: 4096 };
  expect(readOptions(options)).toMatchObject({ options, warnings: [] });
  expect(readOptions({ ...options, snapshotChunkBytes: 0 }).warnings).toEqual([
    expect.stringContaining("it must be a whole number"),
  ]);
});
