/** Real nodes whose data directories are deleted, renamed, replaced or copied while they run. */
import { mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { copyLiveDirectory, freePorts } from "@quorate/test-support";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { openRaftNode, openReplica, type RaftNode } from "../../src/index.js";
import { Tally } from "../runtime/virtual-nodes.js";

const LONG_TIMEOUT = { timeout: 20_000 };
const stateMachine = () => new Tally();

let folder: string;
let data: string;
const opened: { close(): Promise<void> }[] = [];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "quorate-ownership-"));
  data = join(folder, "data");
});

afterEach(async () => {
  await Promise.all(opened.splice(0).map((node) => node.close()));
  rmSync(folder, { recursive: true, force: true });
});

async function addresses(count: number): Promise<string[]> {
  return (await freePorts(count)).map((port) => `127.0.0.1:${port}`);
}

async function open(directory: string, id: string, peers: readonly string[]): Promise<RaftNode<Tally>> {
  const cluster = peers.map((address, index) => ({ name: "abc".charAt(index), address }));
  const node = await openRaftNode({ id, cluster, directory, stateMachine });
  opened.push(node);
  return node;
}

async function openAlone(): Promise<RaftNode<Tally>> {
  const node = await open(data, "a", await addresses(1));
  await node.propose(Uint8Array.of(1));
  return node;
}

/** A node may be creating or renaming a file in the thread pool during the deletion. */
const WHILE_RUNNING = { recursive: true, force: true, maxRetries: 5 };

const MISTAKES: Record<string, () => void> = {
  "is deleted": () => rmSync(data, WHILE_RUNNING),
  "is emptied": () => {
    for (const name of readdirSync(data)) rmSync(join(data, name), WHILE_RUNNING);
  },
  "is renamed": () => renameSync(data, `${data}.old`),
  "is replaced by a copy": () => {
    renameSync(data, `${data}.old`);
    copyLiveDirectory(`${data}.old`, data);
  },
};

test.each(Object.keys(MISTAKES))("a node acknowledges no write after its directory %s", async (mistake) => {
  const node = await openAlone();
  MISTAKES[mistake]?.();
  await expect(node.propose(Uint8Array.of(1))).rejects.toThrow("was deleted, renamed or replaced");
  expect(node.status().state).toBe("failed");
});

test.each(Object.keys(MISTAKES))("an idle node stops after its directory %s", async (mistake) => {
  const node = await openAlone();
  MISTAKES[mistake]?.();
  await vi.waitFor(() => expect(node.readiness().reason).toMatch("was deleted, renamed or replaced"), LONG_TIMEOUT);
  await expect(node.read(() => null)).rejects.toMatchObject({ code: "failed" });
});

test("a node acknowledges no write after its log is deleted", async () => {
  const node = await openAlone();
  rmSync(join(data, "log"), { recursive: true });
  await expect(node.propose(Uint8Array.of(1))).rejects.toThrow("the file was deleted while it was in use");
});

test("a renamed directory has every acknowledged write when it is put back", async () => {
  const node = await openAlone();
  renameSync(data, `${data}.old`);
  await node.close();
  renameSync(`${data}.old`, data);
  expect(await (await openAlone()).read(({ count }) => count)).toBe(2);
});

test("a node that has lost its directory leaves the next owner's lock and files alone", async () => {
  const first = await openAlone();
  rmSync(data, WHILE_RUNNING);
  const second = await openAlone();
  await first.close();
  await expect(openAlone()).rejects.toThrow("another process uses this data directory");
  await second.propose(Uint8Array.of(1));
  expect(await second.read(({ count }) => count)).toBe(2);
});

test("a replica that is still looking for its cluster stops when its directory is deleted", async () => {
  const [address = "", ...others] = await addresses(3);
  const replica = await openReplica({ directory: data, discover: [address, ...others], address, insecure: true, stateMachine });
  opened.push(replica);
  rmSync(data, WHILE_RUNNING);
  expect((await replica.failed).message).toMatch("was deleted, renamed or replaced");
});

test("a copy of a member is told to stop over TCP and cannot restart, and the member can still move", async () => {
  const [a = "", b = "", c = "", elsewhere = ""] = await addresses(4);
  const nodes = await Promise.all(["a", "b", "c"].map((name) => open(join(folder, name), name, [a, b, c])));
  await nodes[0]?.propose(Uint8Array.of(1));
  // The write needs only two members, and the leader must have met c before it meets the copy.
  await Promise.all(nodes.map((node) => node.read(() => null, { timeoutMs: 20_000 })));
  copyLiveDirectory(join(folder, "c"), data);
  const twin = await open(data, "c", [a, b, elsewhere]);
  await vi.waitFor(() => expect(twin.status().failure).toMatch(`c is already running at ${c}`), LONG_TIMEOUT);
  await twin.close();
  await nodes[2]?.close();
  await expect(open(data, "c", [a, b, elsewhere])).rejects.toThrow(/must not be started \(copy: /);

  const moved = await open(join(folder, "c"), "c", [a, b, elsewhere]);
  expect(await moved.read(({ count }) => count, { timeoutMs: 20_000 })).toBe(1);
});
