/** The cost of waiting for disk space. log-trimming.slow.test.ts tests the wait on complete nodes. */
import { expect, test } from "vitest";
import { createLogBudgets } from "../../src/runtime/group/shared/log-budget.js";
import { SpaceWait } from "../../src/runtime/group/snapshots/space-wait.js";
import { VirtualNodes } from "./virtual-nodes.js";

test.each([
  [1, 80],
  [10_000, 2],
])("on a full disk, each of %i groups reads the free space %i times in 20 seconds", (groups, expected) => {
  const world = new VirtualNodes(["a"]);
  const { clock, host } = world.node("a");
  const logBudgets = createLogBudgets({ clock }, host.options);
  for (let count = 0; count < groups; count += 1) logBudgets?.segments.update({ excess: () => 0, reduce: () => false });
  let readings = 0;
  const freeBytes = (done: (bytes: number) => void): void => {
    readings += 1;
    done(0);
  };
  const wait = new SpaceWait({ files: { freeBytes }, group: { clock, hostProcess: { logBudgets } } }, { neededBytes: 1 });
  wait.attemptEnded(true);
  while (world.now < 20) {
    expect(wait.allowsAttempt()).toBe(false);
    world.run(50);
  }
  expect(readings).toBe(expected);
});
