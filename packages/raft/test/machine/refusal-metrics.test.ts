import { expect, onTestFinished, test } from "vitest";
import { defineMachine } from "../../src/index.js";
import { createTestCluster } from "../../src/testing.js";

const holds = defineMachine({
  version: 1,
  initial: {},
  limits: { timers: 1 },
  commands: {
    hold() {
      this.after(3_600_000, "expire");
    },
    expire() {},
  },
});

test("a command that the leader refuses at a limit counts as shed, although its entry is applied", async () => {
  const cluster = await createTestCluster(holds);
  onTestFinished(() => cluster.close());
  const node = await cluster.leader();
  await holds.client(node).hold();
  await expect(holds.client(node).hold()).rejects.toMatchObject({ code: "overloaded" });
  await (await node.openSession()).propose(holds.prepare("hold").command);
  expect(node.metrics()).toMatch(/commands_total\{.*"not-executed".*\} 2\n/);
  expect(node.metrics()).toMatch(/commands_shed_total\S* 2\n/);
  expect(node.status().warnings.join()).toContain("limits.timers");
});
