/** The local socket of a node: when it exists, and what its clients cannot do to the node. */
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, renameSync, statSync, writeFileSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { freePort, Processes, until } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { defineMachine, type OpenExtras, openRaftNode, type RaftNode, type RaftNodeOptions } from "../../src/index.js";
import { serveConnection } from "../../src/platform/control/connection.js";
import { CONTROL_SOCKET, MAX_CONTROL_CONNECTIONS } from "../../src/platform/control/protocol.js";
import { dialAt, listenAt } from "../../src/platform/control/socket-file.js";
import { createDisk } from "../../src/platform/index.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const stateMachine = defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state) => ++state.count } });
const DESCRIBE = '{"method":"describe"}\n';
const dial = (directory: string): Promise<Socket> => dialAt(join(directory, CONTROL_SOCKET));
const socketFiles = (directory: string): string[] => readdirSync(directory).filter((name) => name.startsWith(CONTROL_SOCKET));

async function open(directory: string, options: Partial<RaftNodeOptions> = {}, extras?: OpenExtras): Promise<RaftNode> {
  const cluster = [{ name: "a", address: `127.0.0.1:${await freePort()}` }];
  const node = await openRaftNode({ id: "a", cluster, directory, stateMachine, ...options }, extras);
  await node.read(() => null, { timeoutMs: 60_000 });
  return node;
}

/** Resolves with "" if the connection is dropped. */
async function ask(directory: string, request: string): Promise<string> {
  const socket = await dial(directory);
  socket.write(request);
  return text(socket).catch(() => "");
}

function recorder(): { readonly warnings: string[]; readonly logger: RaftNodeOptions["logger"] } {
  const warnings: string[] = [];
  return { warnings, logger: { info() {}, error() {}, warn: (message) => warnings.push(message) } };
}

test("replaces what a killed process left behind, and leaves nothing behind itself", async ({ skip }) => {
  skip(process.platform === "win32", "needs Unix domain sockets");
  const directory = processes.folder();
  mkdirSync(join(directory, `${CONTROL_SOCKET}.tmp/old`), { recursive: true });
  writeFileSync(join(directory, CONTROL_SOCKET), "");
  const node = await open(directory);
  expect(statSync(join(directory, CONTROL_SOCKET)).mode & 0o777).toBe(0o600);
  await expect(open(directory)).rejects.toMatchObject({ code: "dataDirectory" });
  const silent = once((await dial(directory)).resume(), "close");
  expect(await ask(directory, DESCRIBE)).toContain('"role":"leader"');
  await node.close();
  await silent;
  expect(socketFiles(directory)).toEqual([]);
});

test("a node whose directory was replaced leaves the socket of its successor alone", async () => {
  const directory = join(processes.folder(), "data");
  const old = await open(directory);
  renameSync(directory, `${directory}.old`);
  await using successor = await open(directory);
  await old.close();
  expect(await ask(directory, DESCRIBE)).toContain(successor.status().incarnation);
});

test("does not exist with localSocket: false, or on a replaced disk", async () => {
  const [hidden, unused] = [processes.folder(), join(processes.folder(), "unused")];
  const { warnings, logger } = recorder();
  await using _hidden = await open(hidden, { localSocket: false });
  await using _elsewhere = await open(
    unused,
    { logger },
    { wrapPorts: (ports) => ({ ...ports, disk: createDisk(processes.folder()) }) },
  );
  expect([socketFiles(hidden), existsSync(unused)]).toEqual([[], false]);
  expect(warnings.join()).not.toContain(CONTROL_SOCKET);
});

test("a socket that cannot be created only causes a warning", async ({ skip }) => {
  skip(process.platform === "win32", "needs Unix domain sockets");
  const directory = processes.folder();
  mkdirSync(join(directory, CONTROL_SOCKET));
  const { warnings, logger } = recorder();
  await using _node = await open(directory, { logger });
  expect(warnings.join()).toMatch(/cannot reach this member.*EISDIR/);
});

test("a bad request gets an error, and the node keeps running", async () => {
  const directory = processes.folder();
  await using node = await open(directory);
  const cases = [
    ["GET / HTTP/1.1\r\n", "not a line of JSON"],
    ["null\n", "not a line of JSON"],
    ["x".repeat(65_537), "exceeds the limit of 65536 bytes"],
    ['{"method":"close"}\n', "does not support"],
    ['{"method":"describe","group":"g"}\n', "not a host"],
    ['{"method":"add","args":7}\n', '"error"'],
    ['{"method":"add","args":[null]}\n', '"error"'],
    ['{"method":"replace","args":[{"add":1}]}\n', '"error"'],
  ] as const;
  for (const [request, reply] of cases) expect(await ask(directory, request)).toContain(reply);
  expect(await node.read(() => node.status().voters)).toEqual(["a"]);
});

test("asking for the readiness leaves no check running", async () => {
  const directory = processes.folder();
  await using node = await open(directory);
  expect(await ask(directory, '{"method":"readiness","args":[60000]}\n')).toBe('{"result":{"ready":true,"reason":null}}\n');
  expect(node.metrics()).not.toMatch(/^quorate_raft_ready\b/m);
});

test("connections beyond the limit are closed until another one ends", async () => {
  const directory = processes.folder();
  await using _node = await open(directory);
  const held = await Promise.all(Array.from({ length: MAX_CONTROL_CONNECTIONS }, () => dial(directory)));
  expect(await ask(directory, DESCRIBE)).toBe("");
  held[0]?.destroy();
  await until(
    async () => (await ask(directory, DESCRIBE)) !== "",
    () => "a free connection",
  );
});

test.each(["stalls", "is killed"])("a client that %s releases what it was reading", async (fate) => {
  const directory = processes.folder();
  let isReleased = false;
  async function* endless(): AsyncGenerator<string> {
    try {
      for (;;) yield "x".repeat(65_536);
    } finally {
      isReleased = true;
    }
  }
  const listener = await listenAt(join(directory, CONTROL_SOCKET), (socket) =>
    serveConnection(socket, (_request, call) => call.sendAll(endless(), (item) => ({ item })), fate === "stalls" ? 1 : 60_000),
  );
  const client = await dial(directory);
  client.write(DESCRIBE);
  await once(client, "readable");
  if (fate === "is killed") client.destroy();
  await until(
    () => isReleased,
    () => "the end of the stream",
  );
  client.destroy();
  listener.close();
});

test("the stall limit applies to a client that sends nothing, but not to one that waits for a long call", async () => {
  const directory = processes.folder();
  const outlastSilentClient = async (): Promise<string> => `${await ask(directory, "")}done`;
  const listener = await listenAt(join(directory, CONTROL_SOCKET), (socket) => serveConnection(socket, outlastSilentClient, 1));
  expect(await ask(directory, DESCRIBE)).toBe('{"result":"done"}\n');
  listener.close();
});
