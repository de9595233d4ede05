/** Runs the feature flags example as a user would. */
import { fileURLToPath } from "node:url";
import { freePorts, Processes, until } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const FLAGS = fileURLToPath(new URL("../dist/feature-flags/feature-flags.js", import.meta.url));

const processes = new Processes();
afterAll(() => processes.endAll());

test("a flag that is set in one process is soon seen in all", async () => {
  const [port = 0, , , http = 0] = await freePorts(6);
  const environment = { DATA: processes.folder(), PORT: String(port), HTTP_PORT: String(http) };
  const members = ["a", "b", "c"].map((name) => processes.node(name, FLAGS, [name], environment));
  for (const member of members) await member.waitForLine((line) => line === `${member.name} is open`, "that it is open");
  const ask = async (index: number, init: RequestInit = {}): Promise<string> =>
    (await fetch(`http://127.0.0.1:${http + index}/new-checkout`, init)).text();
  const seenByAll = (text: string): Promise<void> =>
    until(
      async () => (await Promise.all([0, 1, 2].map((index) => ask(index)))).every((each) => each === `${text}\n`),
      () => `all to see ${text}`,
    );
  await seenByAll('{"isOn":false}');
  await ask(0, { method: "PUT", body: '{"isOn":true}' });
  await seenByAll('{"isOn":true}');
  expect(await ask(1, { method: "PUT", body: '{"isOn":"maybe"}' })).toContain("a flag is");
  await ask(2, { method: "DELETE" });
  await seenByAll('{"isOn":false}');
});
