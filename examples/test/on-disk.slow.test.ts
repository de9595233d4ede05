/** Runs the on-disk example with real processes and files, and kills a process with SIGKILL while it is writing. */
import { randomUUID } from "node:crypto";
import { statSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { openRaftNode, restoreDirectory } from "@quorate/raft";
import { type Child, freePorts, Processes, until } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";

const TALLY = fileURLToPath(new URL("../dist/on-disk/tally.js", import.meta.url));

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

const isAnswer = (line: string): boolean => line.includes(" is ") || line.startsWith("failed") || line.startsWith("applied");

async function ask(member: Child, line: string): Promise<string> {
  member.send(line);
  return member.waitForLine(isAnswer, `an answer to "${line}"`);
}

async function open(member: Child): Promise<Child> {
  await member.waitForLine((line) => line === `${member.name} is open`, "that it is open");
  return member;
}

/** Returns the count for a name, once the node has a leader. */
async function count(member: Child, name: string): Promise<number> {
  let found = -1;
  await until(
    async () => {
      const match = / is (\d+)$/.exec(await ask(member, name));
      found = Number(match?.[1] ?? -1);
      return match !== null;
    },
    () => `what ${name} is`,
  );
  return found;
}

test("a member that is repeatedly killed while writing neither loses, duplicates nor reapplies a command", async () => {
  const data = processes.folder();
  const [port] = await freePorts(1);
  const env = { DATA: data, PORT: String(port), MEMBERS: "a" };
  let total = 0;
  for (const answered of [40, 75, 3, 61, 120]) {
    const member = await open(processes.node("a", TALLY, ["a"], env));
    const before = await count(member, "tea");
    // Commands that were in flight when the process was killed may have been counted.
    expect(before).toBeGreaterThanOrEqual(total);
    expect(before).toBeLessThanOrEqual(total + 10);
    const stats = /^applied (\d+) commands since the start, up to index (\d+), log from \d+$/.exec(await ask(member, "stats"));
    expect(Number(stats?.[1])).toBeLessThanOrEqual(10);
    for (let sent = 0; sent < answered + 10; sent += 1) member.send("tea 1");
    for (let heard = 1; heard <= answered; heard += 1)
      expect(await member.waitForLine(isAnswer, "an answer")).toBe(`tea is ${before + heard}`);
    if (answered > 100) {
      member.send("stats");
      const line = await member.waitForLine((each) => each.startsWith("applied"), "how long the log is");
      expect(Number(/log from (\d+)$/.exec(line)?.[1])).toBeGreaterThan(1);
    }
    member.kill("SIGKILL");
    await member.ended;
    total = before + answered;
  }
  const member = await open(processes.node("a", TALLY, ["a"], env));
  const last = await count(member, "tea");
  expect(last).toBeGreaterThanOrEqual(total);
  expect(last).toBeLessThanOrEqual(total + 10);
});

test("a member that was down for long receives the others' state, and its backup outlives them", async () => {
  const data = processes.folder();
  const [port] = await freePorts(3);
  const start = async (name: string): Promise<Child> => processes.node(name, TALLY, [name], { DATA: data, PORT: String(port) });
  const [a, b, c] = [await start("a"), await start("b"), await start("c")];
  for (const member of [a, b, c]) await open(member);
  await count(a, "tea");
  expect(await ask(a, "tea 1")).toBe("tea is 1");
  c.kill("SIGKILL");
  await c.ended;
  for (let sent = 0; sent < 150; sent += 1) await ask(b, `${sent % 2 === 0 ? "tea" : "coffee"} 1`);
  expect(await count(a, "tea")).toBe(76);
  const back = await open(await start("c"));
  expect([await count(back, "tea"), await count(back, "coffee")]).toEqual([76, 75]);
  expect(await ask(back, "tea many")).toMatch(/^tea is unchanged/);

  for (const member of [a, b]) member.kill("SIGKILL");
  await Promise.all([a.ended, b.ended]);
  const [file, directory] = [join(data, "last backup"), join(data, "restored")];
  expect(await ask(back, `backup ${file}`)).toMatch(/^the backup is complete/);
  const member = { name: "a", address: `127.0.0.1:${port}` };
  const token = randomUUID();
  await restoreDirectory(file, directory, { ...member, token });
  const { Tally } = await import("../on-disk/sqlite-machine.js");
  const stateMachine = () => new Tally(join(directory, "tally.sqlite"));
  await using node = await openRaftNode({ id: "a", cluster: [member], join: true, clusterToken: token, directory, stateMachine });
  expect(await node.read((tally) => [tally.count("tea"), tally.count("coffee")])).toEqual([76, 75]);
});

test("a snapshot omits later commands, and replaces another state only with its last chunk", async () => {
  const { Tally } = await import("../on-disk/sqlite-machine.js");
  const [source, target] = [new Tally(join(processes.folder(), "db")), new Tally(join(processes.folder(), "db"))];
  const commands = (...lines: string[]) => lines.map((line) => ({ index: 1, term: 1, data: Buffer.from(line) }));
  const names = Array.from({ length: 2500 }, (_, index) => `n${index}`);
  source.apply(commands(...names.map((name) => `${name} 1`)));
  target.apply(commands("old 7"));
  const snapshot = source.snapshot();
  source.apply(commands("n0 1", "n999 1", "new 1"));
  const chunks = [...snapshot];
  expect(chunks).toHaveLength(3);
  target.durable.beginRestore();
  for (const chunk of chunks) {
    expect([target.count("old"), target.count("n0")]).toEqual([7, 0]);
    target.restore(chunk, chunk === chunks.at(-1));
  }
  expect(new Set(names.map((name) => target.count(name)))).toEqual(new Set([1]));
  expect([target.count("old"), target.count("new")]).toEqual([0, 0]);
  for (const { durable } of [source, target]) durable.close();
});

test.skipIf(process.platform === "win32")("the directory and the database's files are private", async () => {
  const data = processes.folder();
  const [port] = await freePorts(1);
  await open(processes.node("a", TALLY, ["a"], { DATA: data, PORT: String(port), MEMBERS: "a" }));
  for (const file of ["", "tally.sqlite", "tally.sqlite-wal"]) expect(statSync(join(data, "a", file)).mode & 0o077).toBe(0);
});

test("a transaction waits for the lock of another connection", async () => {
  const { Tally } = await import("../on-disk/sqlite-machine.js");
  const path = join(processes.folder(), "db");
  const tally = new Tally(path);
  const program = `const database = new (require("node:sqlite").DatabaseSync)(process.argv[1]);
    database.exec("BEGIN IMMEDIATE; INSERT INTO counts VALUES ('tea', 1)");
    console.log("locked");
    setTimeout(() => database.exec("COMMIT"), 300);`;
  await processes.start("other", process.execPath, ["-e", program, path]).waitForLine((line) => line === "locked", "the lock");
  tally.durable.transaction(() => []);
  expect(tally.count("tea")).toBe(1);
  tally.durable.close();
});

test("whether a name is valid does not depend on the version of Unicode", async () => {
  const { Tally } = await import("../on-disk/sqlite-machine.js");
  const tally = new Tally(join(processes.folder(), "db"));
  // An old letter, one from Unicode 16, and an unassigned code point.
  const names = ["é", "\u{10d4a}", "\u{50000}"];
  tally.apply(names.map((name) => ({ index: 1, term: 1, data: Buffer.from(`${name} 1`) })));
  expect(names.map((name) => tally.count(name))).toEqual([1, 1, 1]);
  tally.durable.close();
});
