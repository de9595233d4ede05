/** `import { openServer } from "quorate"`: a server inside a program. */
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { copyLiveDirectory, freePorts } from "@quorate/test-support";
import { openServer, type ServerOptions } from "quorate";
import { afterAll, expect, test } from "vitest";
import { openServer as openWithExtras, type ServerExtras } from "../src/server/server.js";
import { FrameType } from "../src/transport/http2/frames.js";
import { connect } from "./e2e/etcd.js";
import { RawClient } from "./transport/raw-client.js";

type Ports = Parameters<NonNullable<ServerExtras["wrapPorts"]>>[0];

const folder = mkdtempSync(join(tmpdir(), "quorate-embedded-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function alone(): Promise<ServerOptions> {
  const [port = 0] = await freePorts(1);
  const cluster = [{ name: "a", address: `127.0.0.1:${port}` }];
  return { name: "a", cluster, directory: join(folder, "a"), listenClient: "127.0.0.1:0" };
}

test("a program opens a server, a client writes and reads, and the data survives a restart", async () => {
  const options = await alone();
  {
    await using server = await openServer(options);
    const etcd = connect([server.clientAddress], 60_000);
    await etcd.put("greeting").value("hello");
    etcd.close();
  }
  const server = await openServer(options);
  const etcd = connect([server.clientAddress], 60_000);
  expect(await etcd.get("greeting").string()).toBe("hello");
  etcd.close();
  expect(server.node.status()).toMatchObject({ id: "a", role: "leader" });
  await Promise.all([server.close(), server.close()]);
});

test("a single member that restarts after a crash serves its last write to reads and watches, without an election timeout", async () => {
  const options = { ...(await alone()), directory: join(folder, "running"), electionTimeoutMs: 600_000 };
  const crashed = join(folder, "crashed");
  {
    await using server = await openServer(options);
    const etcd = connect([server.clientAddress], 60_000);
    for (const value of ["first", "second", "third"]) await etcd.put("key").value(value);
    etcd.close();
    // What kill -9 leaves behind: the last write is in the log, but its commit is not.
    copyLiveDirectory(options.directory, crashed);
  }
  await using server = await openServer({ ...options, directory: crashed });
  const etcd = connect([server.clientAddress], 60_000);
  const [watcher, value] = await Promise.all([etcd.watch().key("key").create(), etcd.get("key").serializable(true).string()]);
  expect(value).toBe("third");
  const event = new Promise<string>((resolve) => watcher.on("put", (kv) => resolve(kv.value.toString())));
  await etcd.put("key").value("fourth");
  expect(await event).toBe("fourth");
  await watcher.cancel();
  etcd.close();
});

test("a server with a large quota and little memory keeps accepting large values", async () => {
  const MEBIBYTE = 1024 * 1024;
  const limits = { memoryBytes: 160 * MEBIBYTE, quotaBytes: 26 * MEBIBYTE };
  await using server = await openServer({ ...(await alone()), directory: join(folder, "large"), ...limits });
  const etcd = connect([server.clientAddress], 60_000);
  const value = "x".repeat(MEBIBYTE);
  // Its snapshots are larger than the log may become before writes wait for the next one.
  for (let count = 0; count < 45; count += 1) await etcd.put(`key ${count % 17}`).value(value);
  etcd.close();
});

test("while a server loads its data, /health responds and gRPC clients wait", async () => {
  const [port = 0] = await freePorts(1);
  const options = { ...(await alone()), directory: join(folder, "slow"), listenClient: `127.0.0.1:${port}` };
  let continueSending = (): void => undefined;
  let reached = (): void => undefined;
  const isOpening = new Promise<void>((resolve) => {
    reached = resolve;
  });
  const held = (disk: Ports["disk"]): Ports["disk"] =>
    new Proxy(disk, {
      get(target, name) {
        const value: unknown = Reflect.get(target, name, target);
        if (typeof value !== "function") return value;
        if (name !== "lock") return value.bind(target) as unknown;
        return (callback: Parameters<Ports["disk"]["lock"]>[0]) => {
          continueSending = () => target.lock(callback);
          reached();
        };
      },
    });
  const opening = openWithExtras(options, { wrapPorts: (ports) => ({ ...ports, disk: held(ports.disk) }) });
  await isOpening;
  const client = await RawClient.open(port);
  expect((await fetch(`http://127.0.0.1:${port}/health`)).status).toBe(503);
  expect(client.frames).toEqual([]);
  continueSending();
  expect(await client.find(({ type }) => type === FrameType.SETTINGS)).not.toBeNull();
  client.socket.destroy();
  await (await opening).close();
});

test.each<[string, Partial<ServerOptions>, string]>([
  ["a name that is empty", { name: "" }, 'name is ""'],
  ["an address for clients without a port", { listenClient: "localhost" }, 'listenClient is "localhost": write it as host:port'],
  ["a wildcard address without an advertised one", { listenClient: "0.0.0.0:0" }, "set advertiseClient to the URL"],
  ["an address for peers without a port", { listenPeer: "10.0.0.1" }, 'listenPeer is "10.0.0.1": write it as host:port'],
  ["a misspelled option", { memoryByte: 5 } as object, "openServer has no option memoryByte: did you mean memoryBytes?"],
  [
    "an option under its command-line name",
    { listenClient: undefined, clientListen: "127.0.0.1:0" } as object,
    "openServer has no option clientListen: did you mean listenClient?",
  ],
  ["no name", { name: undefined }, 'name is missing: set it to this node\'s name in cluster, such as "a"'],
  ["a number out of range", { electionTimeoutMs: 1 }, "electionTimeoutMs is 1: it must be a whole number from 10"],
])("%s is refused before anything is touched", async (_, wrong, sentence) => {
  const directory = join(mkdtempSync(join(folder, "refused-")), "data");
  const refused = openServer({ ...(await alone()), directory, ...wrong });
  await expect(refused).rejects.toMatchObject({ code: "invalidArgument", message: expect.stringContaining(sentence) });
  expect(existsSync(directory), "the data directory exists").toBe(false);
});
