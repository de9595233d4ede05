/** Runs the many-groups example as a user would. */
import { fileURLToPath } from "node:url";
import { type Child, freePorts, Processes, until } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";

const COUNTERS = fileURLToPath(new URL("../dist/many-groups/counters.js", import.meta.url));

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

test("three processes keep several counters separate, even after kill -9 of one process", async () => {
  const data = processes.folder();
  const [port] = await freePorts(3);
  const start = (name: string): Child => processes.node(name, COUNTERS, [name], { DATA: data, PORT: String(port) });
  const members = ["a", "b", "c"].map(start);
  for (const member of members) await member.waitForLine((line) => line === `${member.name} is open`, "that it is open");
  const [a, b, c] = members as [Child, Child, Child];
  const type = async (member: Child, line: string): Promise<string> => {
    member.send(line);
    return await member.waitForLine((each) => /^(apples|pears|failed)/.test(each), `an answer to "${line}"`);
  };
  expect(await type(a, "apples 3")).toBe("apples 3");
  expect(await type(b, "pears 10")).toBe("pears 10");
  expect(await type(c, "apples 4")).toBe("apples 7");
  // Regression test: non-numeric input must not turn the counter into NaN.
  expect(await type(c, "apples x")).toBe('failed: "x" is not a number');
  a.kill("SIGKILL");
  await a.ended;
  // A command in flight to a killed leader has an unknown outcome, so wait for a new leader first.
  await until(
    async () => {
      b.send("");
      return /leader [bc]$/.test(await b.waitForLine((line) => /^(pears|failed)/.test(line), "who leads"));
    },
    () => "a new leader",
  );
  expect(await type(b, "pears 1")).toBe("pears 11");
  const again = start("a");
  await again.waitForLine((line) => line === "a is open", "that it is open again");
  expect(await type(again, "apples 1")).toBe("apples 8");
});
