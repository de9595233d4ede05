import { Processes, until } from "@quorate/test-support";
import { expect, test } from "vitest";

/** Blocks the thread for this long, as spawnSync does in a test. */
function block(ms: number): void {
  const end = performance.now() + ms;
  while (performance.now() < end);
}

test("output from child processes still arrives while several slow conditions are polled", async () => {
  const processes = new Processes();
  try {
    const children = ["a", "b", "c"].map((name) => processes.start(name, process.execPath, ["-e", "console.log('here')"]));
    await Promise.all(
      children.map((child) =>
        until(
          () => {
            block(20);
            return child.lines.length > 0;
          },
          () => `${child.name} to speak`,
        ),
      ),
    );
    expect(children.map((child) => child.lines)).toEqual([["here"], ["here"], ["here"]]);
  } finally {
    await processes.endAll();
  }
});
