/** An open watch keeps a process alive while it may still be awaited, but not forever. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";

test("a program receives a timer's change through a watch, and exits although it never closes its cluster", async () => {
  const program = `
    import { defineMachine } from "@quorate/raft";
    import { createTestCluster } from "@quorate/raft/testing";
    const commands = { arm() { this.after(11_000, "fire"); }, fire: (state) => ++state.count };
    const alarm = defineMachine({ version: 1, initial: { count: 0 }, commands });
    const node = (await createTestCluster(alarm)).node("b");
    await alarm.client(node).arm();
    (async () => { for await (const count of alarm.watch(node, (state) => state.count)) console.log(String(count)); })();`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { timeout: 100_000 });
  expect(stdout).toBe("0\n1\n");
});
