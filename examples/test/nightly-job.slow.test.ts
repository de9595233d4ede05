/** Runs the scheduled job example in three processes, as a user would, and kills one of them. */
import { fileURLToPath } from "node:url";
import { freePorts, Processes, until } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const JOB = fileURLToPath(new URL("../dist/nightly-job/nightly-job.js", import.meta.url));

const processes = new Processes();
afterAll(() => processes.endAll());

test("each run of the job happens in one process, even when a process is killed", async () => {
  const environment = { DATA: processes.folder(), PORT: String((await freePorts(3))[0]) };
  const members = ["a", "b", "c"].map((name) => processes.node(name, JOB, [name], environment));
  const runs: { readonly by: string; readonly at: string }[] = [];
  for (const member of members)
    member.onLine((line) => {
      const [, by, at] = /^(\w) reports at (.*)$/.exec(line) ?? [];
      if (by !== undefined && at !== undefined) runs.push({ by, at });
    });
  await until(
    () => runs.length >= 2,
    () => "two runs",
  );
  const killed = members.find(({ name }) => name === runs.at(-1)?.by);
  killed?.kill("SIGKILL");
  await killed?.ended;
  const before = runs.length;
  await until(
    () => runs.length >= before + 2,
    () => "two more runs",
  );
  expect(new Set(runs.map(({ at }) => at)).size).toBe(runs.length);
});
