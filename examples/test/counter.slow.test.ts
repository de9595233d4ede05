/** Runs the built counter example in three processes, as a user would, and kills one of them. */
import { fileURLToPath } from "node:url";
import { type Child, freePorts, Processes, until } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";

const COUNTER = fileURLToPath(new URL("../dist/counter/counter.js", import.meta.url));
const NAMES = ["a", "b", "c"] as const;

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

interface Answer {
  readonly value: number;
  readonly leader: string;
}

/** Types a line and waits for the response. Throws if the response starts with "failed". */
async function type(member: Child, line: string): Promise<Answer> {
  member.send(line);
  const answer = await member.waitForLine(
    (each) => each.startsWith("value") || each.startsWith("failed"),
    `an answer to "${line}"`,
  );
  const match = /^value (-?\d+), leader (\w+)$/.exec(answer);
  if (match === null) throw new Error(`${member.name}: ${answer}`);
  return { value: Number(match[1]), leader: match[2] ?? "" };
}

test("three processes share a counter, lose their leader to kill -9, and converge again", async () => {
  const data = processes.folder();
  const [port] = await freePorts(3);
  const start = (name: string): Child => processes.node(name, COUNTER, [name], { DATA: data, PORT: String(port) });
  const members = new Map<string, Child>(NAMES.map((name) => [name, start(name)]));
  const member = (name: string): Child => members.get(name) ?? expect.fail(`no member ${name}`);
  for (const name of NAMES) await member(name).waitForLine((line) => line === `${name} is open`, "that it is open");

  let sum = 0;
  let leader = "";
  for (const [index, name] of NAMES.entries()) {
    sum += index + 1;
    const answer = await type(member(name), String(index + 1));
    expect(answer.value).toBe(sum);
    leader = answer.leader;
  }
  expect(NAMES).toContain(leader);
  // Regression test: non-numeric input must not turn the counter into NaN.
  await expect(type(member("a"), "x")).rejects.toThrow('"x" is not a number');

  member(leader).kill("SIGKILL");
  expect(await member(leader).ended).toEqual({ code: null, signal: "SIGKILL" });
  const rest = NAMES.filter((name) => name !== leader);
  // Reads are safe to retry until the two remaining processes have elected a leader.
  await until(
    async () => {
      const answer = await type(member(rest[0] ?? ""), "").catch(() => null);
      return answer !== null && answer.leader !== leader;
    },
    () => "a new leader",
  );
  for (const name of rest) {
    sum += 10;
    expect((await type(member(name), "10")).value).toBe(sum);
  }

  members.set(leader, start(leader));
  await member(leader).waitForLine((line) => line === `${leader} is open`, "that it is open again");
  for (const name of NAMES) expect((await type(member(name), "")).value).toBe(sum);
});
