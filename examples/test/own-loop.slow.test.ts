/** Runs the built example of a loop around the core: as a cluster, against a scripted peer, and on damaged files. */
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import type { Entry, Message } from "@quorate/raft/core";
import { decodeMessage, encodeMessage, PROTOCOL_VERSION } from "@quorate/raft/runtime";
import { type Child, freePorts, GENEROUS_MS, Processes } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { openStorage as openFile } from "../own-loop/storage.js";

const MEMBER = fileURLToPath(new URL("../dist/own-loop/member.js", import.meta.url));
const PATIENT = { timeout: GENEROUS_MS };
const processes = new Processes();
afterAll(() => processes.endAll());

const entry = (index: number, term: number, text = "k=v"): Entry => ({ index, term, type: "command", data: Buffer.from(text) });

async function type(member: Child, line: string): Promise<string> {
  member.send(line);
  const prefix = `${line} -> `;
  return (await member.waitForLine((each) => each.startsWith(prefix), `the result of ${line}`)).slice(prefix.length);
}

test.concurrent("committed writes survive kill -9 of the leader, and then of all members", async ({ expect }) => {
  const environment = { DATA: processes.folder(), PORT: String((await freePorts(3))[0]) };
  const start = (name: string, ...flags: string[]): Child => processes.node(name, MEMBER, [name, ...flags], environment);
  /** Types the line in every terminal until one member serves it. */
  async function serve(members: readonly Child[], line: string): Promise<{ member: Child; result: string }> {
    for (;;) {
      for (const member of members) {
        const result = await type(member, line);
        if (!/^(refused|unknown|failed)/.test(result)) return { member, result };
      }
    }
  }
  const all = ["a", "b", "c"].map((name) => start(name, "--new"));
  const { member: first } = await serve(all, "color=blue");
  first.kill("SIGKILL");
  const rest = all.filter((member) => member !== first);
  const { member: second } = await serve(rest, "size=9");
  for (const member of rest) member.kill("SIGKILL");
  await Promise.all(all.map(({ ended }) => ended));

  // Of these two, only a former follower has the second write.
  const restarted = all.filter((member) => member !== second).map(({ name }) => start(name));
  expect((await serve(restarted, "color")).result).toBe('"blue"');
  expect((await serve(restarted, "size")).result).toBe('"9"');
});

test.concurrent("a write is not reported as committed if another leader's entry takes its index", async ({
  expect,
  onTestFinished,
}) => {
  const [port, peerPort] = await freePorts(3);
  const url = `http://127.0.0.1:${port}/raft/v${PROTOCOL_VERSION}/from/b/to/a`;
  const post = (body: Uint8Array, length = body.length, to = url) =>
    new Promise((done) => {
      const options = { method: "POST", agent: false, headers: { "content-length": length } };
      request(to, options, (response) => done(response.resume().statusCode))
        .on("error", done)
        .end(body);
    });
  let isReplaced = false;
  /** Member b follows a, until it sees a command. It then leads the next term, and commits its own command at that index. */
  function respond(message: Message): Message | null {
    const { term } = message;
    if (message.type === "RequestPreVote") return { ...message, type: "RequestPreVoteResponse", voteGranted: true };
    if (message.type === "RequestVote") return { type: "RequestVoteResponse", term, voteGranted: true };
    if (message.type === "Heartbeat") return { ...message, type: "HeartbeatResponse", grantsLease: false };
    if (message.type !== "AppendEntries") return null;
    const { prevLogIndex, entries } = message;
    const last = prevLogIndex + entries.length;
    if (isReplaced || entries.at(-1)?.type !== "command")
      return { type: "AppendEntriesResponse", term, success: true, prevLogIndex, matchIndex: last, hintIndex: 0, hintTerm: 0 };
    isReplaced = true;
    return { ...message, term: term + 1, entries: entries.with(-1, entry(last, term + 1, "color=red")), leaderCommit: last };
  }
  const peer = createServer((incoming, response) => {
    const handle = async (body: Buffer): Promise<void> => {
      const reply = respond(decodeMessage(body)?.message ?? expect.unreachable());
      if (reply !== null) await post(encodeMessage(0, reply));
      response.writeHead(204).end();
    };
    void buffer(incoming).then(handle, () => undefined);
  }).listen(peerPort, "127.0.0.1");
  onTestFinished(() => peer.close().closeAllConnections());

  const member = processes.node("a", MEMBER, ["a", "--new"], { DATA: processes.folder(), PORT: String(port) });
  await member.waitForLine((line) => line.endsWith("the leader is a"), "that it leads");
  expect(await post(Uint8Array.of(1, 2, 3))).toBe(400);
  expect(await post(Uint8Array.of(), 5_000_000)).toBe(413);
  expect(await post(Uint8Array.of(), 0, url.replace("/b/", "/z/"))).toBe(404);
  let result = "refused";
  while (result.startsWith("refused")) result = await type(member, "color=blue");
  expect(result).toMatch(/^unknown/);
  await expect.poll(() => type(member, "color"), PATIENT).toBe('"red"');
});

