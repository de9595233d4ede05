/** Deadlines of the commands that look for seeded bugs: on a busy machine nothing may look as if it hung. */
import { expect, test } from "vitest";
import { runCommand } from "./program/command.js";

const run = (command: readonly string[], deadlineMs: number) => runCommand(command, { cwd: ".", env: {}, deadlineMs });

test("an idle command is killed at its deadline", async () => {
  expect(await run(["sleep", "60"], 200)).toMatchObject({ code: null, late: true });
});

test.skipIf(process.platform !== "linux")("time spent waiting for a CPU does not count toward the deadline", async () => {
  // Each needs a second of one and the same processor, so that both take two.
  const program = 'node -e "for (let used = process.cpuUsage(); used.user + used.system < 1e6; used = process.cpuUsage());"';
  expect(await run(["taskset", "-c", "0", "sh", "-c", `${program} & ${program} & wait`], 1600)).toMatchObject({
    code: 0,
    late: false,
  });
});
