/** `quorate purge` and the calls behind it, on real disks. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, openRaftHost, openRaftNode } from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes, until } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { openStore } from "../../src/index.js";
import { quorate } from "../embedded/commands.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const SECRET = "a private complaint";
const PATIENT = { timeoutMs: GENEROUS_MS };
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const notes = defineMachine({
  version: 1,
  initial: { notes: [] as string[] },
  commands: { add: (state, text: string) => state.notes.push(text), take: (state) => state.notes.pop() },
});

function holding(directory: string, text: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((file) => {
    const path = join(directory, file);
    try {
      return statSync(path).isFile() && readFileSync(path).includes(text);
    } catch (error) {
      // The members are running.
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return false;
      throw error;
    }
  });
}

async function setUp() {
  const cwd = processes.folder();
  const cluster = (await freePorts(3)).map((port, at) => ({ name: "abc".charAt(at), address: `127.0.0.1:${port}` }));
  const options = cluster.map(({ name }) => ({ id: name, cluster, directory: join(cwd, name), stateMachine: notes, logger }));
  return { cwd, options };
}

async function closedAtEnd<Member extends { close(): Promise<void> }>(opening: Promise<Member>): Promise<Member> {
  const member = await opening;
  onTestFinished(() => member.close());
  return member;
}

test("nodes lose a deleted value, and the command names a member that is down", async () => {
  const { cwd, options } = await setUp();
  const [a, , c] = await Promise.all(options.map((each) => closedAtEnd(openRaftNode(each))));
  if (a === undefined || c === undefined) throw new Error("a node is missing");
  await notes.client(a, PATIENT).add(SECRET);
  await notes.client(a, PATIENT).take();
  expect(holding(cwd, SECRET)).not.toEqual([]);
  expect(await a.purge()).toEqual({ members: ["a", "b", "c"], outOfReach: [] });
  expect(holding(cwd, SECRET)).toEqual([]);
  await c.close();
  expect(await quorate("purge --data a", { cwd })).toMatch(/^1 purged a, b, but .*\n {2}c: it does not respond/);
  expect(await quorate("log verify c", { cwd })).toMatch(/^0 /);
  expect(await quorate("purge", { cwd })).toMatch(/^2 .*--data is missing/);
});

test("hosts lose a removed group with its name", async () => {
  const { cwd, options } = await setUp();
  const [a] = await Promise.all(options.map((each) => closedAtEnd(openRaftHost(each))));
  if (a === undefined) throw new Error("a host is missing");
  await notes.client(await a.createGroup("ann@example.com", PATIENT), PATIENT).add(SECRET);
  await a.removeGroup("ann@example.com", PATIENT);
  expect(holding(cwd, SECRET)).not.toEqual([]);
  expect(await quorate("purge --data b --json", { cwd })).toBe('0 {"members":["a","b","c"],"outOfReach":[]}');
  expect([holding(cwd, SECRET), holding(cwd, "ann@example.com")]).toEqual([[], []]);
  expect((await a.purge()).outOfReach).toEqual([]);
});

test("a store loses a deleted key once its history is compacted", async () => {
  const cwd = processes.folder();
  await using store = await openStore({ directory: join(cwd, "a"), listenClient: "127.0.0.1:0", logger });
  await store.put("ann@example.com", SECRET);
  await store.delete("ann@example.com");
  await store.put("other", "1");
  await store.node.purge();
  expect(holding(cwd, SECRET)).toEqual([expect.stringMatching(/snapshot$/), expect.stringMatching(/snapshot$/)]);
  const body = JSON.stringify({ revision: await store.revision() });
  expect((await fetch(`http://${store.clientAddress}/v3/kv/compaction`, { method: "POST", body })).status).toBe(200);
  expect(await quorate("purge --data a", { cwd })).toMatch(/^0 purged .*history/s);
  expect([holding(cwd, SECRET), holding(cwd, "ann@example.com")]).toEqual([[], []]);
});

test("a store purges by itself within its period", async () => {
  const directory = processes.folder();
  await using store = await openStore({ directory, logger, purgePeriodMs: 2000 });
  await store.put("key", "1");
  await until(
    () => readdirSync(join(directory, "snapshots")).some((name) => name.endsWith(".copy.snapshot")),
    () => "a pass",
  );
  expect(await store.get("key")).toBe("1");
});

test("a node and a store that close at once erase a deleted value on later days, and not before its time", async () => {
  const { cwd, options } = await setUp();
  const [{ cluster, ...own } = expect.fail()] = options;
  const now = Date.now.bind(Date);
  onTestFinished(() => void vi.restoreAllMocks());
  const holdersAfterRun = async (hours: number): Promise<boolean[]> => {
    vi.spyOn(Date, "now").mockImplementation(() => now() + hours * 3_600_000);
    {
      await using store = await openStore({ directory: join(cwd, "store"), logger });
      await using node = await openRaftNode({ ...own, cluster: cluster.slice(0, 1) });
      if (hours === 0) {
        await notes.client(node, PATIENT).add(SECRET);
        await notes.client(node, PATIENT).take();
        await store.put("ann", SECRET);
        await store.delete("ann");
        await store.put("other", "");
      }
    }
    return ["a", "store"].map((name) => holding(join(cwd, name), SECRET).length > 0);
  };
  expect(await holdersAfterRun(0)).toEqual([true, true]);
  expect(await holdersAfterRun(0.5)).toEqual([true, true]);
  // A slow disk can leave the work of one run to the next.
  let days = 0;
  await until(
    async () => !(await holdersAfterRun(24 * ++days)).includes(true),
    () => "the erasure",
  );
});