test.concurrent("concurrent writes are applied in order when syncs take random times", async ({ expect }) => {
  const [DATA, PORT] = [processes.folder(), String((await freePorts(3))[0])];
  const slowDisk = join(DATA, "slow-disk.mjs");
  writeFileSync(
    slowDisk,
    `import { open } from "node:fs/promises";
    import { setTimeout as sleep } from "node:timers/promises";
    const file = await open(process.execPath);
    const { sync } = file;
    let seed = process.argv[2].charCodeAt(0);
    Object.getPrototypeOf(file).sync = function () {
      seed = (seed * 48271) % 2147483647;
      return sleep(seed % 10).then(() => sync.call(this));
    };
    await file.close();`,
  );
  const environment = { DATA, PORT, NODE_OPTIONS: `--import=${slowDisk}` };
  const members = ["a", "b", "c"].map((name) => processes.node(name, MEMBER, [name, "--new"], environment));
  const committedOn = ({ lines }: Child) => lines.flatMap((line) => /^k=(\d+) -> committed/.exec(line)?.[1] ?? []).map(Number);
  let next = 0;
  const writeMore = (): number => {
    next += 1;
    for (const member of members) member.send(`k=${next}`);
    return members.flatMap(committedOn).length;
  };
  await expect.poll(writeMore, { ...PATIENT, interval: 10 }).toBeGreaterThan(150);
  for (const member of members) {
    expect(committedOn(member)).toEqual(committedOn(member).sort((a, b) => a - b));
    // A member that has applied an entry out of order has exited.
    expect(await type(member, "k")).toMatch(/^("\d+"|refused|failed)/);
  }
});

const FIRST = { hardState: { currentTerm: 1, votedFor: "a", commitIndex: 0 }, entries: [entry(1, 1), entry(2, 1), entry(3, 1)] };
const SECOND = { hardState: { currentTerm: 2, votedFor: "b", commitIndex: 1 }, entries: [entry(2, 2)] };

async function openStorage(path: string, isNew: boolean) {
  const storage = await openFile(path, isNew);
  onTestFinished(storage.close);
  return storage;
}

async function twoBatches(): Promise<{ path: string; content: Buffer }> {
  const path = join(processes.folder(), "a.wal");
  const storage = await openStorage(path, true);
  await storage.save(FIRST);
  await storage.save(SECOND);
  return { path, content: readFileSync(path) };
}

test.each([1, 2, 100])(
  "a batch that lacks %i bytes is discarded, and the next one replaces conflicting entries",
  async (missing) => {
    const { path, content } = await twoBatches();
    writeFileSync(path, content.subarray(0, -missing));
    const storage = await openStorage(path, false);
    expect(storage).toMatchObject(FIRST);
    await storage.save(SECOND);
    expect(await openStorage(path, false)).toMatchObject({ ...SECOND, entries: [entry(1, 1), entry(2, 2)] });
  },
);

test.each([100, -10])("a file with a corrupt byte at %i is refused, and left unchanged", async (position) => {
  const { path, content } = await twoBatches();
  const damaged = Buffer.from(content.with(position, 0));
  writeFileSync(path, damaged);
  await expect(openStorage(path, false)).rejects.toThrow("is corrupt");
  expect(readFileSync(path)).toEqual(damaged);
});

test("a batch may span many reads of the file", async () => {
  const { path } = await twoBatches();
  const large = entry(3, 2, "x".repeat(300_000));
  await (await openStorage(path, false)).save({ ...SECOND, entries: [large] });
  expect(String((await openStorage(path, false)).entries[2]?.data)).toBe(String(large.data));
});

test("a file is created only for a new member", async () => {
  const { path } = await twoBatches();
  await expect(openStorage(path, true)).rejects.toThrow("omit --new");
  await expect(openStorage(`${path}.lost`, false)).rejects.toThrow("is missing");
});

test("the guide shows the example's loop", () => {
  const read = (path: string): string => readFileSync(new URL(path, import.meta.url), "utf8");
  const loop = /```ts\n(.+?)```/s.exec(read("../../docs/guides/own-loop.md"))?.[1];
  expect(read("../own-loop/member.ts")).toContain(loop ?? expect.unreachable());
});
